/* input_file.h - files that a user names: configuration, certificates and keys.
 *
 * What        Such a file may be a pipe, as with `--key-file <(COMMAND)`, which gives its content
 *             only once. The first read keeps a copy in an anonymous file, and later reads return
 *             that copy. The process's table of descriptors is the only record of the copies.
 * Callers     vfs_read_file, api/tls, recovery, tools/pintle.
 * Thread      any, but the first read of a pipe must not overlap with another read of it.
 */
#ifndef BASE_INPUT_FILE_H
#define BASE_INPUT_FILE_H

#include "base/err.h"
#include "base/slice.h"

/* Whether `path` is a pipe or the name of a descriptor, such as /dev/fd/3. */
bool input_file_is_special(const char *path);

/* ERR_INVALID if `path` is a pipe. It is for large files that are not read in order. */
MUST_CHECK enum err input_file_refuse_pipe(const char *path, struct err_ctx *ec);

/* Append the whole file to `out`. Errors: ERR_LIMIT above `bytes_max`; else errno's, in Go's words:
 * "open PATH: permission denied". */
MUST_CHECK enum err input_file_read(const char *path, size_t bytes_max, struct bytes *out,
                                    struct err_ctx *ec);

/* Let the copies, and the descriptors that were read by name, survive the next execve.
 * Uses neither the heap nor a lock. */
void input_file_keep_for_exec(void);

#endif

/* files.h - small files and paths, with results in an arena.
 *
 * What        Blocking calls on the real file system. A MUST_CHECK function returns NULL, or the
 *             fault. The store's own files go through vfs.h.
 * Callers     the kubelet, and the programs.
 * Thread      the arena's owner.
 */
#ifndef BASE_FILES_H
#define BASE_FILES_H

#include <sys/types.h>

#include "base/text.h"

#define FILE_READ_BYTES_MAX ((size_t)16 << 20) /* of file_read; the rest is left out */

/* "VERB PATH: reason", from errno. */
const char *file_fault(struct arena *a, const char *verb, const char *path);
const char *path_join(struct arena *a, const char *directory, const char *name);
/* Whether a path is relative and has no "..". */
bool path_stays_below(const char *path);
/* `inner` relative to `outer`, by their names alone; NULL unless it is below it. */
const char *path_relative(struct arena *a, const char *outer, const char *inner);
/* openat2(2) of a path that cannot lead out of `directory`. `resolve` adds restrictions. */
int file_open_below(int directory, const char *path, int flags, uint64_t resolve);
/* Accepts a negative descriptor, and keeps errno. */
void file_close(int fd);
/* A whole file with a final NUL, also from /proc and /sys; "" when it cannot be read. */
const char *file_read(struct arena *a, const char *path);
struct slice file_read_bytes(struct arena *a, const char *path);
/* The number behind `key` at the start of a line of `text`; 0 when there is none. */
int64_t file_number_in(const char *text, const char *key);
/* Create or overwrite a file in place. A new file gets exactly `mode`. */
MUST_CHECK const char *file_write(struct arena *a, const char *path, struct slice content,
                                  mode_t mode);
/* Create a directory and its parents. New ones get `mode`, less the umask. */
MUST_CHECK const char *file_make_dirs(struct arena *a, const char *path, mode_t mode);
/* The sorted names in a directory, and NULL. One that cannot be opened has none, and sets errno. */
const char *const *file_list(struct arena *a, const char *path);

#endif

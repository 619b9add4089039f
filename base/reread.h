/* reread.h - a path that can be read again, for a file that can be read only once.
 *
 * What        Copies a pipe, such as `<(command)` or /dev/stdin, into memory. Other files are left
 *             alone, so a renewed certificate is still seen at the next read.
 * Callers     pintlectl and the gRPC proxy, which read their TLS files for each connection.
 * Thread      one at a time; the paths may be used by any.
 */
#ifndef BASE_REREAD_H
#define BASE_REREAD_H

#include <sys/types.h>

#include "base/err.h"

#define REREAD_COPIES_MAX 8u /* over: ERR_LIMIT */

/* Zero-initialise. The copies last as long as the process, and no child inherits them. */
struct reread {
    struct reread_copy {
        dev_t device;
        ino_t inode;
        const char *original; /* borrowed */
        char path[32];
    } copies[REREAD_COPIES_MAX];
    size_t n;
};

/* If *path is a pipe, point it to a copy; the same pipe gives the same copy. A NULL or missing path
 * is left to the caller. Errors: ERR_IO; ERR_LIMIT, more than `bytes_max`. */
MUST_CHECK enum err reread_path(struct reread *r, const char **path, size_t bytes_max,
                                struct err_ctx *ec);
/* Make a message name the original instead of its copy. */
void reread_name_original(const struct reread *r, struct err_ctx *ec);

#endif

/* replace.h - put a small file in place, whole or not at all.
 *
 * What        vfs_write_file on the real disk, for files that need a mode and a folder.
 * Callers     certificates, keys, kubeconfigs, the configuration of the pod network.
 * Thread      any, but one at a time for a path. It blocks for two syncs.
 */
#ifndef BASE_REPLACE_H
#define BASE_REPLACE_H

#include <sys/types.h>

#include "base/err.h"
#include "base/slice.h"

/* The file gets exactly `mode`, and missing folders 0700. After a crash the path has its old
 * content or the new one. Errors: those of base/vfs.h. */
MUST_CHECK enum err replace_file(const char *path, struct slice content, mode_t mode,
                                 struct err_ctx *ec);
/* Make the missing folders above `path`, with mode 0700 and durably. */
MUST_CHECK enum err make_parents(const char *path, struct err_ctx *ec);

#endif

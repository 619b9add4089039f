/* unpack.h - a store file that was compressed with zstd, as scheduled snapshots are.
 *
 * What        Unpacks into a nameless file in $TMPDIR, so that even a crash leaves nothing behind.
 * Callers     store_file.c.
 * Thread      any.
 */
#ifndef RECOVERY_MIGRATE_UNPACK_H
#define RECOVERY_MIGRATE_UNPACK_H

#include <stdio.h>

#include "base/files.h"

#define UNPACK_MAGIC "\x28\xb5\x2f\xfd"

/* `out_path` names the content until the caller closes *out, which it does after an error too.
 * ERR_INVALID: the content is no store; ERR_LIMIT: it is larger than a store can be. */
MUST_CHECK enum err unpack_store(const char *path, FILE **out, struct file_path *out_path,
                                 struct err_ctx *ec);

#endif

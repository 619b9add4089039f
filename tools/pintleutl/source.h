/* source.h - a store file for the commands that read bbolt's format.
 *
 * What        Opens a snapshot or etcd's db as it is, and a store of ours as a temporary copy.
 * Callers     status.c, hashkv.c, usage.c.
 * Thread      one.
 */
#ifndef TOOLS_PINTLEUTL_SOURCE_H
#define TOOLS_PINTLEUTL_SOURCE_H

#include "recovery/migrate/store_file.h"

/* As store_file_open; on OK file->bolt is a bbolt file. A compressed copy needs room in $TMPDIR. */
MUST_CHECK enum err source_open(const char *path, struct store_file *file, struct err_ctx *ec);

#endif

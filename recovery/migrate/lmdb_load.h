/* lmdb_load.h - a bulk loader that writes a new store's records as LMDB pages, in one pass.
 *
 * What        The caller first uses LMDB itself to write a "seed": a store with everything except
 *             the records of the bucket `key`. The loader copies the seed, appends the B+tree of
 *             the records, and enters that tree's root in the copy. This takes a quarter of the CPU
 *             time of LMDB's own appends, and does not fill the page cache.
 * Callers     write_lmdb.c.
 * Thread      one.
 * Invariants  The result passes store_check_file.
 */
#ifndef RECOVERY_MIGRATE_LMDB_LOAD_H
#define RECOVERY_MIGRATE_LMDB_LOAD_H

#include "engine/backend.h"

struct lmdb_loader; /* opaque */

/* Begin to replace the seed at `path`, which is closed. Call lmdb_load_end after an error too. */
MUST_CHECK enum err lmdb_load_begin(const char *path, bool compresses, struct lmdb_loader **out,
                                    struct err_ctx *ec);
/* Append a record, and add its checksum. Keys are ascending revisions. ERR_IO: lmdb_load_end has
 * the reason. */
MUST_CHECK enum err lmdb_load_record(struct lmdb_loader *loader, struct slice key, struct slice kv);
/* The size of the file so far. It lacks only the last page of each level of the tree. */
int64_t lmdb_load_bytes(const struct lmdb_loader *loader);
/* What compression has saved so far. The caller stores it when the store is complete (format_write). */
struct savings lmdb_load_savings(const struct lmdb_loader *loader);
/* Make the store durable, unless `so_far` is an error. Frees the loader and leaves NULL. */
MUST_CHECK enum err lmdb_load_end(struct lmdb_loader **loader, enum err so_far, struct err_ctx *ec);

#endif

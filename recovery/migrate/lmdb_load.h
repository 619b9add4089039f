/* lmdb_load.h - the records of a new store, written as whole LMDB pages in one pass.
 *
 * What        LMDB writes a seed: a store with every row but the records. The loader copies the
 *             seed, appends the tree of records, and enters its root in the copy. This takes a
 *             quarter of the CPU time of LMDB's own appends, and does not fill the page cache.
 * Callers     write_lmdb.c.
 * Thread      one.
 * Invariants  The result passes store_check_file.
 */
#ifndef RECOVERY_MIGRATE_LMDB_LOAD_H
#define RECOVERY_MIGRATE_LMDB_LOAD_H

#include "engine/backend.h"

struct lmdb_loader; /* opaque */

/* Begin to replace the closed store at `path`, which has no records. Call
 * lmdb_load_end after an error too. */
MUST_CHECK enum err lmdb_load_begin(const char *path, bool compresses, struct lmdb_loader **out,
                                    struct err_ctx *ec);
/* Append a record, and add its checksum. Keys are ascending revisions. ERR_IO: lmdb_load_end has
 * the reason. */
MUST_CHECK enum err lmdb_load_record(struct lmdb_loader *loader, struct slice key, struct slice kv);
/* What compression has saved so far. The caller stores it when the store is complete (format_write). */
struct savings lmdb_load_savings(const struct lmdb_loader *loader);
/* Make the store durable, unless `so_far` is an error. Frees the loader and leaves NULL. */
MUST_CHECK enum err lmdb_load_end(struct lmdb_loader **loader, enum err so_far, struct err_ctx *ec);

#endif

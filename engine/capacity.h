/* capacity.h - what bounds a store, besides its configured quota and its disk.
 *
 * What        The quota that is enforced, which the member may raise, and the limits of LMDB.
 * Callers     raft/member, tools/pintle/serve.c.
 * Thread      any.
 */
#ifndef ENGINE_CAPACITY_H
#define ENGINE_CAPACITY_H

#include "engine/engine.h"

/* From now on engine_quota_fits judges by this. engine_quota_bytes stays as it was configured. */
void engine_enforce_quota(struct engine *e, int64_t quota_bytes);

/* They may change whenever the store gets a new file. The backend must be LMDB. */
struct lmdb_limits {
    int64_t reduced_map_bytes; /* the file cannot outgrow this; 0: the whole map was granted */
    bool has_faulty_split;     /* this LMDB may fail to split pages of the file's size */
};
struct lmdb_limits engine_lmdb_limits(const struct engine *e);
struct lmdb_limits backend_lmdb_limits(struct backend *b);

#endif

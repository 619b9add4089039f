/* capacity.h - the limits on a store's size, apart from its configured quota and its disk.
 *
 * What        The quota that is actually enforced, which the member may set above the configured
 *             one, and the limits that LMDB imposes.
 * Callers     raft/member, tools/pintle/serve.c.
 * Thread      any.
 */
#ifndef ENGINE_CAPACITY_H
#define ENGINE_CAPACITY_H

#include "engine/engine.h"

/* Set the quota that engine_quota_fits enforces from now on. engine_quota_bytes still returns the
 * configured one. */
void engine_enforce_quota(struct engine *e, int64_t quota_bytes);

/* LMDB's limits for the present file. They may change when a defragmentation or a snapshot replaces
 * it. The two functions below require the backend to be LMDB. */
struct lmdb_limits {
    /* If the process got less address space for the file than it asked for, the size that the file
     * cannot outgrow. Otherwise 0. */
    int64_t reduced_map_bytes;
    /* The loaded LMDB is older than 0.9.30 and the file's pages are above 4 KiB, so a page split
     * can fail (engine/README.md, "Page splits that fail"). */
    bool has_faulty_split;
};
struct lmdb_limits engine_lmdb_limits(const struct engine *e);
struct lmdb_limits backend_lmdb_limits(struct backend *b);

#endif

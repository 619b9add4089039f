/* paced.h - the long reads of engine.h as parts of a job, and the memory that they take.
 *
 * What        Each function is its namesake with an effort (effort.h). It waits for the disk, and
 *             fails with ERR_BUSY once the job is cancelled.
 * Callers     api/etcd, api/store.
 * Thread      any.
 */
#ifndef ENGINE_PACED_H
#define ENGINE_PACED_H

#include "engine/effort.h"
#include "engine/engine.h"

MUST_CHECK enum err engine_range_open_paced(struct engine *e, const Etcdserverpb__RangeRequest *r,
                                            uint64_t now_ms, struct effort *effort,
                                            struct range_read **out, struct range_info *info,
                                            struct err_ctx *ec);
MUST_CHECK enum err engine_txn_stream_paced(struct engine *e, const Etcdserverpb__TxnRequest *r,
                                            uint64_t now_ms, struct effort *effort,
                                            struct bytes *body, struct large_reply **large,
                                            int64_t *revision, struct err_ctx *ec);
MUST_CHECK enum err engine_hash_kv_paced(struct engine *e, int64_t revision, struct effort *effort,
                                         struct hash_kv *out, struct err_ctx *ec);
MUST_CHECK enum err engine_hash_paced(struct engine *e, struct effort *effort, uint32_t *hash,
                                      int64_t *revision, struct err_ctx *ec);
MUST_CHECK enum err engine_snapshot_open_paced(struct engine *e, struct effort *effort,
                                               struct engine_snapshot **out,
                                               struct snapshot_info *info, struct err_ctx *ec);

/* About the memory that it takes to sort this range now, without its values. 0: it is not sorted. */
size_t engine_range_sort_bytes(struct engine *e, const Etcdserverpb__RangeRequest *r);
/* The memory that an open range holds. */
size_t engine_range_held_bytes(const struct range_read *rr);

#endif

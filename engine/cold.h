/* cold.h - reading and applying on a thread that must not wait for the disk.
 *
 * What        A record is cold if a page on the way to it is not in memory. The `try` functions
 *             answer ERR_BUSY instead of waiting for one. Their caller has a worker either repeat
 *             the read with the function of engine.h, or load the records that were listed.
 *             They give the same answer when a read takes more than one step of effort (effort.h).
 * Callers     api/etcd, api/store, raft/member; engine/watch*.c.
 * Thread      any, unless marked. One thread at a time uses a list or a range.
 * Invariants  Whether a record is cold never changes a result.
 * Source      docs/decisions/0056-cold-reads.md
 */
#ifndef ENGINE_COLD_H
#define ENGINE_COLD_H

#include <stdatomic.h>

#include "base/rare.h"
#include "engine/effort.h"
#include "engine/engine.h"

/* of one list; further ones are left out, and waited for */
#define COLD_RECORDS_MAX THRESHOLD(4u << 20, 16u)

/* Records to be loaded. Zero: none. */
struct cold {
    struct rev *revs; /* owned */
    size_t n, cap;
    size_t bytes; /* of those that engine_kv_try has added */
};
void cold_add(struct cold *cold, const struct rev *revs, size_t n);
void cold_deinit(struct cold *cold);

/* Bring the records into memory. Those that are gone are skipped. It ends early once *stop is true;
 * `stop` may be NULL. */
void engine_warm(struct engine *e, const struct cold *cold, const _Atomic bool *stop);

/* As engine_range_open, or ERR_BUSY. The range does not wait later either. */
MUST_CHECK enum err engine_range_try(struct engine *e, const Etcdserverpb__RangeRequest *r,
                                     uint64_t now_ms, struct range_read **out,
                                     struct range_info *info, struct err_ctx *ec);
/* From now on, engine_range_pull and engine_range_chunk stop before a cold record. They give what
 * precedes it, together with ERR_BUSY. The range stays usable. */
void engine_range_stop_waiting(struct range_read *rr);
/* After ERR_BUSY: wait for the next records, and make them ready. Errors as of a pull. */
MUST_CHECK enum err engine_range_fill(struct range_read *rr);

/* As engine_kv_at. With `cold`, a cold record is added to it, and the answer is ERR_BUSY. */
MUST_CHECK enum err engine_kv_try(struct engine *e, struct slice key, int64_t at, struct cold *cold,
                                  struct buf **out, struct err_ctx *ec);

/* Whether all changes from `revision` on are in memory, and none of them is in a large deletion. */
bool engine_history_is_recent(struct engine *e, int64_t revision);

enum reply_form {
    REPLY_NONE,
    REPLY_WHOLE,
    REPLY_STREAMED /* a large one is read later, as apply_result.large */
};

struct apply_options {
    enum reply_form (*reply_form)(void *arg, uint64_t request_id);
    void *arg;
    struct cold *cold;     /* NULL: wait for the disk */
    struct effort *effort; /* of a job, or NULL */
};

/* As engine_apply. With `cold`, an entry that would read cold records is not applied: they are added
 * to it, and the result is false. [member]
 *
 * While the job is paused:
 * - Revision and applied index are those before the entry. Reads, hashes, history, commits and
 *   snapshots go by them, so none sees a part of the entry, and after a crash it is applied whole.
 * - The keys of leases are those of the moment. Leases may be renewed, and looked up without keys.
 * - No other entry may be applied, and no snapshot adopted. */
bool engine_apply_try(struct engine *e, uint64_t index, uint64_t term, uint32_t type,
                      struct slice data, uint64_t now_ms, const struct apply_options *options,
                      struct apply_result *out);

#endif

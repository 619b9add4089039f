/* cold.h - lets an event loop read and apply entries without waiting for the disk.
 *
 * What        The store is a mapped file. A record is cold if its page, or a page on the way to it,
 *             is not in memory. The `try` functions return ERR_BUSY instead of waiting for such a
 *             page. The caller then has a worker either repeat the read with the blocking function
 *             of engine.h, or load the cold records that were listed.
 *             A read also gets ERR_BUSY if it exceeds one step of the work budget (effort.h).
 * Callers     api/etcd, api/store, raft/member; engine/watch*.c.
 * Thread      any, unless marked. One thread at a time uses a list or a range.
 * Invariants  Whether a record is cold decides which thread reads it, and never changes a result.
 * Source      engine/README.md, "Cold reads"
 */
#ifndef ENGINE_COLD_H
#define ENGINE_COLD_H

#include <stdatomic.h>

#include "base/rare.h"
#include "engine/effort.h"
#include "engine/engine.h"

/* The most records in one list. Further ones are not loaded in advance, so their reader waits for
 * the disk. */
#define COLD_RECORDS_MAX THRESHOLD(4u << 20, 16u)

/* A list of cold records that a worker is to load. A zeroed struct is an empty list. */
struct cold {
    struct rev *revs; /* owned */
    size_t n, cap;
    size_t bytes; /* the total size of the records that engine_kv_try has added */
};
void cold_add(struct cold *cold, const struct rev *revs, size_t n);
void cold_deinit(struct cold *cold);

/* Read the listed records, so that their pages are in memory afterwards. This blocks, and skips
 * records that no longer exist. It ends early once *stop is true; `stop` may be NULL. */
void engine_warm(struct engine *e, const struct cold *cold, const _Atomic bool *stop);

/* Like engine_range_open, but returns ERR_BUSY instead of waiting for the disk or working for long.
 * Later reads from the range do not wait either, as after engine_range_stop_waiting. */
MUST_CHECK enum err engine_range_try(struct engine *e, const Etcdserverpb__RangeRequest *r,
                                     uint64_t now_ms, struct range_read **out,
                                     struct range_info *info, struct err_ctx *ec);
/* From now on, engine_range_pull and engine_range_chunk stop at a cold record. They return the
 * bytes before it, together with ERR_BUSY. The range stays usable: see engine_range_fill. */
void engine_range_stop_waiting(struct range_read *rr);
/* After a pull has returned ERR_BUSY, a worker calls this. It waits for the next records, and
 * buffers them for the next pull. It has the errors of engine_range_pull. */
MUST_CHECK enum err engine_range_fill(struct range_read *rr);

/* Like engine_kv_at. If `cold` is not NULL and the record is cold, it is added to that list, and
 * the result is ERR_BUSY. */
MUST_CHECK enum err engine_kv_try(struct engine *e, struct slice key, int64_t at, struct cold *cold,
                                  struct buf **out, struct err_ctx *ec);

/* Whether a watcher's changes from `revision` on are cheap enough to read on a loop: all of them
 * are still in the tail, and none belongs to a large deletion, whose keys would have to be
 * unpacked. */
bool engine_history_is_recent(struct engine *e, int64_t revision);

enum reply_form {
    REPLY_NONE,
    REPLY_WHOLE,
    REPLY_STREAMED /* a large reply is not built at once, but returned as apply_result.large */
};

struct apply_options {
    enum reply_form (*reply_form)(void *arg, uint64_t request_id);
    void *arg;
    struct cold *cold;     /* receives the cold records; NULL: wait for the disk */
    struct effort *effort; /* the budget of the job that applies the entry; NULL: never pause */
};

/* Like engine_apply. If options->cold is set and the entry would read cold records, nothing is
 * applied: the records are added to that list, and the result is false. [member]
 *
 * With options->effort, the call may pause in the middle of the entry. During such a pause:
 * - The revision and the applied index are those before the entry. Reads, hashes, watches, commits
 *   and snapshots go by them, so none sees a part of the entry, and after a crash it is applied
 *   again from its beginning.
 * - The lease table has no versions, so a lease's keys reflect the part that was applied. Callers
 *   may renew a lease and look it up, but must not list its keys.
 * - No other entry may be applied, and engine_adopt must not be called. */
bool engine_apply_try(struct engine *e, uint64_t index, uint64_t term, uint32_t type,
                      struct slice data, uint64_t now_ms, const struct apply_options *options,
                      struct apply_result *out);

#endif

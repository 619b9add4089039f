/* usage.h - keys and bytes by prefix.
 *
 * What        A walk over the key index in bounded steps, which reads no value. It keeps the
 *             largest prefixes as rows, and counts every other key in the nearest row above it.
 * Callers     api/etcd/insight.c, raft/member/quota.c, engine/bolt_store.c.
 * Thread      one at a time.
 * Invariants  The rows add up to the total. Each change of a key is counted at most once, as the
 *             index has it when the walk gets there. Memory depends only on the query.
 */
#ifndef ENGINE_USAGE_H
#define ENGINE_USAGE_H

#include "api/proto/insight.pb-c.h"
#include "base/arena.h"
#include "base/err.h"
#include "base/rare.h"
#include "base/slice.h"

#define USAGE_PREFIX_BYTES_MAX 4096u
#define USAGE_NAME_BYTES_MAX 256u /* of a row behind the query's prefix; a longer one is cut */
#define USAGE_DEPTH_MAX 16u
#define USAGE_ROWS_MAX 1000u
#define USAGE_ROWS_DEFAULT 20u
/* in one step; a key costs 8, and an old version 1 */
#define USAGE_STEP_WORK THRESHOLD(4096u, 20u)

struct engine;
struct index;
struct usage; /* opaque */

/* ERR_LIMIT, with a text for the user. */
MUST_CHECK enum err usage_create(const Pintlepb__UsageRequest *query, struct usage **out,
                                 struct err_ctx *ec);
void usage_destroy(struct usage **usage);

/* Count on for about `work`. Returns false at the end. The index may change between steps. */
bool usage_step(struct usage *usage, const struct index *index, size_t work);
/* One step of USAGE_STEP_WORK under the engine's read lock. */
bool engine_usage_step(struct engine *engine, struct usage *usage);

/* Once, after the last step: rows, total and `folded`. The result lives as long as `usage`. */
Pintlepb__UsageResponse *usage_finish(struct usage *usage);

static inline uint64_t usage_bytes(const Pintlepb__UsageCounts *counts)
{
    return counts->live_bytes + counts->history_bytes;
}

#endif

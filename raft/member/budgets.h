/* budgets.h - the member's bounds in bytes, as they follow a memory limit.
 *
 * What        Each is a share of the limit (base/budget.h), and at most its constant in limits.h.
 *             The apply queue, the links and the kept proposals only refer to bytes that count here.
 * Callers     raft/member.   Thread  any; it is pure.
 * Invariants  Each budget takes one entry of any size while it is empty.
 *             None changes what applying an entry does.
 */
#ifndef RAFT_MEMBER_BUDGETS_H
#define RAFT_MEMBER_BUDGETS_H

#include "base/budget.h"
#include "engine/engine.h"
#include "raft/member/limits.h"

struct member_budgets {
    size_t uncommitted_bytes; /* MEMBER_UNCOMMITTED_BYTES_MAX */
    /* SIZE_MAX without a limit. It bounds each of these: the writes of this member's clients (full:
     * ERR_TOO_MANY_REQUESTS), the forwarded ones that wait at a leader (full: dropped), and the
     * entries of a follower that cannot apply them (full: dropped, and the leader repeats them). */
    size_t writes_bytes;
    size_t tail_bytes;     /* ENGINE_TAIL_BYTES_MAX */
    size_t flush_bytes;    /* ENGINE_FLUSH_BYTES; applying goes on during the commit */
    size_t inflight_bytes; /* MEMBER_INFLIGHT_BYTES_MAX */
    size_t catch_up_bytes; /* MEMBER_CATCH_UP_BYTES */
    size_t held_bytes;     /* MEMBER_HELD_BYTES_MAX */
};

static inline struct member_budgets member_budgets_of(uint64_t memory_bytes)
{
    size_t tail_bytes = budget_of(memory_bytes, BUDGET_CACHE, ENGINE_TAIL_BYTES_MAX);
    return (struct member_budgets){
        .uncommitted_bytes = budget_of(memory_bytes, BUDGET_CALLS, MEMBER_UNCOMMITTED_BYTES_MAX),
        .writes_bytes = budget_of(memory_bytes, BUDGET_CALLS, SIZE_MAX),
        .tail_bytes = tail_bytes,
        .flush_bytes = tail_bytes / 2 < ENGINE_FLUSH_BYTES ? tail_bytes / 2 : ENGINE_FLUSH_BYTES,
        .inflight_bytes = budget_of(memory_bytes, BUDGET_CACHE, MEMBER_INFLIGHT_BYTES_MAX),
        .catch_up_bytes = budget_of(memory_bytes, BUDGET_CACHE, MEMBER_CATCH_UP_BYTES),
        .held_bytes = budget_of(memory_bytes, BUDGET_CACHE, MEMBER_HELD_BYTES_MAX),
    };
}

#endif

/* budget.h - how much of a memory limit one buffer, queue or cache may take.
 *
 * What        A share of the limit, between a floor and the budget's value without a limit.
 * Callers     whatever holds more bytes under load.   Thread  any; it is pure.
 * Source      raft/README.md, "In a container"
 */
#ifndef BASE_BUDGET_H
#define BASE_BUDGET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/rare.h"

/* a smaller limit counts as this one */
#define BUDGET_MEMORY_BYTES_MIN THRESHOLD((uint64_t)64 << 20, 1024u)

/* The divisor that turns the memory limit into one budget. */
enum budget_share {
    /* Memory for calls and their replies. Calls fail when it is used up, so it is generous: under
     * the same limit, etcd would run out of memory earlier. */
    BUDGET_CALLS = 4,
    BUDGET_CACHE = 16, /* A cache or queue, whose work only takes longer when it is full. */
};

/* The size of one budget: its share of the limit `memory_bytes` (from memory_usable), but at most
 * `bytes_max`. If `memory_bytes` is 0, there is no limit, and the result is `bytes_max`. */
static inline size_t budget_of(uint64_t memory_bytes, enum budget_share share, size_t bytes_max)
{
    bool is_tiny = memory_bytes < BUDGET_MEMORY_BYTES_MIN;
    uint64_t bytes = (is_tiny ? BUDGET_MEMORY_BYTES_MIN : memory_bytes) / share;
    return memory_bytes != 0 && bytes < bytes_max ? (size_t)bytes : bytes_max;
}

#endif

/* budget.h - how much of a memory limit one buffer, queue or cache may take.
 *
 * What        A share of the limit, between a floor and the budget's value without a limit.
 * Callers     whatever holds more bytes under load.   Thread  any; it is pure.
 * Source      docs/decisions/0103-container-limits.md
 */
#ifndef BASE_BUDGET_H
#define BASE_BUDGET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/rare.h"

/* a smaller limit counts as this one */
#define BUDGET_MEMORY_BYTES_MIN THRESHOLD((uint64_t)64 << 20, 1024u)

/* Each value divides the limit. */
enum budget_share {
    BUDGET_CALLS = 4,  /* calls fail when it is full, but etcd runs out of memory earlier */
    BUDGET_CACHE = 16, /* work only takes longer when it is full */
};

/* `memory_bytes` is from memory_usable. Without a limit the result is `bytes_max`. */
static inline size_t budget_of(uint64_t memory_bytes, enum budget_share share, size_t bytes_max)
{
    bool is_tiny = memory_bytes < BUDGET_MEMORY_BYTES_MIN;
    uint64_t bytes = (is_tiny ? BUDGET_MEMORY_BYTES_MIN : memory_bytes) / share;
    return memory_bytes != 0 && bytes < bytes_max ? (size_t)bytes : bytes_max;
}

#endif

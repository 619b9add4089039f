/* loop_count.h - how many event loops a server runs unless a flag says so.
 *
 * What        One for each core but one, which is left to the log and to applying writes.
 * Callers     the store and the API server, at their start.   Thread  any; it is pure.
 * Source      raft/README.md, "In a container"
 */
#ifndef BASE_LOOP_COUNT_H
#define BASE_LOOP_COUNT_H

#include <stdint.h>
#include <sys/param.h>

struct loop_bounds {
    /* Every loop is told of every write, so more loops than this would slow writes down. */
    unsigned loops_max;
    /* Under a memory limit, each loop needs this many MiB of it. */
    unsigned mib_per_loop;
};
#define LOOPS_OF_STORE ((struct loop_bounds){32, 32})
#define LOOPS_OF_API ((struct loop_bounds){16, 256})

/* The arguments are from cores_usable and memory_usable. The result is at least 1. */
static inline unsigned loop_count(struct loop_bounds bounds, unsigned cores, uint64_t memory_bytes)
{
    uint64_t fitting = memory_bytes != 0 ? (memory_bytes >> 20) / bounds.mib_per_loop : UINT64_MAX;
    unsigned wanted = MIN(cores - 1, bounds.loops_max);
    return (unsigned)MAX(1, MIN(wanted, fitting));
}

#endif

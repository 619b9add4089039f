/* resident.h - which pages of a mapped file can be read without waiting for the disk.
 *
 * What        Asks the kernel with mincore about a group of 32 pages at a time, and caches the
 *             answer for up to a second. To notice evictions sooner, it asks about the most recent
 *             group again every few milliseconds, and drops the whole cache if one of its pages has
 *             gone. A wrong answer costs a page fault, and changes no result.
 *             While mincore fails, every gate waits, and a page that has been requested counts as
 *             being in memory. So a read still takes only its own pages from the disk.
 * Callers     engine/lmdb_search.c, backend_lmdb*.c; tools/pintle/run.c for resident_check.
 * Thread      a struct resident is shared without locks; a gate belongs to one thread.
 */
#ifndef ENGINE_RESIDENT_H
#define ENGINE_RESIDENT_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

#define RESIDENT_GROUP_PAGES 32u
/* The cache has this many slots, one for a group. Groups whose numbers differ by a multiple of it
 * replace each other. */
#define RESIDENT_SLOTS 32768u

struct resident {
    const uint8_t *map;
    unsigned page_shift;
    _Atomic uint32_t n_losses; /* how often the sample has shown an eviction */
    _Atomic bool is_failing;   /* the last call of mincore has failed */
    /* the nanoseconds of the coarse clock at the last sample */
    _Atomic int64_t sampled_ns;
    /* The group that is checked for evictions: its number << 32 | a bit for each page that was in
     * memory. */
    _Atomic uint64_t sample;
    /* Each slot is resident_tag << 32 | a bit for each page that is in memory. */
    _Atomic uint64_t slots[RESIDENT_SLOTS];
};

/* Tries mincore once. Errors: ERR_IO if the call fails, as under a system call filter. */
MUST_CHECK enum err resident_check(struct err_ctx *ec);

struct resident *resident_create(const uint8_t *map); /* release it with free() */

/* One reader's view of the cache. The reader asks gate_admits before it touches a page. `epoch`
 * changes each second and after each eviction, and cached answers of another epoch are ignored. */
struct gate {
    struct resident *resident;
    uint32_t epoch;
    bool waits;   /* admit a missing page too, after asking the kernel to read just that page */
    bool refused; /* a page was missing, and the gate does not wait */
};

/* While mincore fails, the gate waits whatever `waits` says. No page is then known to be in memory,
 * so a gate that refused would send every read of a warm store to a worker. */
struct gate gate_open(struct resident *resident, bool waits);

/* The slow path of gate_admits, for pages that the cache does not know to be in memory. */
bool gate_ask_kernel(struct gate *gate, uint64_t first_page, uint64_t last_page);

static inline uint32_t resident_tag(const struct gate *gate, uint64_t group)
{
    return gate->epoch + (uint32_t)(group / RESIDENT_SLOTS);
}

/* Whether the `n_bytes` (at least 1) at `offset` may be read now. A NULL gate admits everything. */
static inline bool gate_admits(struct gate *gate, uint64_t offset, size_t n_bytes)
{
    if (gate == NULL) {
        return true;
    }
    uint64_t first = offset >> gate->resident->page_shift;
    uint64_t last = (offset + n_bytes - 1) >> gate->resident->page_shift;
    uint64_t group = first / RESIDENT_GROUP_PAGES;
    uint64_t slot =
        atomic_load_explicit(&gate->resident->slots[group % RESIDENT_SLOTS], memory_order_relaxed);
    bool known = first == last && slot >> 32 == resident_tag(gate, group) &&
                 (slot >> first % RESIDENT_GROUP_PAGES & 1) != 0;
    return known || gate_ask_kernel(gate, first, last);
}

#endif

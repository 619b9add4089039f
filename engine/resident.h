/* resident.h - which pages of a mapped file can be read without waiting for the disk.
 *
 * What        Asks the kernel about 32 pages at a time, and trusts the answer for up to a second.
 *             Every few milliseconds it repeats its last question, and forgets all answers if a
 *             page has gone. A wrong answer costs a page fault, and changes no result.
 * Callers     engine/lmdb_search.c, backend_lmdb*.c.
 * Thread      a struct resident is shared without locks; a gate belongs to one thread.
 */
#ifndef ENGINE_RESIDENT_H
#define ENGINE_RESIDENT_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define RESIDENT_GROUP_PAGES 32u
#define RESIDENT_SLOTS 32768u /* groups remembered; a later one takes the slot of an earlier one */

struct resident {
    const uint8_t *map;
    unsigned page_shift;
    _Atomic uint32_t n_losses;              /* that the sample has shown */
    _Atomic int64_t sampled_ns;             /* within its second */
    _Atomic uint64_t sample;                /* a group's number << 32 | its pages */
    _Atomic uint64_t slots[RESIDENT_SLOTS]; /* resident_tag << 32 | a bit for each page */
};

struct resident *resident_create(const uint8_t *map); /* release it with free() */

/* One reader's way to the pages. */
struct gate {
    struct resident *resident;
    uint32_t epoch;
    bool waits;   /* a missing page is requested from the disk, without read-ahead */
    bool refused; /* it does not wait, and a page was missing */
};

struct gate gate_open(struct resident *resident, bool waits);

/* For gate_admits. */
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

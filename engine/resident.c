/* resident.c - see resident.h.
 *
 * The map keeps the kernel's read-ahead, which every scan needs. A fault on a page that
 * MADV_WILLNEED has already requested starts none, so a lookup reads only its own pages.
 */
#include "engine/resident.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"

/* The epoch takes the high bits of a tag. The low 12 tell apart the groups that share a slot. */
#define EPOCH_SHIFT 12u

enum err resident_check(struct err_ctx *ec)
{
    unsigned char answer = 0;
    uintptr_t own_page = (uintptr_t)&answer & ~((uintptr_t)sysconf(_SC_PAGESIZE) - 1);
    return mincore((void *)own_page, 1, &answer) == 0
               ? OK
               : err_set(ec, ERR_IO, "mincore: %s", strerror(errno));
}

struct resident *resident_create(const uint8_t *map)
{
    struct resident *r = xcalloc(1, sizeof(*r));
    r->map = map;
    r->page_shift = (unsigned)__builtin_ctzl((unsigned long)sysconf(_SC_PAGESIZE));
    return r;
}

static void *address_of(const struct resident *r, uint64_t page)
{
    return (void *)(uintptr_t)(r->map + (page << r->page_shift));
}

/* Sets a bit for each page of the group that is in memory. Returns false if mincore fails. */
static bool ask_for_group(struct resident *r, uint64_t group, uint32_t *bits)
{
    unsigned char pages[RESIDENT_GROUP_PAGES];
    bool fails = mincore(address_of(r, group * RESIDENT_GROUP_PAGES),
                         sizeof(pages) << r->page_shift, pages) != 0;
    /* All readers share this cache line, so it is written only for a change. */
    if (atomic_load_explicit(&r->is_failing, memory_order_relaxed) != fails) {
        atomic_store_explicit(&r->is_failing, fails, memory_order_relaxed);
    }
    *bits = 0;
    for (unsigned i = 0; !fails && i < RESIDENT_GROUP_PAGES; i++) {
        *bits |= (pages[i] & 1u) << i;
    }
    return !fails;
}

static void take_sample(struct resident *r)
{
    uint64_t sample = atomic_load_explicit(&r->sample, memory_order_relaxed);
    uint32_t pages = (uint32_t)sample;
    uint32_t found = 0;
    if (pages != 0 && ask_for_group(r, sample >> 32, &found) && (found & pages) != pages) {
        atomic_store_explicit(&r->sample, 0, memory_order_relaxed);
        atomic_fetch_add_explicit(&r->n_losses, 1, memory_order_relaxed);
    }
}

struct gate gate_open(struct resident *resident, bool waits)
{
    struct timespec now = {0};
    /* The coarse clock advances every 1 to 10 ms, and a sample is taken once for each of its
     * ticks. */
    (void)clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
    if (atomic_load_explicit(&resident->sampled_ns, memory_order_relaxed) != now.tv_nsec) {
        atomic_store_explicit(&resident->sampled_ns, now.tv_nsec, memory_order_relaxed);
        take_sample(resident);
    }
    uint32_t epoch =
        (uint32_t)now.tv_sec + atomic_load_explicit(&resident->n_losses, memory_order_relaxed);
    waits = waits || atomic_load_explicit(&resident->is_failing, memory_order_relaxed);
    return (struct gate){.resident = resident, .epoch = epoch << EPOCH_SHIFT, .waits = waits};
}

static bool group_has(struct gate *gate, uint64_t group, uint32_t wanted)
{
    _Atomic uint64_t *place = &gate->resident->slots[group % RESIDENT_SLOTS];
    uint64_t slot = atomic_load_explicit(place, memory_order_relaxed);
    uint64_t tag = resident_tag(gate, group);
    uint32_t known = slot >> 32 == tag ? (uint32_t)slot : 0;
    if ((known & wanted) == wanted) {
        return true;
    }
    uint32_t found = 0;
    if (!ask_for_group(gate->resident, group, &found)) {
        /* The caller now requests the pages. The cache keeps them as if they were in memory, so
         * that a page which is read often is requested only once in an epoch. */
        atomic_store_explicit(place, tag << 32 | known | wanted, memory_order_relaxed);
        gate->waits = true;
        return false;
    }
    atomic_store_explicit(place, tag << 32 | found, memory_order_relaxed);
    /* group 0 has locked pages, so it is a poor sample */
    if (group > 0 && found != 0) {
        atomic_store_explicit(&gate->resident->sample, group << 32 | found, memory_order_relaxed);
    }
    return (found & wanted) == wanted;
}

bool gate_ask_kernel(struct gate *gate, uint64_t first_page, uint64_t last_page)
{
    bool all = !gate->refused;
    for (uint64_t page = first_page; all && page <= last_page;) {
        uint64_t from = page % RESIDENT_GROUP_PAGES;
        uint64_t n = RESIDENT_GROUP_PAGES - from;
        n = n < last_page + 1 - page ? n : last_page + 1 - page;
        all = group_has(gate, page / RESIDENT_GROUP_PAGES,
                        (uint32_t)(((UINT64_C(1) << n) - 1) << from));
        page += n;
    }
    if (!all && gate->waits) {
        const struct resident *r = gate->resident;
        /* This is only a hint. If it fails, the reader's page fault reads the pages. */
        (void)madvise(address_of(r, first_page), (last_page + 1 - first_page) << r->page_shift,
                      MADV_WILLNEED);
        return true;
    }
    gate->refused = !all;
    return all;
}

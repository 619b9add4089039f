/* prefetch.h - ask for memory before it is read.
 *
 * What        Hints only: any address is allowed, and none can fault.
 * Callers     base, engine, raft, api.   Thread  any.
 */
#ifndef BASE_PREFETCH_H
#define BASE_PREFETCH_H

#include <stddef.h>
#include <stdint.h>

#define CACHE_LINE_BYTES 64u

static inline void prefetch(const void *p)
{
    __builtin_prefetch(p);
    __asm__ volatile(""); /* gcc deletes the calls of a function that only prefetches */
}

/* NULL is skipped, because an unmapped address costs a walk of the page tables each time. */
static inline void prefetch_bytes(const void *p, size_t len)
{
    for (size_t at = 0; p != NULL && at < len; at += CACHE_LINE_BYTES) {
        prefetch((const uint8_t *)p + at);
    }
}

#endif

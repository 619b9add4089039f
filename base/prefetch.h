/* prefetch.h - ask for memory before it is read.
 *
 * What        Hints only: any address is allowed, and none can fault.
 * Callers     engine.   Thread  any.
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

static inline void prefetch_bytes(const void *p, size_t len)
{
    for (size_t at = 0; at < len; at += CACHE_LINE_BYTES) {
        prefetch((const uint8_t *)p + at);
    }
}

#endif

/* back_off.h - the pause before something that has failed is tried again.
 *
 * What        A pause that doubles with each failure, up to a limit. Any unit of time will do.
 * Callers     everything that retries.
 * Thread      any.
 */
#ifndef BASE_BACK_OFF_H
#define BASE_BACK_OFF_H

#include <stdint.h>

/* The pause that follows `last`, which is 0 before the first failure. It is twice as long, but at
 * least `first`, and at most `max` even if that is below `first`. */
static inline uint64_t back_off_next(uint64_t last, uint64_t first, uint64_t max)
{
    uint64_t doubled = last > max / 2 ? max : 2 * last;
    uint64_t pause = doubled > first ? doubled : first;
    return pause < max ? pause : max;
}

/* The pause after that many failures in a row, for a caller that counts them. It is 0 for none. */
static inline uint64_t back_off_after(uint64_t n_failures, uint64_t first, uint64_t max)
{
    uint64_t pause = 0;
    for (uint64_t i = 0; i < n_failures && pause < max; i++) {
        pause = back_off_next(pause, first, max);
    }
    return pause;
}

#endif

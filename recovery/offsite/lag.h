/* lag.h - how long entries have waited for the bucket.
 *
 * What        Remembers when the entries that are not yet safe were applied.
 * Callers     uploader.c.
 * Thread      one at a time.
 */
#ifndef RECOVERY_OFFSITE_LAG_H
#define RECOVERY_OFFSITE_LAG_H

#include <stddef.h>
#include <stdint.h>

#define LAG_MARKS 64u

/* Zeroed: no entry waits. */
struct lag {
    struct {
        uint64_t index, since_ms;
    } marks[LAG_MARKS]; /* when full, the last one grows, which overstates later ages */
    size_t n;
    uint64_t noted_ms;
};

/* Call it regularly. Returns the age of the oldest entry beyond `safe`, rounded up to the call
 * before it was applied; 0: there is none. */
uint64_t lag_update(struct lag *lag, uint64_t applied, uint64_t safe, uint64_t now_ms);

#endif

/* clock_step.h - notices that a wall clock has been set.
 *
 * What        Compares readings of a wall clock with the monotonic clock. It has no timer: callers
 *             look when they are awake anyway. See cluster/README.md, "Steps of the clock".
 * Callers     the controllers' runner, and the kubelet.
 * Thread      the struct's owner.
 */
#ifndef BASE_CLOCK_STEP_H
#define BASE_CLOCK_STEP_H

#include <stdbool.h>

#include "base/clock.h"

/* The smallest change that counts as a step. It is half of the 60 s by which a token's validity
 * tolerates clock skew. Smaller changes add up until they reach it. */
#define CLOCK_STEP_MIN_MS INT64_C(30000)

/* It starts zeroed. */
struct clock_step {
    bool is_known;
    /* The wall clock minus the monotonic clock, at the first reading or at the last step. */
    int64_t offset_ms;
};

/* Takes one reading: the wall clock showed `wall_ms` at some moment between the monotonic times
 * `before_ms` and `after_ms`. If the clock has been stepped since the last reported step, it
 * returns by how many milliseconds, and otherwise 0. A slow reading is ignored, because its delay
 * would look like a step. */
int64_t clock_step_see(struct clock_step *s, uint64_t before_ms, int64_t wall_ms,
                       uint64_t after_ms);
/* The same for this machine's clock. */
int64_t clock_step_look(struct clock_step *s);

#endif

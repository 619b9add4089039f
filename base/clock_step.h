/* clock_step.h - notices that a wall clock has been set.
 *
 * What        Compares readings of a wall clock with the monotonic clock. It has no timer: callers
 *             look when they are awake anyway. See docs/decisions/0139-clock-steps.md.
 * Callers     the controllers' runner, and the kubelet.
 * Thread      the struct's owner.
 */
#ifndef BASE_CLOCK_STEP_H
#define BASE_CLOCK_STEP_H

#include <stdbool.h>

#include "base/clock.h"

#define CLOCK_STEP_MIN_MS INT64_C(30000) /* half of a token's leeway; smaller steps add up */

/* It starts zeroed. */
struct clock_step {
    bool is_known;
    int64_t offset_ms; /* of the wall clock, at the first reading or the last step */
};

/* The clock showed `wall_ms` between two monotonic times. Returns the step in milliseconds, once,
 * and otherwise 0. A slow reading is ignored, because its delay would look like a step. */
int64_t clock_step_see(struct clock_step *s, uint64_t before_ms, int64_t wall_ms,
                       uint64_t after_ms);
/* The same for this machine's clock. */
int64_t clock_step_look(struct clock_step *s);

#endif

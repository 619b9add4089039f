/* clock_step.c - see clock_step.h. */
#include "base/clock_step.h"

#include <stdlib.h>

int64_t clock_step_see(struct clock_step *s, uint64_t before_ms, int64_t wall_ms, uint64_t after_ms)
{
    int64_t offset_ms = wall_ms - (int64_t)after_ms;
    int64_t step_ms = s->is_known ? offset_ms - s->offset_ms : 0;
    if (after_ms - before_ms > CLOCK_STEP_MIN_MS / 3 ||
        (s->is_known && llabs(step_ms) < CLOCK_STEP_MIN_MS)) {
        return 0;
    }
    *s = (struct clock_step){true, offset_ms};
    return step_ms;
}

int64_t clock_step_look(struct clock_step *s)
{
    uint64_t before_ms = clock_now_ms(clock_real());
    int64_t wall_ms = (int64_t)(clock_wall_ns(clock_real()) / 1000000u);
    return clock_step_see(s, before_ms, wall_ms, clock_now_ms(clock_real()));
}

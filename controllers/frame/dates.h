/* dates.h - stored dates of past events, which a clock that was set back leaves in the future.
 *
 * What        Decides which dates are too far ahead to wait for, and what stands in for them.
 * Callers     controllers that would otherwise wait for such a date. Never those that expire objects.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_FRAME_DATES_H
#define CONTROLLERS_FRAME_DATES_H

#include "base/timestamp.h"
#include "controllers/frame/controller.h"

/* A stored date that lies further than this in the future counts as wrong. A nearer one is waited
 * for, so that a small correction of the clock does not repeat a CronJob's run. */
#define DATES_AHEAD_MAX_US (TIMESTAMP_SECOND * 3 * 3600)
/* A clock before 2020 has not been set yet, so the stored dates are the better ones. */
#define DATES_SET_MIN_US (TIMESTAMP_SECOND * 1577836800)

static inline bool sync_is_misdated(const struct sync *s, int64_t time_us)
{
    return time_us > s->now_us + DATES_AHEAD_MAX_US && s->now_us >= DATES_SET_MIN_US &&
           sync_resumed_us(s) != 0;
}

/* Returns the stored time of a past event. If that lies too far in the future, it returns the time
 * of the manager's last start instead; the manager starts again after each step of the clock. */
static inline int64_t sync_past_us(const struct sync *s, int64_t time_us)
{
    return sync_is_misdated(s, time_us) ? sync_resumed_us(s) : time_us;
}

#endif

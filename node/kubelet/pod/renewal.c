/* renewal.c - the times of one pod certificate. */
#include "node/kubelet/pod/renewal.h"

#include <sys/param.h>

#include "base/clock_step.h"

/* After the clock was set back, the certificate may not be valid yet. */
static int64_t due_us(const struct pod_renewal *r, struct renewal_time now)
{
    return now.wall_us < r->taken_us - CLOCK_STEP_MIN_MS * 1000 ? now.wall_us : r->refresh_at_us;
}

bool renewal_is_due(const struct pod_renewal *r, struct renewal_time now)
{
    return r->stage == RENEWAL_IDLE && (!r->has_certificate || (now.wall_us >= due_us(r, now) &&
                                                                now.steady_ms >= r->rest_until_ms));
}

void renewal_take(struct pod_renewal *r, struct renewal_time now, int64_t begin_refresh_us,
                  int64_t not_after_us, uint64_t random)
{
    *r = (struct pod_renewal){
        .has_certificate = true,
        .taken_us = now.wall_us,
        .refresh_at_us = begin_refresh_us + (int64_t)(random % (uint64_t)RENEWAL_JITTER_US),
        .not_after_us = not_after_us,
        .rest_until_ms = now.steady_ms + RENEWAL_REST_MS,
    };
}

void renewal_retry(struct pod_renewal *r, struct renewal_time now)
{
    r->stage = RENEWAL_IDLE;
    r->rest_until_ms = now.steady_ms + RENEWAL_RETRY_MS;
}

/* Returns true the first time that `at_us` has come. Until then the step waits for it. */
static bool has_just_come(bool *told, int64_t at_us, int64_t now_us, struct renewal_step *step)
{
    if (now_us < at_us) {
        step->look_again_us = MIN(step->look_again_us, at_us);
        return false;
    }
    bool is_news = !*told;
    *told = true;
    return is_news;
}

struct renewal_step renewal_review(struct pod_renewal *r, struct renewal_time now)
{
    struct renewal_step step = {.look_again_us = INT64_MAX};
    if (!r->has_certificate) {
        return step;
    }
    if (r->stage == RENEWAL_IDLE) {
        uint64_t rest_ms = r->rest_until_ms - MIN(r->rest_until_ms, now.steady_ms);
        step.look_again_us = MAX(due_us(r, now), now.wall_us + (int64_t)rest_ms * 1000);
    }
    step.tells_overdue =
        has_just_come(&r->told_overdue, r->refresh_at_us + RENEWAL_OVERDUE_US, now.wall_us, &step);
    step.tells_expired = has_just_come(&r->told_expired, r->not_after_us, now.wall_us, &step);
    return step;
}

const char *renewal_state(const struct pod_renewal *r, int64_t now_us)
{
    if (r->stage == RENEWAL_DENIED || r->stage == RENEWAL_FAILED) {
        return r->stage == RENEWAL_DENIED ? "denied" : "failed";
    }
    if (!r->has_certificate) {
        return "not_yet_issued";
    }
    if (now_us >= r->not_after_us) {
        return "expired";
    }
    return now_us >= r->refresh_at_us + RENEWAL_OVERDUE_US ? "overdue_for_refresh" : "fresh";
}

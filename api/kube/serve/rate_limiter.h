/* rate_limiter.h - keep the loop's turns short, however many requests have a seat.
 *
 * What        Only so many requests start in one turn. The others wait in the lane of their priority
 *             level. Every second start goes to the most urgent lane, and the others go round, so
 *             none starves. Heartbeats pass at once: they are cheap, their number in a turn grows
 *             with its length, and those that are turned away come back and make it longer still.
 *             A pure core: it has no clock and wakes nothing itself.
 * Callers     fairness.c.
 * Thread      its owner's.
 * Invariants  A lane is in `busy` exactly while it has a waiter. Nobody overtakes within a lane.
 */
#ifndef API_KUBE_SERVE_RATE_LIMITER_H
#define API_KUBE_SERVE_RATE_LIMITER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "base/dict.h"

#define RATE_LIMITER_STARTS_MAX 20u /* in one turn: about 5 ms of writes of pods */

/* One request. Keep it in place until it has passed. */
struct rate_limiter_waiter {
    void *owner;
    int64_t precedence; /* lower is more urgent; that of its first waiter counts for a lane */
    bool is_heartbeat;
    bool passed;
    STAILQ_ENTRY(rate_limiter_waiter) link;
};

struct rate_limiter {
    unsigned n_started; /* in this turn */
    struct dict lanes;  /* owned, by name */
    TAILQ_HEAD(, rate_limiter_lane) busy;
};

void rate_limiter_init(struct rate_limiter *t);
/* Nobody may be waiting. */
void rate_limiter_deinit(struct rate_limiter *t);
/* Let the waiter pass, or queue it in the lane of this name. */
void rate_limiter_enter(struct rate_limiter *t, const char *name,
                        struct rate_limiter_waiter *waiter);
/* Begin a turn, then call rate_limiter_next until it returns NULL. */
void rate_limiter_turn(struct rate_limiter *t);
/* Let one queued waiter pass and return it, or NULL. */
struct rate_limiter_waiter *rate_limiter_next(struct rate_limiter *t);

#endif

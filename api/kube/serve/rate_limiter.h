/* rate_limiter.h - limits how many requests start in one iteration ("turn") of the event loop.
 *
 * What        This keeps turns short, however many requests have a seat (seats.h). The requests
 *             beyond the limit wait in one queue for each priority level. Every second start goes
 *             to the most urgent queue, and the other starts go to the queues round-robin, so that
 *             none starves.
 *
 *             Heartbeats never wait. They are cheap, and a longer turn brings more of them. Those
 *             that were turned away would come back, and make the turns longer still.
 *
 *             This module only decides: it has no clock, and wakes nothing itself.
 * Callers     fairness.c.
 * Thread      its owner's.
 * Invariants  A queue is in `busy` exactly while it has a waiter. Each queue is first in, first
 *             out.
 */
#ifndef API_KUBE_SERVE_RATE_LIMITER_H
#define API_KUBE_SERVE_RATE_LIMITER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "base/dict.h"

/* The most requests that start in one turn. So many writes of pods take about 5 ms. */
#define RATE_LIMITER_STARTS_MAX 20u

/* One request that wants to start. Do not move or free it until `passed` is set. */
struct rate_limiter_waiter {
    void *owner;
    /* A lower number is more urgent. A queue is as urgent as its first waiter. */
    int64_t precedence;
    bool is_heartbeat;
    bool passed;
    STAILQ_ENTRY(rate_limiter_waiter) link;
};

struct rate_limiter {
    unsigned n_started; /* the requests that have started in this turn */
    struct dict queues; /* owned; by the name of the priority level */
    TAILQ_HEAD(, rate_limiter_queue) busy;
};

void rate_limiter_init(struct rate_limiter *limiter);
/* No request may be waiting when this is called. */
void rate_limiter_deinit(struct rate_limiter *limiter);
/* Lets the waiter pass, and sets waiter->passed, or adds it to the queue of the level `name`. */
void rate_limiter_enter(struct rate_limiter *limiter, const char *name,
                        struct rate_limiter_waiter *waiter);
/* Begin a turn, then call rate_limiter_next until it returns NULL. */
void rate_limiter_turn(struct rate_limiter *limiter);
/* Let one queued waiter pass and return it, or NULL. */
struct rate_limiter_waiter *rate_limiter_next(struct rate_limiter *limiter);

#endif

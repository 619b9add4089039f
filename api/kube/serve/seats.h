/* seats.h - a bound on concurrent requests, shared fairly.
 *
 * What        Each priority level has its seats and may borrow idle ones that others lend. A request
 *             without a seat waits in the queue of its flow, and the flows of a level take turns.
 *             A pure core: it has no clock and wakes nothing itself.
 * Callers     fairness.c, flow_series.c.
 * Thread      its owner's.
 * Invariants  A level can always use its own seats, even while they are lent.
 * Source      kubernetes.io, "API Priority and Fairness". Each flow has a queue of its own here,
 *             so no shuffle sharding is needed.
 */
#ifndef API_KUBE_SERVE_SEATS_H
#define API_KUBE_SERVE_SEATS_H

#include <sys/queue.h>

#include "base/dict.h"

struct seat_limits {
    uint32_t seats;            /* the level's own seats; UINT32_MAX: it is exempt */
    uint32_t lendable;         /* how many of `seats` other levels may borrow */
    uint32_t borrowable;       /* how many seats it may borrow on top of `seats` */
    uint32_t waiting_max;      /* the most waiting requests in the whole level */
    uint32_t flow_waiting_max; /* the most waiting requests in one flow */
};

/* Counts the outcomes of a level's requests. The caller updates it, and this module does not. */
struct seat_tally {
    uint64_t n_dispatched, n_rejected, n_timed_out;
};

struct seat_level {
    char *name; /* owned */
    struct seat_limits limits;
    struct seat_tally tally;
    bool is_deleted;   /* the caller sets it when the level's configuration is deleted */
    size_t n_accounts; /* how many accounts of metrics (flow_series.h) refer to the level */
    uint32_t n_seated, n_waiting;
    struct dict flows;                       /* the flows that have waiting tickets, by name */
    TAILQ_HEAD(seat_turns, seat_flow) turns; /* the same flows, in the order of their turns */
};

/* One request. Zero-initialise, and keep it in place until seats_leave. */
struct seat_ticket {
    void *owner;
    bool seated;
    struct seat_level *level; /* NULL: neither seated nor waiting */
    struct seat_flow *flow;   /* the flow in whose queue it waits, if it does */
    TAILQ_ENTRY(seat_ticket) link;
};

/* Zero-initialise. */
struct seats {
    struct dict levels; /* owned, by name */
};

/* seats_leave must have been called for every ticket. */
void seats_deinit(struct seats *seats);
/* The level of this name. A new one has no seats until the caller sets its limits. */
struct seat_level *seats_level(struct seats *seats, const char *name);
/* Free a level that has no tickets. */
void seats_forget_level(struct seats *seats, struct seat_level *level);
/* Seat the ticket or queue it. Returns false when the queue is full. */
bool seats_enter(struct seats *seats, struct seat_level *level, const char *flow,
                 struct seat_ticket *ticket);
/* Give up the seat or the place in the queue, if the ticket has one. */
void seats_leave(struct seat_ticket *ticket);
/* Seat one waiting ticket and return it, or NULL. Call it after a leave or a change of limits. */
struct seat_ticket *seats_next(struct seats *seats);

#endif

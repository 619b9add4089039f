/* fairness.h - overload protection by FlowSchema and PriorityLevelConfiguration objects.
 *
 * What        The first matching flow schema gives a request its priority level and its flow. The
 *             request then waits for a seat of that level (seats.h), or gets a 429. Once seated, it
 *             waits for an iteration of the event loop that may still start a request
 *             (rate_limiter.h).
 * Callers     chain.c, long_request.c, fairness_pages.c.
 * Thread      the server's loop. All loops share the primary's seats, under a lock.
 */
#ifndef API_KUBE_SERVE_FAIRNESS_H
#define API_KUBE_SERVE_FAIRNESS_H

#include "api/kube/request/request.h"
#include "api/kube/serve/seats.h"

/* The most requests that wait in one priority level, whatever its PriorityLevelConfiguration says.
 * Further ones get 429. */
#define FAIRNESS_WAITING_MAX 1024u

struct kube_fairness; /* opaque */

/* A request's place in its priority level. Zero-initialise, and keep it until kube_fairness_leave. */
struct kube_seat {
    /* The level is NULL until a flow schema has matched, and after kube_fairness_leave. */
    const char *level, *schema, *distinguisher;
    int64_t precedence;
    bool is_exempt;

    /* Private. */
    struct kube_request *request;
    struct flow_account *account; /* the metrics that it counts in; it holds a reference */
    const char *flow, *user;
    struct kube_target target;
    int64_t arrival_us;
    struct loop_item news;
    bool has_events, was_dispatched;
    /* Private, and under the lock. */
    struct seat_ticket ticket;
    int64_t start_us; /* when it got its seat; 0 if it got one on arrival */
    TAILQ_ENTRY(kube_seat) link;
};

/* `n_seats` is the total that the priority levels divide, and with 0 nothing is limited. `primary`
 * is the primary loop's component, or NULL on that loop. */
struct kube_fairness *kube_fairness_create(struct kube_server *server,
                                           struct kube_fairness *primary, uint32_t n_seats);
void kube_fairness_destroy(struct kube_fairness **fairness);

/* Wait for a seat, for at most a quarter of the request's time. Fails with 429. */
struct kube_status *kube_fairness_enter(struct kube_fairness *f, struct kube_request *r,
                                        struct kube_seat *seat);
/* Gives the request's seat to another one while it waits for a work slot (storage/slots.h). It
 * counts as queued meanwhile. */
void kube_fairness_stand_up(struct kube_fairness *f, struct kube_seat *seat);
/* Ends the wait that kube_fairness_stand_up began. If `goes_on` is set, the request waits for a
 * seat again, which can fail with 429. */
struct kube_status *kube_fairness_sit_down(struct kube_fairness *f, struct kube_seat *seat,
                                           bool goes_on);
/* Count a request that gets no work slot, and return its 429. */
struct kube_status *kube_fairness_refuse_work(struct kube_fairness *f, struct kube_request *r,
                                              struct kube_seat *seat);
/* Releases the request's seat, if it has one, so that a waiting request can take it. */
void kube_fairness_leave(struct kube_fairness *f, struct kube_seat *seat);

/* A snapshot of the priority levels and requests of all loops, copied into an arena for the debug
 * pages. */
struct fairness_census {
    struct fairness_level {
        const char *name;
        bool is_deleted;
        struct seat_tally tally;
    } * levels;
    struct fairness_request {
        const char *level, *schema, *distinguisher;
        const char *details; /* user, verb, path and its parts, with commas between them */
        int64_t arrival_us, start_us;
        bool is_seated;
    } * requests; /* the oldest first */
    size_t n_levels, n_requests;
};

struct fairness_census kube_fairness_census(struct kube_fairness *f, struct arena *a);
/* fairness_pages.c: the pages below /debug/api_priority_and_fairness. */
struct kube_status *serve_fairness_page(struct kube_request *r);

struct kube_status *kube_too_many_requests(struct arena *a);

#endif

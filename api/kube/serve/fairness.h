/* fairness.h - overload protection by FlowSchema and PriorityLevelConfiguration objects.
 *
 * What        The first matching flow schema gives a request its priority level and its flow.
 *             The request then waits for a seat of that level (seats.h), or gets a 429.
 *             With its seat, it waits for a turn of the loop that has room (turnstile.h).
 * Callers     chain.c.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_SERVE_FAIRNESS_H
#define API_KUBE_SERVE_FAIRNESS_H

#include "api/kube/request/request.h"
#include "api/kube/serve/seats.h"

/* Waiting requests of one level, whatever its object says; over: 429. */
#define FAIRNESS_WAITING_MAX 1024u

struct kube_fairness; /* opaque */

/* The levels share `n_seats`. With 0 nothing is limited. */
struct kube_fairness *kube_fairness_create(struct kube_server *server, uint32_t n_seats);
void kube_fairness_destroy(struct kube_fairness **fairness);

/* Wait for a seat, for at most a quarter of the request's time. Fails with 429. */
struct kube_status *kube_fairness_enter(struct kube_fairness *f, struct kube_request *r,
                                        struct seat_ticket *ticket);
/* Pass the seat on, if the ticket has one. */
void kube_fairness_leave(struct kube_fairness *f, struct seat_ticket *ticket);

struct kube_status *kube_too_many_requests(struct arena *a);

#endif

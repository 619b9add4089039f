/* measure.h - request metrics under kube-apiserver's names.
 *
 * What        apiserver_request_total and the other families that common dashboards and alerts use.
 * Callers     chain.c, info.c.
 * Thread      the server's loop.
 * Invariants  Labels name only served resources, so a client cannot create series at will.
 */
#ifndef API_KUBE_SERVE_MEASURE_H
#define API_KUBE_SERVE_MEASURE_H

#include "api/kube/request/request.h"

#define MEASURE_SERIES_MAX 20000u /* label sets; further ones lose their resource labels */

struct kube_measure; /* opaque */

struct kube_measure *kube_measure_create(struct metrics *metrics);
void kube_measure_destroy(struct kube_measure **measure);

/* `change` is 1 when the request's handler starts and -1 when it returns. */
void kube_measure_in_flight(struct kube_measure *m, const struct kube_request *r, int change);
/* The gauge that counts open watches or tunnels like this one. */
struct gauge *kube_measure_long_running(struct kube_measure *m, const struct kube_request *r);
void kube_measure_end(struct kube_measure *m, const struct kube_request *r, uint64_t duration_ns);
/* The request was refused for overload, or has reached its deadline. */
void kube_measure_termination(struct kube_measure *m, const struct kube_request *r);
/* Refresh the object counts, at most once a minute. It suspends r's task. */
void kube_measure_count_objects(struct kube_measure *m, struct kube_request *r);

#endif

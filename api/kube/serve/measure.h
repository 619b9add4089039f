/* measure.h - request metrics under kube-apiserver's names.
 *
 * What        apiserver_request_total and the other families that common dashboards and alerts use.
 * Callers     chain.c, info.c.
 * Thread      the primary loop creates it, and all loops use it.
 * Invariants  Labels name only served resources, so a client cannot create series at will.
 *             The series of a resource end with it.
 */
#ifndef API_KUBE_SERVE_MEASURE_H
#define API_KUBE_SERVE_MEASURE_H

#include "api/kube/request/stream.h"

/* The most label sets. Beyond that, requests for custom resources are counted without the labels
 * that name the resource. */
#define MEASURE_SERIES_MAX 20000u

struct kube_measure; /* opaque */

/* Records where an open watch or tunnel is counted, for kube_measure_long_end. All fields are
 * private. */
struct measure_mark {
    struct account *account;
    struct gauge *gauge;
};

struct kube_measure *kube_measure_create(struct metrics *metrics);
void kube_measure_destroy(struct kube_measure **measure);

/* `change` is 1 when the request's handler starts and -1 when it returns. */
void kube_measure_in_flight(struct kube_measure *m, const struct kube_request *r, int change);
/* Counts a watch or tunnel as open, until the result is passed to kube_measure_long_end. That
 * function ignores a zeroed mark. */
struct measure_mark kube_measure_long_begin(struct kube_measure *m, const struct kube_request *r);
void kube_measure_long_end(struct measure_mark mark);
void kube_measure_end(struct kube_measure *m, const struct kube_request *r, uint64_t duration_ns);
/* Counts a request that was refused for overload, or has reached its deadline. */
void kube_measure_termination(struct kube_measure *m, const struct kube_request *r);
/* Refresh the object counts, at most once a minute. It suspends r's task. */
void kube_measure_count_objects(struct kube_measure *m, struct kube_request *r);
/* Appends the metric series that have a resource label. They are kept here, and not in the server's
 * registry of metrics. It suspends. */
void kube_measure_render(struct kube_measure *m, struct kube_stream *out);

#endif

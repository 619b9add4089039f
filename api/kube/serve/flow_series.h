/* flow_series.h - the metrics of flow control, which are removed along with their flow schemas and
 * priority levels.
 *
 * What        An *account* has the metric series of one flow schema at one priority level, and is
 *             reference-counted. The configured flow schemas and the requests hold it. When its
 *             last holder releases it, the series are removed, and so is its level if that was
 *             deleted.
 * Callers     fairness.c.
 * Thread      any, under the lock of the seats. A holder uses its account without the lock.
 */
#ifndef API_KUBE_SERVE_FLOW_SERIES_H
#define API_KUBE_SERVE_FLOW_SERIES_H

#include "api/kube/serve/seats.h"
#include "base/metrics.h"

enum flow_refusal { FLOW_QUEUE_FULL, FLOW_CONCURRENCY_LIMIT, FLOW_TIME_OUT, N_FLOW_REFUSALS };

struct flow_account {
    struct seat_level *level;
    struct counter *dispatched;
    struct gauge *waiting, *executing;
    size_t n_holders; /* the reference count; whoever holds a reference may add another */
    char labels[];
};

/* All accounts. Set `metrics` and `seats`, and zero the rest. */
struct flow_series {
    struct metrics *metrics;
    struct seats *seats;
    struct dict accounts; /* owned, by their labels */
};

/* Frees all accounts, also those that are still in use. */
void flow_series_deinit(struct flow_series *series);
struct flow_account *flow_series_hold(struct flow_series *series, const char *schema,
                                      const char *level);
void flow_series_release(struct flow_series *series, struct flow_account *account);
void flow_series_count_refusal(const struct flow_series *series, const struct flow_account *account,
                               enum flow_refusal refusal);
/* Call it after the priority levels have changed. It updates the metrics of their seats, and frees
 * the deleted levels that have no account left. */
void flow_series_review_levels(struct flow_series *series);

#endif

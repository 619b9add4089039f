/* autoscaler.h - the parts of the horizontal autoscaler.
 *
 * What        autoscaler_metrics.c asks for a metric, autoscaler_replicas.c turns the answer into
 *             a size, and autoscaler_behavior.c limits how fast the size changes.
 * Callers     autoscaler*.c.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_MANAGER_WORKLOAD_AUTOSCALER_H
#define CONTROLLERS_MANAGER_WORKLOAD_AUTOSCALER_H

#include "controllers/frame/controller.h"

struct size_sample {
    int64_t time_us, replicas;
};

struct size_history {
    struct size_sample *samples; /* owned; oldest first */
    size_t n;
};

/* What is remembered of one autoscaler. */
struct scaling_record {
    struct size_history proposals;
    struct size_history changes; /* replicas added; negative for removed ones */
    struct val *selector;        /* owned: the text of its target's selector; may be NULL */
};

/* One pass over one autoscaler. */
struct scaling {
    struct sync *sync;
    struct scaling_record *record;
    struct val *autoscaler; /* a copy, whose status is being changed */
    struct val *scale;
    int64_t current;     /* the scale's spec.replicas */
    struct objects pods; /* those that the scale selects */
    bool uses_old_api;   /* custom metrics are served as v1beta1 */
};

struct size_proposal {
    int64_t replicas;
    struct val *current; /* a MetricValueStatus */
    const char *error;   /* if it is set, the other fields mean nothing */
};

struct metric_result {
    struct size_proposal proposal;
    struct val *status; /* the element of status.currentMetrics */
    const char *title;  /* names the metric in conditions and events */
    const char *topic;  /* names the metric in the summary of errors */
};

/* Add a request for the versions of the custom metrics API, if the autoscaler uses it. */
void autoscaler_ask_versions(struct sync *s, const struct val *autoscaler);
/* autoscaler_ask adds the request that fetches one element of spec.metrics. In the next sync,
 * autoscaler_judge turns its answer into a proposed size. */
void autoscaler_ask(const struct scaling *pass, const struct val *metric);
struct metric_result autoscaler_judge(const struct scaling *pass, const struct val *metric,
                                      const struct action *answer);

/* `source` is the member of a metric that holds its target. `items` is the list of a metrics API:
 * one item for each pod, or values to add up. */
struct size_proposal autoscaler_size_by_pods(const struct scaling *pass, const struct val *source,
                                             const struct val *items);
struct size_proposal autoscaler_size_by_total(const struct scaling *pass, const struct val *source,
                                              const struct val *items);
/* Rounded up, and within the range of a replica count. */
int64_t autoscaler_round_up(double replicas);

/* Apply stabilization, policies and bounds, and set the conditions that explain the result. */
int64_t autoscaler_limit(const struct scaling *pass, int64_t proposed);
/* Append a sample, and forget those that are older than any stabilization window or policy
 * period. */
void autoscaler_remember(const struct sync *s, struct size_history *history, int64_t replicas);
void autoscaler_set_condition(const struct scaling *pass, const char *type, bool holds,
                              const char *reason, const char *fmt, ...) PRINTF_LIKE(5, 6);

#endif

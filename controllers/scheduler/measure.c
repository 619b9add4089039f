/* measure.c - all series exist from the start, so that a rate sees the first observation. */
#include "controllers/scheduler/measure.h"

#include "base/clock.h"
#include "base/metrics.h"

#define ATTEMPTS_MAX 15u /* more have the same label */

enum result { RESULT_SCHEDULED, RESULT_UNSCHEDULABLE, RESULT_ERROR, N_RESULTS };

struct attempt_series {
    struct histogram *duration;
    struct counter *count;
};

struct sched_metrics {
    struct attempt_series (*attempts)[N_RESULTS]; /* by profile */
    struct histogram *algorithm, *volumes;
    struct histogram *waits[ATTEMPTS_MAX]; /* by the number of attempts, less one */
    struct gauge *queues[N_QUEUES];
};

static struct histogram *short_times(struct metrics *m, const char *name, const char *help,
                                     const char *labels)
{
    return metrics_histogram(m, name, help, labels, 0.001, 2, 15);
}

static struct attempt_series attempt_series(struct arena *a, struct metrics *m,
                                            const struct profile *profile, enum result result)
{
    static const char *const names[N_RESULTS] = {"scheduled", "unschedulable", "error"};
    struct bytes text = {0};
    metrics_label(&text, "profile", profile->name);
    metrics_label(&text, "result", names[result]);
    const char *labels = str_take_bytes(a, &text);
    return (struct attempt_series){
        short_times(m, "scheduler_scheduling_attempt_duration_seconds",
                    "Time of one attempt, up to the binding or the refusal.", labels),
        metrics_counter(m, "scheduler_schedule_attempts_total", "Attempts to place a pod.", labels),
    };
}

struct sched_metrics *sched_measure_create(struct arena *a, const struct scheduler_config *config)
{
    static const char *const queues[N_QUEUES] = {
        [STAGE_ACTIVE] = "queue=\"active\"",
        [STAGE_BACKOFF] = "queue=\"backoff\"",
        [STAGE_WAITING] = "queue=\"unschedulable\"",
    };
    struct metrics *m = config->metrics;
    if (m == NULL) {
        return NULL;
    }
    struct sched_metrics *own = xarena_calloc(a, 1, sizeof(*own));
    own->attempts = xarena_calloc(a, config->n_profiles, sizeof(*own->attempts));
    for (size_t i = 0; i < config->n_profiles; i++) {
        for (enum result result = RESULT_SCHEDULED; result < N_RESULTS; result++) {
            own->attempts[i][result] = attempt_series(a, m, &config->profiles[i], result);
        }
    }
    own->algorithm = short_times(m, "scheduler_scheduling_algorithm_duration_seconds",
                                 "Time spent on filters and scores for one pod.", NULL);
    own->volumes = short_times(m, "scheduler_volume_scheduling_duration_seconds",
                               "Time from the choice of a node until the pod's claims are bound.",
                               "operation=\"bind\"");
    for (unsigned n = 1; n <= ATTEMPTS_MAX; n++) {
        own->waits[n - 1] = metrics_histogram(
            m, "scheduler_pod_scheduling_sli_duration_seconds",
            "Time from a pod's first attempt until it is bound.",
            str_printf(a, "attempts=\"%u%s\"", n, n == ATTEMPTS_MAX ? "+" : ""), 0.01, 2, 20);
    }
    for (size_t i = 0; i < N_QUEUES; i++) {
        own->queues[i] =
            metrics_gauge(m, "scheduler_pending_pods", "Pods that wait for a node.", queues[i]);
    }
    return own;
}

uint64_t sched_measure_now_ns(const struct scheduler *sched)
{
    return sched->metrics != NULL ? clock_now_ns(sched->config->clock) : 0;
}

static uint64_t ns_since(const struct sync *s, int64_t time_us)
{
    return (uint64_t)MAX(s->now_us - time_us, 0) * 1000;
}

static void end_attempt(const struct scheduler *sched, const struct sched_pod *pod,
                        enum result result, uint64_t duration_ns)
{
    if (sched->metrics != NULL) {
        const struct attempt_series *series =
            &sched->metrics->attempts[pod->profile - sched->config->profiles][result];
        histogram_observe_ns(series->duration, duration_ns);
        counter_add(series->count, 1);
    }
}

void sched_measure_cycle(const struct scheduler *sched, const struct sched_pod *pod,
                         uint64_t start_ns, bool found_node)
{
    if (sched->metrics == NULL) {
        return;
    }
    uint64_t duration_ns = sched_measure_now_ns(sched) - start_ns;
    histogram_observe_ns(sched->metrics->algorithm, duration_ns);
    if (!found_node) {
        end_attempt(sched, pod, pod->refused_by != 0 ? RESULT_UNSCHEDULABLE : RESULT_ERROR,
                    duration_ns);
    }
}

void sched_measure_binding(const struct sync *s, const struct sched_pod *pod)
{
    const struct scheduler *sched = s->state;
    end_attempt(sched, pod, RESULT_SCHEDULED, ns_since(s, pod->tried_at_us));
    if (sched->metrics != NULL) {
        histogram_observe_ns(sched->metrics->waits[MIN(pod->n_attempts, ATTEMPTS_MAX) - 1],
                             ns_since(s, pod->first_tried_at_us));
    }
}

void sched_measure_failure(const struct sync *s, const struct sched_pod *pod)
{
    end_attempt(s->state, pod, RESULT_ERROR, ns_since(s, pod->tried_at_us));
}

void sched_measure_volumes(const struct sync *s, const struct sched_pod *pod)
{
    const struct scheduler *sched = s->state;
    if (sched->metrics != NULL && pod->decision->volumes.n > 0) {
        histogram_observe_ns(sched->metrics->volumes, ns_since(s, pod->tried_at_us));
    }
}

void sched_measure_queues(const struct scheduler *sched)
{
    for (size_t i = 0; sched->metrics != NULL && i < N_QUEUES; i++) {
        gauge_set(sched->metrics->queues[i], (double)sched->queues[i].n);
    }
}

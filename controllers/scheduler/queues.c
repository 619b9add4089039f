/* queues.c - the active, back-off and waiting queues.
 *
 * A change only notes which plugins it may help. A review then moves the waiting pods that those
 * plugins refused. Reviews pause in proportion to their work, so a busy cluster with many
 * unschedulable pods does not retry all of them on every change. Where the changes belong to single
 * nodes, a woken pod looks at those alone before it gets a full attempt.
 */
#include "base/back_off.h"
#include "controllers/scheduler/cycle.h"
#include "controllers/scheduler/measure.h"

#define REVIEW_PAUSE_US_PER_POD 500

static int64_t backoff_us(const struct scheduler_config *config, const struct sched_pod *pod)
{
    return (int64_t)back_off_after(pod->n_attempts, (uint64_t)config->backoff_first_us,
                                   (uint64_t)config->backoff_max_us);
}

static void join_queue(struct sync *s, struct sched_pod *pod, int64_t rank)
{
    struct scheduler *sched = s->state;
    pod->place.rank = rank;
    pod->place.tie = sched->n_arrivals++;
    heap_place(&sched->queues[pod->stage], &pod->place);
    sync_enqueue_at(s, CYCLES_KEY, pod->stage == STAGE_WAITING ? rank : s->now_us);
}

void sched_move(struct sync *s, struct sched_pod *pod, enum pod_stage stage)
{
    struct scheduler *sched = s->state;
    if (sched->attempt != NULL && sched->attempt->pod == pod) {
        cycle_end(sched);
    }
    sched->n_pending += stage <= STAGE_REPORTING;
    sched->n_pending -= pod->stage <= STAGE_REPORTING;
    if (pod->stage < N_QUEUES) {
        heap_remove(&sched->queues[pod->stage], &pod->place);
    } else if (pod->stage == STAGE_PREPARING) {
        dict_remove(&sched->preparing, slice_str(pod->uid));
    }
    pod->stage = stage;
    switch (stage) {
    case STAGE_ACTIVE:
        join_queue(s, pod, -pod->priority);
        break;
    case STAGE_BACKOFF:
        join_queue(s, pod, pod->tried_at_us + backoff_us(sched->config, pod));
        break;
    case STAGE_WAITING:
        join_queue(s, pod, MIN(pod->tried_at_us, s->now_us) + WAIT_MAX_US);
        sched->awaited |= pod->refused_by;
        break;
    case STAGE_PREPARING:
        dict_put(&sched->preparing, slice_str(pod->uid), pod);
        sync_enqueue(s, pod->uid);
        break;
    case STAGE_REFUSED:
    case STAGE_REPORTING:
    case STAGE_ASSUMED:
        sync_enqueue(s, pod->uid);
        break;
    case STAGE_BINDING:
    case STAGE_BOUND:
        break;
    }
    sched_measure_queues(sched);
}

static bool is_helped(const struct sched_pod *pod, const uint64_t helped_at_change[N_PLUGINS])
{
    for (unsigned rest = pod->refused_by; rest != 0; rest &= rest - 1) {
        if (helped_at_change[__builtin_ctz(rest)] > pod->tried_at_change) {
            return true;
        }
    }
    return pod->edited;
}

static bool may_fit_now(const struct scheduler *sched, const struct sched_pod *pod)
{
    return is_helped(pod, sched->helped_at_change);
}

bool sched_only_nodes_changed(const struct sync *s, const struct sched_pod *pod)
{
    const struct scheduler *sched = s->state;
    return pod->only_waits && pod->nominated == NULL && s->now_us >= pod->tried_at_us &&
           s->now_us < pod->tried_at_us + WAIT_MAX_US &&
           !is_helped(pod, sched->helped_anywhere_at_change);
}

static void request_review(struct sync *s)
{
    struct scheduler *sched = s->state;
    sched->review_due = true;
    sync_enqueue_at(s, CYCLES_KEY, sched->review_at_us);
}

void sched_park(struct sync *s, struct sched_pod *pod, bool after_error)
{
    struct scheduler *sched = s->state;
    sched_move(s, pod, STAGE_WAITING);
    if (after_error) {
        join_queue(s, pod, s->now_us + backoff_us(sched->config, pod));
    }
    if (may_fit_now(sched, pod)) {
        request_review(s);
    }
}

static void wake(struct sync *s, unsigned plugins, unsigned anywhere)
{
    struct scheduler *sched = s->state;
    sched->n_changes++;
    for (unsigned rest = plugins; rest != 0; rest &= rest - 1) {
        int plugin = __builtin_ctz(rest);
        sched->helped_at_change[plugin] = sched->n_changes;
        if ((anywhere & 1u << plugin) != 0) {
            sched->helped_anywhere_at_change[plugin] = sched->n_changes;
        }
    }
    if ((plugins & sched->awaited) != 0) {
        request_review(s);
    }
}

void sched_wake(struct sync *s, unsigned plugins)
{
    wake(s, plugins, plugins);
}

void sched_wake_on(struct sync *s, struct sched_node *node, unsigned plugins)
{
    struct scheduler *sched = s->state;
    wake(s, plugins, PLUGINS_ACROSS_NODES);
    if (plugins == 0) {
        return;
    }
    if (node->helped_at_change != 0) {
        TAILQ_REMOVE(&sched->nodes_by_help, node, by_help);
    }
    TAILQ_INSERT_HEAD(&sched->nodes_by_help, node, by_help);
    node->helped_at_change = sched->n_changes;
}

static struct sched_pod *pod_at(struct heap_node *place)
{
    return place != NULL ? CONTAINER_OF(place, struct sched_pod, place) : NULL;
}

static void review(struct sync *s)
{
    struct scheduler *sched = s->state;
    const struct heap *waiting = &sched->queues[STAGE_WAITING];
    struct sched_pod **woken = xarena_calloc(s->arena, waiting->n + 1, sizeof(*woken));
    size_t n = 0;
    sched->awaited = 0;
    for (size_t i = 1; i <= waiting->n; i++) {
        struct sched_pod *pod = CONTAINER_OF(waiting->nodes[i], struct sched_pod, place);
        if (may_fit_now(sched, pod)) {
            woken[n++] = pod;
        } else {
            sched->awaited |= pod->refused_by;
        }
    }
    int64_t pause_us = (int64_t)(waiting->n + n * REVIEW_PAUSE_US_PER_POD);
    sched->review_at_us = s->now_us + MIN(pause_us, sched->config->backoff_max_us);
    sched->review_due = false;
    for (size_t i = 0; i < n; i++) {
        sched_move(s, woken[i], STAGE_BACKOFF);
    }
}

static void activate_until(struct sync *s, const struct heap *queue, int64_t time_us)
{
    while (queue->n > 0 && heap_first(queue)->rank <= time_us) {
        sched_move(s, CONTAINER_OF(heap_first(queue), struct sched_pod, place), STAGE_ACTIVE);
    }
}

struct sched_pod *sched_next_pod(struct sync *s)
{
    struct scheduler *sched = s->state;
    const struct heap *active = &sched->queues[STAGE_ACTIVE];
    const struct heap *waiting = &sched->queues[STAGE_WAITING];
    if (sched->review_due && sched->review_at_us <= s->now_us) {
        review(s);
    }
    activate_until(s, waiting, s->now_us);
    /* A back-off only gives way to other pods, so an idle scheduler ends it early. */
    activate_until(s, &sched->queues[STAGE_BACKOFF], active->n == 0 ? INT64_MAX : s->now_us);
    if (active->n == 0 && waiting->n > 0) {
        sync_enqueue_at(s, CYCLES_KEY, heap_first(waiting)->rank);
        sync_enqueue_at(s, CYCLES_KEY, sched->review_due ? sched->review_at_us : INT64_MAX);
    }
    return pod_at(heap_first(active));
}

/* monitor.c - copy a manager's figures into metrics, at most once a second. */
#include "controllers/client/monitor.h"

#include <stdlib.h>

#include "base/mem.h"

#define PUBLISH_MS 1000u
#define FIRST_REMARK_MS 5000u /* a usual start is over by then */
#define REMARK_MS 60000u      /* between two lines about one controller */

struct queue_metrics {
    struct gauge *depth, *unfinished, *longest, *slowed;
    struct counter *adds, *retries;
    struct histogram *waits, *rounds;
    uint64_t n_syncs, n_retries; /* as published */
    uint64_t quiet_until_ms;
};

struct monitor {
    struct manager *manager;
    const struct kube_client *client;
    struct loop_timer timer;
    struct queue_metrics *queues; /* owned; by the index of the controller */
    size_t n_queues;
};

static double seconds_of(int64_t us)
{
    return us > 0 ? (double)us / TIMESTAMP_SECOND : 0;
}

static struct queue_metrics queue_for(struct metrics *m, const char *name)
{
    char *labels = xasprintf("name=\"%s\"", name);
    struct queue_metrics queue = {
        .depth = metrics_gauge(m, "workqueue_depth", "Keys that are due and wait.", labels),
        .unfinished = metrics_gauge(m, "workqueue_unfinished_work_seconds",
                                    "Sum of the ages of the syncs under way.", labels),
        .longest = metrics_gauge(m, "workqueue_longest_running_processor_seconds",
                                 "Age of the oldest sync under way.", labels),
        .slowed = metrics_gauge(m, "workqueue_slowed_keys",
                                "Keys that are slowed because they keep writing.", labels),
        .adds = metrics_counter(m, "workqueue_adds_total", "Syncs of keys.", labels),
        .retries = metrics_counter(m, "workqueue_retries_total", "Failed syncs.", labels),
        .waits =
            metrics_histogram(m, "workqueue_queue_duration_seconds",
                              "Time from when a key is due until its sync.", labels, 1e-5, 10, 8),
        .rounds = metrics_histogram(m, "workqueue_work_duration_seconds",
                                    "Time from a sync until the cache shows its writes.", labels,
                                    1e-5, 10, 8),
    };
    free(labels);
    return queue;
}

static void on_round(void *arg, size_t index, int64_t waited_us, int64_t took_us)
{
    const struct monitor *monitor = arg;
    histogram_observe(monitor->queues[index].waits, seconds_of(waited_us));
    histogram_observe(monitor->queues[index].rounds, seconds_of(took_us));
}

static void set_gauges(const struct queue_metrics *queue, const struct controller_figures *figures)
{
    gauge_set(queue->depth, (double)figures->n_due);
    gauge_set(queue->unfinished, seconds_of(figures->busy_us));
    gauge_set(queue->longest, seconds_of(figures->busy_max_us));
    gauge_set(queue->slowed, (double)figures->n_slowed);
}

/* Returns whether there was something to say. */
static bool remark(const struct monitor *monitor, size_t index,
                   const struct controller_figures *figures)
{
    struct logger *log = monitor->client->log;
    struct arena *a = xarena_create(0);
    const char *awaited = manager_awaited(monitor->manager, index, a);
    bool waits = awaited[0] != '\0';
    if (waits) {
        log_info(log, "a controller waits for its first lists", F_STR("controller", figures->name),
                 F_STR("resources", awaited));
    } else if (figures->n_slowed > 0) {
        log_info(log, "slowing down keys that keep writing", F_STR("controller", figures->name),
                 F_UINT("keys", figures->n_slowed), F_STR("example", figures->slowed_key));
    }
    arena_destroy(&a);
    return waits || figures->n_slowed > 0;
}

static void publish(struct loop *loop, struct loop_timer *timer)
{
    struct monitor *monitor = CONTAINER_OF(timer, struct monitor, timer);
    struct controller_figures figures;
    for (size_t i = 0; manager_figures(monitor->manager, i, &figures); i++) {
        struct queue_metrics *queue = &monitor->queues[i];
        set_gauges(queue, &figures);
        counter_add(queue->adds, figures.n_syncs - queue->n_syncs);
        counter_add(queue->retries, figures.n_retries - queue->n_retries);
        queue->n_syncs = figures.n_syncs;
        queue->n_retries = figures.n_retries;
        if (loop_now_ms(loop) >= queue->quiet_until_ms && remark(monitor, i, &figures)) {
            queue->quiet_until_ms = loop_now_ms(loop) + REMARK_MS;
        }
    }
}

struct monitor *monitor_create(struct manager *manager, const struct kube_client *client)
{
    struct monitor *monitor = xalloc(sizeof(*monitor));
    *monitor = (struct monitor){.manager = manager, .client = client, .timer.fire = publish};
    struct controller_figures figures;
    for (size_t i = 0; manager_figures(manager, i, &figures); i++) {
        monitor->queues = xrealloc(monitor->queues, (i + 1) * sizeof(*monitor->queues));
        monitor->queues[i] = queue_for(client->metrics, figures.name);
        monitor->queues[i].quiet_until_ms = loop_now_ms(client->loop) + FIRST_REMARK_MS;
        monitor->n_queues++;
    }
    manager_on_round(manager, on_round, monitor);
    return monitor;
}

void monitor_destroy(struct monitor **monitor)
{
    struct monitor *m = *monitor;
    *monitor = NULL;
    if (m == NULL) {
        return;
    }
    for (size_t i = 0; i < m->n_queues; i++) {
        set_gauges(&m->queues[i], &(struct controller_figures){0});
    }
    manager_on_round(m->manager, NULL, NULL);
    loop_timer_clear(m->client->loop, &m->timer);
    free(m->queues);
    free(m);
}

void monitor_note_turn(struct monitor *monitor)
{
    struct loop *loop = monitor->client->loop;
    if (monitor->timer.heap_pos == 0) {
        loop_timer_set(loop, &monitor->timer, loop_now_ms(loop) + PUBLISH_MS);
    }
}

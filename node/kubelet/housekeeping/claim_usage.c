/* claim_usage.c - measures persistent volumes, whose file systems or drivers may never answer.
 *
 * A path has at most one probe, with one thread or call. A request starts it and waits a moment.
 * An answer that comes later serves the next requests. */
#include <stdlib.h>

#include "api/kube/object/timestamp.h"
#include "node/kubelet/host/files.h"
#include "node/kubelet/housekeeping/housekeeping.h"

#define WAIT_MS_MAX 1000u /* from the probe's start */
#define LOOK_MS 2u
#define DEFAULT_PERIOD_MS 60000u
#define OVERDUE_MS_MAX 300000u /* beyond the period; then the last answer is dropped */

struct claim_probe {
    struct kubelet *kubelet;
    bool has_driver;
    bool is_idle;
    uint64_t asked_ms, answered_ms;
    struct claim_usage last;
    char path[]; /* of the file system, or the volume's csi_directory */
};

/* For host_offload. */
struct measurement {
    const char *path;
    struct disk_stats disk;
};

/* A saved configuration may have any text for this setting, so all but a positive duration is the
 * default. */
static uint64_t period_ms(const struct kubelet *k)
{
    uint64_t ms = 0;
    bool is_valid = duration_parse_ms(val_str(k->settings->config, "volumeStatsAggPeriod"), &ms);
    return is_valid && ms > 0 ? ms : DEFAULT_PERIOD_MS;
}

static bool is_outdated(const struct kubelet *k, uint64_t at_ms)
{
    return loop_now_ms(k->loop) - at_ms > period_ms(k) + OVERDUE_MS_MAX;
}

static void measure(void *arg)
{
    struct measurement *m = arg;
    m->disk = node_stats_of_disk(m->path);
}

static void run_probe(struct task *task, void *arg)
{
    struct claim_probe *probe = arg;
    struct measurement m = {.path = probe->path};
    if (probe->has_driver) {
        struct arena *a = xarena_create(0);
        m.disk = node_volumes_ask_driver(probe->kubelet, task, a, probe->path);
        arena_destroy(&a);
    } else {
        host_offload(task, measure, &m);
    }
    if (m.disk.has_size) {
        probe->last = (struct claim_usage){m.disk, kubelet_now_us()};
        probe->answered_ms = loop_now_ms(task_loop(task));
    }
    probe->is_idle = true;
}

const char *claim_usage_ask(struct kubelet *k, struct arena *a, const struct volume_state *volume)
{
    const char *path = str_copy(a, str_or(volume->csi_directory, volume->path));
    struct claim_probe *probe = dict_ensure(&k->housekeeping->claim_probes, slice_str(path),
                                            offsetof(struct claim_probe, path));
    uint64_t now_ms = loop_now_ms(k->loop);
    bool is_new = probe->kubelet == NULL;
    bool is_due = !probe->has_driver || now_ms - probe->asked_ms >= period_ms(k);
    if (is_new || (probe->is_idle && is_due)) {
        probe->kubelet = k;
        probe->has_driver = volume->csi_directory != NULL;
        probe->is_idle = false;
        probe->asked_ms = now_ms;
        task_start(k->tasks, run_probe, probe);
    }
    return path;
}

struct claim_usage claim_usage_await(struct kubelet *k, struct task *task, const char *key)
{
    const struct claim_probe *probe = NULL;
    do {
        probe = dict_get(&k->housekeeping->claim_probes, slice_str(key));
    } while (probe != NULL && !probe->is_idle &&
             loop_now_ms(k->loop) < probe->asked_ms + WAIT_MS_MAX && task_sleep(task, LOOK_MS));
    return probe == NULL || is_outdated(k, probe->answered_ms) ? (struct claim_usage){0}
                                                               : probe->last;
}

void claim_usage_forget_old(struct kubelet *k)
{
    struct dict *probes = &k->housekeeping->claim_probes;
    for (size_t i = probes->n; i > 0; i--) { /* a removal moves the last entry */
        const struct claim_probe *probe = probes->entries[i - 1].value;
        if (probe->is_idle && is_outdated(k, probe->asked_ms)) {
            free(dict_remove(probes, slice_str(probe->path)));
        }
    }
}

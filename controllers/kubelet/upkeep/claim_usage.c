/* claim_usage.c - measures persistent volumes, whose file systems or drivers may never answer.
 *
 * A path has at most one probe, with one thread or call. Requests that come meanwhile share it. */
#include <stdlib.h>

#include "base/mem.h"
#include "controllers/kubelet/host/files.h"
#include "controllers/kubelet/upkeep/upkeep.h"

#define ANSWER_MS_MAX 1000u /* from the probe's start */
#define LOOK_MS 2u

struct claim_probe {
    struct kubelet *kubelet;
    char *path; /* owned: of the file system, or the volume's csi_directory */
    bool has_driver;
    uint64_t deadline_ms;
    unsigned n_users;
    bool done; /* until then the thread owns `disk` */
    struct disk_stats disk;
};

static void release(struct claim_probe *probe)
{
    if (--probe->n_users == 0) {
        free(probe->path);
        free(probe);
    }
}

static void measure(void *arg)
{
    struct claim_probe *probe = arg;
    probe->disk = node_stats_of_disk(probe->path);
}

static void run_probe(struct task *task, void *arg)
{
    struct claim_probe *probe = arg;
    if (probe->has_driver) {
        struct arena *a = xarena_create(0);
        probe->disk = node_volumes_ask_driver(probe->kubelet, task, a, probe->path);
        arena_destroy(&a);
    } else {
        host_offload(task, measure, probe);
    }
    probe->done = true;
    dict_remove(&probe->kubelet->upkeep->claim_probes, slice_str(probe->path));
    release(probe);
}

struct claim_probe *claim_probe_begin(struct kubelet *k, const struct volume_state *volume)
{
    const char *path = volume->csi_directory != NULL ? volume->csi_directory : volume->path;
    struct claim_probe *probe = dict_get(&k->upkeep->claim_probes, slice_str(path));
    if (probe == NULL) {
        probe = xalloc(sizeof(*probe));
        *probe = (struct claim_probe){.kubelet = k,
                                      .path = xstrdup(path),
                                      .has_driver = volume->csi_directory != NULL,
                                      .deadline_ms = loop_now_ms(k->loop) + ANSWER_MS_MAX,
                                      .n_users = 1};
        dict_put(&k->upkeep->claim_probes, slice_str(probe->path), probe);
        task_start(k->tasks, run_probe, probe);
    }
    probe->n_users++;
    return probe;
}

struct disk_stats claim_probe_end(struct claim_probe *probe, struct task *task)
{
    while (!probe->done && loop_now_ms(task_loop(task)) < probe->deadline_ms) {
        task_await_for(task, &probe->done, LOOK_MS);
    }
    struct disk_stats disk = probe->done ? probe->disk : (struct disk_stats){0};
    release(probe);
    return disk;
}

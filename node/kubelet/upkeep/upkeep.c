/* upkeep.c - start the periodic tasks, and remove the directories and cgroups of pods that are gone. */
#include "node/kubelet/upkeep/upkeep.h"

#include <malloc.h>
#include <stdlib.h>

#include "base/mem.h"
#include "node/kubelet/device/devices.h"
#include "node/kubelet/host/cgroups.h"
#include "node/kubelet/host/files.h"
#include "node/kubelet/run/pods.h"
#include "node/kubelet/upkeep/image_folder.h"
#include "node/kubelet/upkeep/shutdown.h"
#include "node/kubelet/volume/volumes.h"

#define SWEEP_PERIOD_MS 30000u
#define SWEEP_RETRY_MS 2000u

static bool is_orphan(const struct kubelet *k, const char *uid)
{
    struct pod_view pod;
    return pods_are_known(k) && !pods_find_uid(k, uid, &pod) && !pods_is_held(k, uid);
}

static void report(const struct kubelet *k, const char *uid, const char *fault)
{
    if (fault != NULL) {
        log_warn(k->log, "cannot clean up after a pod", F_STR("uid", uid), F_STR("error", fault));
    }
}

static uint64_t sweep(void *arg, struct task *task, struct arena *a)
{
    struct kubelet *k = arg;
    if (!pods_are_known(k)) {
        return SWEEP_RETRY_MS;
    }
    VAL_EACH (uid, cgroups_pod_uids(k, a)) {
        if (is_orphan(k, uid->string)) {
            report(k, uid->string, cgroups_pod_remove(k, task, a, uid->string));
        }
    }
    VAL_EACH (uid, host_list(a, node_pod_dir(k, a, ""))) {
        if (is_orphan(k, uid->string)) {
            node_volumes_sweep(k, uid->string);
        }
    }
    node_devices_sweep(k, task, a);
    malloc_trim(0); /* the memory of a burst of pods goes back to the system */
    return SWEEP_PERIOD_MS;
}

void node_upkeep_start(struct kubelet *k)
{
    static periodic_fn *const passes[UPKEEP_TASKS] = {upkeep_memory_pressure,
                                                      upkeep_disk_pressure,
                                                      upkeep_storage_limits,
                                                      upkeep_images,
                                                      upkeep_logs,
                                                      upkeep_shutdown,
                                                      sweep};
    k->upkeep = xcalloc(1, sizeof(*k->upkeep));
    k->upkeep->memory.thresholds = k->upkeep->disks.thresholds = thresholds_of(k->settings->config);
    k->upkeep->disks.of_disks = true;
    task_semaphore_init(&k->upkeep->disk_surveys);
    upkeep_declare_evictions(k);
    for (size_t i = 0; i < UPKEEP_TASKS; i++) {
        periodic_start(&k->upkeep->tasks[i], k->tasks, passes[i], k);
    }
}

void node_upkeep_destroy(struct kubelet *k)
{
    image_folder_destroy(k);
    arena_destroy(&k->upkeep->image_uses.arena);
    dict_clear(&k->upkeep->cpu_samples, free);
    free(k->upkeep->image_directory);
    dict_clear(&k->upkeep->claim_probes, free);
    dict_clear(&k->upkeep->memory.evicted, free);
    dict_clear(&k->upkeep->disks.evicted, free);
    free(k->upkeep);
    k->upkeep = NULL;
}

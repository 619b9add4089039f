/* housekeeping.h - the periodic tasks that keep a node usable.
 *
 * What        Eviction, removal of unused images, rotation of logs, removal of what pods left,
 *             and the end of all pods at a shutdown.
 * Callers     kubelet.c starts them. The rest is for this folder.
 * Thread      the loop's.
 */
#ifndef NODE_KUBELET_HOUSEKEEPING_HOUSEKEEPING_H
#define NODE_KUBELET_HOUSEKEEPING_HOUSEKEEPING_H

#include "api/task/periodic.h"
#include "api/task/semaphore.h"
#include "base/dict.h"
#include "node/kubelet/housekeeping/stats.h"
#include "node/kubelet/kubelet.h"
#include "node/kubelet/volume/volumes.h"

#define HOUSEKEEPING_TASKS 7u

/* What one of the two tasks of eviction knows. Each sees only its own signals. */
struct pressure_watch {
    bool of_disks; /* true: it watches the disks; false: memory and process IDs */
    struct thresholds thresholds;
    /* `evicted` owns the UIDs of the pods that were evicted during the present pressure. They are
     * not chosen again, because a pod that outlives its eviction would free nothing. */
    struct dict evicted;
};

struct node_housekeeping {
    struct periodic tasks[HOUSEKEEPING_TASKS];
    struct pressure_watch memory, disks;
    /* Limits how many requests to the node's API measure the disks at once. */
    struct task_semaphore disk_surveys;
    /* When each image was last used, by its ID. The dict's arena is owned, and is NULL before the
     * first check. */
    struct dict image_uses;
    struct dict cpu_samples; /* owned: the last CPU reading of each group or container, for rates */
    char *image_directory;   /* owned; NULL until the runtime has named it */
    struct dict claim_probes;          /* owned: the measurements of persistent volumes, by path */
    struct image_folder *image_folder; /* owned; may be NULL */
    uint64_t logind_pause_ms;
    /* Optional: called when the disk is short, before any image is removed or pod evicted. It frees
     * data that is worth less, such as the kept folders of deleted volumes. */
    void (*give_way)(void *arg, struct task *task);
    void *give_way_arg;
};

void node_housekeeping_start(struct kubelet *k);
void node_housekeeping_destroy(struct kubelet *k);

/* The argument of a periodic task is the kubelet. */
periodic_fn housekeeping_memory_pressure, housekeeping_disk_pressure,
    housekeeping_storage_limits; /* eviction.c */
periodic_fn housekeeping_images; /* images.c */
periodic_fn housekeeping_logs;   /* log_rotation.c */

/* Remove unused images, the longest unused first, until `bytes` are free. Returns their size. */
int64_t housekeeping_free_images(struct kubelet *k, struct task *task, struct arena *a,
                                 int64_t bytes);

struct claim_usage {
    struct disk_stats disk;
    int64_t time_us;
};
/* Begin to measure a persistent volume in the background. A CSI driver is asked only if its last
 * answer is old enough. Returns the key for claim_usage_await. */
const char *claim_usage_ask(struct kubelet *k, struct arena *a, const struct volume_state *volume);
/* Wait a limited time for that measurement, and return the latest result. It is all zeros if there
 * is no recent one. */
struct claim_usage claim_usage_await(struct kubelet *k, struct task *task, const char *key);
void claim_usage_forget_old(struct kubelet *k);

/* eviction.c: start its counters at 0. Prometheus sees no rise in a series that begins at 1. */
void housekeeping_declare_evictions(const struct kubelet *k);

#endif

/* stats.h - what the node and its pods use.
 *
 * What        The Summary of stats/v1alpha1, measured when it is asked for. Node and pods come from
 *             their cgroups, containers from the runtime. A CPU rate covers the time since the
 *             previous summary.
 * Callers     eviction, the node's API.
 * Thread      the loop's, in a task.
 */
#ifndef CONTROLLERS_KUBELET_UPKEEP_STATS_H
#define CONTROLLERS_KUBELET_UPKEEP_STATS_H

#include "controllers/kubelet/run/pods.h"
#include "controllers/kubelet/upkeep/thresholds.h"

enum stats_part {
    STATS_CONTAINERS = 1,
    STATS_NETWORK = 2,
    STATS_DISK = 4,   /* walks logs and the pods' own volumes */
    STATS_CLAIMS = 8, /* persistent volumes, except those that do not answer */
};

/* `parts` are stats_part bits. `wanted` picks among the active pods; NULL takes all.
 * Returns NULL when the runtime does not answer. */
struct val *node_stats_summary(struct kubelet *k, struct task *task, struct arena *a,
                               unsigned parts, bool (*wanted)(const struct pod_view *pod));
/* The signals of eviction. Cheap, and it does not suspend. */
void node_stats_levels(const struct kubelet *k, struct arena *a,
                       struct signal_level levels[N_SIGNALS]);
/* Ask the runtime where it keeps images. Returns its FilesystemUsage, or NULL. */
const struct val *node_stats_find_images(struct kubelet *k, struct task *task, struct arena *a);

#endif

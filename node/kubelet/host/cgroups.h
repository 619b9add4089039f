/* cgroups.h - the control groups above the containers.
 *
 * What        kubepods, its two QoS groups and one group for each pod, on cgroup v1 and v2, as
 *             directories (cgroupfs) or as slices (systemd). The runtime makes the containers'.
 * Callers     kubelet.c, the pod workers, statistics.
 * Thread      the loop's. A function that returns an error returns NULL on success.
 */
#ifndef NODE_KUBELET_HOST_CGROUPS_H
#define NODE_KUBELET_HOST_CGROUPS_H

#include "api/kube/object/val.h"
#include "api/task/task.h"
#include "node/kubelet/pod/memory_qos.h"

struct kubelet;

/* Make kubepods and its two QoS groups, and apply the limits of the groups reserved for the system
 * and the kubelet. `driver` is "cgroupfs" or "systemd". */
MUST_CHECK const char *cgroups_start(struct kubelet *k, struct task *task, struct arena *a,
                                     const char *driver);
void cgroups_destroy(struct kubelet *k);

/* Returns how memory is protected and throttled. The policy is all zeros on cgroup v1, and while
 * the gate MemoryQoS is off. */
struct memory_policy cgroups_memory_policy(const struct kubelet *k);

const char *cgroups_of_all_pods(const struct kubelet *k, struct arena *a);
/* The sandbox's cgroup_parent. */
const char *cgroups_pod_parent(const struct kubelet *k, struct arena *a, const struct val *pod);
/* Returns an error if the pod's group uses more memory than the limit in `pod`, so that applying it
 * would call the OOM killer; otherwise NULL. The usage includes the files in memory that ended
 * containers have left. */
MUST_CHECK const char *cgroups_pod_check_memory(const struct kubelet *k, struct arena *a,
                                                const struct val *pod);
/* Make the pod's group, or set its limits to those of `pod`, as a resize needs. */
MUST_CHECK const char *cgroups_pod_apply(struct kubelet *k, struct task *task, struct arena *a,
                                         const struct val *pod);
/* Remove the pod's group, if it has one. Processes that are left in it are killed. */
MUST_CHECK const char *cgroups_pod_remove(struct kubelet *k, struct task *task, struct arena *a,
                                          const char *uid);
/* Kill the processes in a container's group. It returns an error as long as some have not ended, so
 * the caller retries. */
MUST_CHECK const char *cgroups_kill(const struct kubelet *k, struct arena *a, const char *group);
/* The UIDs of the pods that have a group. */
struct val *cgroups_pod_uids(const struct kubelet *k, struct arena *a);
/* Returns the directory in which a group has `file`, such as "memory.stat". On cgroup v1, the part
 * of that name before the dot selects the controller's hierarchy. */
const char *cgroups_directory(const struct kubelet *k, struct arena *a, const char *group,
                              const char *file);

/* --- cgroup_usage.c --- */

struct cgroup_usage {
    int64_t cpu_ns;
    int64_t memory_bytes, working_set_bytes, rss_bytes;
    int64_t n_faults, n_major_faults;
    int64_t n_processes;
};
/* `group` is "/" for the machine, cgroups_of_all_pods or a cgroups_pod_parent. */
struct cgroup_usage cgroups_usage(const struct kubelet *k, struct arena *a, const char *group);
/* Returns a group's memory usage without the page cache and the reclaimable kernel caches. */
int64_t cgroups_unreclaimable_bytes(const struct kubelet *k, struct arena *a, const char *group);
/* The processes that the OOM killer has ended in a group and below it, also in groups that are gone.
 * It is 0 on cgroup v1. */
int64_t cgroups_count_oom_kills(const struct kubelet *k, struct arena *a, const char *group);

#endif

/* cgroup_limits.h - names and limits of control groups.
 *
 * What        Pure translations into the words of cgroup v1, cgroup v2 and systemd.
 * Callers     cgroups.c.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_HOST_CGROUP_LIMITS_H
#define NODE_KUBELET_HOST_CGROUP_LIMITS_H

#include "node/kubelet/pod/memory_qos.h"

/* For quota, memory and processes, 0 or less is no limit. */
struct cgroup_limits {
    int64_t cpu_request_milli;
    int64_t cpu_quota_us, cpu_period_us;
    int64_t memory_bytes;
    int64_t n_processes;
    /* `bounds` applies only on cgroup v2. A bound of 0 leaves the group's setting unchanged, and a
     * negative one removes it. */
    struct memory_bounds bounds;
    /* With `partial`, a limit of 0 leaves the group's setting unchanged instead of removing it, and
     * no CPU quota is set. */
    bool partial;
};

/* A limit as a property of a systemd unit, for D-Bus. The value UINT64_MAX means no limit. */
struct cgroup_property {
    struct cgroup_property *next;
    const char *name;
    uint64_t value;
};

/* Compute the CPU and memory settings of a pod's group. The pod has a limit if it sets one itself,
 * or if each container does. */
struct cgroup_limits cgroup_limits_of_pod(struct arena *a, const struct val *pod,
                                          int64_t cpu_period_us);
/* A map from a group's files to their texts, in the order of writing. */
struct val *cgroup_files(struct arena *a, const struct cgroup_limits *limits, bool v2);
/* Returns the same limits as properties of a systemd unit. */
struct cgroup_property *cgroup_properties(struct arena *a, const struct cgroup_limits *limits,
                                          bool v2);
/* "/a/b-c" as systemd nests it: "/a.slice/a-b_c.slice". */
const char *cgroup_slice_path(struct arena *a, const char *path);
/* The UID in the name of a pod's group under either driver; NULL for another name. */
const char *cgroup_pod_uid(struct arena *a, const char *name);

#endif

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
    struct memory_bounds
        bounds;   /* on v2; 0 stays as the group has it, and a negative one is lifted */
    bool partial; /* what is 0 stays as the group has it; there is no quota */
};

/* As systemd's D-Bus interface has it. UINT64_MAX is no limit. */
struct cgroup_property {
    struct cgroup_property *next;
    const char *name;
    uint64_t value;
};

/* CPU and memory. A pod has a limit if it sets one itself, or if each container does. */
struct cgroup_limits cgroup_limits_of_pod(struct arena *a, const struct val *pod,
                                          int64_t cpu_period_us);
/* A map from a group's files to their texts, in the order of writing. */
struct val *cgroup_files(struct arena *a, const struct cgroup_limits *limits, bool v2);
/* The same as the properties of a unit. */
struct cgroup_property *cgroup_properties(struct arena *a, const struct cgroup_limits *limits,
                                          bool v2);
/* "/a/b-c" as systemd nests it: "/a.slice/a-b_c.slice". */
const char *cgroup_slice_path(struct arena *a, const char *path);
/* The UID in the name of a pod's group under either driver; NULL for another name. */
const char *cgroup_pod_uid(struct arena *a, const char *name);

#endif

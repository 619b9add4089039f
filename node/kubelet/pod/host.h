/* host.h - the node, as the pure code sees it.
 *
 * What        Borrowed values that the shell gathers before each call.
 * Callers     this folder, node/kubelet/run, tests.
 * Thread      any.
 */
#ifndef NODE_KUBELET_POD_HOST_H
#define NODE_KUBELET_POD_HOST_H

#include "node/kubelet/pod/memory_qos.h"
#include "node/kubelet/pod/observed.h"

#define POD_SOURCE_ANNOTATION "kubernetes.io/config.source" /* "api", "file" or "http" */
#define POD_SEEN_ANNOTATION "kubernetes.io/config.seen"
#define POD_HASH_ANNOTATION "kubernetes.io/config.hash"

struct pod_host {
    uint64_t now_ms; /* monotonic, and never 0 */
    int64_t wall_us;
    const struct val *config; /* the KubeletConfiguration */
    uint64_t back_off_max_ms;
    int64_t cpu_period_us;
    const char *root_dir;

    const struct val *node;
    const struct val *allocatable;
    const struct val *devices; /* its keys are the resources of device plugins; may be NULL */
    /* The health of the devices of the pod that is being stepped, by container name. It may be
     * NULL. */
    const struct val *device_health;
    bool lacks_volumes; /* a volume that this pod needs has never been ready */
    const char *const *ips;
    int64_t memory_bytes, swap_bytes;
    struct memory_policy memory_policy;
    bool cgroup_v2, swap_accounting, apparmor;
    bool memory_pressure, disk_pressure, pid_pressure, shutting_down;
    /* Further paths that containers must not see on this machine; may be NULL. */
    const struct val *masked_paths;

    const char *runtime_name;
    const char *network_error; /* "" when pods can get a network */
    bool strict_groups;        /* the runtime knows supplementalGroupsPolicy */
    bool recursive_read_only;  /* the pod's runtime handler supports recursive read-only mounts */
};

#endif

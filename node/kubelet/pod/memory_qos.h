/* memory_qos.h - how much memory the kernel protects for a group, and where it throttles it.
 *
 * What        memory.min, memory.low and memory.high of cgroup v2, from requests and limits.
 * Callers     resources.c for containers; node/kubelet/host for pods and the groups above.
 * Thread      any.
 */
#ifndef NODE_KUBELET_POD_MEMORY_QOS_H
#define NODE_KUBELET_POD_MEMORY_QOS_H

#include "api/kube/object/val.h"

/* Zeroed, it protects and throttles nothing. */
struct memory_policy {
    bool reserves; /* requests are protected */
    /* memoryThrottlingFactor: throttling begins at request + factor * (limit - request). With 0
     * nothing is throttled. */
    double factor;
    int64_t page_bytes;
};

/* The values for memory.min, memory.low and memory.high. 0 means that the bound is not set. */
struct memory_bounds {
    int64_t min_bytes, low_bytes, high_bytes;
};

/* `config` is the KubeletConfiguration. */
struct memory_policy memory_policy_of(const struct val *config, int64_t page_bytes);
/* The node's allocatable memory stands for a missing limit. */
struct memory_bounds memory_bounds_of_container(const struct memory_policy *policy,
                                                const struct val *pod, const struct val *container,
                                                int64_t allocatable_bytes);
/* `limit_bytes` is that of the pod's group, or 0. */
struct memory_bounds memory_bounds_of_pod(struct arena *a, const struct memory_policy *policy,
                                          const struct val *pod, int64_t limit_bytes);

#endif

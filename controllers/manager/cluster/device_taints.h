/* device_taints.h - the taints of allocated devices, and the pods that they drive away.
 *
 * What        device_taints.c finds when a pod has to go, device_eviction.c deletes it, and
 *             device_rule_status.c reports on each DeviceTaintRule.
 * Callers     these three files.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_MANAGER_CLUSTER_DEVICE_TAINTS_H
#define CONTROLLERS_MANAGER_CLUSTER_DEVICE_TAINTS_H

#include "controllers/frame/controller.h"
#include "controllers/frame/object_index.h"

#define TAINT_RULES KUBE_RESOURCE(devicetaintrules)
#define ALLOCATED_DEVICES "status.allocation.devices.results"
#define DEVICE_KEPT INT64_MAX /* the eviction time of a pod that may stay */
/* The time between two updates of a rule's status while its spec stays the same. */
#define RULE_STATUS_PERIOD_US (10 * TIMESTAMP_SECOND)

struct rule_progress {
    int64_t generation; /* the rule's last generation for which its pods were queued */
    int64_t n_evicted;
};

/* The controller's state. */
struct device_taints {
    struct object_index slices, claims; /* by device_pool_id */
    struct object_index rules;          /* see frame/device_rules.h */
    struct dict progress;               /* struct rule_progress by the rule's UID */
    struct dict doomed;                 /* the keys of the pods that are due to be evicted */
};

struct device_verdict {
    int64_t time_us;         /* when to evict the pod; DEVICE_KEPT: it may stay */
    const struct val *cause; /* the rule or the ResourceSlice that has set this time */
    struct dict rules;       /* by UID: all rules that evict the pod, now or later */
};

/* Returns "driver/pool" for the spec of a ResourceSlice, with the `name_path` "pool.name", or for
 * an allocated device, with "pool". */
const char *device_pool_id(struct arena *a, const struct val *source, const char *name_path);
/* The slices of the pool's newest generation. */
struct objects device_pool_slices(struct sync *s, const char *pool_id);
/* The time at which an allocated device stops tolerating a NoExecute taint, or DEVICE_KEPT if it
 * never does. */
int64_t device_tolerated_until_us(const struct val *allocated, const struct val *taint);
struct device_verdict device_judge_pod(struct sync *s, const struct val *pod);
/* The pods that run with the claim, and are not being deleted. */
struct objects device_claim_users(struct sync *s, const struct val *claim);

/* Sync a DeviceTaintRule: queue the pods that it affects if its spec has changed, and write its
 * condition EvictionInProgress. */
void device_rule_sync(struct sync *s, const struct val *rule);

#endif

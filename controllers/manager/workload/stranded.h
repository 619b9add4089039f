/* stranded.h - the pods on lost nodes that a ReplicaSet replaces without deleting them.
 *
 * What        The set stops counting such a pod, and counts it again when its node is back.
 *             docs/reference/kubernetes/built-ins.md has the rule.
 * Callers     replica_set.c.
 * Thread      the manager's.
 * Invariants  At most spec.replicas pods are left out, wherever their replacements land.
 */
#ifndef CONTROLLERS_MANAGER_WORKLOAD_STRANDED_H
#define CONTROLLERS_MANAGER_WORKLOAD_STRANDED_H

#include "controllers/manager/workload/common.h"

struct stranded {
    struct objects counted; /* the active pods that still count as replicas */
    /* Private. */
    struct objects unreplaced; /* stranded pods that have no replacement yet */
    int64_t n_ordinary;        /* pods that the set lacks even if the stranded ones count */
};

struct stranded stranded_set_apart(struct sync *s, const struct val *set, struct objects active);
/* What to create in place of `pod`: a replacement for a stranded one, or else `pod` itself. */
struct val *stranded_next_pod(struct sync *s, const struct val *set, struct stranded *stranded,
                              struct val *pod);
/* Turn each replacement whose original's node is back into an ordinary pod, which may preempt
 * others. Call it only for a set that has no surplus of pods. */
void stranded_settle(struct sync *s, struct objects counted);
/* Whether the pod replaces one that is ready again. Such a pod is the first to be deleted. */
bool stranded_is_spare(const struct sync *s, const struct val *pod);

/* The `changed` functions for Nodes and Deployments, in a controller whose keys are ReplicaSets. */
controller_changed_fn stranded_on_node;
controller_changed_fn stranded_on_deployment;

#endif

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
    struct objects counted; /* the other pods */
    /* Private. */
    struct objects unreplaced; /* no other pod's annotation names them */
    int64_t n_ordinary;        /* pods that the set would create in any case */
};

struct stranded stranded_set_apart(struct sync *s, const struct val *set, struct objects active);
/* What to create in place of `pod`: a replacement for a stranded one, or else `pod` itself. */
struct val *stranded_next_pod(struct sync *s, const struct val *set, struct stranded *stranded,
                              struct val *pod);
/* For a set without a surplus: a replacement whose original is back becomes an ordinary pod, which
 * may preempt. */
void stranded_settle(struct sync *s, struct objects counted);
/* Whether it replaces a pod that is ready again. It then goes before any other. */
bool stranded_is_spare(const struct sync *s, const struct val *pod);

/* For controllers whose keys are sets. */
controller_changed_fn stranded_on_node;
controller_changed_fn stranded_on_deployment;

#endif

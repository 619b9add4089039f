/* node_pods.h - the pods of nodes that fail.
 *
 * What        From a pod to its node and back, and the condition that says why a pod is deleted.
 * Callers     the controllers of nodes, workloads and endpoints.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_MANAGER_CLUSTER_NODE_PODS_H
#define CONTROLLERS_MANAGER_CLUSTER_NODE_PODS_H

#include "api/kube/object/silence.h"
#include "controllers/frame/controller.h"

/* NULL when the pod is NULL or unbound, or when its node is not cached. */
const struct val *node_of_pod(const struct sync *s, const struct val *pod);
void node_enqueue_pods(struct sync *s, const struct val *node);
/* Add the condition DisruptionTarget to a strategic patch of the pod's status. */
void node_pod_mark_disrupted(struct sync *s, const struct val *pod, struct val *patch,
                             const char *reason, const char *message);

/* Whether the built-in quick failover has marked the pod's node as silent. The pod's own status is
 * then out of date. */
bool node_pod_is_silent(const struct sync *s, const struct val *pod);
/* Whether the pod is Ready and its node is not marked as silent. */
bool node_pod_is_ready(const struct sync *s, const struct val *pod);
/* For the `changed` function of nodes: returns the node's pods if it has just gained or lost the
 * mark of a silent node, and otherwise an empty list. */
struct objects node_pods_of_changed_silence(struct sync *s, const struct val *before,
                                            const struct val *after);

#endif

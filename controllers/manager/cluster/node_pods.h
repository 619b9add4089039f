/* node_pods.h - the pods of nodes that fail.
 *
 * What        From a pod to its node and back, and the condition that says why a pod is deleted.
 * Callers     node lifecycle, taint eviction, the pod garbage collector.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_MANAGER_CLUSTER_NODE_PODS_H
#define CONTROLLERS_MANAGER_CLUSTER_NODE_PODS_H

#include "controllers/frame/controller.h"

/* NULL when the pod is NULL or unbound, or when its node is not cached. */
const struct val *node_of_pod(const struct sync *s, const struct val *pod);
void node_enqueue_pods(struct sync *s, const struct val *node);
/* Add the condition DisruptionTarget to a strategic patch of the pod's status. */
void node_pod_mark_disrupted(struct sync *s, const struct val *pod, struct val *patch,
                             const char *reason, const char *message);

#endif

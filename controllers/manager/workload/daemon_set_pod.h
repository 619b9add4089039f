/* daemon_set_pod.h - a DaemonSet's pod and the nodes that it fits.
 *
 * What        A daemon pod is tied to its node by affinity, and the scheduler binds it.
 * Callers     daemon_set.c.
 * Thread      the arena's owner.
 */
#ifndef CONTROLLERS_MANAGER_WORKLOAD_DAEMON_SET_POD_H
#define CONTROLLERS_MANAGER_WORKLOAD_DAEMON_SET_POD_H

#include "api/kube/object/val.h"

enum daemon_fit {
    DAEMON_UNWANTED,
    DAEMON_MAY_STAY, /* a NoSchedule taint keeps only new pods away */
    DAEMON_WANTED,
};

/* The set's pod for any node, with the tolerations that all daemons get. */
struct val *daemon_pod_model(struct arena *a, const struct val *set);
enum daemon_fit daemon_pod_fit(const struct val *model, const struct val *node);
/* A copy of the model that is tied to a node. */
struct val *daemon_pod_for(struct arena *a, const struct val *model, const char *node);
/* The node that a pod is bound or tied to, or "". */
const char *daemon_pod_node(const struct val *pod);

#endif

/* simulated.h - nodes without machines, for tests.
 *
 * What        A controller that writes what the kubelets of labeled Nodes would: their status and
 *             Leases, the status of their pods, and the answers about local volumes.
 * Callers     all.c, and the command `sandbox`.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_MANAGER_CLUSTER_SIMULATED_H
#define CONTROLLERS_MANAGER_CLUSTER_SIMULATED_H

#include "controllers/frame/controller.h"

/* The controller runs as the user system:NAME, which needs a binding to the role system:node. */
#define SIMULATED_NAME "simulated-nodes"
#define SIMULATED_LABEL "pintle/simulated"                  /* of a Node: "true" */
#define SIMULATED_STATE_ANNOTATION "pintle/simulated-state" /* of a pod */

extern const struct controller simulated_nodes_controller;

/* simulated_pods.c. `node` has an InternalIP. */
void simulated_sync_pods(struct sync *s, const struct val *node);

#endif

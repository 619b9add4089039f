/* simulated.h - nodes without machines, for tests.
 *
 * What        A controller that stands in for the kubelets of Nodes with SIMULATED_LABEL. Their
 *             pods go through the kubelet's state machine, over a runtime that runs nothing.
 * Callers     all.c, and the command `sandbox`.
 * Thread      the manager's.
 */
#ifndef NODE_SIMULATED_SIMULATED_H
#define NODE_SIMULATED_SIMULATED_H

#include "api/kube/object/simulated.h"
#include "controllers/frame/controller.h"

/* The controller runs as the user system:NAME, which needs a binding to the role system:node.
 * Volumes can grow only if it may also update them and their class. */
#define SIMULATED_NAME "simulated-nodes"
/* A pod's annotation that sets what its containers do. With the suffix ".CONTAINER" it applies to
 * one container. */
#define SIMULATED_STATE_ANNOTATION "pintle/simulated-state"
/* Lists on a Node: patterns of the only images that exist, and the unsafe sysctls that it allows. */
#define SIMULATED_IMAGES_ANNOTATION "pintle/simulated-images"
#define SIMULATED_SYSCTLS_ANNOTATION "pintle/simulated-sysctls"

extern const struct controller simulated_nodes_controller;

#endif

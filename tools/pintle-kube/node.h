/* node.h - the command `node`: this host as a node of the `server` that runs on it.
 *
 * What        node.c runs kubelet, service proxy, DNS and pod network in one process.
 *             server_node.c runs that process for `server --node`.
 *             See node/README.md, "Processes".
 * Callers     main.c, server.c.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_NODE_H
#define TOOLS_PINTLE_KUBE_NODE_H

#include "tools/pintle-kube/program.h"

/* In DATADIR_NODE_TRACE: the millionths of a disk that have to be free, or the node evicts pods. */
#define NODE_TRACE_EVICTION "evicts-below-ppm"

extern const struct kube_command node_command;
extern const struct option_group server_node_options;

/* With --node or --expect-nodes: make the API reachable for pods, and give each Node a range. */
void server_node_set_defaults(struct program *p);
/* In the main task: wait until the program stops. With --node, keep the node running meanwhile. */
void server_node_run(struct program *p);

#endif

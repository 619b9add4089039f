/* node_graph.h - the objects that each node needs.
 *
 * What        A node reaches its pods, the objects that they name, the volumes of their claims,
 *             the secrets of those volumes, and its own attachments, resource slices and
 *             requests for pod certificates.
 * Callers     node.c.
 * Thread      the primary loop creates it, and all loops ask it.
 * Invariants  The graph watches pods only from the first question on, so it costs nothing in a
 *             cluster without kubelets. Before it refuses a node, it catches up with the store.
 */
#ifndef API_KUBE_AUTH_NODE_GRAPH_H
#define API_KUBE_AUTH_NODE_GRAPH_H

#include "api/kube/request/request.h"

struct node_graph; /* opaque */

/* Creates an empty graph for the server of the primary loop. */
struct node_graph *node_graph_create(struct kube_server *primary);
void node_graph_destroy(struct node_graph **graph);
/* Does `node` need the object that `target` names? It may suspend the request's task. */
bool node_graph_reaches(struct node_graph *graph, struct kube_request *r, const char *node,
                        const struct kube_target *target);

#endif

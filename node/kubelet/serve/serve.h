/* serve.h - the node's own HTTP API.
 *
 * What        Logs, streams, pods, statistics and health, behind authentication and authorization.
 * Callers     tools/pintle-kube, which owns the ports.
 * Thread      the loop's. Each request has a task.
 */
#ifndef NODE_KUBELET_SERVE_SERVE_H
#define NODE_KUBELET_SERVE_SERVE_H

#include "node/kubelet/kubelet.h"

/* The most requests at once, including streams. Further ones get 429. */
#define NODE_REQUESTS_MAX 2048u
/* The most TokenReviews, and the most SubjectAccessReviews, that wait for the API server. A request
 * that needs a further one gets 429. */
#define NODE_REVIEWS_MAX 64u

/* Each port also serves the paths of the later ones. Only the first asks for credentials. */
enum node_port { NODE_PORT_SECURE, NODE_PORT_READ_ONLY, NODE_PORT_HEALTH, N_NODE_PORTS };

struct node_server; /* opaque */

/* Errors: those of reading the client CA file. */
MUST_CHECK enum err node_server_create(struct kubelet *k, struct node_server **out,
                                       struct err_ctx *ec);
/* Call it after every task has returned. */
void node_server_destroy(struct node_server **server);
/* Returns the HTTP handler for one of the ports. The kubelet has to be started first. */
struct http_handler node_server_handler(struct node_server *server, enum node_port port);

#endif

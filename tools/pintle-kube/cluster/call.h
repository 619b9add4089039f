/* call.h - calls to the servers of this host's cluster.
 *
 * What        The routes of routes.c and those of the API, with the best credentials that the data
 *             directory has.
 * Callers     the commands of this folder, the keeper, and `node`.
 * Thread      the loop's, in a task.
 */
#ifndef TOOLS_PINTLE_KUBE_CLUSTER_CALL_H
#define TOOLS_PINTLE_KUBE_CLUSTER_CALL_H

#include "controllers/client/client.h"
#include "controllers/kubelet/cluster/objects.h"
#include "tools/pintle-kube/program.h"

#define ROUTE_PREFIX "/pintle/v1/"
#define ROUTE_CA ROUTE_PREFIX "ca"
#define ROUTE_STATUS ROUTE_PREFIX "status"
#define ROUTE_JOIN ROUTE_PREFIX "join"
#define ROUTE_MEMBERS ROUTE_PREFIX "members"
#define ROUTE_HOSTS ROUTE_PREFIX "hosts/"

#define HOST_ADDRESSES_MAX 8u /* in a serving certificate */
#define CALL_GET_MS 2000u     /* then a server counts as down */

/* As the administrator on a server, and else as the node. Ends the program outside a cluster. */
void cluster_connect(struct arena *a, struct program *p, struct kube_client *client);
/* As the node. */
void cluster_connect_node(struct program *p, struct kube_client *client);
/* The URL in admin.kubeconfig; NULL before this host's server has run. */
const char *cluster_own_url(struct arena *a, const struct program *p);
/* That one, and those of the copy of the record. */
const char *const *cluster_urls(struct arena *a, const struct program *p);
/* "https://HOST:PORT". */
const char *cluster_url_of(struct arena *a, const char *host, int64_t port);

/* Ask each server in turn, until one answers with a status below 500. `body` may be NULL. */
struct node_reply cluster_call(struct kube_client *client, struct task *task, struct arena *a,
                               const char *const *urls, const char *method, const char *path,
                               const struct val *body);
/* The answer of ROUTE_STATUS, or NULL. */
struct val *cluster_status_of(struct kube_client *client, struct task *task, struct arena *a,
                              const char *url);

/* credentials.c: this host's key and certificates. */

/* The body for ROUTE_JOIN. The key is made at the first call. `addresses` has commas. */
struct val *credentials_request(struct arena *a, struct program *p, const char *name,
                                const char *role, const char *addresses);
/* Keep the certificates of the answer. Returns NULL, or the fault. */
MUST_CHECK const char *credentials_keep(struct arena *a, struct program *p,
                                        const struct val *request, const struct val *answer);
/* The fingerprint of the key that has signed a request; NULL for a malformed one. */
const char *credentials_fingerprint(struct arena *a, const struct val *request);

#endif

/* call.h - the client with which a host calls the servers of its cluster.
 *
 * What        It calls the routes of cluster/server/routes.c and those of the Kubernetes API, with
 *             the best credentials that the data directory has.
 * Callers     this folder, and the commands.
 * Thread      the loop's, in a task.
 */
#ifndef CLUSTER_HOST_ACT_CALL_H
#define CLUSTER_HOST_ACT_CALL_H

#include "cluster/host/act/host.h"
#include "cluster/record/endpoint.h"
#include "controllers/client/client.h"

#define ROUTE_PREFIX "/pintle/v1/"
#define ROUTE_CA ROUTE_PREFIX "ca"
#define ROUTE_STATUS ROUTE_PREFIX "status"
#define ROUTE_JOIN ROUTE_PREFIX "join"
#define ROUTE_ROTATION ROUTE_PREFIX "rotation"
#define ROUTE_MEMBERS ROUTE_PREFIX "members"
#define ROUTE_HOSTS ROUTE_PREFIX "hosts/"
#define ROUTE_CREDENTIALS ROUTE_PREFIX "credentials"
#define ROUTE_TUNNEL ROUTE_PREFIX "tunnel"
#define ROUTE_BARS ROUTE_PREFIX "bars/"
#define ROUTE_CHECK_IN ROUTE_PREFIX "check-in"
/* A query parameter whose value is the host's name. With it, a host can join or check in although
 * its certificate is refused, because the server then recognizes it by its key alone. */
#define ROUTE_BY_KEY "holder"
/* A query parameter of ROUTE_MEMBERS. With it, a new server promises to clear `unwritten` in the
 * record before it accepts a user's write. Every server does so. But 0.7 takes a request without
 * the parameter for such a write, so it is sent until 0.9. */
#define ROUTE_NOTES_WRITES "notesWrites"

/* Every server's certificate has this name, so a client can verify a server at any address. */
#define CLUSTER_SERVER_NAME "kubernetes.default.svc"

#define CALL_GET_MS 2000u /* a server that takes longer to answer a GET counts as silent */

/* The HTTP headers that each call of this host carries, for kube_client.headers. They name the
 * history of `record`, which may be NULL. */
const char *cluster_headers(struct arena *a, const struct cluster_record *record);
/* Connect as the administrator on a server, and as the node on a worker. The caller zeroes
 * `client`, which then borrows from `a`. */
MUST_CHECK const char *cluster_connect(struct arena *a, const struct host *host,
                                       struct kube_client *client);
MUST_CHECK const char *cluster_connect_node(struct arena *a, const struct host *host,
                                            struct kube_client *client);
/* The URL of this host's own server, from admin.kubeconfig; NULL before that server has run. */
const char *cluster_own_url(struct arena *a, const struct host *host);
/* A worker behind NAT cannot reach the servers' addresses, but may reach one of the cluster's
 * names. cluster_keep_url saves `url` if it is such a name, so that it is tried first next time.
 * cluster_kept_url returns the saved URL while the record still has it, and otherwise NULL. */
void cluster_keep_url(struct arena *a, const struct host *host, const struct cluster_record *record,
                      const char *url);
const char *cluster_kept_url(struct arena *a, const struct host *host,
                             const struct cluster_record *record);
/* All URLs at which to look for a server, in order: this host's own server or the saved URL, the
 * servers in its copy of the record, and last the cluster's names. */
const char *const *cluster_urls(struct arena *a, const struct host *host);

/* Send the request to each URL in order, until a server of this host's history answers with a
 * status below 500. `body` may be NULL. */
struct api_reply cluster_call(struct kube_client *client, struct task *task, struct arena *a,
                              const char *const *urls, const char *method, const char *path,
                              const struct val *body);
/* The same with cluster_urls, and with a client that lasts for this one call. Call it in the main
 * task. */
struct api_reply cluster_ask(struct arena *a, const struct host *host, const char *method,
                             const char *path);
enum call_outcome call_outcome_of(struct api_reply reply);
/* Ask one server for its status report. */
struct server_probe cluster_probe(struct kube_client *client, struct task *task, struct arena *a,
                                  const char *url);
/* Ask only for the record and the state of the server's member. That is cheap enough for every node
 * to poll. */
struct server_probe cluster_probe_briefly(struct kube_client *client, struct task *task,
                                          struct arena *a, const char *url, uint64_t timeout_ms);

typedef void survey_callback(void *arg, struct task *task, size_t index);
/* Call `run` in a task of its own for each index from `first` to `end` - 1, and wait for all of
 * them. */
void survey_each(const struct host *host, size_t first, size_t end, survey_callback *run,
                 void *arg);

struct survey {
    struct server_probe *probes;
    size_t n;
};

/* Ask the servers of the record for their reports. There is one probe for each server that has a
 * URL, except the one named `except`, which may be NULL. If none of them answers, the cluster's
 * names are asked too, and those that answer are added. The calls of each round run in parallel, so
 * silent servers cost one timeout, however many there are. */
struct survey survey_servers(struct arena *a, const struct host *host, struct kube_client *client,
                             const struct cluster_record *record, const char *except);

#endif

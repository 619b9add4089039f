/* call.h - calls to the servers of this host's cluster.
 *
 * What        The routes of server/routes.c and those of the API, with the best credentials that
 *             the data directory has.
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
/* With this parameter and its name, a host joins or checks in although its certificate is refused. */
#define ROUTE_BY_KEY "holder"
/* With this parameter, a new member says that it keeps the record's `unwritten` true to the facts. */
#define ROUTE_NOTES_WRITES "notesWrites"

/* Every server has made its certificate for this name, so it is accepted at any address. */
#define CLUSTER_SERVER_NAME "kubernetes.default.svc"

#define CALL_GET_MS 2000u /* then a server counts as silent */

/* The lines that each call of this host carries, for kube_client.headers. `record` may be NULL. */
const char *cluster_headers(struct arena *a, const struct cluster_record *record);
/* As the administrator on a server, and else as the node. `client` is zeroed, and borrows from `a`. */
MUST_CHECK const char *cluster_connect(struct arena *a, const struct host *host,
                                       struct kube_client *client);
MUST_CHECK const char *cluster_connect_node(struct arena *a, const struct host *host,
                                            struct kube_client *client);
/* The URL in admin.kubeconfig; NULL before this host's server has run. */
const char *cluster_own_url(struct arena *a, const struct host *host);
/* A worker behind NAT reaches no server's address. So it notes when a call was answered at one of
 * the cluster's names instead, and tries that first while the record has it. NULL: there is none. */
void cluster_keep_url(struct arena *a, const struct host *host, const struct cluster_record *record,
                      const char *url);
const char *cluster_kept_url(struct arena *a, const struct host *host,
                             const struct cluster_record *record);
/* The own or the kept URL, those of the copy of the record, and last the cluster's names. */
const char *const *cluster_urls(struct arena *a, const struct host *host);

/* Ask each server in turn, until one of this history answers below 500. `body` may be NULL. */
struct api_reply cluster_call(struct kube_client *client, struct task *task, struct arena *a,
                              const char *const *urls, const char *method, const char *path,
                              const struct val *body);
/* The same at cluster_urls, with a connection of its own. In the main task. */
struct api_reply cluster_ask(struct arena *a, const struct host *host, const char *method,
                             const char *path);
enum call_outcome call_outcome_of(struct api_reply reply);
/* Ask one server for its report. */
struct server_probe cluster_probe(struct kube_client *client, struct task *task, struct arena *a,
                                  const char *url);
/* Ask only for the record, and for the member's state. That is cheap enough for every node. */
struct server_probe cluster_probe_briefly(struct kube_client *client, struct task *task,
                                          struct arena *a, const char *url, uint64_t timeout_ms);

typedef void survey_callback(void *arg, struct task *task, size_t index);
/* Run a task for each index from `first` up to `end`, and wait for all of them. */
void survey_each(const struct host *host, size_t first, size_t end, survey_callback *run,
                 void *arg);

struct survey {
    struct server_probe *probes;
    size_t n;
};

/* One probe for each server of the record that has a URL, but for the one named `except`, which may
 * be NULL. If none of them answers, the cluster's names are asked too, and those that answer are
 * added. Silent servers delay the answer by one timeout, however many there are. */
struct survey survey_servers(struct arena *a, const struct host *host, struct kube_client *client,
                             const struct cluster_record *record, const char *except);

#endif

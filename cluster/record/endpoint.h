/* endpoint.h - the URLs at which hosts and users reach a cluster, and those of its store's members.
 *
 * What        The endpoint is one URL, such as a load balancer's, that leads to a server whatever
 *             the servers' own addresses are. Hosts try those addresses first, then the endpoint,
 *             and then the other names in the API's certificate. See
 *             cluster/README.md, "Finding the servers".
 * Callers     this folder, the act folders, system and `invite`.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_RECORD_ENDPOINT_H
#define CLUSTER_RECORD_ENDPOINT_H

#include "cluster/status/report.h"

/* How many of the names from --tls-san a host tries. Further ones only go into the certificate. */
#define ENDPOINT_NAMES_MAX 8u

/* Build "https://HOST:PORT", and take it apart. The port is 0 if the URL has none. */
const char *cluster_url_of(struct arena *a, const char *host, int64_t port);
const char *cluster_host_of(struct arena *a, const char *url);
int64_t cluster_port_of(struct arena *a, const char *url);
/* The URL of HOST, HOST:PORT or https://HOST:PORT/, if other hosts could reach it; else NULL. */
const char *endpoint_parse(struct arena *a, const char *text, int64_t default_port);

/* Set the record's endpoint to `text`, which is HOST, HOST:PORT or such a URL, or "" for none. NULL
 * keeps the present one. The endpoint's host is added to the record's names. Returns NULL, or the
 * refusal. */
MUST_CHECK const char *endpoint_apply(struct arena *a, struct cluster_record *record,
                                      const char *text, int64_t default_port);
/* The endpoint's name or address; NULL when there is none. */
const char *endpoint_host(struct arena *a, const struct cluster_record *record);

/* All URLs at which to look for a server, in order: those of record_urls, the one from `up --peer`,
 * the endpoint, and the record's other names with the port of the first server. */
const char *const *record_search_urls(struct arena *a, const struct cluster_record *record,
                                      const char *first);
/* For a kubeconfig: the endpoint, or else a server's URL. NULL when there is neither. */
const char *record_public_url(struct arena *a, const struct cluster_record *record);

/* Whether two URLs have the same host and port, however the port is spelled. */
bool peer_url_same(struct arena *a, const char *x, const char *y);
/* The peer URL that the member `own_id`, which listens at `wanted`, should publish in the store's
 * member list; NULL if the list needs no change. The store refuses a URL that another member is
 * listed with, and only that member can give it up. Until it does, the result is another spelling
 * of `wanted`. This lets two members swap their addresses. */
const char *peer_url_to_publish(struct arena *a, const struct store_member *members, size_t n,
                                const char *own_id, const char *wanted);

#endif

/* endpoint.h - the names of a cluster, and the addresses of its members.
 *
 * What        The endpoint is one URL that leads to a server whatever the servers' addresses are.
 *             Hosts try it, and the other names of the API's certificate, after those addresses.
 *             See docs/decisions/0065-names-and-addresses.md.
 * Callers     this folder, the act folders, system and `invite`.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_RECORD_ENDPOINT_H
#define CLUSTER_RECORD_ENDPOINT_H

#include "cluster/status/report.h"

#define ENDPOINT_NAMES_MAX 8u /* of --tls-san that hosts try; further ones are only certified */

/* "https://HOST:PORT", and its parts. The port is 0 without one. */
const char *cluster_url_of(struct arena *a, const char *host, int64_t port);
const char *cluster_host_of(struct arena *a, const char *url);
int64_t cluster_port_of(struct arena *a, const char *url);
/* The URL of HOST, HOST:PORT or https://HOST:PORT/, if other hosts could reach it; else NULL. */
const char *endpoint_parse(struct arena *a, const char *text, int64_t default_port);

/* Give the record the endpoint `text`, which is HOST, HOST:PORT or such a URL, or "" for none. NULL
 * keeps the present one. Its host is added to the record's names. Returns NULL, or the refusal. */
MUST_CHECK const char *endpoint_apply(struct arena *a, struct cluster_record *record,
                                      const char *text, int64_t default_port);
/* The endpoint's name or address; NULL when there is none. */
const char *endpoint_host(struct arena *a, const struct cluster_record *record);

/* record_urls, then the peer and the endpoint, and then the record's names at a server's port. */
const char *const *record_search_urls(struct arena *a, const struct cluster_record *record,
                                      const char *first);
/* For a kubeconfig: the endpoint, or else a server's URL. NULL when there is neither. */
const char *record_public_url(struct arena *a, const struct cluster_record *record);

/* Whether both lead to the same host and port. */
bool peer_url_same(struct arena *a, const char *x, const char *y);
/* What the member `own_id`, which listens at `wanted`, asks to be listed with; NULL: no change.
 * The store refuses a URL that another member is listed with, and only that member may give it up.
 * Until it does, the result is another spelling of `wanted`. So two members can swap addresses. */
const char *peer_url_to_publish(struct arena *a, const struct store_member *members, size_t n,
                                const char *own_id, const char *wanted);

#endif

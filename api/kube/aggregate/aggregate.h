/* aggregate.h - API groups that other servers serve.
 *
 * What        If an APIService names a Service, requests for its API are proxied there, with the
 *             user's identity in headers. This module maintains the APIService's Available
 *             condition and its part of discovery and OpenAPI. It also maintains an APIService for
 *             each version of a group of custom resources.
 * Callers     api/kube/serve.
 * Thread      each loop proxies its own requests; the background work runs on the primary loop.
 */
#ifndef API_KUBE_AGGREGATE_AGGREGATE_H
#define API_KUBE_AGGREGATE_AGGREGATE_H

#include "api/kube/request/request.h"

#define KUBE_REMOTE_APIS_MAX 1024u /* further APIServices are not checked and stay unavailable */

/* The strings are borrowed until kube_aggregate_destroy. */
struct kube_aggregate_config {
    const char *cert_file, *key_file; /* --proxy-client-cert-file, --proxy-client-key-file */
    bool allow_redirects;             /* --aggregator-reject-forwarding-redirect=false */
};

/* Errors: a file cannot be read or used. */
MUST_CHECK enum err kube_aggregate_create(struct kube_server *server,
                                          const struct kube_aggregate_config *config,
                                          struct kube_aggregate **out, struct err_ctx *ec);
/* Begin the background work, once all components exist. */
void kube_aggregate_start(struct kube_aggregate *aggregate);
void kube_aggregate_destroy(struct kube_aggregate **aggregate);

/* Whether each server that was registered at the start has been asked for its resources, or has
 * had five seconds to answer. Any loop may ask once the views are loaded. */
bool kube_aggregate_ready(const struct kube_server *server);

/* If the request is for an aggregated server, returns a copy of its APIService in the request's
 * arena. Otherwise returns NULL. */
const struct val *kube_aggregate_find(struct kube_request *r);
/* Fails with 500 if the APIService of the request's resource is stored in an unknown version. */
struct kube_status *kube_aggregate_require(struct kube_request *r);
/* Fails with 500 if any APIService is stored in an unknown version. The failure's details name
 * it. */
struct kube_status *kube_aggregate_require_all(struct kube_request *r);
/* The handler of a request for another server. A long-running one has no deadline. */
struct kube_status *kube_aggregate_handle(struct kube_request *r, const struct val *api_service,
                                          bool long_running);
/* Append the availability of the remote APIServices in Prometheus' text format. It suspends. */
void kube_aggregate_add_metrics(struct kube_request *r, struct bytes *out);

#endif

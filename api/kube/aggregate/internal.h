/* internal.h - what the files of api/kube/aggregate share.
 *
 * What        aggregate.c: the component and the proxy; monitor.c: availability; describe.c: a
 *             server's resources and types; listing.c: what discovery gets; local.c: the
 *             APIServices without a service.
 * Callers     api/kube/aggregate.
 * Thread      the server's loop. Functions that take a request may suspend.
 */
#ifndef API_KUBE_AGGREGATE_INTERNAL_H
#define API_KUBE_AGGREGATE_INTERNAL_H

#include "api/kube/aggregate/aggregate.h"
#include "api/kube/webhook/clients.h"

/* Background tasks sleep this long between two checks for changes in memory. */
#define AGGREGATE_POLL_MS 500u
#define AGGREGATE_DOCUMENT_TIMEOUT_MS 5000u
/* The most bytes that are kept from the OpenAPI v2 documents of all aggregated servers together. A
 * server's excerpt that would exceed this is left out. */
#define AGGREGATE_EXCERPT_BYTES_MAX ((size_t)16 << 20)

struct kube_aggregate {
    struct kube_server *server;
    struct kube_aggregate_config config;
    struct kube_clients clients;
    /* The owned view of the APIServices. On loops other than the primary, it has only the remote
     * ones, which are those that another server serves. */
    struct kube_view *api_services;
    size_t n_remote; /* the number of remote APIServices in that view */
    /* On the primary loop, the number of availability checks that got no answer. On any other loop,
     * the primary's number when this loop last closed its idle connections, which may be dead. */
    _Atomic uint64_t n_silences;
    /* The number of aggregated servers that readiness still waits for. */
    _Atomic unsigned n_awaited;
    /* Primary loop only. */
    uint64_t n_changes;   /* counts the changes of `api_services` */
    size_t excerpt_bytes; /* the total size of the OpenAPI excerpts that the monitors hold */
    /* The monitor of each remote APIService, by name. Each monitor's task owns it. */
    struct dict monitors;
    /* Owned, read-only copies of the APIServices that discovery has been told of, by name. */
    struct dict listed;
};

struct availability {
    bool available;
    const char *reason, *message;
};

bool aggregate_is_remote(const struct val *api_service);
/* The APIService of this name if another server serves it. Valid until the next suspension. */
const struct val *aggregate_remote(const struct kube_aggregate *aggregate, const char *name);
bool aggregate_is_available(const struct val *api_service);
/* GETs `path` from the aggregated server, as the aggregator's own user. `headers` are header lines,
 * as in fetch_request. result.error describes any failure, including a status outside 2xx. Success
 * depends only on the status: a body that is too large or too slow is returned as empty. */
struct fetch_result aggregate_get(struct kube_request *r, const struct val *api_service,
                                  const char *path, const char *headers);
/* Write the Available condition unless it is so already. */
struct kube_status *aggregate_set_available(struct kube_request *r, const struct val *api_service,
                                            struct availability state);

/* Starts a task that checks this remote APIService until it is removed. If one runs already, it
 * forgets the resources that it has learned, because another server may serve the API now. */
void aggregate_monitor(struct kube_aggregate *aggregate, const char *name);
/* The latest result of aggregate_describe, or NULL. */
const struct val *aggregate_description(const struct kube_aggregate *aggregate, const char *name);
/* Ask the server for its resources and its OpenAPI document. `resource_list` is its answer for
 * /apis/GROUP/VERSION, and `known` the previous result or NULL. Returns an APIVersionDiscovery with
 * the further members "openapi" and "etag", or NULL when the answers are unusable. */
struct val *aggregate_describe(struct kube_request *r, const struct val *api_service,
                               struct slice resource_list, const struct val *known);
/* The latest excerpt of this APIService's OpenAPI v2 document, or NULL. */
const struct val *aggregate_excerpt(const struct kube_aggregate *aggregate, const char *name);

/* The result of asking an aggregated server for its OpenAPI v2 document. The excerpt is the part of
 * that document for the APIService's group and version. */
struct excerpt_answer {
    struct val *excerpt; /* a map with "text", "hash" and "etag"; NULL if there is none */
    const char *error;   /* NULL on success, and if the server publishes no such document */
    bool is_unchanged;   /* the document still has the given etag; nothing else is set then */
    bool may_recover;    /* the server did not answer, or answered 5xx, so a retry may succeed */
};

/* Ask the server for its OpenAPI v2 document. `etag` is that of the previous excerpt, or "". */
struct excerpt_answer aggregate_ask_for_excerpt(struct kube_request *r,
                                                const struct val *api_service, const char *etag);
/* Updates `listed` after an APIService has changed in the primary loop's view. */
void aggregate_list(struct kube_aggregate *aggregate, const struct val *before,
                    const struct val *after);
/* Passes the APIServices in `listed` to discovery. */
void aggregate_publish(struct kube_aggregate *aggregate);
/* The background task that maintains the APIServices without a Service. `arg` is the struct
 * kube_aggregate. */
void aggregate_keep_local(struct task *task, void *arg);

#endif

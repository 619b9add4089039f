/* internal.h - what the files of api/kube/serve share.
 *
 * What        The server with the parts that only the filter chain needs.
 * Callers     api/kube/serve.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_SERVE_INTERNAL_H
#define API_KUBE_SERVE_INTERNAL_H

#include "api/kube/inspect/inspect.h"
#include "api/kube/object/regex.h"
#include "api/kube/serve/serve.h"

#define LOAD_POLL_MS 2u
#define PLAIN_TEXT "text/plain; charset=utf-8"

struct kube_serve {
    struct kube_server server;
    struct kube_serve_config config;
    struct kube_fairness *fairness;         /* owned */
    struct kube_encryption *encryption;     /* owned; may be NULL */
    struct kube_audit *audit;               /* owned; NULL without an audit log */
    struct kube_measure *measure;           /* owned by the primary */
    struct kube_usage *usage;               /* owned; NULL without --resource-metrics */
    struct kube_inspector *inspector;       /* owned; only the primary has one */
    struct rechecks *rechecks;              /* owned */
    struct arena *cors_arena;               /* owned */
    const struct kube_regex **cors_origins; /* ends with NULL */
    /* The number of requests that run in tasks, on all loops. Only the primary loop's field is
     * used. */
    _Atomic size_t n_requests;
    /* The total size of the large request bodies that all loops are handling. Only the primary
     * loop's field is used. */
    _Atomic size_t body_bytes;
    /* Once `body_bytes` reaches this, further large requests wait. It is SIZE_MAX without a memory
     * limit. */
    size_t body_bytes_max;
    _Atomic bool loaded; /* the views that access control reads have loaded; it stays true */
    /* The next two are used only in the primary loop's struct, where any loop may read them. */
    _Atomic unsigned n_loaded; /* the number of loops that have set `loaded` */
    _Atomic bool withdrawn;
};

static inline struct kube_serve *serve_of(const struct kube_request *r)
{
    return CONTAINER_OF(r->server, struct kube_serve, server);
}

static inline struct kube_serve *serve_primary(const struct kube_serve *serve)
{
    return CONTAINER_OF(serve->server.primary, struct kube_serve, server);
}

/* serve.c */
bool serve_all_are_loaded(struct kube_serve *serve);
bool serve_is_loaded(struct kube_serve *serve);

/* dispatch.c: find and call the handler of an authorized request. */
struct kube_status *serve_dispatch(struct kube_request *r);
struct kube_status *serve_page_not_found(struct kube_request *r);

/* health.c: the pages of api/kube/inspect. */
struct kube_inspector *serve_inspector_create(const struct kube_serve *serve);
struct kube_status *serve_inspect(struct kube_request *r);

/* info.c: /, /version and /metrics. */
struct kube_status *serve_index(struct kube_request *r);
struct kube_status *serve_version(struct kube_request *r);
struct kube_status *serve_metrics(struct kube_request *r);
struct kube_status *serve_store_metrics(struct kube_request *r);

/* cors.c. serve_cors adds the headers, and returns true when it has answered a preflight. */
MUST_CHECK enum err serve_cors_init(struct kube_serve *serve, struct err_ctx *ec);
bool serve_cors(struct kube_request *r);

/* switches.c: remove what --runtime-config turns off from the registry. */
MUST_CHECK enum err serve_apply_switches(struct kube_serve *serve, struct err_ctx *ec);

#endif

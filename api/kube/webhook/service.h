/* service.h - where a Service that extends the API is reached.
 *
 * What        Resolves a ServiceReference (namespace, name, port) without DNS.
 * Callers     webhooks, api/kube/aggregate.
 * Thread      each loop has the struct; the views belong to the primary loop. The two lookups
 *             suspend while their views load, at the first use.
 * Lifetime    `reference` must outlast a suspension. Results are in the arena.
 */
#ifndef API_KUBE_WEBHOOK_SERVICE_H
#define API_KUBE_WEBHOOK_SERVICE_H

#include "api/kube/request/server.h"

#define KUBE_SERVICE_PORT_DEFAULT 443

struct kube_services {
    struct kube_server *server;
    bool route_to_endpoints;
    /* The views of Services and EndpointSlices. The primary loop's struct owns them. */
    struct shared_views *services, *slices;
};

struct kube_service_state {
    const struct val *service; /* NULL: not found */
    const struct val *port;    /* NULL: the service does not list it */
    bool has_slices;
    struct val *ready; /* list of "host:port", of the endpoints for that port */
};

/* The caller has set the first two members. `primary` is NULL on the primary loop. */
void kube_services_init(struct kube_services *services, const struct kube_services *primary);
void kube_services_deinit(struct kube_services *services);
/* Returns NULL and the "host:port" to connect to, or the failure. */
MUST_CHECK const char *kube_service_resolve(struct kube_services *services, struct task *task,
                                            struct arena *a, const struct val *reference,
                                            const char **address);
/* Fills *out with the referenced Service, its port and its ready endpoints. Returns false when the
 * store does not answer. */
bool kube_service_inspect(struct kube_services *services, struct task *task, struct arena *a,
                          const struct val *reference, struct kube_service_state *out);

/* Returns "https://name.namespace.svc:port" for the reference. The server's certificate has to be
 * valid for that host name. */
const char *kube_service_origin(struct arena *a, const struct val *reference);

#endif

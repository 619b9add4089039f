/* housekeeping.h - what an API server does by itself.
 *
 * What        Background tasks: they create the objects that every cluster has, announce this
 *             server in the `kubernetes` service, and compact the store's history.
 * Callers     api/kube/serve.
 * Thread      each loop has the component, but only the primary's has tasks.
 * Invariants  Several servers, ours or upstream's, can do the same on one store at once.
 */
#ifndef API_KUBE_HOUSEKEEPING_HOUSEKEEPING_H
#define API_KUBE_HOUSEKEEPING_HOUSEKEEPING_H

#include "api/kube/request/server.h"

/* Borrowed until kube_housekeeping_destroy. Lists are NULL-terminated; files and lists may be NULL. */
struct kube_housekeeping_config {
    uint64_t compaction_interval_ms; /* --etcd-compaction-interval; 0: never */
    bool rbac;                       /* RBAC is in --authorization-mode */
    bool endpoints;                  /* --endpoint-reconciler-type is not "none" */
    bool resource_metrics;           /* --resource-metrics */
    /* Whether the default ServiceCIDR is replaced at the start, if its ranges differ from the
     * server's. Otherwise that only causes a warning. */
    bool replaces_service_cidr;
    uint16_t service_node_port; /* --kubernetes-service-node-port; 0: none */
    /* The following settings are published in a ConfigMap, for extension API servers. */
    const char *client_ca_file;
    const char *requestheader_client_ca_file;
    const char *const *requestheader_allowed_names;
    const char *const *requestheader_username_headers;
    const char *const *requestheader_uid_headers;
    const char *const *requestheader_group_headers;
    const char *const *requestheader_extra_headers_prefix;
};

/* Start the tasks. They return after task_pool_stop, once this server has left the endpoints. */
struct kube_housekeeping *kube_housekeeping_create(struct kube_server *server,
                                                   const struct kube_housekeeping_config *config);
void kube_housekeeping_destroy(struct kube_housekeeping **housekeeping);

/* Whether the objects that every cluster has exist by now. /readyz and /healthz fail until they
 * do. */
bool kube_housekeeping_ready(const struct kube_housekeeping *housekeeping);
/* Shutdown begins: leave the endpoints of the `kubernetes` service while still serving.
 * It has an effect only on the primary loop. */
void kube_housekeeping_withdraw(struct kube_housekeeping *housekeeping);
/* Takes the server at `address` out of the endpoints of the `kubernetes` service before its lease
 * ends. If that server still runs, it adds itself again at its next pass. Returns NULL, or the
 * error in `a`. */
MUST_CHECK const char *kube_housekeeping_drop_server(struct kube_housekeeping *housekeeping,
                                                     struct task *task, struct arena *a,
                                                     const char *address);

#endif

/* kubernetes.h - the names of a cluster.
 *
 * What        kubernetes_names.c finds what a name stands for, by the Kubernetes DNS specification
 *             1.1.0. kubernetes.c reads the options and makes records.
 * Callers     those two files.
 * Thread      the loop's.
 */
#ifndef CONTROLLERS_DNS_PLUGINS_KUBERNETES_H
#define CONTROLLERS_DNS_PLUGINS_KUBERNETES_H

#include "api/kube/object/selector.h"
#include "controllers/dns/plugin.h"
#include "controllers/dns/view.h"

struct cluster_names {
    const struct dns_view *view;
    struct dns_cluster_address address;
    const char **zones, **fallthrough;
    const char *primary_zone;      /* the first that is no reverse zone */
    const char *const *namespaces; /* NULL: all */
    struct selector namespace_labels;
    uint32_t ttl;
    bool has_pod_names; /* `pods insecure`, or `verified` with address.wants_pods */
    bool endpoint_pod_names, hides_empty_services;
};

/* One address with one port. */
struct cluster_target {
    struct cluster_target *next;
    struct ip ip;
    int64_t port;                    /* 0: none */
    const char *namespace, *service; /* NULL for a pod */
    const struct val *endpoint;      /* NULL for a cluster IP */
};

struct cluster_found {
    bool exists;
    const char *alias; /* of an ExternalName */
    struct cluster_target *first, *last;
    size_t n;
};

/* `labels` is the name without its zone, in lower case: "web.shop.svc." or "". */
struct cluster_found cluster_find_name(const struct cluster_names *k, struct arena *a,
                                       struct slice labels);
/* The Service or else the endpoints that have an address. */
struct cluster_found cluster_find_address(const struct cluster_names *k, struct arena *a,
                                          const struct ip *ip);
/* The Services that lead to this name server, or else its own addresses. */
struct cluster_found cluster_find_servers(const struct cluster_names *k, struct arena *a);
/* The name of a target that belongs to a Service. */
const char *cluster_target_name(const struct cluster_names *k, struct arena *a,
                                const struct cluster_target *target, const char *zone);

#endif

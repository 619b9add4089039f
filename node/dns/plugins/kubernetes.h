/* kubernetes.h - the names of a cluster.
 *
 * What        kubernetes_names.c finds what a name stands for, by the Kubernetes DNS specification
 *             1.1.0. kubernetes.c reads the options and makes records.
 * Callers     those two files and k8s_external.c.
 * Thread      the loop's.
 */
#ifndef NODE_DNS_PLUGINS_KUBERNETES_H
#define NODE_DNS_PLUGINS_KUBERNETES_H

#include "api/kube/object/selector.h"
#include "node/dns/plugin.h"
#include "node/dns/view.h"

#define CLUSTER_TTL_DEFAULT_S 5u
#define CLUSTER_TTL_MAX_S 3600u

struct cluster_names {
    const struct dns_view *view;
    struct dns_cluster_address address;
    const char **zones, **fallthrough;
    const char *primary_zone;      /* the first of `zones` that is not a reverse zone */
    const char *const *namespaces; /* the namespaces that are served; NULL: all */
    struct selector namespace_labels;
    const char *server; /* the name server's own name without the zone, such as "ns.dns." */
    uint32_t ttl;
    /* `is_external` is set for the plugin k8s_external, and `shows_headless` is its option
     * `headless`. */
    bool is_external, shows_headless;
    /* Pods have names, by `pods insecure` or `pods verified`. The latter also sets
     * address.wants_pods. */
    bool has_pod_names;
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
    const char *alias; /* the target of a Service of the type ExternalName */
    struct cluster_target *first, *last;
    size_t n;
};

/* Set `zones` and `primary_zone` from a directive's arguments. */
void cluster_read_zones(struct dns_setup *s, const struct directive *d, struct cluster_names *k);
/* Answer a query for a name of the cluster. A name outside its zones goes to the plugins after
 * `link`. */
struct dns_message *cluster_answer(const struct cluster_names *k, const struct dns_link *link,
                                   const struct dns_query *q);

/* `labels` is the name without its zone, in lower case: "web.shop.svc." or "". Unless
 * `wants_ports`, an address comes with only one of its ports. */
struct cluster_found cluster_find_name(const struct cluster_names *k, struct arena *a,
                                       struct slice labels, bool wants_ports);
/* For a reverse lookup: find the Service that has this IP, or else the endpoints that have it. */
struct cluster_found cluster_find_address(const struct cluster_names *k, struct arena *a,
                                          const struct ip *ip);
/* The Services that lead to this name server, or else its own addresses. */
struct cluster_found cluster_find_servers(const struct cluster_names *k, struct arena *a);
/* The name of a target that belongs to a Service. */
const char *cluster_target_name(const struct cluster_names *k, struct arena *a,
                                const struct cluster_target *target, const char *zone);

#endif

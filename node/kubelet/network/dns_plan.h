/* dns_plan.h - which address new pods get for DNS, and which addresses lead to the node's server.
 *
 * What        A pod keeps its resolv.conf for life. So an address that pods were given is answered
 *             here while no Service has it, until the last pod of that time has ended.
 * Callers     name_rules.c.
 * Thread      the arena's owner. It makes no system call.
 */
#ifndef NODE_KUBELET_NETWORK_DNS_PLAN_H
#define NODE_KUBELET_NETWORK_DNS_PLAN_H

#include "controllers/frame/objects.h"

#define DNS_METRICS_PORT 10153 /* of the node's server; 9153 stays free for a CoreDNS */
#define DNS_PLAN_MARGIN_S 300  /* for a sandbox that is being made when the address changes */

/* What the node's flags and the cluster's record say. */
struct dns_settings {
    bool has_service; /* the built-in `kube-dns` */
    bool is_usual;    /* the built-in `dns-service` */
    bool has_proxy;   /* the built-in `kube-proxy` */
    bool is_default;  /* the kubelet's clusterDNS was not given */
    bool is_used;     /* clusterDNS has an address of the node's server */
};

struct dns_facts {
    struct dns_settings settings;
    const char *const *ranges; /* of all pods */
    bool connects_pods;        /* the built-in network runs on this node */
    uint16_t port;             /* of the node's server */

    const struct val *memory; /* of the last plan, also in an earlier process; may be NULL */
    const struct val *node;   /* NULL: it is not known yet */
    bool knows_services;
    const struct val *service; /* kube-dns; may be NULL */
    struct objects services;   /* all; needed only while the memory has "former" */
    int64_t now_s;
    int64_t oldest_sandbox_s; /* of the running ones; 0: unknown; INT64_MAX: there is none */
};

struct dns_plan {
    /* "given": for new pods, or absent for the node's fixed address. "served": the list of further
     * addresses that lead here. "former": earlier values of "given", each with its last second.
     * "gateways": the node's own endpoints, by "IPv4" and "IPv6". */
    struct val *memory;
    const char *rules; /* the content of an nftables chain for destination NAT */
};

/* The result shares nothing with the facts. */
struct dns_plan dns_plan_make(struct arena *a, const struct dns_facts *facts);

#endif

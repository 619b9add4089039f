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

/* The metrics port of the node's name server. The usual 9153 stays free for a CoreDNS. */
#define DNS_METRICS_PORT 10153
/* A former DNS address counts as handed out for this long after the change, because a sandbox that
 * was being made may still get it. */
#define DNS_PLAN_MARGIN_S 300

/* What the node's flags and the cluster's record say. */
struct dns_settings {
    bool has_service; /* the built-in `kube-dns` is on */
    bool is_usual;    /* the built-in `dns-service` is on */
    bool has_proxy;   /* the built-in `kube-proxy` is on */
    bool is_default;  /* the kubelet's clusterDNS was not given */
    bool is_used;     /* clusterDNS names an address of the node's name server */
};

struct dns_facts {
    struct dns_settings settings;
    const char *const *ranges; /* the cluster's pod CIDRs */
    bool connects_pods;        /* the built-in network runs on this node */
    uint16_t port;             /* where the node's name server listens */

    const struct val *memory; /* the last dns_plan.memory, kept across restarts; may be NULL */
    const struct val *node;   /* this host's Node; NULL while it is unknown */
    bool knows_services;
    const struct val *service; /* the Service kube-dns; may be NULL */
    struct objects services;   /* all Services; needed only while `memory` has "former" */
    int64_t now_s;
    /* When the oldest running sandbox was created. It is 0 if that is unknown, and INT64_MAX if
     * none runs. */
    int64_t oldest_sandbox_s;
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

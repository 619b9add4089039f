/* port_rules.h - from the pods' host ports to the rules of nftables.
 *
 * What        Pure functions. See node/README.md, "Host ports".
 * Callers     host_ports.c.
 * Thread      the arena's owner.
 * Invariants  A rule has only numbers and parsed addresses, and no text of a user's.
 */
#ifndef NODE_KUBELET_NETWORK_PORT_RULES_H
#define NODE_KUBELET_NETWORK_PORT_RULES_H

#include "api/kube/object/val.h"
#include "controllers/frame/reserved.h"
#include "node/netlink/conntrack.h"

/* A pod outside the host's network. */
struct port_owner {
    struct port_owner *next;
    const char *uid;
    bool is_unknown;             /* its ports or addresses are, so it keeps what it has */
    const struct val *ports;     /* CRI's PortMappings */
    const struct val *addresses; /* as status.podIPs; none once its sandbox is to stop */
};

/* One host port in one family. */
struct port_rule {
    const char *uid;
    uint8_t protocol;
    struct flow_end host; /* an unspecified address stands for all of the host's */
    struct flow_end pod;
};

/* Sorted, so the same pods give the same rules. */
struct port_rules {
    struct port_rule *items;
    size_t n;
};

/* The rules that follow `before`. Unless `owners` has all pods, an absent one keeps its rules. */
struct port_rules port_rules_plan(struct arena *a, struct port_rules before,
                                  const struct port_owner *owners, bool has_all);
/* The content of an inet table; "" without any rule. It spares `reserved`, which may be NULL. */
const char *port_rules_table(struct arena *a, struct port_rules rules,
                             const struct reserved_ports *reserved);
/* Why a port of the pod with this UID is not published at some address; NULL if all are. */
const char *port_rules_conflict(struct arena *a, struct port_rules rules, const char *uid,
                                const struct reserved_ports *reserved);
/* Whether the host reaches the rule's pod at a loopback address. */
bool port_rule_serves_loopback(const struct port_rule *rule);
bool port_rules_lead_to(struct port_rules rules, const struct ip *pod);

/* Whether a flow bypasses the port's current pod, or leads to its former pod.
 * `is_local`: the address that it asked for is the host's. A port in `reserved` has no current pod. */
bool port_rules_end_flow(struct port_rules before, struct port_rules after, const struct flow *flow,
                         bool is_local, const struct reserved_ports *reserved);

/* JSON, for the next process. Decoding leaves out what it cannot read. */
const char *port_rules_encode(struct arena *a, struct port_rules rules);
struct port_rules port_rules_decode(struct arena *a, struct slice text);

#endif

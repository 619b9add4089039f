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
    bool is_unknown;             /* its ports or addresses are not known yet, so its rules stay */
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

/* Compute the new rules from the pods in `owners` and the previous rules `before`. Unless `has_all`
 * says that `owners` is complete, a pod that is missing there keeps its rules. */
struct port_rules port_rules_plan(struct arena *a, struct port_rules before,
                                  const struct port_owner *owners, bool has_all);
/* Returns the content of an nftables table of the family inet, or "" if there is no rule. The ports
 * in `reserved`, which may be NULL, are not redirected. */
const char *port_rules_table(struct arena *a, struct port_rules rules,
                             const struct reserved_ports *reserved);
/* Why a port of the pod with this UID is not published at some address; NULL if all are. */
const char *port_rules_conflict(struct arena *a, struct port_rules rules, const char *uid,
                                const struct reserved_ports *reserved);
/* Whether the host reaches the rule's pod at a loopback address. */
bool port_rule_serves_loopback(const struct port_rule *rule);
bool port_rules_lead_to(struct port_rules rules, const struct ip *pod);

/* Whether a tracked flow has to be deleted after the rules have changed. That is so if it still
 * leads to the port's former pod, or if it is not TCP and bypasses the current pod. `is_local` says
 * that the flow's original destination is an address of this host. A port in `reserved` has no
 * current pod. */
bool port_rules_end_flow(struct port_rules before, struct port_rules after, const struct flow *flow,
                         bool is_local, const struct reserved_ports *reserved);

/* Convert the rules to and from the JSON that is saved for the next process. Decoding leaves out
 * what it cannot read. */
const char *port_rules_encode(struct arena *a, struct port_rules rules);
struct port_rules port_rules_decode(struct arena *a, struct slice text);

#endif

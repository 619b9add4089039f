/* pod_guard.h - the rules that keep strangers from the pods' addresses.
 *
 * What        A node forwards, so any neighbor could route to its pods. These rules admit only
 *             replies, traffic to a Service or a host port, and the cluster's own pods and nodes.
 *             They also cover the endpoint and the metrics of the node's name server.
 * Callers     firewall.c.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_NETWORK_POD_GUARD_H
#define NODE_KUBELET_NETWORK_POD_GUARD_H

#include "controllers/frame/objects.h"

struct pod_guard {
    const char *const *ranges;  /* CIDRs of all pods, one for each family */
    const char *const *clients; /* further CIDRs that may connect; may be NULL */
    struct objects nodes;
    const char *sources[2]; /* this Node's IPv4 and IPv6 address, if the host has it; else NULL */
};

/* Returns the rules, as the content of an nftables table of the family inet. */
const char *pod_guard_rules(struct arena *a, const struct pod_guard *guard);

#endif

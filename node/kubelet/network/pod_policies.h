/* pod_policies.h - NetworkPolicy on this node, switched on or off.
 *
 * What        It runs node/netpol if the kubelet's settings ask for that, and else removes
 *             the rules of an earlier process. An error is the condition NetworkPolicyProblem.
 * Callers     pod_network.c.
 * Thread      the loop's.
 */
#ifndef NODE_KUBELET_NETWORK_POD_POLICIES_H
#define NODE_KUBELET_NETWORK_POD_POLICIES_H

#include "node/kubelet/network/pod_network.h"

struct name_rules;
struct pod_policies; /* opaque */

/* The arguments are borrowed until pod_policies_destroy. */
struct pod_policies *pod_policies_start(const struct pod_network_config *config, struct kubelet *k);
/* Tell NetworkPolicy the name server's present addresses in the node's pod range, so that an
 * ipBlock with such an address allows DNS. */
void pod_policies_follow_dns(struct pod_policies *policies, const struct name_rules *names);
/* Call it after the pool's tasks have returned. */
void pod_policies_destroy(struct pod_policies **policies);

#endif

/* firewall.h - the pod network beside the host's own packet filters.
 *
 * What        With the built-in `firewall`, a table of Pintle's keeps strangers from the pods'
 *             addresses, and a chain at the end of FORWARD lets pods pass Docker's policy. For any
 *             other filter there is only advice. filters.h decides; this runs nft and iptables.
 * Callers     pod_network.c; the host checks ask for the advice.
 * Thread      the loop's.
 * Invariants  No rule of the administrator's is changed or overridden. Stopping leaves the rules.
 */
#ifndef NODE_KUBELET_NETWORK_FIREWALL_H
#define NODE_KUBELET_NETWORK_FIREWALL_H

#include "node/kubelet/network/filters.h"
#include "node/kubelet/network/pod_network.h"

struct follower;
struct firewall; /* opaque */

/* The arguments are borrowed. `nodes` is NULL when an add-on connects the pods. */
struct firewall *firewall_start(const struct pod_network_config *config, struct kubelet *k,
                                struct follower *nodes);
/* Have the rules updated after a change of the Nodes' addresses. Accepts NULL. */
void firewall_wake(struct firewall *firewall);
/* Call it after the pool's tasks have returned. */
void firewall_destroy(struct firewall **firewall);
/* Remove the table and the chain, as far as they exist. */
void firewall_remove(struct task *task, struct arena *a);

/* Which filter may be the one that drops pods' packets, and the commands that let them pass. It
 * reads only policies, and not whether those commands have been run. So ask it after a failure. */
struct filters_advice firewall_advice(struct task *task, struct arena *a, struct filters_need need);

#endif

/* isolation.h - the pods of this node, as NetworkPolicy and host ports see them.
 *
 * What        Addresses come from the runtime, so a pod has its rules before its status is written,
 *             and keeps them while it runs. With `enforces_policies` in the settings, no container
 *             starts before the policies that are older than its pod are in force, nor on an
 *             address that may still stand for another pod. Its host ports are always published
 *             first.
 * Callers     the pod network, the Lease, the host checks.
 * Thread      the loop's.
 */
#ifndef NODE_KUBELET_RUN_ISOLATION_H
#define NODE_KUBELET_RUN_ISOLATION_H

#include "node/kubelet/kubelet.h"
#include "node/kubelet/network/port_rules.h"
#include "node/netpol/netpol.h"

/* `netpol` is borrowed until the pool's tasks have returned. */
void pods_isolate_by(struct kubelet *k, struct netpol *netpol);
/* List this node's pods outside the host's network, for netpol_config.list_pods. Returns false
 * while they are not known. The trees are valid until the caller suspends. */
bool pods_with_network(const struct kubelet *k, struct arena *a, struct objects *out);

/* Note in the node's Lease how current its NetworkPolicy rules are (netpol_stamp_lease). If
 * policies are not enforced, remove that note. */
void pods_stamp_lease(const struct kubelet *k, struct arena *a, struct val *lease);
/* The number of unused pod addresses that no new sandbox can get yet, because other nodes may still
 * take them for their former pods. Of two IP families, the larger count is returned. */
size_t pods_count_kept_addresses(const struct kubelet *k);

struct host_ports;

/* `ports` is borrowed until the pool's tasks have returned. */
void pods_publish_by(struct kubelet *k, struct host_ports *ports);
/* List the pods for the rules of host ports. The list is valid until the caller suspends. *has_all
 * is set if no pod is missing, and all are known except static pods with an unusable manifest. */
struct port_owner *pods_port_owners(const struct kubelet *k, struct arena *a, bool *has_all);

#endif

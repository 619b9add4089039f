/* node_dns.h - the pods' DNS, from the node's flags and the cluster's record.
 *
 * What        Settings for the pod network's rules, and for the child `pod-dns`.
 * Callers     node.c.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_NODE_DNS_H
#define TOOLS_PINTLE_KUBE_NODE_DNS_H

#include "cluster/record/record.h"
#include "cluster/system/name_server.h"
#include "node/kubelet/network/pod_network.h"
#include "tools/pintle-kube/program.h"

/* It gives `config`, the kubelet's, a clusterDNS if that has none. `record` may be NULL. */
struct dns_settings node_dns_settings(struct program *p, const struct cluster_record *record,
                                      const char *const *ranges, struct val *config);
/* Right after the kubelet's start. It completes `config`, whose `custom` the caller destroys, and
 * sets network->dns_port. */
struct name_server *node_dns_start(struct kubelet *k, struct name_server_config *config,
                                   struct pod_network_config *network);

#endif

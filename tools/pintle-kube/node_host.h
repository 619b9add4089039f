/* node_host.h - the flags of `node` for the checks of its host.
 *
 * What        See cluster/checks/act/node_checks.h.
 * Callers     node.c.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_NODE_HOST_H
#define TOOLS_PINTLE_KUBE_NODE_HOST_H

#include "cluster/checks/act/node_checks.h"
#include "node/kubelet/network/pod_network.h"
#include "tools/pintle-kube/program.h"

extern const struct option_group node_host_options;

/* With --check: refuse bad values. With --check-host too: print the findings for up_check_host. */
void node_host_check(struct program *p, const struct node_config *settings,
                     const struct cluster_record *record);
/* Before the kubelet starts. It ends the process if the kernel cannot run pods. */
void node_host_prepare(struct program *p, const struct node_config *settings,
                       const struct pod_network_config *network);
/* NULL on a host that has not joined. */
struct node_checks *node_host_start(struct program *p, struct kubelet *kubelet,
                                    const struct pod_network_config *network,
                                    const struct service_proxy *proxy);

#endif

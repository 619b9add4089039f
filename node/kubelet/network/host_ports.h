/* host_ports.h - the ports that pods have on their host.
 *
 * What        It keeps the table `inet pintle-ports` in step with the pods that Pintle's network has
 *             connected. A file in /run has the rules too, so a new process can repair them and add
 *             those of static pods before the API has listed the others.
 * Callers     the pod network, and the kubelet through run/isolation.h.
 * Thread      the loop's.
 * Invariants  The table exists only while some pod has a host port. It outlives the process.
 */
#ifndef NODE_KUBELET_NETWORK_HOST_PORTS_H
#define NODE_KUBELET_NETWORK_HOST_PORTS_H

#include "node/kubelet/network/pod_network.h"

struct host_ports; /* opaque */

/* `config` and `k` are borrowed until host_ports_destroy. `changed` is called when the error
 * changes. */
struct host_ports *host_ports_start(const struct pod_network_config *config, struct kubelet *k,
                                    void (*changed)(void *arg), void *arg);
/* Call it after the pool's tasks have returned. */
void host_ports_destroy(struct host_ports **ports);
/* NULL, or why a port may not work. It is valid until the caller suspends. */
const char *host_ports_error(const struct host_ports *ports);
/* Remove the table, and the file with its rules. */
void host_ports_remove(struct task *task);

/* These two accept NULL. */
/* Call when the ports or addresses of a pod may have changed. */
void host_ports_wake(struct host_ports *ports);
/* If the pod has a host port, or one leads to its `addresses`, suspend until the kernel has the
 * rules for all pods as they are now. Returns NULL, or the error. */
MUST_CHECK const char *host_ports_settle(struct host_ports *ports, struct task *task,
                                         struct arena *a, const struct val *pod,
                                         const struct val *addresses);

#endif

/* host_ports.h - what CNI's portmap leaves on a host.
 *
 * What        The plugin removes a pod's own rules, but never the chains that all pods share.
 * Callers     pod_network.c.
 * Thread      the loop's, in a task.
 */
#ifndef CONTROLLERS_KUBELET_NETWORK_HOST_PORTS_H
#define CONTROLLERS_KUBELET_NETWORK_HOST_PORTS_H

#include "api/task/task.h"
#include "base/arena.h"

/* Remove those chains, unless another program's container still has a port in them. */
void host_ports_remove_chains(struct task *task, struct arena *a);

#endif

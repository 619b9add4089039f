/* silent_flows.h - forget the TCP connections that a silent node's pods have never answered.
 *
 * What        The kernel keeps the endpoint that it chose for a first SYN for two minutes. Without
 *             that entry, the next SYN from the same port gets a living endpoint.
 * Callers     pod_network.c.
 * Thread      the loop's. Its task ends with the pool.
 * Invariants  A connection that has had a reply is left alone, because the node may return.
 */
#ifndef NODE_KUBELET_NETWORK_SILENT_FLOWS_H
#define NODE_KUBELET_NETWORK_SILENT_FLOWS_H

#include "api/task/periodic.h"
#include "node/kubelet/cluster/follow.h"

/* All fields are private. */
struct silent_flows {
    const struct follower *nodes;
    struct logger *log;
    struct periodic periodic;
    unsigned n_sweeps_left;
    bool is_waiting; /* the task is sleeping until a planned sweep of the flows */
};

/* `nodes` has taints, podCIDRs and addresses, and is borrowed. It may be NULL. */
void silent_flows_start(struct silent_flows *flows, struct task_pool *tasks, struct logger *log,
                        const struct follower *nodes);
/* Call it for each change of a Node. */
void silent_flows_see(struct silent_flows *flows, const struct val *before,
                      const struct val *after);

#endif

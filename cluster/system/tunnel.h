/* tunnel.h - a node's end of the tunnels through which servers call its kubelet.
 *
 * What        Offers each server a spare connection (api/kube/connect/tunnel.h). When bytes come on
 *             it, they go to the kubelet's port, and the next spare is opened.
 * Callers     the command `node`, on a host that has joined.
 * Thread      the loop's. Its tasks end with the pool, and free what they have.
 * Invariants  A server cannot name a destination: all bytes go to this node's kubelet.
 */
#ifndef CLUSTER_SYSTEM_TUNNEL_H
#define CLUSTER_SYSTEM_TUNNEL_H

#include <sys/queue.h>

#include "cluster/record/act/node_client.h"

#define NODE_TUNNEL_CALLS_MAX 1024u /* at once, from all servers; over: no spare is opened */

struct node_facts;

/* Set the first group, and zero the rest. It lives until the tasks have returned. */
struct node_tunnels {
    struct node_client *client;
    const struct node_facts *facts;
    const char *kubelet_address; /* at which it listens; it may be unspecified */
    uint16_t kubelet_port;
    bool always; /* also to servers that see this node's own address */

    struct node_observer observer;
    struct periodic periodic;
    LIST_HEAD(, server_link) links;
    unsigned n_calls;
};

void node_tunnels_start(struct node_tunnels *tunnels);

#endif

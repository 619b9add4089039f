/* tunnel.h - calls to a kubelet over connections that its node has opened.
 *
 * What        A node keeps one *spare* connection to each server. A call takes it, and makes its
 *             TLS handshake with the kubelet inside. At the first byte the node opens the next one.
 *             See node/kubelet/README.md, "Tunnels".
 * Callers     the program's route accepts them; kubelet.c uses them.
 * Thread      Each loop has a kube_tunnels, and they share the nodes. Nothing here suspends.
 * Invariants  A tunnel carries only calls to the node that opened it, and ends with its credential.
 */
#ifndef API_KUBE_CONNECT_TUNNEL_H
#define API_KUBE_CONNECT_TUNNEL_H

#include "api/fetch/proxy.h"
#include "api/kube/request/request.h"

#define TUNNEL_UPGRADE_LINES "Connection: Upgrade\r\nUpgrade: pintle-tunnel\r\n"
/* The most idle connections of one node, which may reach this server by several URLs. Beyond that,
 * the oldest is closed. */
#define TUNNEL_SPARES_MAX 4u
/* The most running or waiting calls to one node. A further call fails. */
#define TUNNEL_CALLS_MAX 256u
/* The most nodes with tunnels. A further node's request gets 429. */
#define TUNNEL_NODES_MAX 16384u
/* How long calls wait for a node to open its next spare. After that they dial the kubelet directly
 * again. */
#define TUNNEL_WAIT_MS 10000u

struct kube_tunnels; /* opaque */

struct kube_tunnels *kube_tunnels_create(struct kube_server *server);
/* Call it after the server's connections have been closed. */
void kube_tunnels_destroy(struct kube_tunnels **tunnels);

/* Turns the connection of a request that is authenticated as `node` into a spare, and answers 101.
 * If the request comes from the address in its query parameter `address`, the answer is 204
 * instead, because the server can then dial the node. A spare replaces an earlier one with the same
 * query parameter `via`. */
struct kube_status *kube_tunnel_accept(struct kube_request *r, const char *node);
/* Returns a value for fetch_request.proxy that routes a call through the node's tunnel, allocated
 * in `a`. Returns NULL if the node has no tunnel. */
const struct fetch_proxy *kube_tunnel_to(struct kube_tunnels *tunnels, struct arena *a,
                                         const char *node);

#endif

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
#define TUNNEL_SPARES_MAX 4u    /* of one node, by different URLs; over: the oldest is closed */
#define TUNNEL_CALLS_MAX 256u   /* of one node, running or waiting; over: the call fails */
#define TUNNEL_NODES_MAX 16384u /* over: 429 */
#define TUNNEL_WAIT_MS 10000u   /* for a node's next spare; then its calls dial the kubelet again */

struct kube_tunnels; /* opaque */

struct kube_tunnels *kube_tunnels_create(struct kube_server *server);
/* After the connections have been closed. */
void kube_tunnels_destroy(struct kube_tunnels **tunnels);

/* Make a spare of a request that has been authenticated as `node`, and answer 101. The answer is
 * 204 if it comes from its parameter `address`, because the server can then dial the node. A spare
 * replaces the one with the same parameter `via`. */
struct kube_status *kube_tunnel_accept(struct kube_request *r, const char *node);
/* For fetch_request.proxy, in `a`; NULL if the node has no tunnel. */
const struct fetch_proxy *kube_tunnel_to(struct kube_tunnels *tunnels, struct arena *a,
                                         const char *node);

#endif

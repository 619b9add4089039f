/* pod_routes.h - the ways from this host to the pods of other nodes.
 *
 * What        A range is routed to its Node's address. With VXLAN, one whose Node is outside this
 *             host's subnet goes through a tunnel. All that a tunnel needs follows from the Nodes'
 *             addresses and ranges, so nothing is written to the API.
 * Callers     pod_network.c.
 * Thread      the loop's.
 * Invariants  The tunnel's link exists only while some range needs it.
 */
#ifndef NODE_KUBELET_NETWORK_POD_ROUTES_H
#define NODE_KUBELET_NETWORK_POD_ROUTES_H

#include "controllers/frame/cache.h"
#include "node/kubelet/network/pod_network.h"
#include "node/netlink/nft.h"
#include "node/netlink/routing.h"

#define POD_TUNNEL_LINK "pintle-vxlan"
#define POD_TUNNEL_TABLE POD_TUNNEL_LINK /* of nftables */
/* Of a route with an ExternalIP at either end. The administrator may have made such a route, which
 * is neither replaced nor outranked. */
#define POD_ROUTE_YIELDING_METRIC 4096u
#define POD_ROUTE_PROTOCOL 112u /* marks our routes */

struct pod_route {
    struct pod_route *next;
    struct net_route route; /* without its link */
    bool is_tunneled;
    const char *node;
};

/* It lives in an arena, and borrows nothing from the Nodes. */
struct pod_routes {
    struct val *own_ranges; /* a list; empty if they are outside the cluster's */
    int mtu;                /* of pods and of the tunnel */
    const char *error;      /* the first that the Nodes alone show; may be NULL */
    /* Private. */
    const struct pod_network_config *config;
    const char *const *only_within; /* ranges outside which no route is deleted; NULL: all */
    struct ip tunnel_address;       /* of this end; of length 0 if no tunnel is possible */
    bool is_external;               /* this Node has only an ExternalIP */
    struct mac tunnel_mac;
    struct val *peers;              /* the keys are the addresses of the other ends */
    struct pod_route *routes[2];    /* IPv4 comes first */
    struct net_neighbor *neighbors; /* without their link; NULL if no tunnel is needed */
};

bool pod_ranges_contain(const char *const *ranges, const struct ip *ip);
/* These identify an entry, in the words of ip(8) and bridge(8). */
const char *pod_route_text(struct arena *a, const struct net_route *route, bool is_tunneled);
const char *pod_neighbor_text(struct arena *a, const struct net_neighbor *neighbor);

/* `own` is one of `nodes`, and has a range. It reads the host's addresses, and changes nothing. */
struct pod_routes pod_routes_plan(struct arena *a, const struct pod_network_config *config,
                                  const struct val *own, struct objects nodes);
/* Make the kernel hold exactly these. `filter` is the table POD_TUNNEL_TABLE. Returns NULL, or the
 * first error. */
MUST_CHECK const char *pod_routes_apply(const struct pod_routes *plan, struct nft_table *filter,
                                        struct task *task, struct arena *a);
/* The same for a network that is off. Routes outside the cluster's ranges stay: old releases of
 * keepalived give theirs the same protocol. */
MUST_CHECK const char *pod_routes_withdraw(const struct pod_network_config *config,
                                           struct nft_table *filter, struct task *task,
                                           struct arena *a);
void pod_routes_remove(struct task *task, struct arena *a);

#endif

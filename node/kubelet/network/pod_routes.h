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
#define POD_TUNNEL_TABLE POD_TUNNEL_LINK /* the nftables table that filters the tunnel */
/* The metric of a route for which either Node's ExternalIP is used. It is high because the
 * administrator may have made a route to that range, which must be neither replaced nor
 * outranked. */
#define POD_ROUTE_YIELDING_METRIC 4096u
#define POD_ROUTE_PROTOCOL 112u /* marks our routes */

struct pod_route {
    struct pod_route *next;
    struct net_route route; /* its `link` is not set yet */
    bool is_tunneled;
    const char *node;
};

/* It lives in an arena, and borrows nothing from the Nodes. */
struct pod_routes {
    struct val *own_ranges; /* the list of this Node's pod CIDRs; empty if outside the cluster's */
    int mtu;                /* the MTU of the pods and of the tunnel */
    const char *error;      /* the first fault that was found in the Node objects; may be NULL */
    /* Private. */
    const struct pod_network_config *config;
    /* Routes are deleted only within these ranges. With NULL they may be deleted anywhere. */
    const char *const *only_within;
    /* The address of this host's end of the tunnel. Its length is 0 if no tunnel is possible. */
    struct ip tunnel_address;
    bool is_external; /* this Node has only an ExternalIP */
    struct mac tunnel_mac;
    struct val *peers;           /* a map whose keys are the tunnel's remote addresses */
    struct pod_route *routes[2]; /* the lists for IPv4 and for IPv6 */
    /* The tunnel's neighbor entries, whose `link` is not set yet. NULL if no tunnel is needed. */
    struct net_neighbor *neighbors;
};

bool pod_ranges_contain(const char *const *ranges, const struct ip *ip);
/* Return a text that identifies a route or a neighbor entry, in the syntax of ip(8) and
 * bridge(8). */
const char *pod_route_text(struct arena *a, const struct net_route *route, bool is_tunneled);
const char *pod_neighbor_text(struct arena *a, const struct net_neighbor *neighbor);

/* Plan the routes to the other Nodes. `own` is this host's Node, which is one of `nodes` and has a
 * pod range. It reads the host's addresses, and changes nothing. */
struct pod_routes pod_routes_plan(struct arena *a, const struct pod_network_config *config,
                                  const struct val *own, struct objects nodes);
/* Make the kernel hold exactly the planned routes and tunnel. `filter` is the table
 * POD_TUNNEL_TABLE. Returns NULL, or the first error. */
MUST_CHECK const char *pod_routes_apply(const struct pod_routes *plan, struct nft_table *filter,
                                        struct task *task, struct arena *a);
/* Remove the routes and the tunnel of a network that is off. Routes outside the cluster's ranges
 * stay, because old releases of keepalived mark theirs with the same protocol number. */
MUST_CHECK const char *pod_routes_withdraw(const struct pod_network_config *config,
                                           struct nft_table *filter, struct task *task,
                                           struct arena *a);
void pod_routes_remove(struct task *task, struct arena *a);

#endif

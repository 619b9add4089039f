/* pod_routes.h - the ways from this host to the pods of other nodes.
 *
 * What        A range is routed to its Node's address. With VXLAN, one whose Node is outside this
 *             host's subnet goes through a tunnel. All that a tunnel needs follows from the Nodes'
 *             addresses and ranges, so nothing is written to the API.
 * Callers     pod_network.c.
 * Thread      the loop's.
 * Invariants  The tunnel's link exists only while some range needs it.
 */
#ifndef CONTROLLERS_KUBELET_NETWORK_POD_ROUTES_H
#define CONTROLLERS_KUBELET_NETWORK_POD_ROUTES_H

#include "controllers/frame/cache.h"
#include "controllers/kubelet/network/pod_network.h"

#define POD_TUNNEL_LINK "pintle-vxlan"

/* It lives in an arena, and borrows nothing from the Nodes. */
struct pod_routes {
    struct val *own_ranges; /* a list; empty if they are outside the cluster's */
    int mtu;                /* of pods and of the tunnel */
    const char *fault;      /* the first that the Nodes alone show; may be NULL */
    /* Private. */
    const struct pod_network_config *config;
    const char *tunnel_address, *tunnel_mac; /* of this end; NULL: no tunnel is possible */
    struct val *peers;                       /* the keys are the addresses of the other ends */
    /* A key is the first three words of an entry as ip(8) lists it. They also begin the command
     * that adds the entry, and the value is the rest of that command. IPv4 comes first. */
    struct val *routes[2], *neighbors, *forwarding;
    struct val *owners; /* the Node's name for the key of each direct route */
};

/* `own` is one of `nodes`, and has a range. It reads the host's addresses, and changes nothing. */
struct pod_routes pod_routes_plan(struct arena *a, const struct pod_network_config *config,
                                  const struct val *own, struct objects nodes);
/* Make the kernel hold exactly these. Returns NULL, or the first fault. */
MUST_CHECK const char *pod_routes_apply(const struct pod_routes *plan, struct task *task,
                                        struct arena *a);
void pod_routes_remove(struct task *task, struct arena *a);

#endif

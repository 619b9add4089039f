/* routing.h - the host's links, addresses, routes and neighbors, through rtnetlink.
 *
 * What        Listings as structs in an arena, and changes. A function that returns false leaves
 *             the error in its socket, which has to be of the bus NETLINK_ROUTE.
 * Callers     node/kubelet.
 * Thread      the socket's owner. A change of a link can block while the kernel loads a module or
 *             waits for other CPUs, so keep those off a loop.
 */
#ifndef NODE_NETLINK_ROUTING_H
#define NODE_NETLINK_ROUTING_H

#include <net/if.h>

#include <linux/rtnetlink.h> /* after net/if.h, whose names it would define again */

#include "node/netlink/netlink.h"

struct mac {
    uint8_t bytes[6];
};

struct net_link {
    struct net_link *next;
    char name[IF_NAMESIZE];
    unsigned index, mtu;
    unsigned flags; /* IFF_* */
    struct mac mac; /* zero unless it is an Ethernet link */
};

struct net_address {
    struct net_address *next;
    unsigned link;
    char label[IF_NAMESIZE]; /* the label of an IPv4 address, such as eth0:1; else "" */
    struct cidr subnet;      /* the address itself, with its prefix length */
    uint8_t flags;           /* IFA_F_* */
    uint8_t scope;           /* RT_SCOPE_* */
};

/* A route of the main table. Of several next hops it has the first. */
struct net_route {
    struct net_route *next;
    struct cidr target;
    struct ip gateway; /* of length 0 if there is none */
    unsigned link;     /* the interface index; with 0 in a request, the kernel chooses */
    uint32_t metric;   /* in a request, 0 adds with the default metric and deletes any */
    uint8_t protocol;  /* RTPROT_*: the program that added the route */
    bool is_unicast;   /* it is no blackhole or the like */
    bool is_onlink;    /* the gateway is a neighbor on the link, whatever its address */
};

/* A permanent entry of a link. In ARP's or NDP's table it gives the MAC address of `ip`. In the
 * forwarding table of a VXLAN link, `ip` is the tunnel's end for that MAC address. */
struct net_neighbor {
    struct net_neighbor *next;
    unsigned link;
    struct ip ip;
    struct mac mac;
    bool is_forwarding;
};

struct net_vxlan {
    const char *name;
    struct mac mac;
    struct ip local;
    uint32_t id;
    uint16_t port;
};

/* Decode an entry of a listing or an announcement. False: the message has no such entry. */
bool routing_read_link(const struct nlmsghdr *message, struct net_link *out);
bool routing_read_address(const struct nlmsghdr *message, struct net_address *out);
bool routing_read_route(const struct nlmsghdr *message, struct net_route *out);
bool routing_read_neighbor(const struct nlmsghdr *message, struct net_neighbor *out);

/* Listings keep the kernel's order. These two are repeated a few times if they change meanwhile. */
MUST_CHECK bool routing_links(struct netlink *nl, struct arena *a, struct net_link **out);
MUST_CHECK bool routing_addresses(struct netlink *nl, struct arena *a, struct net_address **out);
/* The routes of AF_INET or AF_INET6 that have this protocol. RTPROT_UNSPEC stands for all. */
MUST_CHECK bool routing_routes(struct netlink *nl, struct arena *a, uint8_t family,
                               uint8_t protocol, struct net_route **out);
/* The link of a family's best default route; 0 if there is none, or after a failure.
 * A VPN's 0.0.0.0/1 does not count, nor does an unreachable route. */
unsigned routing_default_link(uint8_t family);
/* List a link's permanent entries, from both the ARP or NDP table and the VXLAN forwarding
 * table. */
MUST_CHECK bool routing_neighbors(struct netlink *nl, struct arena *a, unsigned link,
                                  struct net_neighbor **out);
/* The error is ENODEV if there is none of that name. */
MUST_CHECK bool routing_find_link(struct netlink *nl, const char *name, struct net_link *out);
/* The link by which the host would send to an address. */
MUST_CHECK bool routing_link_towards(struct netlink *nl, const struct ip *ip, unsigned *out);

/* Create a VXLAN link. It is down at first, and does not learn forwarding entries from packets. */
MUST_CHECK bool routing_add_vxlan(struct netlink *nl, const struct net_vxlan *vxlan);
MUST_CHECK bool routing_raise_link(struct netlink *nl, unsigned link, unsigned mtu);
/* "Put" adds an entry or replaces it. To delete an absent one is no failure.
 * An IPv6 address may have the flags IFA_F_NODAD and IFA_F_DEPRECATED. */
MUST_CHECK bool routing_delete_link(struct netlink *nl, unsigned link);
MUST_CHECK bool routing_put_address(struct netlink *nl, const struct net_address *address);
MUST_CHECK bool routing_delete_address(struct netlink *nl, const struct net_address *address);
MUST_CHECK bool routing_put_route(struct netlink *nl, const struct net_route *route);
MUST_CHECK bool routing_delete_route(struct netlink *nl, const struct net_route *route);
MUST_CHECK bool routing_put_neighbor(struct netlink *nl, const struct net_neighbor *neighbor);
MUST_CHECK bool routing_delete_neighbor(struct netlink *nl, const struct net_neighbor *neighbor);

/* Whether one of `all` is this address, on the same link and with the same prefix. */
bool routing_has_address(const struct net_address *all, const struct net_address *address);
const char *mac_text(struct arena *a, struct mac mac);

#endif

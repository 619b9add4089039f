/* routing.c - the messages of rtnetlink(7). */
#include "node/netlink/routing.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>

#include "base/linked.h"

#define PUT (NLM_F_ACK | NLM_F_CREATE | NLM_F_REPLACE)
#define FOREVER UINT32_MAX
#define LISTINGS_MAX 10u /* of a list that keeps changing; over: the last one counts */

/* Of its four lists, a listing fills one. */
struct listing {
    struct arena *a;
    uint8_t family, protocol; /* of routes */
    unsigned link;            /* of neighbors */
    struct net_link **links;
    struct net_address **addresses;
    struct net_route **routes;
    struct net_neighbor **neighbors;
};

struct default_search {
    struct netlink nl;
    uint8_t family;
    unsigned link;
};

static uint8_t family_of(const struct ip *ip)
{
    return ip->len == 16 ? AF_INET6 : AF_INET;
}

/* The second header, if the message adds or deletes an entry of this kind. */
static const void *header_of(const struct nlmsghdr *message, unsigned new_type, size_t bytes)
{
    bool fits = (message->nlmsg_type == new_type || message->nlmsg_type == new_type + 1) &&
                mnl_nlmsg_get_payload_len(message) >= bytes;
    return fits ? mnl_nlmsg_get_payload(message) : NULL;
}

static struct mac mac_in(const struct nlattr *field)
{
    struct mac mac = {0};
    if (field != NULL && mnl_attr_get_payload_len(field) == sizeof(mac)) {
        memcpy(&mac, mnl_attr_get_payload(field), sizeof(mac));
    }
    return mac;
}

bool routing_read_link(const struct nlmsghdr *message, struct net_link *out)
{
    const struct ifinfomsg *h = header_of(message, RTM_NEWLINK, sizeof(*h));
    if (h == NULL || h->ifi_family != AF_UNSPEC || /* else it is about the port of a bridge */
        netlink_field(message, sizeof(*h), IFLA_MTU) == NULL) { /* as news of a radio */
        return false;
    }
    *out = (struct net_link){.index = (unsigned)h->ifi_index,
                             .mtu = netlink_u32(netlink_field(message, sizeof(*h), IFLA_MTU)),
                             .flags = h->ifi_flags,
                             .mac = mac_in(netlink_field(message, sizeof(*h), IFLA_ADDRESS))};
    (void)snprintf(out->name, sizeof(out->name), "%s",
                   netlink_text(netlink_field(message, sizeof(*h), IFLA_IFNAME)));
    return true;
}

bool routing_read_address(const struct nlmsghdr *message, struct net_address *out)
{
    const struct ifaddrmsg *h = header_of(message, RTM_NEWADDR, sizeof(*h));
    if (h == NULL || (h->ifa_family != AF_INET && h->ifa_family != AF_INET6)) {
        return false;
    }
    /* With both attributes, the second one is the peer's. */
    const struct nlattr *own = netlink_field(message, sizeof(*h), IFA_LOCAL);
    own = own != NULL ? own : netlink_field(message, sizeof(*h), IFA_ADDRESS);
    *out = (struct net_address){.link = h->ifa_index,
                                .subnet = {netlink_ip(own), h->ifa_prefixlen},
                                .flags = h->ifa_flags,
                                .scope = h->ifa_scope};
    (void)snprintf(out->label, sizeof(out->label), "%s",
                   netlink_text(netlink_field(message, sizeof(*h), IFA_LABEL)));
    return out->subnet.ip.len != 0;
}

static void read_first_hop(const struct nlattr *hops, struct net_route *route)
{
    size_t len = hops != NULL ? mnl_attr_get_payload_len(hops) : 0;
    const struct rtnexthop *hop = len >= sizeof(*hop) ? mnl_attr_get_payload(hops) : NULL;
    if (hop == NULL || hop->rtnh_len < sizeof(*hop) || hop->rtnh_len > len) {
        return;
    }
    route->link = (unsigned)hop->rtnh_ifindex;
    const char *end = (const char *)hop + hop->rtnh_len;
    for (const struct nlattr *field = (const void *)(hop + 1);
         mnl_attr_ok(field, (int)(end - (const char *)field)); field = mnl_attr_next(field)) {
        if (mnl_attr_get_type(field) == RTA_GATEWAY) {
            route->gateway = netlink_ip(field);
        }
    }
}

bool routing_read_route(const struct nlmsghdr *message, struct net_route *out)
{
    const struct rtmsg *h = header_of(message, RTM_NEWROUTE, sizeof(*h));
    if (h == NULL || (h->rtm_family != AF_INET && h->rtm_family != AF_INET6) ||
        h->rtm_table != RT_TABLE_MAIN || (h->rtm_flags & RTM_F_CLONED) != 0) {
        return false;
    }
    *out = (struct net_route){
        .target = {netlink_ip(netlink_field(message, sizeof(*h), RTA_DST)), h->rtm_dst_len},
        .gateway = netlink_ip(netlink_field(message, sizeof(*h), RTA_GATEWAY)),
        .link = netlink_u32(netlink_field(message, sizeof(*h), RTA_OIF)),
        .metric = netlink_u32(netlink_field(message, sizeof(*h), RTA_PRIORITY)),
        .protocol = h->rtm_protocol,
        .is_unicast = h->rtm_type == RTN_UNICAST,
        .is_onlink = (h->rtm_flags & RTNH_F_ONLINK) != 0};
    out->target.ip.len = h->rtm_family == AF_INET ? 4 : 16; /* a default route has no address */
    read_first_hop(netlink_field(message, sizeof(*h), RTA_MULTIPATH), out);
    return true;
}

/* RTM_DELNEIGH carries no valid state, so it is decoded whatever the state says. */
bool routing_read_neighbor(const struct nlmsghdr *message, struct net_neighbor *out)
{
    const struct ndmsg *h = header_of(message, RTM_NEWNEIGH, sizeof(*h));
    if (h == NULL || (message->nlmsg_type == RTM_NEWNEIGH && (h->ndm_state & NUD_PERMANENT) == 0)) {
        return false;
    }
    *out = (struct net_neighbor){.link = (unsigned)h->ndm_ifindex,
                                 .ip = netlink_ip(netlink_field(message, sizeof(*h), NDA_DST)),
                                 .mac = mac_in(netlink_field(message, sizeof(*h), NDA_LLADDR)),
                                 .is_forwarding = h->ndm_family == AF_BRIDGE};
    return out->ip.len != 0;
}

/* A kernel without IPv6 answers a request for its routes with those of all other families. */
static bool is_listed(const struct listing *l, const struct net_route *route)
{
    return family_of(&route->target.ip) == l->family &&
           (l->protocol == RTPROT_UNSPEC || route->protocol == l->protocol);
}

static void on_entry(const struct nlmsghdr *message, void *arg)
{
    struct listing *l = arg;
    struct net_link link;
    struct net_address address;
    struct net_route route;
    struct net_neighbor neighbor;
    if (l->links != NULL && routing_read_link(message, &link)) {
        LINKED_APPEND(entry, l->a, l->links);
        *entry = link;
    } else if (l->addresses != NULL && routing_read_address(message, &address)) {
        LINKED_APPEND(entry, l->a, l->addresses);
        *entry = address;
    } else if (l->routes != NULL && routing_read_route(message, &route) && is_listed(l, &route)) {
        LINKED_APPEND(entry, l->a, l->routes);
        *entry = route;
    } else if (l->neighbors != NULL && routing_read_neighbor(message, &neighbor) &&
               neighbor.link == l->link) {
        LINKED_APPEND(entry, l->a, l->neighbors);
        *entry = neighbor;
    }
}

/* Each second header begins with the family. */
static bool list(struct netlink *nl, unsigned type, size_t header_bytes, uint8_t family,
                 struct listing *listing)
{
    union netlink_request request = {0};
    *(uint8_t *)netlink_begin(&request, type, NLM_F_DUMP, header_bytes) = family;
    if (type == RTM_GETLINK) {
        mnl_attr_put_u32(&request.header, IFLA_EXT_MASK, RTEXT_FILTER_SKIP_STATS);
    }
    return netlink_ask(nl, &request, on_entry, listing);
}

bool routing_links(struct netlink *nl, struct arena *a, struct net_link **out)
{
    for (unsigned n = 1;; n++) {
        *out = NULL;
        bool listed = list(nl, RTM_GETLINK, sizeof(struct ifinfomsg), AF_UNSPEC,
                           &(struct listing){.a = a, .links = out});
        if (!listed || !nl->was_interrupted || n == LISTINGS_MAX) {
            return listed;
        }
    }
}

bool routing_addresses(struct netlink *nl, struct arena *a, struct net_address **out)
{
    for (unsigned n = 1;; n++) {
        *out = NULL;
        bool listed = list(nl, RTM_GETADDR, sizeof(struct ifaddrmsg), AF_UNSPEC,
                           &(struct listing){.a = a, .addresses = out});
        if (!listed || !nl->was_interrupted || n == LISTINGS_MAX) {
            return listed;
        }
    }
}

/* With this option the kernel sends only the routes that fit the request. Without it, it sends all. */
static void set_strict(struct netlink *nl, int on)
{
    if (nl->socket != NULL) {
        (void)mnl_socket_setsockopt(nl->socket, NETLINK_GET_STRICT_CHK, &on, sizeof(on));
    }
}

bool routing_routes(struct netlink *nl, struct arena *a, uint8_t family, uint8_t protocol,
                    struct net_route **out)
{
    union netlink_request request = {0};
    struct rtmsg *h = netlink_begin(&request, RTM_GETROUTE, NLM_F_DUMP, sizeof(*h));
    *h = (struct rtmsg){.rtm_family = family, .rtm_protocol = protocol};
    struct listing listing = {.a = a, .family = family, .protocol = protocol, .routes = out};
    *out = NULL;
    set_strict(nl, 1);
    bool listed = netlink_ask(nl, &request, on_entry, &listing);
    set_strict(nl, 0);
    return listed;
}

/* The best of equal routes comes first. IPv4 routes are sorted by their target, so the search ends
 * at the start of even a router's table. */
static void on_candidate(const struct nlmsghdr *message, void *arg)
{
    struct default_search *s = arg;
    struct net_route route;
    if (s->link != 0 || !routing_read_route(message, &route)) {
        return;
    }
    if (family_of(&route.target.ip) == s->family && route.target.prefix_bits == 0 &&
        route.is_unicast) {
        s->link = route.link;
    }
    if (s->link != 0 || (route.target.ip.len == 4 && !ip_is_unspecified(&route.target.ip))) {
        netlink_close(&s->nl);
    }
}

unsigned routing_default_link(uint8_t family)
{
    struct default_search s = {.nl = netlink_open(NETLINK_ROUTE, 0), .family = family};
    union netlink_request request = {0};
    struct rtmsg *h = netlink_begin(&request, RTM_GETROUTE, NLM_F_DUMP, sizeof(*h));
    h->rtm_family = family;
    bool listed = netlink_ask(&s.nl, &request, on_candidate, &s);
    netlink_close(&s.nl);
    return listed ? s.link : 0;
}

bool routing_neighbors(struct netlink *nl, struct arena *a, unsigned link,
                       struct net_neighbor **out)
{
    struct listing listing = {.a = a, .link = link, .neighbors = out};
    *out = NULL;
    return list(nl, RTM_GETNEIGH, sizeof(struct ndmsg), AF_BRIDGE, &listing) &&
           list(nl, RTM_GETNEIGH, sizeof(struct ndmsg), AF_UNSPEC, &listing);
}

static struct ifinfomsg *begin_link(union netlink_request *request, unsigned type, unsigned flags,
                                    unsigned index)
{
    struct ifinfomsg *h = netlink_begin(request, type, NLM_F_ACK | flags, sizeof(*h));
    h->ifi_index = (int)index;
    return h;
}

static void put_ip(union netlink_request *request, uint16_t type, const struct ip *ip)
{
    if (ip->len != 0) {
        mnl_attr_put(&request->header, type, ip->len, ip->bytes);
    }
}

static void on_link(const struct nlmsghdr *message, void *out)
{
    (void)routing_read_link(message, out);
}

bool routing_find_link(struct netlink *nl, const char *name, struct net_link *out)
{
    union netlink_request request = {0};
    ASSERT(strlen(name) < IF_NAMESIZE);
    begin_link(&request, RTM_GETLINK, 0, 0);
    mnl_attr_put_strz(&request.header, IFLA_IFNAME, name);
    *out = (struct net_link){0};
    return netlink_ask(nl, &request, on_link, out);
}

static void on_way(const struct nlmsghdr *message, void *link)
{
    *(unsigned *)link = netlink_u32(netlink_field(message, sizeof(struct rtmsg), RTA_OIF));
}

bool routing_link_towards(struct netlink *nl, const struct ip *ip, unsigned *out)
{
    union netlink_request request = {0};
    struct rtmsg *h = netlink_begin(&request, RTM_GETROUTE, NLM_F_ACK, sizeof(*h));
    *h = (struct rtmsg){.rtm_family = family_of(ip), .rtm_dst_len = (uint8_t)(ip->len * 8)};
    put_ip(&request, RTA_DST, ip);
    *out = 0;
    return netlink_ask(nl, &request, on_way, out);
}

bool routing_add_vxlan(struct netlink *nl, const struct net_vxlan *vxlan)
{
    union netlink_request request = {0};
    struct nlmsghdr *m = &request.header;
    ASSERT(strlen(vxlan->name) < IF_NAMESIZE);
    begin_link(&request, RTM_NEWLINK, NLM_F_CREATE | NLM_F_EXCL, 0);
    mnl_attr_put_strz(m, IFLA_IFNAME, vxlan->name);
    mnl_attr_put(m, IFLA_ADDRESS, sizeof(vxlan->mac), &vxlan->mac);
    struct nlattr *info = mnl_attr_nest_start(m, IFLA_LINKINFO);
    mnl_attr_put_strz(m, IFLA_INFO_KIND, "vxlan");
    struct nlattr *data = mnl_attr_nest_start(m, IFLA_INFO_DATA);
    mnl_attr_put_u32(m, IFLA_VXLAN_ID, vxlan->id);
    put_ip(&request, vxlan->local.len == 16 ? IFLA_VXLAN_LOCAL6 : IFLA_VXLAN_LOCAL, &vxlan->local);
    mnl_attr_put_u16(m, IFLA_VXLAN_PORT, htons(vxlan->port));
    mnl_attr_put_u8(m, IFLA_VXLAN_LEARNING, 0);
    mnl_attr_nest_end(m, data);
    mnl_attr_nest_end(m, info);
    return netlink_ask(nl, &request, NULL, NULL);
}

bool routing_raise_link(struct netlink *nl, unsigned link, unsigned mtu)
{
    union netlink_request request = {0};
    struct ifinfomsg *h = begin_link(&request, RTM_NEWLINK, 0, link);
    h->ifi_flags = h->ifi_change = IFF_UP;
    mnl_attr_put_u32(&request.header, IFLA_MTU, mtu);
    return netlink_ask(nl, &request, NULL, NULL);
}

bool routing_delete_link(struct netlink *nl, unsigned link)
{
    union netlink_request request = {0};
    begin_link(&request, RTM_DELLINK, 0, link);
    return netlink_ask(nl, &request, NULL, NULL) || nl->error == ENODEV;
}

static bool change_address(struct netlink *nl, unsigned type, unsigned flags,
                           const struct net_address *address)
{
    union netlink_request request = {0};
    struct ifaddrmsg *h = netlink_begin(&request, type, flags, sizeof(*h));
    *h = (struct ifaddrmsg){.ifa_family = family_of(&address->subnet.ip),
                            .ifa_prefixlen = (uint8_t)address->subnet.prefix_bits,
                            .ifa_flags = address->flags & IFA_F_NODAD,
                            .ifa_scope = address->scope,
                            .ifa_index = address->link};
    put_ip(&request, IFA_LOCAL, &address->subnet.ip);
    put_ip(&request, IFA_ADDRESS, &address->subnet.ip);
    if ((address->flags & IFA_F_DEPRECATED) != 0) {
        const struct ifa_cacheinfo lifetimes = {.ifa_prefered = 0, .ifa_valid = FOREVER};
        mnl_attr_put(&request.header, IFA_CACHEINFO, sizeof(lifetimes), &lifetimes);
    }
    return netlink_ask(nl, &request, NULL, NULL);
}

bool routing_put_address(struct netlink *nl, const struct net_address *address)
{
    return change_address(nl, RTM_NEWADDR, PUT, address);
}

bool routing_delete_address(struct netlink *nl, const struct net_address *address)
{
    return change_address(nl, RTM_DELADDR, NLM_F_ACK, address) || nl->error == EADDRNOTAVAIL;
}

static bool change_route(struct netlink *nl, bool put, const struct net_route *route)
{
    union netlink_request request = {0};
    struct rtmsg *h = netlink_begin(&request, put ? RTM_NEWROUTE : RTM_DELROUTE,
                                    put ? PUT : NLM_F_ACK, sizeof(*h));
    *h = (struct rtmsg){.rtm_family = family_of(&route->target.ip),
                        .rtm_dst_len = (uint8_t)route->target.prefix_bits,
                        .rtm_table = RT_TABLE_MAIN,
                        .rtm_protocol = route->protocol,
                        .rtm_scope = put ? RT_SCOPE_UNIVERSE : RT_SCOPE_NOWHERE, /* any */
                        .rtm_type = put ? RTN_UNICAST : RTN_UNSPEC,
                        .rtm_flags = put && route->is_onlink ? RTNH_F_ONLINK : 0};
    struct ip network = cidr_address(&route->target, 0);
    put_ip(&request, RTA_DST, &network);
    put_ip(&request, RTA_GATEWAY, &route->gateway);
    if (route->link != 0) {
        mnl_attr_put_u32(&request.header, RTA_OIF, route->link);
    }
    if (route->metric != 0) {
        mnl_attr_put_u32(&request.header, RTA_PRIORITY, route->metric);
    }
    return netlink_ask(nl, &request, NULL, NULL);
}

bool routing_put_route(struct netlink *nl, const struct net_route *route)
{
    return change_route(nl, true, route);
}

bool routing_delete_route(struct netlink *nl, const struct net_route *route)
{
    return change_route(nl, false, route) || nl->error == ESRCH;
}

static bool change_neighbor(struct netlink *nl, unsigned type, unsigned flags,
                            const struct net_neighbor *neighbor)
{
    union netlink_request request = {0};
    struct ndmsg *h = netlink_begin(&request, type, flags, sizeof(*h));
    *h = (struct ndmsg){
        .ndm_family = neighbor->is_forwarding ? AF_BRIDGE : family_of(&neighbor->ip),
        .ndm_ifindex = (int)neighbor->link,
        .ndm_state = neighbor->is_forwarding ? NUD_PERMANENT | NUD_NOARP : NUD_PERMANENT,
        .ndm_flags = neighbor->is_forwarding ? NTF_SELF : 0};
    put_ip(&request, NDA_DST, &neighbor->ip);
    mnl_attr_put(&request.header, NDA_LLADDR, sizeof(neighbor->mac), &neighbor->mac);
    return netlink_ask(nl, &request, NULL, NULL);
}

bool routing_put_neighbor(struct netlink *nl, const struct net_neighbor *neighbor)
{
    return change_neighbor(nl, RTM_NEWNEIGH, PUT, neighbor);
}

bool routing_delete_neighbor(struct netlink *nl, const struct net_neighbor *neighbor)
{
    return change_neighbor(nl, RTM_DELNEIGH, NLM_F_ACK, neighbor) || nl->error == ENOENT;
}

bool routing_has_address(const struct net_address *all, const struct net_address *address)
{
    LINKED_EACH (other, all) {
        if (other->link == address->link && ip_cmp(&other->subnet.ip, &address->subnet.ip) == 0 &&
            other->subnet.prefix_bits == address->subnet.prefix_bits) {
            return true;
        }
    }
    return false;
}

const char *mac_text(struct arena *a, struct mac mac)
{
    const uint8_t *b = mac.bytes;
    return str_printf(a, "%02x:%02x:%02x:%02x:%02x:%02x", b[0], b[1], b[2], b[3], b[4], b[5]);
}

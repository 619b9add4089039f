/* address.c - routes and interfaces. */
#include "node/kubelet/host/address.h"

#include <netinet/in.h>
#include <stdio.h>

#include "base/linked.h"
#include "base/local_address.h"
#include "base/string_list.h"
#include "controllers/client/interfaces.h"
#include "node/kubelet/host/files.h"
#include "node/netlink/routing.h"

#define ROUTE_BITS_MIN 8u
#define UNSTABLE (IFA_F_TEMPORARY | IFA_F_DEPRECATED | IFA_F_DADFAILED)

struct address {
    struct address *next;
    const char *interface, *text;
    const struct net_link *link;
    bool ipv6, has_neighbors;
    bool is_unstable; /* temporary, deprecated, or a duplicate */
    struct cidr subnet;
};

static const struct net_link *link_at(const struct net_link *link, unsigned index)
{
    while (link != NULL && link->index != index) {
        link = link->next;
    }
    return link;
}

/* Of the interfaces that are up, without loopback and link-local addresses. */
static const struct address *addresses(struct arena *a)
{
    struct netlink nl = netlink_open(NETLINK_ROUTE, 0);
    struct net_link *links = NULL;
    struct net_address *all = NULL;
    bool listed = routing_links(&nl, a, &links) && routing_addresses(&nl, a, &all);
    netlink_close(&nl);
    struct address *first = NULL;
    struct address **tail = &first;
    LINKED_EACH (own, listed ? all : NULL) {
        const struct net_link *link = link_at(links, own->link);
        const struct ip *ip = &own->subnet.ip;
        if (link != NULL && (link->flags & IFF_UP) != 0 && !ip_is_loopback(ip) &&
            !ip_is_link_local(ip)) {
            LINKED_APPEND(address, a, tail);
            *address = (struct address){
                .interface = own->label[0] != '\0' ? own->label : link->name,
                .text = ip_text(a, ip),
                .link = link,
                .ipv6 = ip->len == 16,
                .has_neighbors = (link->flags & (IFF_BROADCAST | IFF_NOARP)) == IFF_BROADCAST,
                .is_unstable = ip->len == 16 && (own->flags & UNSTABLE) != 0,
                .subnet = own->subnet};
        }
    }
    return first;
}

/* The link of the IPv4 default route, or else of the IPv6 one; NULL without either. */
static const struct net_link *default_link(struct arena *a)
{
    unsigned index = routing_default_link(AF_INET);
    index = index != 0 ? index : routing_default_link(AF_INET6);
    struct netlink nl = netlink_open(NETLINK_ROUTE, 0);
    struct net_link *links = NULL;
    bool listed = index != 0 && routing_links(&nl, a, &links);
    netlink_close(&nl);
    return listed ? link_at(links, index) : NULL;
}

static const char *default_interface(struct arena *a)
{
    const struct net_link *link = default_link(a);
    return link != NULL ? link->name : NULL;
}

static const char *address_on(struct arena *a, const char *interface, bool ipv6)
{
    const struct local_address *own = local_address_choose(
        local_address_list(a), (struct local_route){.link = interface, .ip_len = ipv6 ? 16 : 4});
    return own != NULL && str_eq(own->link, interface) ? ip_text(a, &own->subnet.ip) : NULL;
}

/* A host without a candidate takes a bridge's address, because its pods reach that, and not the
 * loopback address. With `may_change_family`, a candidate of the other family prevents that. */
static const char *best_address(struct arena *a, bool ipv6, bool may_change_family)
{
    const struct local_address *all = local_address_list(a);
    struct local_route route = {.link = default_interface(a)};
    bool takes_bridge = !may_change_family || local_address_choose(all, route) == NULL;
    route.ip_len = ipv6 ? 16 : 4;
    const struct local_address *best = local_address_choose(all, route);
    LINKED_EACH (own, takes_bridge ? all : NULL) {
        route.link = own->link;
        best = best != NULL ? best : local_address_choose(all, route);
    }
    return best != NULL ? ip_text(a, &best->subnet.ip) : NULL;
}

const char *host_address(struct arena *a, bool ipv6)
{
    return str_or(best_address(a, ipv6, false), ipv6 ? "::1" : "127.0.0.1");
}

const char *host_address_after(struct arena *a, const char *address)
{
    const char *interface = default_interface(a);
    const char *holder = host_interface_of(a, address);
    if (interface == NULL || (holder != NULL && str_eq(holder, interface))) {
        return address;
    }
    const char *found = address_on(a, interface, strchr(address, ':') != NULL);
    return found != NULL ? found : address;
}

/* The kernel lists a link's IPv4 addresses from the oldest on, and its IPv6 ones from the newest. */
const char *const *host_main_addresses(struct arena *a)
{
    struct dict by_link = {.arena = a};
    LINKED_EACH (own, addresses(a)) {
        unsigned flags = own->link->flags;
        bool is_wired = (flags & IFF_POINTOPOINT) != 0 || (flags & (IFF_LOOPBACK | IFF_NOARP)) == 0;
        struct slice key = slice_str(str_printf(a, "%u %d", own->link->index, own->ipv6));
        if (is_wired && !own->is_unstable && (own->ipv6 || dict_get(&by_link, key) == NULL)) {
            dict_put(&by_link, key, own);
        }
    }
    const char *const *all = NULL;
    DICT_EACH_VALUE (const struct address, own, &by_link) {
        all = str_in(own->text, all) ? all : string_list_with(a, all, own->text);
    }
    return all;
}

static const struct address *find_address(struct arena *a, const char *address)
{
    struct ip ip;
    const char *text = ip_parse(slice_str(address), &ip) ? ip_text(a, &ip) : "";
    LINKED_EACH (own, addresses(a)) {
        if (str_eq(own->text, text)) {
            return own;
        }
    }
    return NULL;
}

const char *host_interface_of(struct arena *a, const char *address)
{
    const struct address *own = find_address(a, address);
    return own != NULL ? own->interface : NULL;
}

bool host_has_stable_address(struct arena *a, const char *address)
{
    const struct address *own = find_address(a, address);
    return own != NULL && !own->is_unstable;
}

bool host_is_outward(struct arena *a, const char *address)
{
    const char *holder = host_interface_of(a, address);
    return holder != NULL && str_eq(holder, str_or(default_interface(a), ""));
}

const char *host_address_beside(struct arena *a, const char *address)
{
    const struct address *own = find_address(a, address);
    return own != NULL ? address_on(a, own->interface, !own->ipv6) : NULL;
}

bool host_is_connected(struct arena *a, bool ipv6)
{
    return best_address(a, ipv6, true) != NULL;
}

bool host_segment_of(struct arena *a, const char *address, struct cidr *out)
{
    const struct address *own = find_address(a, address);
    if (own != NULL && own->has_neighbors) {
        *out = own->subnet;
    }
    return own != NULL && own->has_neighbors;
}

static void add_use(struct arena *a, struct host_use **uses, struct host_use use)
{
    use.next = *uses;
    *uses = xarena_alloc(a, sizeof(use));
    **uses = use;
}

static void add_vital_address(struct arena *a, struct host_use **uses, const char *role,
                              struct ip ip)
{
    add_use(a, uses,
            (struct host_use){.kind = HOST_USE_VITAL,
                              .range = {ip, ip.len * 8u},
                              .text = str_printf(a, "%s %s", role, ip_text(a, &ip))});
}

static void add_routes(struct arena *a, struct host_use **uses)
{
    struct netlink nl = netlink_open(NETLINK_ROUTE, 0);
    struct net_route *routes = NULL;
    (void)!routing_routes(&nl, a, AF_INET, RTPROT_UNSPEC, &routes); /* the rest stays unknown */
    netlink_close(&nl);
    LINKED_EACH (route, routes) {
        if (route->target.prefix_bits >= ROUTE_BITS_MIN) {
            const char *text = str_printf(a, "the route to %s", cidr_text(a, &route->target));
            add_use(a, uses, (struct host_use){NULL, HOST_USE_OTHER, route->target, text});
        } else if (route->gateway.len != 0) {
            add_vital_address(a, uses, "the router", route->gateway);
        }
    }
}

static void add_name_servers(struct arena *a, struct host_use **uses, const char *path)
{
    const char *unread = NULL; /* the resolver cannot use those servers either */
    STRINGS_EACH (line, str_split(a, file_read_text(a, path, &unread), '\n')) {
        char text[INET6_ADDRSTRLEN];
        struct ip ip;
        if (sscanf(*line, " nameserver %45s", text) == 1 && ip_parse(slice_str(text), &ip)) {
            add_vital_address(a, uses, "the DNS server", ip);
        }
    }
}

const struct host_use *host_uses(struct arena *a)
{
    struct host_use *uses = NULL;
    add_routes(a, &uses);
    add_name_servers(a, &uses, "/etc/resolv.conf");
    add_name_servers(a, &uses, HOST_RESOLVED_FILE);
    const char *outward = default_interface(a);
    LINKED_EACH (own, addresses(a)) {
        bool is_single = own->subnet.prefix_bits == own->subnet.ip.len * 8u;
        enum host_use_kind kind = is_single ? HOST_USE_OTHER : HOST_USE_SUBNET;
        kind = outward != NULL && str_eq(own->interface, outward) ? HOST_USE_VITAL : kind;
        const char *text = str_printf(a, "%s on %s", cidr_text(a, &own->subnet), own->interface);
        add_use(a, &uses, (struct host_use){NULL, kind, own->subnet, text});
    }
    return uses;
}

/* False unless `fd` is a TCP connection. */
static bool connection_source(int fd, struct ip *out)
{
    struct sockaddr_storage address = {0};
    int protocol = 0;
    if (getsockopt(fd, SOL_SOCKET, SO_PROTOCOL, &protocol, &(socklen_t){sizeof(protocol)}) != 0 ||
        protocol != IPPROTO_TCP ||
        getpeername(fd, (struct sockaddr *)&address, &(socklen_t){sizeof(address)}) != 0 ||
        getsockname(fd, (struct sockaddr *)&address, &(socklen_t){sizeof(address)}) != 0 ||
        (address.ss_family != AF_INET && address.ss_family != AF_INET6)) {
        return false;
    }
    *out = ip_of_socket_address((const struct sockaddr *)&address);
    return true;
}

void host_end_stranded_connections(struct arena *a)
{
    const struct val *present = interface_addresses(a, NULL);
    VAL_EACH (name, val_count(present, "") > 0 ? host_list(a, "/proc/self/fd") : NULL) {
        int64_t fd = 0;
        struct ip ip;
        if (str_to_int(name->string, &fd) && connection_source((int)fd, &ip) &&
            !ip_is_loopback(&ip) && !ip_is_link_local(&ip) &&
            !val_contains(present, ip_text(a, &ip))) {
            (void)shutdown((int)fd, SHUT_RDWR); /* its owner reads the end, and closes it */
        }
    }
}

/* 0 for NULL, and for the loopback interface, whose MTU says nothing about a wire. */
static int mtu_of(const struct net_link *link)
{
    return link != NULL && (link->flags & IFF_LOOPBACK) == 0 ? (int)link->mtu : 0;
}

int host_mtu(struct arena *a, const char *address)
{
    const struct address *holder = find_address(a, address);
    int outward = mtu_of(default_link(a));
    int own = mtu_of(holder != NULL ? holder->link : NULL);
    return outward == 0 || (own > 0 && own < outward) ? own : outward;
}

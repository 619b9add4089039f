/* address.c - routes and interfaces. */
#include "controllers/kubelet/host/address.h"

#include <ifaddrs.h>
#include <linux/if_addr.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>

#include "base/linked.h"
#include "controllers/client/interfaces.h"
#include "controllers/kubelet/host/files.h"

#define NO_IPV6_DESTINATION "00000000000000000000000000000000 00 "
#define ROUTE_BITS_MIN 8u

struct address {
    struct address *next;
    const char *interface, *text;
    bool ipv6, has_neighbors;
    bool is_unstable; /* temporary, deprecated, or a duplicate */
    struct cidr subnet;
};

static unsigned count_bits(const struct sockaddr *mask)
{
    struct ip ip = mask != NULL ? ip_of_socket_address(mask) : (struct ip){0};
    unsigned n = 0;
    for (size_t i = 0; i < ip.len; i++) {
        n += (unsigned)__builtin_popcount(ip.bytes[i]);
    }
    return n;
}

/* A line of /proc/net/if_inet6 has the address, and three numbers before the flags. */
static bool is_unstable(struct arena *a, const char *table, const struct ip *ip)
{
    const char *line = ip->len == 16 ? strstr(table, str_hex(a, slice_of(ip->bytes, 16))) : NULL;
    char *at = line != NULL ? strchr(line, ' ') : NULL;
    unsigned long number = 0;
    for (int i = 0; at != NULL && i < 4; i++) {
        number = strtoul(at, &at, 16);
    }
    return (number & (IFA_F_TEMPORARY | IFA_F_DEPRECATED | IFA_F_DADFAILED)) != 0;
}

/* Of the interfaces that are up, without loopback and link-local addresses. */
static const struct address *addresses(struct arena *a)
{
    struct address *first = NULL;
    struct address **tail = &first;
    struct ifaddrs *all = NULL;
    if (getifaddrs(&all) != 0) {
        return NULL;
    }
    const char *ipv6_table = file_read(a, "/proc/net/if_inet6");
    for (const struct ifaddrs *i = all; i != NULL; i = i->ifa_next) {
        int family = i->ifa_addr != NULL ? i->ifa_addr->sa_family : AF_UNSPEC;
        if ((family != AF_INET && family != AF_INET6) || (i->ifa_flags & IFF_UP) == 0) {
            continue;
        }
        struct ip ip = ip_of_socket_address(i->ifa_addr);
        if (!ip_is_loopback(&ip) && !ip_is_link_local(&ip)) {
            LINKED_APPEND(address, a, tail);
            *address = (struct address){
                .interface = str_copy(a, i->ifa_name),
                .text = ip_text(a, &ip),
                .ipv6 = family == AF_INET6,
                .has_neighbors = (i->ifa_flags & (IFF_BROADCAST | IFF_NOARP)) == IFF_BROADCAST,
                .is_unstable = is_unstable(a, ipv6_table, &ip),
                .subnet = {ip, count_bits(i->ifa_netmask)}};
        }
    }
    freeifaddrs(all);
    return first;
}

/* The interface of the IPv4 default route, or else of the IPv6 one; NULL without either.
 * See proc_net(5). */
static const char *default_interface(struct arena *a)
{
    for (const char **line = str_split(a, file_read(a, "/proc/net/route"), '\n'); *line != NULL;
         line++) {
        char interface[IF_NAMESIZE];
        char target[9];
        char mask[9];
        if (sscanf(*line, "%15s %8s %*s %*s %*s %*s %*s %8s", interface, target, mask) == 3 &&
            str_eq(target, "00000000") && str_eq(mask, "00000000") && /* not a VPN's 0.0.0.0/1 */
            !str_eq(interface, "*")) {                                /* not "unreachable" */
            return str_copy(a, interface);
        }
    }
    for (const char **line = str_split(a, file_read(a, "/proc/net/ipv6_route"), '\n');
         *line != NULL; line++) {
        if (str_starts(*line, NO_IPV6_DESTINATION) &&
            !str_ends(*line, " lo")) { /* lo: "unreachable" */
            return strrchr(*line, ' ') + 1;
        }
    }
    return NULL;
}

/* `interface` may be NULL for any. */
static const char *first_address(struct arena *a, const char *interface, bool ipv6)
{
    LINKED_EACH (address, addresses(a)) {
        if (address->ipv6 == ipv6 && !address->is_unstable &&
            (interface == NULL || str_eq(address->interface, interface))) {
            return address->text;
        }
    }
    return NULL;
}

const char *host_address(struct arena *a, bool ipv6)
{
    const char *found = first_address(a, default_interface(a), ipv6);
    found = found != NULL ? found : first_address(a, NULL, ipv6);
    return found != NULL ? found : ipv6 ? "::1" : "127.0.0.1";
}

const char *host_address_after(struct arena *a, const char *address)
{
    const char *interface = default_interface(a);
    const char *holder = host_interface_of(a, address);
    if (interface == NULL || (holder != NULL && str_eq(holder, interface))) {
        return address;
    }
    const char *found = first_address(a, interface, strchr(address, ':') != NULL);
    return found != NULL ? found : address;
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
    return own != NULL ? first_address(a, own->interface, !own->ipv6) : NULL;
}

bool host_is_connected(struct arena *a, bool ipv6)
{
    return first_address(a, NULL, ipv6) != NULL;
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

/* /proc/net/route prints the four bytes as a number of this machine. */
static struct ip route_address(const char *cell)
{
    struct ip ip = {.len = 4};
    uint32_t number = (uint32_t)strtoul(cell, NULL, 16);
    memcpy(ip.bytes, &number, sizeof(number));
    return ip;
}

static void add_routes(struct arena *a, struct host_use **uses)
{
    const char **lines = str_split(a, file_read(a, "/proc/net/route"), '\n');
    STRINGS_EACH (line, lines[0] != NULL ? lines + 1 : lines) {
        char target[9];
        char router[9];
        char mask[9];
        if (sscanf(*line, "%*s %8s %8s %*s %*s %*s %*s %8s", target, router, mask) != 3) {
            continue;
        }
        const struct cidr range = {route_address(target),
                                   (unsigned)__builtin_popcountl(strtoul(mask, NULL, 16))};
        if (range.prefix_bits >= ROUTE_BITS_MIN) {
            const char *text = str_printf(a, "the route to %s", cidr_text(a, &range));
            add_use(a, uses, (struct host_use){NULL, HOST_USE_OTHER, range, text});
        } else if (!str_eq(router, "00000000")) {
            add_vital_address(a, uses, "the router", route_address(router));
        }
    }
}

static void add_name_servers(struct arena *a, struct host_use **uses, const char *path)
{
    STRINGS_EACH (line, str_split(a, file_read(a, path), '\n')) {
        char text[INET6_ADDRSTRLEN];
        struct ip ip;
        if (sscanf(*line, " nameserver %45s", text) == 1 && ip_parse(slice_str(text), &ip)) {
            add_vital_address(a, uses, "the name server", ip);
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
    VAL_EACH (name, present->len > 0 ? host_list(a, "/proc/self/fd") : NULL) {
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
static int mtu_of(const char *interface)
{
    if (interface == NULL || str_eq(interface, "lo")) {
        return 0;
    }
    struct ifreq request = {0};
    (void)snprintf(request.ifr_name, sizeof(request.ifr_name), "%s", interface);
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    int mtu = fd >= 0 && ioctl(fd, SIOCGIFMTU, &request) == 0 ? request.ifr_mtu : 0;
    file_close(fd);
    return mtu;
}

int host_mtu(struct arena *a, const char *address)
{
    int outward = mtu_of(default_interface(a));
    int own = mtu_of(host_interface_of(a, address));
    return outward == 0 || (own > 0 && own < outward) ? own : outward;
}

/* local_address.c - see local_address.h. */
#include "base/local_address.h"

#include <errno.h>
#include <fnmatch.h>
#include <ifaddrs.h>
#include <netinet/in.h>
#include <stdlib.h>

#include <linux/if.h> /* net/if.h lacks IFF_LOWER_UP */
#include <linux/if_addr.h>

#include "base/files.h"
#include "base/linked.h"

#define NAMED_MAX 8u /* by local_address_others; the rest is "..." */
#define DISCARD_PORT 9

/* The links of Docker, Podman, libvirt, LXC and the usual pod networks. Many hosts have the same
 * addresses on them. Their kind would not tell, because a host's own address is often on a bridge. */
static const char *const inner_links[] = {
    "docker*",  "br-[0-9a-f][0-9a-f]??????????",
    "podman*",  "nerdctl*",
    "virbr*",   "lx[cd]br*",
    "incusbr*", "cni*",
    "cbr0",     "flannel*",
    "cilium_*", "*.calico",
    "tunl0",    "weave",
    "kube-*",   "nodelocaldns",
    "pintle-*", "veth[0-9a-f][0-9a-f]??????",
    NULL,
};

union socket_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

static struct ip ip_in(const union socket_address *address)
{
    struct ip ip = {.len = address->any.sa_family == AF_INET ? 4 : 16};
    memcpy(ip.bytes, ip.len == 4 ? (const void *)&address->v4.sin_addr : &address->v6.sin6_addr,
           ip.len);
    return ip;
}

/* getifaddrs has no flags of addresses. Each line of `table` has an IPv6 address, the index of its
 * link, the length of its prefix, its scope and its flags, all in hex. */
static bool is_unstable(struct arena *a, const char *table, const struct ip *ip)
{
    const char *line = ip->len == 16 ? strstr(table, str_hex(a, slice_of(ip->bytes, 16))) : NULL;
    char *rest = line != NULL ? strchr(line, ' ') : NULL;
    unsigned long flags = 0;
    for (int i = 0; rest != NULL && i < 4; i++) {
        flags = strtoul(rest, &rest, 16);
    }
    return (flags & (IFA_F_TEMPORARY | IFA_F_DEPRECATED | IFA_F_DADFAILED)) != 0;
}

const struct local_address *local_address_list(struct arena *a)
{
    const char *table = file_read_kernel(a, "/proc/net/if_inet6");
    struct local_address *first = NULL;
    struct local_address **tail = &first;
    struct ifaddrs *all = NULL;
    (void)getifaddrs(&all); /* after a failure the list is empty */
    for (const struct ifaddrs *i = all; i != NULL; i = i->ifa_next) {
        int family = i->ifa_addr != NULL && i->ifa_netmask != NULL ? i->ifa_addr->sa_family : 0;
        if ((family == AF_INET || family == AF_INET6) && (i->ifa_flags & IFF_UP) != 0) {
            const struct ip ip = ip_in((const void *)i->ifa_addr);
            const struct ip mask = ip_in((const void *)i->ifa_netmask);
            LINKED_APPEND(own, a, tail);
            *own = (struct local_address){.subnet.ip = ip,
                                          .link = str_copy(a, i->ifa_name),
                                          .link_flags = i->ifa_flags,
                                          .is_unstable = is_unstable(a, table, &ip)};
            for (size_t k = 0; k < mask.len; k++) {
                own->subnet.prefix_bits += (unsigned)__builtin_popcount(mask.bytes[k]);
            }
        }
    }
    freeifaddrs(all);
    return first;
}

/* Connecting a UDP socket only looks up the route. With `binds`, `to` is also the source.
 * Returns false if the kernel could not be asked. Without a route, *out has the length 0. */
static bool find_source(const struct ip *to, bool binds, struct ip *out)
{
    union socket_address address = {.v6.sin6_family = to->len == 4 ? AF_INET : AF_INET6};
    socklen_t len = to->len == 4 ? sizeof(address.v4) : sizeof(address.v6);
    memcpy(to->len == 4 ? (void *)&address.v4.sin_addr : &address.v6.sin6_addr, to->bytes, to->len);
    int fd = socket(address.any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool is_known = fd >= 0 || errno == EAFNOSUPPORT; /* a kernel without IPv6 has no route */
    bool is_ready = fd >= 0 && (!binds || bind(fd, &address.any, len) == 0);
    address.v4.sin_port = htons(DISCARD_PORT); /* both families have it at this place */
    bool has_route =
        is_ready && connect(fd, &address.any, len) == 0 && getsockname(fd, &address.any, &len) == 0;
    file_close(fd);
    *out = has_route ? ip_in(&address) : (struct ip){0};
    return is_known;
}

struct ip local_address_source(const struct ip *destination)
{
    struct ip source;
    return find_source(destination, false, &source) ? source : (struct ip){0};
}

/* A bind alone proves nothing on a host with ip_nonlocal_bind. IPv4 has no route from an address
 * that the host lacks, and IPv6 sends to each of the host's addresses from that address. */
bool local_address_is_missing(const char *text)
{
    struct ip ip;
    if (!ip_parse(slice_str(text), &ip) || ip_is_unspecified(&ip) || ip_is_loopback(&ip)) {
        return false;
    }
    struct ip source;
    return find_source(&ip, ip.len == 4, &source) && ip_cmp(&source, &ip) != 0;
}

/* --- choosing --- */

static bool is_global(const struct local_address *own, uint8_t ip_len)
{
    const struct ip *ip = &own->subnet.ip;
    return !ip_is_loopback(ip) && !ip_is_link_local(ip) && (ip_len == 0 || ip->len == ip_len);
}

static bool is_unique_local(const struct ip *ip)
{
    return ip->len == 16 && (ip->bytes[0] & 0xfe) == 0xfc;
}

/* 0 for an address that is no candidate. Each merit outweighs all that follow it. */
static unsigned rank_of(const struct local_address *own, const struct local_route *route)
{
    const struct ip *ip = &own->subnet.ip;
    bool is_routed = route->link != NULL && str_eq(own->link, route->link);
    bool is_candidate = is_global(own, route->ip_len) && !own->is_unstable;
    STRINGS_EACH (pattern, is_routed ? NULL : inner_links) {
        is_candidate = is_candidate && fnmatch(*pattern, own->link, 0) != 0;
    }
    const bool merits[] = {
        is_routed, (own->link_flags & IFF_LOWER_UP) != 0,
        /* The source of IPv4 is the link's first address, or one that the route names. That of IPv6
         * is just the newest, so it tells only which kind of address reaches the others. */
        ip->len == 4 && ip_cmp(ip, &route->source) == 0,
        ip->len == route->source.len && is_unique_local(ip) == is_unique_local(&route->source),
        (own->link_flags & (IFF_BROADCAST | IFF_NOARP)) == IFF_BROADCAST, /* no tunnel or dummy */
        ip->len == 4,
        own->subnet.prefix_bits < ip->len * 8u, /* a single address often moves between hosts */
    };
    unsigned rank = 1;
    for (size_t i = 0; i < ARRAY_LEN(merits); i++) {
        rank = 2 * rank + merits[i];
    }
    return is_candidate ? rank : 0;
}

/* Among equals, the first link wins, and on it the oldest address, because a floating one is added
 * later. The kernel lists a link's IPv4 addresses from the oldest on, and IPv6 from the newest. */
const struct local_address *local_address_choose(const struct local_address *all,
                                                 struct local_route route)
{
    LINKED_EACH (own, all) {
        if (route.link == NULL && ip_cmp(&own->subnet.ip, &route.source) == 0) {
            route.link = own->link;
        }
    }
    const struct local_address *best = NULL;
    unsigned best_rank = 0;
    LINKED_EACH (own, all) {
        unsigned rank = rank_of(own, &route);
        if (rank > best_rank || (best != NULL && rank == best_rank && own->subnet.ip.len == 16 &&
                                 str_eq(own->link, best->link))) {
            best = own;
            best_rank = rank;
        }
    }
    return best;
}

const char *local_address_others(struct arena *a, const struct local_address *all, uint8_t ip_len,
                                 const char *chosen)
{
    const struct local_route route = {.ip_len = ip_len};
    bool has_candidate = local_address_choose(all, route) != NULL;
    const char *text = "";
    size_t n = 0;
    LINKED_EACH (own, all) {
        const char *address = ip_text(a, &own->subnet.ip);
        if ((has_candidate ? rank_of(own, &route) > 0 : is_global(own, ip_len)) &&
            !str_eq(address, chosen) && n++ < NAMED_MAX) {
            text = str_printf(a, "%s%s%s on %s", text, n > 1 ? ", " : "", address, own->link);
        }
    }
    return n > NAMED_MAX ? str_printf(a, "%s, ...", text) : text;
}

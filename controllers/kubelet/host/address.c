/* address.c - routes and interfaces. */
#include "controllers/kubelet/host/address.h"

#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>

#include "base/ip.h"

/* The interface of the IPv4 default route, from proc_net(5); NULL without one. */
static const char *default_interface(struct arena *a)
{
    struct slice routes;
    if (str_read_file(a, "/proc/net/route", &routes, NULL) != OK) {
        return NULL;
    }
    for (const char **line = str_split(a, (const char *)routes.data, '\n'); *line != NULL; line++) {
        const char **cells = str_split(a, *line, '\t');
        if (cells[0] != NULL && cells[1] != NULL && str_eq(cells[1], "00000000")) {
            return cells[0];
        }
    }
    return NULL;
}

const char *host_address(struct arena *a, bool ipv6)
{
    const char *interface = default_interface(a);
    const char *found = ipv6 ? "::1" : "127.0.0.1";
    struct ifaddrs *all = NULL;
    if (getifaddrs(&all) != 0) {
        return found;
    }
    for (const struct ifaddrs *i = all; i != NULL; i = i->ifa_next) {
        char text[NI_MAXHOST];
        struct ip ip;
        socklen_t len = ipv6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
        if (i->ifa_addr != NULL && i->ifa_addr->sa_family == (ipv6 ? AF_INET6 : AF_INET) &&
            (i->ifa_flags & IFF_UP) != 0 && (interface == NULL || str_eq(i->ifa_name, interface)) &&
            getnameinfo(i->ifa_addr, len, text, sizeof(text), NULL, 0, NI_NUMERICHOST) == 0 &&
            ip_parse(slice_str(text), &ip) && !ip_is_loopback(&ip) && !ip_is_link_local(&ip)) {
            found = str_copy(a, text);
            break;
        }
    }
    freeifaddrs(all);
    return found;
}

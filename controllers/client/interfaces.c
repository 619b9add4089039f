/* interfaces.c - getifaddrs as a list of strings. */
#include "controllers/client/interfaces.h"

#include <ifaddrs.h>
#include <netinet/in.h>

#include "api/kube/object/words.h"

struct val *interface_addresses(struct arena *a, const char *name)
{
    struct val *list = val_new_list(a);
    struct ifaddrs *all = NULL;
    if (getifaddrs(&all) != 0) {
        return NULL;
    }
    for (const struct ifaddrs *i = all; i != NULL; i = i->ifa_next) {
        int family = i->ifa_addr != NULL ? i->ifa_addr->sa_family : AF_UNSPEC;
        if (family != AF_INET && family != AF_INET6) {
            continue;
        }
        struct ip ip = ip_of_socket_address(i->ifa_addr);
        bool wanted = name != NULL ? str_eq(name, i->ifa_name) : !ip_is_loopback(&ip);
        if (wanted && !ip_is_link_local(&ip) && !val_contains(list, ip_text(a, &ip))) {
            words_add(a, list, ip_text(a, &ip));
        }
    }
    freeifaddrs(all);
    return list;
}

struct ip ip_of_socket_address(const struct sockaddr *address)
{
    struct ip ip = {.len = 4};
    if (address->sa_family == AF_INET) {
        memcpy(ip.bytes, &((const struct sockaddr_in *)address)->sin_addr, ip.len);
    } else {
        const struct in6_addr *six = &((const struct sockaddr_in6 *)address)->sin6_addr;
        ip.len = IN6_IS_ADDR_V4MAPPED(six) ? 4 : 16;
        memcpy(ip.bytes, six->s6_addr + sizeof(*six) - ip.len, ip.len);
    }
    return ip;
}

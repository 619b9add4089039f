/* changes.c - see changes.h. */
#include "node/kubelet/network/changes.h"

#include <fnmatch.h>
#include <linux/netconf.h>

#include "node/kubelet/network/pod_routes.h"

#define GROUP(name) (1u << (RTNLGRP_##name - 1))
#define ADDRESS_GROUPS (GROUP(IPV4_IFADDR) | GROUP(IPV6_IFADDR))
#define ALL_GROUPS                                                                                 \
    (ADDRESS_GROUPS | GROUP(LINK) | GROUP(IPV4_ROUTE) | GROUP(IPV6_ROUTE) | GROUP(NEIGH) |         \
     GROUP(IPV4_NETCONF) | GROUP(IPV6_NETCONF))

static bool address_matters(const struct network_changes *c, const struct net_address *address,
                            bool is_deleted)
{
    const struct ip *ip = &address->subnet.ip;
    if (pod_ranges_contain(STRINGS(POD_NETWORK_DNS "/32", POD_NETWORK_DNS6 "/128"), ip)) {
        return is_deleted;
    }
    if (c->config->cni_dir == NULL || ip_is_link_local(ip)) {
        return false;
    }
    return pod_ranges_contain(c->config->ranges, ip) ? is_deleted && address->link == c->tunnel
                                                     : true;
}

/* The default route gives the MTU, and a route without a router makes other nodes reachable. */
static bool route_matters(const struct network_changes *c, const struct net_route *route)
{
    const struct cidr *target = &route->target;
    if (route->protocol == POD_ROUTE_PROTOCOL || target->prefix_bits == 0) {
        return true;
    }
    if (pod_ranges_contain(c->config->ranges, &target->ip)) {
        return target->prefix_bits < target->ip.len * 8u; /* it may have replaced one of ours */
    }
    return route->gateway.len == 0 && !ip_is_link_local(&target->ip);
}

static bool ends_forwarding(const struct nlmsghdr *message)
{
    const struct nlattr *link = netlink_field(message, sizeof(struct netconfmsg), NETCONFA_IFINDEX);
    const struct nlattr *on =
        netlink_field(message, sizeof(struct netconfmsg), NETCONFA_FORWARDING);
    return (int32_t)netlink_u32(link) == NETCONFA_IFINDEX_ALL && on != NULL && netlink_u32(on) == 0;
}

/* IPv4 routes vanish with their link or address, and only that is announced. */
static bool matters(struct network_changes *c, const struct nlmsghdr *message)
{
    struct net_link link;
    struct net_address address;
    struct net_route route;
    struct net_neighbor neighbor;
    if (routing_read_link(message, &link)) {
        c->tunnel = str_eq(link.name, POD_TUNNEL_LINK) ? link.index : c->tunnel;
        return fnmatch(POD_NETWORK_LINKS, link.name, 0) != 0;
    }
    if (routing_read_address(message, &address)) {
        return address_matters(c, &address, message->nlmsg_type == RTM_DELADDR);
    }
    if (routing_read_route(message, &route)) {
        return route_matters(c, &route);
    }
    if (routing_read_neighbor(message, &neighbor)) {
        return neighbor.link == c->tunnel;
    }
    return message->nlmsg_type == RTM_NEWNETCONF && ends_forwarding(message);
}

static void on_event(const struct nlmsghdr *message, void *arg)
{
    struct network_changes *c = arg;
    if (matters(c, message)) {
        netlink_alarm_set(&c->alarm);
    }
}

static void on_drained(bool lost, void *arg)
{
    struct network_changes *c = arg;
    if (lost) {
        c->tunnel = if_nametoindex(POD_TUNNEL_LINK);
        netlink_alarm_set(&c->alarm);
    }
}

enum err network_changes_open(struct network_changes *changes, struct loop *loop,
                              const struct pod_network_config *config, void (*changed)(void *arg),
                              void *arg, struct err_ctx *ec)
{
    const struct netlink_events_config events = {.bus = NETLINK_ROUTE,
                                                 .groups = config->cni_dir != NULL ? ALL_GROUPS
                                                                                   : ADDRESS_GROUPS,
                                                 .each = on_event,
                                                 .drained = on_drained,
                                                 .arg = changes};
    *changes = (struct network_changes){.config = config,
                                        .alarm = {.loop = loop, .ring = changed, .arg = arg}};
    enum err e = netlink_events_open(loop, &events, &changes->events, ec);
    changes->tunnel = if_nametoindex(POD_TUNNEL_LINK);
    return err_wrap(ec, e, "follow the changes of the host's network");
}

void network_changes_close(struct network_changes *changes)
{
    netlink_events_close(&changes->events);
    netlink_alarm_clear(&changes->alarm);
}

/* pod_routes.c - from the Nodes to the entries that the kernel should have.
 *
 * A tunnelled range takes three entries, and the kernel learns none by itself:
 *
 *   range ──route──► next hop ──neighbor──► MAC address ──forwarding──► the Node's address
 */
#include "node/kubelet/network/pod_routes.h"

#include "api/kube/object/node_address.h"
#include "base/hash.h"
#include "controllers/frame/meta.h"
#include "node/kubelet/host/address.h"

#define MTU_DEFAULT 1500
#define MTU_IPV6_MIN 1280
#define TUNNEL_BYTES_IPV4 50 /* the headers of IP, UDP, VXLAN and Ethernet */
#define TUNNEL_BYTES_IPV6 70
#define NO_ADDRESS "its Node has neither an InternalIP nor an ExternalIP"

/* What the ways to a node depend on. The arrays have IPv4 first; an absent address has length 0. */
struct site {
    const char *name;
    struct ip addresses[2];
    bool is_external; /* those addresses */
    struct cidr ranges[2];
    const char *foreign_range; /* one that is outside the cluster's; may be NULL */
};

/* This host. */
struct origin {
    struct site site;
    struct cidr segments[2]; /* of length 0 where it has no neighbors */
    size_t tunnel_family;
};

static size_t family_of(const struct ip *ip)
{
    return ip->len == 16;
}

/* A Node writes its own object, so a range outside the cluster's is not believed. */
static bool is_pod_range(const char *const *all, const struct val *text, struct cidr *range)
{
    for (; *all != NULL; all++) {
        struct cidr whole;
        if (cidr_parse(slice_str(*all), &whole) && cidr_parse(val_slice(text, ""), range) &&
            cidr_contains(&whole, &range->ip) && range->prefix_bits >= whole.prefix_bits) {
            return true;
        }
    }
    return false;
}

static struct site site_of(const struct pod_routes *plan, const struct val *node)
{
    struct site site = {.name = meta_name(node)};
    VAL_EACH (text, val_at(node, "spec.podCIDRs")) {
        struct cidr range;
        if (is_pod_range(plan->config->ranges, text, &range)) {
            site.ranges[family_of(&range.ip)] = range;
        } else {
            site.foreign_range = val_str(text, "");
        }
    }
    /* Both ends have to choose the same way, so an external address counts only for a Node without
     * any other. */
    const struct node_addresses found = node_addresses_of(node);
    site.is_external = found.is_external[found.main];
    for (size_t family = 0; family < 2; family++) {
        if (found.is_external[family] == site.is_external) {
            site.addresses[family] = found.of[family];
        }
    }
    return site;
}

/* A node's end of the tunnel, as a link-local address whose last bytes are also its MAC address.
 * Nodes of all versions have to agree on it. */
static struct ip tunnel_end(struct arena *a, const struct site *site, size_t family)
{
    const struct cidr *range = &site->ranges[site->ranges[0].ip.len == 0];
    const char *text =
        str_printf(a, "%s %s", ip_text(a, &site->addresses[family]), cidr_text(a, range));
    uint64_t hash = hash64(text, strlen(text));
    struct ip end = {.len = 16, .bytes = {0xfe, 0x80, [10] = 0x0e}}; /* a local unicast MAC */
    for (size_t i = 11; i < 16; i++, hash >>= 8) {
        end.bytes[i] = (uint8_t)hash;
    }
    return end;
}

static struct mac mac_of(struct ip end)
{
    struct mac mac;
    memcpy(&mac, end.bytes + 10, sizeof(mac));
    return mac;
}

static struct pod_route *add_route(struct pod_routes *plan, struct arena *a,
                                   const struct site *site, size_t family, struct ip gateway)
{
    bool yields = site->is_external || plan->is_external;
    struct pod_route *added = xarena_alloc(a, sizeof(*added));
    *added = (struct pod_route){.next = plan->routes[family],
                                .route = {.target = site->ranges[family],
                                          .gateway = gateway,
                                          .metric = yields ? POD_ROUTE_YIELDING_METRIC : 0,
                                          .protocol = POD_ROUTE_PROTOCOL},
                                .node = str_copy(a, site->name)};
    return plan->routes[family] = added;
}

static void add_neighbor(struct pod_routes *plan, struct arena *a, struct net_neighbor neighbor)
{
    neighbor.next = plan->neighbors;
    plan->neighbors = xarena_alloc(a, sizeof(neighbor));
    *plan->neighbors = neighbor;
}

static void plan_tunnel(struct pod_routes *plan, struct arena *a, const struct site *site,
                        size_t family, size_t tunnel_family)
{
    struct ip end = tunnel_end(a, site, tunnel_family);
    struct ip hop = family == 0 ? cidr_address(&site->ranges[0], 1) : end;
    struct ip address = site->addresses[tunnel_family];
    struct pod_route *added = add_route(plan, a, site, family, hop);
    added->is_tunneled = true;
    added->route.is_onlink = family == 0;
    add_neighbor(plan, a, (struct net_neighbor){.ip = hop, .mac = mac_of(end)});
    add_neighbor(plan, a,
                 (struct net_neighbor){.ip = address, .mac = mac_of(end), .is_forwarding = true});
    val_put(a, plan->peers, ip_text(a, &address), val_new_bool(a, true));
}

static void plan_range(struct pod_routes *plan, struct arena *a, const struct origin *origin,
                       const struct site *site, size_t family)
{
    const struct ip *address = &site->addresses[family];
    const struct ip *far_end = &site->addresses[origin->tunnel_family];
    const struct cidr *segment = &origin->segments[family];
    bool is_neighbor = address->len != 0 && segment->ip.len != 0 && cidr_contains(segment, address);
    if (plan->tunnel_address.len != 0 && !is_neighbor && far_end->len != 0 &&
        !ip_is_loopback(far_end)) {
        plan_tunnel(plan, a, site, family, origin->tunnel_family);
    } else if (address->len != 0) {
        add_route(plan, a, site, family, *address);
    } else if (plan->error == NULL && site->addresses[!family].len != 0) {
        plan->error = str_printf(a, "no route to the %s pods of node %s: it has no %s address",
                                 ip_family(&site->ranges[family].ip), site->name,
                                 ip_family(&site->ranges[family].ip));
    } else if (plan->error == NULL) {
        plan->error = str_printf(a, "no route to the pods of node %s: " NO_ADDRESS, site->name);
    }
}

/* Pods leave room for the tunnel even while there is none, because they keep their MTU. */
static int pod_mtu(struct arena *a, const struct pod_routes *plan, const struct origin *origin)
{
    const struct ip *address = &origin->site.addresses[origin->tunnel_family];
    int mtu = host_mtu(a, address->len != 0 ? ip_text(a, address) : "");
    mtu = mtu > 0 ? mtu : MTU_DEFAULT;
    if (plan->config->vxlan) {
        mtu -= address->len == 16 ? TUNNEL_BYTES_IPV6 : TUNNEL_BYTES_IPV4;
    }
    return origin->site.ranges[1].ip.len != 0 && mtu < MTU_IPV6_MIN ? MTU_IPV6_MIN : mtu;
}

static struct origin plan_own(struct pod_routes *plan, struct arena *a, const struct val *own)
{
    struct origin origin = {.site = site_of(plan, own)};
    const struct ip *addresses = origin.site.addresses;
    plan->is_external = origin.site.is_external;
    origin.tunnel_family = addresses[0].len == 0;
    for (size_t family = 0; family < 2; family++) {
        if (addresses[family].len != 0) {
            (void)host_segment_of(a, ip_text(a, &addresses[family]), &origin.segments[family]);
        }
    }
    VAL_EACH (text, origin.site.foreign_range == NULL ? val_at(own, "spec.podCIDRs") : NULL) {
        struct cidr range;
        ASSERT(cidr_parse(val_slice(text, ""), &range));
        val_push(plan->own_ranges, val_new_str(a, cidr_text(a, &range)));
    }
    const struct ip *near_end = &addresses[origin.tunnel_family];
    if (origin.site.foreign_range != NULL) {
        plan->error = str_printf(a, "the Node's range %s is outside --cluster-cidr",
                                 origin.site.foreign_range);
    } else if (near_end->len == 0) {
        plan->error = "other nodes have no route to this host's pods: " NO_ADDRESS;
    } else if (plan->config->vxlan && plan->own_ranges->len > 0 && !ip_is_loopback(near_end)) {
        plan->tunnel_address = *near_end;
        plan->tunnel_mac = mac_of(tunnel_end(a, &origin.site, origin.tunnel_family));
    }
    plan->mtu = pod_mtu(a, plan, &origin);
    return origin;
}

bool pod_ranges_contain(const char *const *ranges, const struct ip *ip)
{
    STRINGS_EACH (text, ranges) {
        struct cidr range;
        if (cidr_parse(slice_str(*text), &range) && cidr_contains(&range, ip)) {
            return true;
        }
    }
    return false;
}

const char *pod_route_text(struct arena *a, const struct net_route *route, bool is_tunneled)
{
    return str_printf(a, "%s via %s%s", cidr_text(a, &route->target),
                      route->gateway.len != 0 ? ip_text(a, &route->gateway) : "nothing",
                      is_tunneled ? " dev " POD_TUNNEL_LINK : "");
}

const char *pod_neighbor_text(struct arena *a, const struct net_neighbor *neighbor)
{
    const char *ip = ip_text(a, &neighbor->ip);
    const char *mac = mac_text(a, neighbor->mac);
    return neighbor->is_forwarding ? str_printf(a, "%s dst %s", mac, ip)
                                   : str_printf(a, "%s lladdr %s", ip, mac);
}

struct pod_routes pod_routes_plan(struct arena *a, const struct pod_network_config *config,
                                  const struct val *own, struct objects nodes)
{
    struct pod_routes plan = {
        .config = config, .own_ranges = val_new_list(a), .peers = val_new_map(a)};
    struct origin origin = plan_own(&plan, a, own);
    struct dict routed = {.arena = a}; /* of two nodes with one range, the first by name gets it */
    VAL_EACH (range, plan.own_ranges) {
        dict_add(&routed, val_slice(range, ""));
    }
    objects_sort_by_name(nodes);
    for (size_t i = 0; i < nodes.n && plan.own_ranges->len > 0; i++) {
        struct site site = site_of(&plan, nodes.items[i]);
        for (size_t family = 0; family < 2; family++) {
            const struct cidr *range = &site.ranges[family];
            if (range->ip.len != 0 && dict_add(&routed, slice_str(cidr_text(a, range)))) {
                plan_range(&plan, a, &origin, &site, family);
            }
        }
    }
    return plan;
}

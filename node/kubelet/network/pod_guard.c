/* pod_guard.c - see pod_guard.h. */
#include "node/kubelet/network/pod_guard.h"

#include "api/kube/object/kube_dns.h"
#include "base/ip.h"
#include "node/kubelet/network/dns_plan.h"
#include "node/kubelet/network/pod_routes.h"
#include "node/proxy/settings.h"

static void add_clients(struct arena *a, struct bytes *out, const struct pod_guard *guard,
                        const char *range, bool ipv6)
{
    bytes_printf(out,
                 "set clients%d { type ipv%d_addr; flags interval; auto-merge; elements = { %s",
                 ipv6 ? 6 : 4, ipv6 ? 6 : 4, range);
    STRINGS_EACH (text, guard->clients) {
        struct cidr client;
        if (cidr_parse(slice_str(*text), &client) && (client.ip.len == 16) == ipv6) {
            bytes_printf(out, ", %s", cidr_text(a, &client));
        }
    }
    for (size_t i = 0; i < guard->nodes.n; i++) {
        VAL_EACH (entry, val_at(guard->nodes.items[i], "status.addresses")) {
            struct ip ip;
            if (ip_parse(val_slice(entry, "address"), &ip) && (ip.len == 16) == ipv6) {
                bytes_printf(out, ", %s", ip_text(a, &ip));
            }
        }
    }
    bytes_add_str(out, " } }\n");
}

/* Other nodes know this host only by its Node's addresses, and the kernel might choose a temporary
 * or a secondary one. This comes before the service proxy's masquerade, and takes its place. */
static void add_source(struct arena *a, struct bytes *out, const char *ip, const char *range,
                       const char *source)
{
    const char *to_peer = str_printf(
        a, "%s daddr %s oifname != \"veth*\" oifname != \"" POD_TUNNEL_LINK "\"", ip, range);
    bytes_printf(out, "%s meta mark & %#x != 0 snat %s to %s fully-random\n", to_peer,
                 SVC_MASQUERADE_MARK, ip, source);
    bytes_printf(out, "%s %s saddr != %s %s saddr != %s snat %s to %s\n", to_peer, ip, range, ip,
                 source, ip, source);
}

/* The name server is on the host, so packets for it are not forwarded. Its endpoint is closed like a
 * pod's address. Its metrics are closed at every address, since they name zones and upstreams. */
static void add_name_server(struct bytes *out, const char *const *ranges)
{
    bytes_add_str(out, "chain name-server {\niifname \"lo\" accept\n");
    STRINGS_EACH (range, ranges) {
        bool ipv6 = strchr(*range, ':') != NULL;
        const char *ip = ipv6 ? "ip6" : "ip";
        bytes_printf(out, "%s saddr @clients%d accept\nct original %s daddr %s drop\n", ip,
                     ipv6 ? 6 : 4, ip, *range);
    }
    bytes_printf(out,
                 "tcp dport %d drop\n}\n"
                 "chain to-host { type filter hook input priority -1;\n"
                 "ip daddr " KUBE_DNS_FIXED " jump name-server\n"
                 "ip6 daddr " KUBE_DNS_FIXED6 " jump name-server\n}\n",
                 DNS_METRICS_PORT);
}

const char *pod_guard_rules(struct arena *a, const struct pod_guard *guard)
{
    struct bytes out = {0};
    struct bytes drops = {0};
    struct bytes sources = {0};
    STRINGS_EACH (range, guard->ranges) {
        bool ipv6 = strchr(*range, ':') != NULL;
        const char *ip = ipv6 ? "ip6" : "ip";
        add_clients(a, &out, guard, *range, ipv6);
        bytes_printf(&drops, "%s daddr %s %s saddr != @clients%d drop\n", ip, *range, ip,
                     ipv6 ? 6 : 4);
        if (guard->sources[ipv6] != NULL) {
            add_source(a, &sources, ip, *range, guard->sources[ipv6]);
        }
    }
    add_name_server(&out, guard->ranges);
    bytes_printf(&out,
                 "chain strangers { type filter hook forward priority -1;\n"
                 "ct state established,related accept\nct status dnat accept\n%s}\n"
                 "chain source { type nat hook postrouting priority 99;\n%s}\n",
                 str_take_bytes(a, &drops), str_take_bytes(a, &sources));
    return str_take_bytes(a, &out);
}

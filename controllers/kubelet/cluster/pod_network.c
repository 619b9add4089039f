/* pod_network.c - a duty turns the Nodes into calls of ip(8) and nft(8), and one CNI file. */
#include "controllers/kubelet/cluster/pod_network.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/ip.h"
#include "base/mem.h"
#include "base/replace.h"
#include "controllers/frame/action.h"
#include "controllers/frame/meta.h"
#include "controllers/kubelet/cluster/dns_service.h"
#include "controllers/kubelet/cluster/follow.h"
#include "controllers/kubelet/cluster/objects.h"
#include "controllers/kubelet/host/address.h"
#include "controllers/kubelet/host/duty.h"
#include "controllers/kubelet/host/files.h"

#define CNI_FILE "10-pintle.conflist"
#define TABLE "inet pintle-node"
#define ROUTE_PROTOCOL "112"    /* marks our routes; no routing daemon uses it */
#define REPAIR_PERIOD_MS 60000u /* a restarted firewall or link loses rules and routes */
#define RETRY_FIRST_MS 500u
#define DNS_PRIORITY "-102" /* before the service proxy, and before the host ports of pods */
#define ALLOCATOR_WAIT_MS 2000u
#define MTU_DEFAULT 1500

struct pod_network {
    struct pod_network_config config;
    struct follower *nodes, *dns_service; /* owned; may be NULL */
    struct node_duty duty;
    struct val *routes; /* owned: the gateway of each range that has been routed */
    uint64_t pause_ms;
};

static const char *run_line(struct task *task, struct arena *a, const char *line)
{
    return host_run(task, a, str_split(a, line, ' '));
}

static bool is_ipv6(const char *text)
{
    return strchr(text, ':') != NULL;
}

/* A Node writes its own object, so a range outside the cluster's is not believed. */
static bool is_pod_range(const struct pod_network *n, const struct val *text, struct cidr *range)
{
    for (const char *const *all = n->config.ranges; *all != NULL; all++) {
        struct cidr whole;
        if (cidr_parse(slice_str(*all), &whole) && cidr_parse(val_slice(text, ""), range) &&
            cidr_contains(&whole, &range->ip) && range->prefix_bits >= whole.prefix_bits) {
            return true;
        }
    }
    return false;
}

static void lead_to_name_server(const struct pod_network *n, struct bytes *script,
                                const char *address)
{
    bytes_printf(script,
                 "; add rule " TABLE " names ip daddr %s meta l4proto { tcp, udp } th dport 53 "
                 "dnat ip to " POD_NETWORK_DNS ":%u",
                 address, n->config.dns_port);
}

static const char *write_rules(const struct pod_network *n, struct task *task, struct arena *a)
{
    struct bytes script = {0};
    bytes_add_str(
        &script,
        "add table " TABLE "; add chain " TABLE " names"
        "; add chain " TABLE " from-pods { type nat hook prerouting priority " DNS_PRIORITY "; }"
        "; add chain " TABLE " from-host { type nat hook output priority " DNS_PRIORITY "; }"
        "; add chain " TABLE " out { type nat hook postrouting priority 110; }; flush table " TABLE
        "; add rule " TABLE " from-pods jump names; add rule " TABLE " from-host jump names");
    lead_to_name_server(n, &script, POD_NETWORK_DNS);
    const char *service = dns_service_address(
        a, follower_get(n->dns_service, DNS_SERVICE_NAMESPACE, DNS_SERVICE_NAME));
    if (service != NULL) {
        lead_to_name_server(n, &script, service);
    }
    for (const char *const *range = n->config.ranges; n->config.cni_dir != NULL && *range != NULL;
         range++) {
        const char *family = is_ipv6(*range) ? "ip6" : "ip";
        bytes_printf(&script, "; add rule " TABLE " out %s saddr %s %s daddr != %s masquerade",
                     family, *range, family, *range);
    }
    return host_run(task, a, STRINGS("nft", str_take_bytes(a, &script)));
}

/* The runtime loads the folder again at each change. */
static const char *write_cni_file(const struct pod_network *n, struct arena *a, const char *ranges,
                                  const char *routes, int mtu)
{
    const char *path = host_join(a, n->config.cni_dir, CNI_FILE);
    const char *text =
        str_printf(a,
                   "{\"cniVersion\": \"1.0.0\", \"name\": \"pintle\", \"plugins\": [\n"
                   "  {\"type\": \"ptp\", \"mtu\": %d,\n"
                   "   \"ipam\": {\"type\": \"host-local\", \"dataDir\": \"/run/pintle-ipam\",\n"
                   "            \"ranges\": [%s], \"routes\": [%s]}},\n"
                   "  {\"type\": \"portmap\", \"capabilities\": {\"portMappings\": true}}]}\n",
                   mtu > 0 ? mtu : MTU_DEFAULT, ranges, routes);
    if (str_eq(host_read(a, path), text)) {
        return NULL;
    }
    const char *fault = host_make_dirs(a, n->config.cni_dir, 0755);
    struct err_ctx ec = {{0}};
    return fault != NULL || replace_file(path, slice_str(text), 0644, &ec) == OK
               ? fault
               : str_copy(a, ec.text);
}

static const char *configure_runtime(const struct pod_network *n, struct arena *a,
                                     const struct val *own)
{
    const char *ranges = "";
    const char *routes = "";
    VAL_EACH (text, val_at(own, "spec.podCIDRs")) {
        struct cidr range;
        if (!is_pod_range(n, text, &range)) {
            return str_printf(a, "the Node's range %s is outside --cluster-cidr",
                              val_str(text, ""));
        }
        const char *comma = text->next != NULL ? ", " : "";
        ranges = str_printf(a, "%s[{\"subnet\": \"%s\"}]%s", ranges, cidr_text(a, &range), comma);
        routes = str_printf(a, "%s{\"dst\": \"%s\"}%s", routes,
                            is_ipv6(text->string) ? "::/0" : "0.0.0.0/0", comma);
    }
    const struct val *address = val_find(val_at(own, "status.addresses"), "type", "InternalIP");
    return write_cni_file(n, a, ranges, routes, host_mtu(a, val_str(address, "address")));
}

/* An only node needs no allocator: it takes what the allocator would give first. */
static const char *claim_first_ranges(const struct pod_network *n, struct task *task,
                                      struct arena *a)
{
    if (follower_list(n->nodes, a, "").n > 1) {
        return "the Node has no pod range: start the server with --expect-nodes";
    }
    struct val *patch = val_new_map(a);
    struct val *ranges = val_ensure(a, patch, "spec.podCIDRs", VAL_LIST);
    for (const char *const *all = n->config.ranges; *all != NULL; all++) {
        struct cidr range;
        ASSERT(cidr_parse(slice_str(*all), &range));
        unsigned bits = is_ipv6(*all) ? 64 : 24;
        range.prefix_bits = range.prefix_bits > bits ? range.prefix_bits : bits;
        val_push(ranges, val_new_str(a, cidr_text(a, &range)));
    }
    val_set_str(a, patch, "spec.podCIDR", val_str(val_first(ranges), ""));
    const char *path = kube_path_of(a, KUBE_RESOURCE(nodes), "", n->config.node_name);
    return node_call_as(n->config.client, task, a, "PATCH", path, patch).fault;
}

static void add_routes_to(const struct pod_network *n, struct arena *a, const struct val *node,
                          struct val *routes)
{
    VAL_EACH (text, val_at(node, "spec.podCIDRs")) {
        VAL_EACH (address, val_at(node, "status.addresses")) {
            struct cidr range;
            struct ip ip;
            if (val_str_is(address, "type", "InternalIP") && is_pod_range(n, text, &range) &&
                ip_parse(val_slice(address, "address"), &ip) && ip.len == range.ip.len) {
                val_put(a, routes, cidr_text(a, &range), val_new_str(a, ip_text(a, &ip)));
                break;
            }
        }
    }
}

static const char *route(struct pod_network *n, struct task *task, struct arena *a)
{
    struct val *wanted = val_new_map(a);
    struct objects nodes = follower_list(n->nodes, a, "");
    for (size_t i = 0; i < nodes.n; i++) {
        if (!str_eq(meta_name(nodes.items[i]), n->config.node_name)) {
            add_routes_to(n, a, nodes.items[i], wanted);
        }
    }
    VAL_EACH (old, n->routes) {
        if (val_get(wanted, old->key) == NULL) { /* it may never have been added */
            (void)run_line(task, a,
                           str_printf(a, "ip route delete %s proto " ROUTE_PROTOCOL, old->key));
        }
    }
    const char *fault = NULL;
    VAL_EACH (gateway, wanted) {
        const char *failure =
            run_line(task, a,
                     str_printf(a, "ip route replace %s via %s proto " ROUTE_PROTOCOL, gateway->key,
                                gateway->string));
        fault =
            failure != NULL ? str_printf(a, "route via %s: %s", gateway->string, failure) : fault;
    }
    free(n->routes);
    n->routes = val_freeze(wanted);
    return fault;
}

static uint64_t reconcile(void *arg, struct task *task, struct arena *a)
{
    struct pod_network *n = arg;
    const char *fault =
        run_line(task, a, "ip address replace " POD_NETWORK_DNS " dev lo scope host");
    fault = fault != NULL ? fault : write_rules(n, task, a);
    const struct val *own = follower_get(n->nodes, "", n->config.node_name);
    if (fault == NULL && val_count(own, "spec.podCIDRs") > 0) {
        fault = configure_runtime(n, a, own);
        fault = fault != NULL ? fault : route(n, task, a);
    } else if (fault == NULL && own != NULL) {
        if (n->pause_ms < ALLOCATOR_WAIT_MS) {
            return node_back_off(&n->pause_ms, RETRY_FIRST_MS, ALLOCATOR_WAIT_MS);
        }
        fault = claim_first_ranges(n, task, a);
    }
    if (follower_is_loaded(n->dns_service) &&
        follower_get(n->dns_service, DNS_SERVICE_NAMESPACE, DNS_SERVICE_NAME) == NULL) {
        const char *failure = dns_service_create(n->config.client, task, a);
        fault = fault != NULL ? fault : failure;
    }
    if (fault != NULL) {
        log_warn(n->config.client->log, "cannot set up the pod network", F_STR("error", fault));
        return node_back_off(&n->pause_ms, RETRY_FIRST_MS, REPAIR_PERIOD_MS);
    }
    n->pause_ms = 0;
    return REPAIR_PERIOD_MS;
}

static void on_node_change(void *arg, const struct val *before, const struct val *after)
{
    struct pod_network *n = arg;
    if (!val_equal(val_at(before, "spec.podCIDRs"), val_at(after, "spec.podCIDRs")) ||
        !val_equal(val_at(before, "status.addresses"), val_at(after, "status.addresses"))) {
        node_duty_wake(&n->duty);
    }
}

static void wake(void *arg)
{
    node_duty_wake(&((struct pod_network *)arg)->duty);
}

static void on_service_change(void *arg, const struct val *before, const struct val *after)
{
    (void)before;
    (void)after;
    wake(arg);
}

struct pod_network *pod_network_start(const struct pod_network_config *config)
{
    struct pod_network *n = xcalloc(1, sizeof(*n));
    const struct follower_config nodes = {
        .resource = KUBE_RESOURCE(nodes), .changed = on_node_change, .arg = n};
    const struct follower_config service = {.resource = KUBE_RESOURCE(services),
                                            .namespace = DNS_SERVICE_NAMESPACE,
                                            .fields = "metadata.name=" DNS_SERVICE_NAME,
                                            .changed = on_service_change,
                                            .listed = wake,
                                            .arg = n};
    n->config = *config;
    n->dns_service = config->offers_dns ? follower_start(config->client, &service) : NULL;
    n->nodes = config->cni_dir != NULL ? follower_start(config->client, &nodes) : NULL;
    node_duty_start(&n->duty, config->tasks, reconcile, n);
    return n;
}

void pod_network_destroy(struct pod_network **network)
{
    follower_stop(&(*network)->nodes);
    follower_stop(&(*network)->dns_service);
    free((*network)->routes);
    free(*network);
    *network = NULL;
}

void pod_network_remove(const struct pod_network_config *config, struct task *task, struct arena *a)
{
    (void)run_line(task, a, "ip address delete " POD_NETWORK_DNS "/32 dev lo");
    (void)run_line(task, a, "ip -4 route flush proto " ROUTE_PROTOCOL);
    (void)run_line(task, a, "ip -6 route flush proto " ROUTE_PROTOCOL);
    (void)run_line(task, a, "nft delete table " TABLE);
    if (config->cni_dir != NULL) {
        (void)unlink(host_join(a, config->cni_dir, CNI_FILE));
    }
}

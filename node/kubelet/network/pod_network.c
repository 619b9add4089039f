/* pod_network.c - a periodic task turns the Nodes into rules, routes and one CNI file. */
#include "node/kubelet/network/pod_network.h"

#include <fnmatch.h>
#include <stdlib.h>

#include "api/task/periodic.h"
#include "base/ip.h"
#include "base/mem.h"
#include "controllers/frame/action.h"
#include "controllers/frame/meta.h"
#include "node/kubelet/cluster/follow.h"
#include "node/kubelet/cluster/objects.h"
#include "node/kubelet/cluster/problem.h"
#include "node/kubelet/host/config.h"
#include "node/kubelet/host/files.h"
#include "node/kubelet/network/changes.h"
#include "node/kubelet/network/cni_file.h"
#include "node/kubelet/network/cni_folder.h"
#include "node/kubelet/network/firewall.h"
#include "node/kubelet/network/host_ports.h"
#include "node/kubelet/network/name_rules.h"
#include "node/kubelet/network/pod_policies.h"
#include "node/kubelet/network/pod_routes.h"
#include "node/kubelet/network/silent_flows.h"
#include "node/kubelet/run/runtime_care.h"
#include "node/netlink/nft.h"
#include "node/netpol/netpol.h"

#define TABLE "pintle-node"
#define CHECK_PERIOD_MS 60000u /* while an error lasts */
#define RETRY_FIRST_MS 500u
#define ALLOCATOR_WAIT_MS 2000u
#define IPV6_SETTINGS "/proc/sys/net/ipv6/conf"

struct pod_network {
    struct pod_network_config config;
    struct kubelet *k;
    struct follower *nodes; /* owned; NULL while the network is off */
    struct netlink_alarm nodes_changed;
    struct periodic periodic;
    struct nft_table rules, tunnel_filter;
    struct network_changes changes;
    struct silent_flows silent_flows;
    struct host_ports *ports; /* owned */
    struct cni_folder *cni;   /* owned */
    bool follows_changes;
    bool is_settled; /* the last pass had no error, and nothing has changed since it began */
    uint64_t pause_ms;
    uint64_t ranges_due_ms;        /* of a joined node; 0 while it does not wait for any */
    struct name_rules *names;      /* owned */
    struct pod_policies *policies; /* owned */
    struct firewall *firewall;     /* owned */
    struct node_problem network_problem;
};

static const char *const *const node_paths =
    CACHE_KEEP("spec.podCIDRs", "spec.taints", "status.addresses");

static bool is_ipv6(const char *text)
{
    return strchr(text, ':') != NULL;
}

bool pod_network_has_ipv6(const char *const *ranges)
{
    return is_ipv6(ranges[0]) || ranges[1] != NULL;
}

static void wake(void *arg)
{
    struct pod_network *n = arg;
    n->is_settled = false;
    periodic_wake(&n->periodic);
}

static const char *write_rules(struct pod_network *n, struct task *task, struct arena *a)
{
    struct bytes rules = {0};
    name_rules_chains(n->names, a, &rules);
    bytes_add_str(&rules, "chain out {\ntype nat hook postrouting priority 110;\n");
    STRINGS_EACH (range, n->config.cni_dir != NULL ? n->config.ranges : NULL) {
        const char *family = is_ipv6(*range) ? "ip6" : "ip";
        bytes_printf(&rules, "%s saddr %s %s daddr != %s masquerade\n", family, *range, family,
                     *range);
    }
    bytes_add_str(&rules, "}\n");
    struct err_ctx ec = {{0}};
    return nft_table_write(&n->rules, task, str_take_bytes(a, &rules), &ec) == OK
               ? NULL
               : str_copy(a, ec.text);
}

/* A host that forwards ignores router advertisements, and drops the routes that it has from them,
 * unless accept_ra is 2. Pods must not be able to announce routes. */
static void keep_router_advertisements(struct arena *a)
{
    VAL_EACH (link, host_list(a, IPV6_SETTINGS)) {
        const char *path = str_printf(a, IPV6_SETTINGS "/%s/accept_ra", link->string);
        if (!str_in(link->string, STRINGS("all", "default", "lo")) &&
            fnmatch(POD_NETWORK_LINKS, link->string, 0) != 0 &&
            str_starts(file_read_kernel(a, path), "1")) {
            (void)!file_write(a, path, slice_str("2"), 0644); /* the link may have gone */
        }
    }
}

/* ptp does this only for the first pod, but a node without pods forwards its node ports. */
static const char *allow_forwarding(struct arena *a, bool ipv6)
{
    const char *path = ipv6 ? IPV6_SETTINGS "/all/forwarding" : "/proc/sys/net/ipv4/ip_forward";
    if (!str_starts(file_read_kernel(a, path), "0")) {
        return NULL;
    }
    if (ipv6) {
        keep_router_advertisements(a);
    }
    return file_write(a, path, slice_str("1"), 0644);
}

static const char *configure_runtime(const struct pod_network *n, struct task *task,
                                     struct arena *a, const struct pod_routes *plan)
{
    const char *error = NULL;
    VAL_EACH (range, plan->own_ranges) {
        error = error != NULL ? error : allow_forwarding(a, is_ipv6(range->string));
    }
    return str_or(cni_folder_write(n->cni, task, a, plan->own_ranges, plan->mtu), error);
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
    return kube_client_call(n->config.client, task, a, "PATCH", path, patch).error;
}

static const char *prepare_host(struct pod_network *n, struct task *task, struct arena *a)
{
    struct err_ctx ec = {{0}};
    if (!n->follows_changes &&
        network_changes_open(&n->changes, task_loop(task), &n->config, wake, n, &ec) != OK) {
        return str_copy(a, ec.text);
    }
    n->follows_changes = true;
    const char *error = name_rules_add_addresses(n->names, a);
    error = error != NULL ? error : write_rules(n, task, a);
    if (error == NULL) {
        name_rules_note_written(n->names);
    }
    pod_policies_follow_dns(n->policies, n->names);
    return error;
}

static const char *connect_pods(struct pod_network *n, struct task *task, struct arena *a,
                                const struct val *own)
{
    struct pod_routes plan = pod_routes_plan(a, &n->config, own, follower_list(n->nodes, a, ""));
    if (plan.own_ranges->len == 0) {
        return plan.error;
    }
    const char *error = configure_runtime(n, task, a, &plan);
    const char *failure = pod_routes_apply(&plan, &n->tunnel_filter, task, a);
    return error != NULL ? error : failure != NULL ? failure : plan.error;
}

/* Returns the pause until another pass, or 0 if none is needed. */
static uint64_t apply(struct pod_network *n, struct task *task, struct arena *a)
{
    const char *error = prepare_host(n, task, a);
    const struct val *own = follower_get(n->nodes, "", n->config.node_name);
    bool knows_nodes = follower_is_loaded(n->nodes); /* until then the last process's routes stay */
    if (n->nodes == NULL) {
        if (!n->config.keeps_leftovers) {
            error = str_or(pod_routes_withdraw(&n->config, &n->tunnel_filter, task, a), error);
        }
    } else if (error == NULL && knows_nodes && val_count(own, "spec.podCIDRs") > 0) {
        n->ranges_due_ms = 0;
        error = connect_pods(n, task, a, own);
    } else if (error == NULL && knows_nodes && own != NULL && n->config.has_joined) {
        uint64_t now_ms = loop_now_ms(n->config.client->loop);
        n->ranges_due_ms = n->ranges_due_ms != 0 ? n->ranges_due_ms : now_ms + CHECK_PERIOD_MS;
        if (now_ms < n->ranges_due_ms) {
            return ALLOCATOR_WAIT_MS;
        }
        n->pause_ms = CHECK_PERIOD_MS; /* the ranges wake the periodic task */
        error = "the servers have given the Node no pod range: --cluster-cidr may be used up";
    } else if (error == NULL && knows_nodes && own != NULL) {
        if (n->pause_ms < ALLOCATOR_WAIT_MS) {
            return task_back_off(&n->pause_ms, RETRY_FIRST_MS, ALLOCATOR_WAIT_MS);
        }
        error = claim_first_ranges(n, task, a);
    }
    if (n->nodes == NULL || knows_nodes) {
        const char *other = str_or(cni_folder_error(n->cni), host_ports_error(n->ports));
        node_problem_set(&n->network_problem, str_or(error, other));
    }
    if (error != NULL) {
        log_warn(n->config.client->log, "cannot set up the pod network", F_STR("error", error));
        return task_back_off(&n->pause_ms, RETRY_FIRST_MS, CHECK_PERIOD_MS);
    }
    n->pause_ms = 0;
    return 0;
}

static uint64_t reconcile(void *arg, struct task *task, struct arena *a)
{
    struct pod_network *n = arg;
    if (n->is_settled) {
        return PERIODIC_WHEN_WOKEN;
    }
    n->is_settled = true;
    uint64_t pause_ms = apply(n, task, a);
    n->is_settled &= pause_ms == 0;
    return pause_ms != 0 ? pause_ms : PERIODIC_WHEN_WOKEN;
}

static void on_nodes_changed(void *arg)
{
    wake(arg);
    firewall_wake(((struct pod_network *)arg)->firewall);
}

/* A pass costs time for each Node, and nodes write their own addresses, so passes are spaced out. */
static void on_node_change(void *arg, const struct val *before, const struct val *after)
{
    struct pod_network *n = arg;
    silent_flows_see(&n->silent_flows, before, after);
    bool has_new_ranges =
        !val_equal(val_at(before, "spec.podCIDRs"), val_at(after, "spec.podCIDRs"));
    if (has_new_ranges && str_eq(meta_name(after), n->config.node_name)) {
        on_nodes_changed(n); /* the first pod waits for them */
    } else if (has_new_ranges ||
               !val_equal(val_at(before, "status.addresses"), val_at(after, "status.addresses"))) {
        netlink_alarm_set(&n->nodes_changed);
    }
}

void pod_network_prepare(const struct pod_network_config *config, struct node_config *settings)
{
    struct runtime_care *care = settings->runtime_care;
    care->network_is_off = config->cni_dir == NULL;
    care->keeps_leftovers = config->keeps_leftovers;
    care->cni_folder = str_or(config->cni_dir, str_or(config->former_cni_dir, CNI_FOLDER));
}

struct pod_network *pod_network_start(const struct pod_network_config *config, struct kubelet *k)
{
    struct pod_network *n = xcalloc(1, sizeof(*n));
    const struct follower_config nodes = {.resource = KUBE_RESOURCE(nodes),
                                          .kept_paths = node_paths,
                                          .changed = on_node_change,
                                          .listed = on_nodes_changed,
                                          .arg = n};
    n->config = *config;
    n->k = k;
    n->nodes_changed = (struct netlink_alarm){.loop = k->loop, .ring = on_nodes_changed, .arg = n};
    n->names = name_rules_start(&n->config, k, wake, n);
    n->nodes = config->cni_dir != NULL ? follower_start(config->client, &nodes) : NULL;
    silent_flows_start(&n->silent_flows, config->tasks, config->client->log, n->nodes);
    n->firewall = firewall_start(&n->config, k, n->nodes);
    node_problem_start(&n->network_problem, k, "PodNetworkProblem", "FailedPodNetwork");
    n->policies = pod_policies_start(&n->config, k);
    nft_listener_start(&n->rules.listener, config->nft, TABLE, wake, n);
    nft_listener_start(&n->tunnel_filter.listener, config->nft, POD_TUNNEL_TABLE, wake, n);
    n->ports = host_ports_start(&n->config, k, wake, n);
    n->cni = cni_folder_start(&n->config, k, wake, n);
    periodic_start(&n->periodic, config->tasks, reconcile, n);
    return n;
}

const struct follower *pod_network_nodes(const struct pod_network *network)
{
    return network->nodes;
}

void pod_network_destroy(struct pod_network **network)
{
    struct pod_network *n = *network;
    *network = NULL;
    firewall_destroy(&n->firewall);
    follower_stop(&n->nodes);
    netlink_alarm_clear(&n->nodes_changed);
    name_rules_destroy(&n->names);
    pod_policies_destroy(&n->policies);
    nft_listener_stop(&n->rules.listener);
    nft_listener_stop(&n->tunnel_filter.listener);
    network_changes_close(&n->changes);
    host_ports_destroy(&n->ports);
    cni_folder_destroy(&n->cni);
    node_problem_deinit(&n->network_problem);
    free(n);
}

/* Each part may be absent, so failures are no news. */
void pod_network_remove(const struct pod_network_config *config, struct kubelet *k,
                        struct task *task, struct arena *a)
{
    struct err_ctx ec = {{0}};
    name_rules_remove_addresses();
    (void)!nft_table_remove(task, TABLE, &ec);
    (void)!netpol_remove(task, &ec);
    pod_routes_remove(task, a);
    host_ports_remove(task);
    firewall_remove(task, a);
    cni_folder_remove(config, k, task, a);
}

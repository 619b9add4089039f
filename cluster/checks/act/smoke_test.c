/* smoke_test.c - see smoke_test.h.
 *
 * A failed probe should mean that this host blocks its pods' traffic, so the host makes the same
 * probes from its own network for comparison. It waits for the DNS server before the test pod asks
 * it, since that may still be starting. And if the test pod cannot reach the API, the host tries the
 * servers itself, since they may be down.
 */
#include "cluster/checks/act/smoke_test.h"

#include <assert.h>

#include "api/kube/object/meta.h"
#include "api/task/periodic.h"
#include "cluster/checks/act/reach.h"
#include "node/dns/name.h"
#include "node/kubelet/host/facts.h"
#include "node/kubelet/network/cni_file.h"
#include "node/kubelet/network/firewall.h"
#include "node/kubelet/network/name_rules.h"
#include "node/kubelet/run/isolation.h"
#include "node/kubelet/run/pods.h"
#include "node/proxy/proxy.h"

#define READY_MS 30000u /* the wait for the node to be ready, and again for the DNS server */
#define LOOK_FIRST_MS 5u
#define LOOK_MAX_MS 40u
#define START_TRIES 3u
#define START_PAUSE_MS 500u   /* the runtime may still be loading a new CNI file */
#define RESERVED_ADDRESSES 3u /* of a range: network, gateway and broadcast */
#define DNS_PORT 53
#define DISCARD_PORT 9 /* closed in nearly all pods, so their kernel answers */
#define API_SERVICE "/api/v1/namespaces/default/services/kubernetes"
#define DNS_SERVICE "/api/v1/namespaces/" KUBE_DNS_NAMESPACE "/services/" KUBE_DNS_NAME
#define API_SLICE "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"
#define CLOUD_TAINT "node.cloudprovider.kubernetes.io/uninitialized"

static_assert(CHECK_PROBES_MAX <= REACH_TARGETS_MAX, "all probes are sent at once");
static_assert(CHECK_PROBES_MAX >= 4 + REMOTE_PODS_MAX, "each probe has its place");

struct trial {
    const struct sandbox_maker *maker;
    const struct smoke_test_setup *setup;
    struct smoke_test_facts facts;
    const struct val *api_service, *api_slice;

    struct reach_target targets[CHECK_PROBES_MAX];
    struct probe_facts *probe_of[CHECK_PROBES_MAX]; /* by target */
    size_t n_targets;
};

static struct api_reply get(const struct trial *t, const char *path)
{
    return kube_client_call(t->setup->reader, t->maker->task, t->maker->arena, "GET", path, NULL);
}

static bool pause_for(const struct trial *t, uint64_t ms)
{
    return !task_await_for(t->maker->task, t->maker->stopping, ms);
}

static uint64_t now_ms(const struct trial *t)
{
    return loop_now_ms(t->maker->kubelet->loop);
}

/* --- before the sandbox --- */

static size_t count_connected_pods(const struct trial *t)
{
    struct arena *scratch = xarena_create(0);
    const struct pod_views pods = pods_list(t->maker->kubelet, scratch);
    size_t n = 0;
    for (size_t i = 0; i < pods.n; i++) {
        n += !val_bool(pods.items[i].object, "spec.hostNetwork") &&
             cri_is(pods.items[i].seen.sandboxes, CRI_RUNNING);
    }
    arena_destroy(&scratch);
    return n;
}

/* Whether the node's pod range lacks addresses for the test pods. They would then fail, or take the
 * last addresses from a real pod. */
static bool is_range_full(const struct trial *t)
{
    bool is_full = false;
    VAL_EACH (text, val_at(t->maker->kubelet->facts->node, "spec.podCIDRs")) {
        struct cidr range;
        is_full = is_full || (cidr_parse(val_slice(text, ""), &range) &&
                              cidr_size(&range) < RESERVED_ADDRESSES + count_connected_pods(t) +
                                                      pods_count_kept_addresses(t->maker->kubelet) +
                                                      SANDBOXES_MAX);
    }
    return is_full;
}

/* Returns a reason to skip the network test if a CNI add-on takes part in the pod network and has
 * running pods. Its plugin may refuse a sandbox that has no Pod object, and those pods already show
 * that it works. */
static const char *add_on_in_use(const struct trial *t)
{
    struct arena *a = t->maker->arena;
    const char *folder = t->setup->cni_dir;
    const char *own = path_join(a, folder, CNI_OWN_FILE);
    /* Further plugins in Pintle's own file come from an add-on. */
    bool is_chained = val_count(cni_read(a, own), "plugins") > 1;
    const char *file = str_or(cni_earlier_file(a, folder), is_chained ? own : NULL);
    return file != NULL && count_connected_pods(t) > 0
               ? str_printf(a, "an add-on in %s takes part in it", file)
               : NULL;
}

static const char *why_no_network(const struct trial *t)
{
    const struct kubelet *k = t->maker->kubelet;
    if (t->setup->cni_dir == NULL) {
        return "an add-on provides it";
    }
    if (!val_bool(k->settings->config, "registerNode") && !k->facts->node_is_known &&
        pods_are_known(k)) {
        return "this host has no Node yet";
    }
    if (k->settings->external_cloud && k->facts->node_is_known &&
        val_find(val_at(k->facts->node, "spec.taints"), "key", CLOUD_TAINT) != NULL) {
        return "the cloud's controller has yet to initialize the Node";
    }
    return str_or(add_on_in_use(t),
                  is_range_full(t) ? "pods have used up the node's range of addresses" : NULL);
}

/* Returns why the node cannot run a test pod yet, or NULL. The Node's Ready condition is not
 * enough, because it may still be the one that an earlier process wrote. */
static const char *why_not_ready(const struct trial *t)
{
    const struct node_facts *facts = t->maker->kubelet->facts;
    const struct val *problem = meta_condition(facts->node, "PodNetworkProblem");
    if (!facts->node_is_known) {
        return "it has not registered";
    }
    if (facts->network_error[0] != '\0') {
        return problem != NULL ? val_str(problem, "message") : facts->network_error;
    }
    if (!meta_condition_is(facts->node, "Ready", "True")) {
        return val_str(meta_condition(facts->node, "Ready"), "message");
    }
    if (!pods_are_known(t->maker->kubelet)) {
        return "it has not listed its pods";
    }
    return t->setup->proxy == NULL || service_proxy_has_synced(t->setup->proxy)
               ? NULL
               : "the service proxy has written no rules";
}

static void await_node(struct trial *t)
{
    uint64_t end_ms = now_ms(t) + READY_MS;
    uint64_t pause_ms = 0;
    while (why_no_network(t) == NULL && why_not_ready(t) != NULL && now_ms(t) < end_ms &&
           pause_for(t, task_back_off(&pause_ms, LOOK_FIRST_MS, LOOK_MAX_MS))) {
    }
    t->facts.network_skipped = why_no_network(t);
    if (t->facts.network_skipped != NULL || *t->maker->stopping) {
        return;
    }
    const char *unready = why_not_ready(t);
    unready = unready != NULL ? str_copy(t->maker->arena, unready) : NULL;
    const struct api_reply service = get(t, API_SERVICE);
    const struct api_reply slice = service.object != NULL ? get(t, API_SLICE) : service;
    t->api_service = service.object;
    t->api_slice = slice.object;
    if (service.object == NULL || (slice.object == NULL && slice.code != 404)) {
        t->facts.stage = SMOKE_TEST_UNDECIDED;
        t->facts.error =
            str_printf(t->maker->arena, "the node cannot read the API's Service: %s", slice.error);
    } else if (unready != NULL) {
        t->facts.stage = SMOKE_TEST_NOT_READY;
        t->facts.error = unready;
    }
}

/* --- probes --- */

static struct probe_facts *add_probe(struct trial *t, struct probe_facts probe)
{
    t->facts.probes[t->facts.n_probes] = probe;
    return &t->facts.probes[t->facts.n_probes++];
}

static void add_target(struct trial *t, struct probe_facts probe, struct reach_target target)
{
    probe.address = ip_text(t->maker->arena, &target.address);
    t->probe_of[t->n_targets] = add_probe(t, probe);
    t->targets[t->n_targets++] = target;
}

static bool has_family(const struct sandbox *sandbox, const struct ip *address)
{
    bool found = false;
    STRINGS_EACH (text, sandbox->ips) {
        found = found || str_eq(ip_family_of(*text), ip_family(address));
    }
    return found;
}

static void plan_dns(struct trial *t, const struct ip *api)
{
    struct arena *a = t->maker->arena;
    const struct val *config = t->maker->kubelet->settings->config;
    const char *server = val_str(val_first(val_get(config, "clusterDNS")), "");
    const char *fixed = name_rules_fixed_address(STRINGS(server));
    struct reach_target target = {
        .kind = REACH_NAME,
        .port = DNS_PORT,
        .name = dns_name_parse(
            a, str_printf(a, "kubernetes.default.svc.%s", val_str(config, "clusterDomain"))),
        .expected = *api};
    struct probe_facts probe = {.kind = PROBE_DNS, .address = server};
    if (!(t->setup->has_default_dns || str_eq(server, fixed)) || target.name == NULL ||
        t->setup->has_corefile) {
        probe.skipped = "the node's flags replace the built-in one";
    } else if (!str_eq(server, fixed) && !kube_dns_is_built_in(get(t, DNS_SERVICE).object)) {
        probe.skipped = "the Service kube-dns does not lead to the built-in one";
    }
    if (probe.skipped != NULL) {
        add_probe(t, probe);
        return;
    }
    /* The host asks at the DNS server's fixed address, because it may have no route to the range of
     * Services. */
    ASSERT(ip_parse(slice_str(fixed), &target.address));
    uint64_t end_ms = now_ms(t) + READY_MS;
    while (reach_all(t->maker->task, a, REACH_HOST, &target, 1, t->maker->stopping) == 0) {
        if (now_ms(t) >= end_ms || *t->maker->stopping) {
            probe.error = target.error;
            probe.host_fails_too = true;
            add_probe(t, probe);
            return;
        }
    }
    ASSERT(ip_parse(slice_str(server), &target.address));
    add_target(t, probe, target);
}

static void plan_api(struct trial *t, const struct sandbox *from, const struct ip *api)
{
    struct probe_facts probe = {.kind = PROBE_API};
    /* The add-on that replaces the proxy may be a pod that has yet to start. */
    if (t->setup->proxy == NULL) {
        probe.skipped = "an add-on serves Services";
    } else if (val_count(t->api_slice, "endpoints") == 0) {
        probe.skipped = "no server has an address that pods could reach";
    } else if (!has_family(from, api)) {
        probe.skipped = "this node's pods have no address of its family";
    }
    if (probe.skipped != NULL) {
        add_probe(t, probe);
        return;
    }
    int64_t port = val_int(val_first(val_at(t->api_service, "spec.ports")), "port");
    add_target(
        t, probe,
        (struct reach_target){.kind = REACH_LISTENER, .address = *api, .port = (uint16_t)port});
}

static void plan_remote_pods(struct trial *t, const struct sandbox *from)
{
    const struct sandbox_maker *m = t->maker;
    const struct remote_pods pods =
        remote_pods_find(m->task, m->arena, t->setup->reader, m->kubelet->settings->name);
    size_t n_before = t->n_targets;
    for (size_t i = 0; i < pods.n; i++) {
        if (has_family(from, &pods.items[i].address)) {
            add_target(
                t, (struct probe_facts){.kind = PROBE_REMOTE_POD, .node = pods.items[i].node},
                (struct reach_target){
                    .kind = REACH_MACHINE, .address = pods.items[i].address, .port = DISCARD_PORT});
        }
    }
    if (t->n_targets == n_before && pods.has_other_nodes) {
        add_probe(t, (struct probe_facts){
                         .kind = PROBE_REMOTE_POD,
                         .skipped = "none was found that runs and is free of NetworkPolicies"});
    }
}

static bool host_reaches_a_server(const struct trial *t)
{
    struct reach_target servers[REACH_TARGETS_MAX];
    size_t n = 0;
    int64_t port = val_int(val_first(val_get(t->api_slice, "ports")), "port");
    VAL_EACH (endpoint, val_get(t->api_slice, "endpoints")) {
        struct reach_target server = {.kind = REACH_LISTENER, .port = (uint16_t)port};
        if (n < REACH_TARGETS_MAX &&
            ip_parse(val_slice(val_first(val_get(endpoint, "addresses")), ""), &server.address)) {
            servers[n++] = server;
        }
    }
    return reach_all(t->maker->task, t->maker->arena, REACH_HOST, servers, n, t->maker->stopping) >
           0;
}

/* Probes the targets. Those that have failed for what may be a cause on this host stay in the list,
 * for a second try. */
static void send_targets(struct trial *t, const struct sandbox *from)
{
    const struct sandbox_maker *m = t->maker;
    (void)reach_all(m->task, m->arena, from->network, t->targets, t->n_targets, m->stopping);
    size_t n_kept = 0;
    for (size_t i = 0; i < t->n_targets; i++) {
        struct probe_facts *probe = t->probe_of[i];
        probe->error = t->targets[i].error;
        probe->host_fails_too =
            probe->error != NULL && probe->kind == PROBE_API && !host_reaches_a_server(t);
        if (probe->error != NULL && !probe->host_fails_too && probe->kind != PROBE_REMOTE_POD) {
            t->probe_of[n_kept] = probe;
            t->targets[n_kept++] = t->targets[i];
        }
    }
    t->n_targets = n_kept;
}

/* Failed probes are sent a second time, because a server may have been restarting, or the node may
 * still have been adding its own rules to the firewall. */
static void send_twice(struct trial *t, const struct sandbox *from)
{
    /* The probes will see all firewall changes so far, so those need no further round. */
    (void)nft_listener_take_change(t->setup->rules);
    send_targets(t, from);
    if (t->n_targets == 0 || *t->maker->stopping) {
        return;
    }
    const struct filters_advice advice =
        firewall_advice(t->maker->task, t->maker->arena, t->setup->filters);
    t->facts.firewall = advice.name;
    t->facts.firewall_commands = advice.commands;
    t->facts.firewall_remark = advice.remark;
    send_targets(t, from);
}

static void send_probes(struct trial *t, const struct sandbox *from, const struct sandbox *to)
{
    int listeners[2] = {-1, -1};
    size_t n = 0;
    struct ip api;
    if (ip_parse(val_slice(t->api_service, "spec.clusterIP"), &api)) {
        plan_dns(t, &api);
        plan_api(t, from, &api);
    }
    for (; n < ARRAY_LEN(listeners) && to->ips[n] != NULL; n++) {
        struct reach_target target = {.kind = REACH_LISTENER};
        struct probe_facts probe = {.kind = PROBE_LOCAL_POD};
        if (ip_parse(slice_str(to->ips[n]), &target.address) &&
            (listeners[n] = reach_listen(to->network, &target)) >= 0) {
            add_target(t, probe, target);
        } else {
            probe.error = file_error(t->maker->arena, "listen at its address", to->ips[n]);
            add_probe(t, probe);
        }
    }
    plan_remote_pods(t, from);
    send_twice(t, from);
    file_close(listeners[0]);
    file_close(listeners[1]);
}

/* --- the sandboxes --- */

static void try_sandboxes(struct trial *t)
{
    bool has_network = t->facts.network_skipped == NULL;
    struct sandbox sandboxes[SANDBOXES_MAX];
    size_t n = has_network ? 2 : 1;
    t->facts.error = sandboxes_start(t->maker, !has_network, sandboxes, n);
    t->facts.stage = t->facts.error != NULL ? SMOKE_TEST_SANDBOX_FAILS : SMOKE_TEST_STARTED;
    /* Check again, because a node that has just started may only now have seen its pods'
     * sandboxes. */
    if (has_network) {
        t->facts.network_skipped = add_on_in_use(t);
    }
    if (t->facts.error == NULL && t->facts.network_skipped == NULL) {
        if (sandboxes[0].network >= 0 && sandboxes[1].network >= 0) {
            send_probes(t, &sandboxes[0], &sandboxes[1]);
        } else {
            t->facts.network_skipped = "the runtime does not let the node into a pod's network";
        }
    }
    for (size_t i = 0; i < n; i++) {
        file_close(sandboxes[i].network);
    }
}

struct smoke_test_facts smoke_test_run(const struct sandbox_maker *maker,
                                       const struct smoke_test_setup *setup)
{
    struct trial t = {.maker = maker, .setup = setup};
    await_node(&t);
    if (t.facts.stage != SMOKE_TEST_NOT_TRIED || *maker->stopping) {
        return t.facts;
    }
    uint64_t end_ms = now_ms(&t) + READY_MS;
    try_sandboxes(&t);
    for (unsigned n = 1; t.facts.stage == SMOKE_TEST_SANDBOX_FAILS && n < START_TRIES &&
                         now_ms(&t) < end_ms && pause_for(&t, START_PAUSE_MS);
         n++) {
        t.facts.network_skipped = str_or(t.facts.network_skipped, why_no_network(&t));
        try_sandboxes(&t);
    }
    return t.facts;
}

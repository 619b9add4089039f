/* node.c - everything that a node needs, set up from a host's data directory. */
#include "tools/pintle-kube/node.h"

#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "base/exit_note.h"
#include "base/ip.h"
#include "cluster/host/act/address.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/state_files.h"
#include "cluster/keys/act/node_renewal.h"
#include "cluster/runtime/act/registries.h"
#include "cluster/runtime/act/runtime_service.h"
#include "cluster/system/tunnel.h"
#include "cluster/up/act/flags_file.h"
#include "cluster/up/act/health.h"
#include "node/kubelet/builtin/built_ins.h"
#include "node/kubelet/builtin/kept.h"
#include "node/kubelet/cluster/certificates.h"
#include "node/kubelet/cluster/objects.h"
#include "node/kubelet/host/address.h"
#include "node/kubelet/host/files.h"
#include "node/kubelet/host/systemd.h"
#include "node/kubelet/housekeeping/halt.h"
#include "node/kubelet/housekeeping/image_folder.h"
#include "node/kubelet/housekeeping/stats.h"
#include "node/kubelet/housekeeping/thresholds.h"
#include "node/kubelet/network/cni_file.h"
#include "node/kubelet/network/dns_memory.h"
#include "node/kubelet/network/pod_network.h"
#include "node/kubelet/run/pods.h"
#include "node/kubelet/volume/volumes.h"
#include "node/netlink/nft.h"
#include "node/proxy/proxy.h"
#include "recovery/migrate/layout.h"
#include "tools/pintle-kube/kubelet.h"
#include "tools/pintle-kube/node_disks.h"
#include "tools/pintle-kube/node_dns.h"
#include "tools/pintle-kube/node_exits.h"
#include "tools/pintle-kube/node_host.h"
#include "tools/pintle-kube/node_proxy.h"
#include "tools/pintle-kube/proxy.h"
#include "tools/pintle-kube/pulse.h"

#define LOOK_MS 100u
#define CLEANUP_MS 120000u
#define RUNTIME_ENDPOINT "containerRuntimeEndpoint"
#define SMALL_HOSTS "small-hosts" /* a built-in */
#define VOLUMES_FOLDER "/var/lib/pintle-volumes"

static struct val *default_config(struct program *p)
{
    struct arena *a = p->arena;
    struct val *config = val_new_map(a);
    val_set_bool(a, config, "failSwapOn", false);
    val_set_bool(a, config, "failCgroupV1", false);
    if (access(HOST_RESOLVED_FILE, R_OK) == 0) {
        val_set_str(a, config, "resolvConf", HOST_RESOLVED_FILE);
    }
    return config;
}

static const char *absolute_path(struct program *p, const char *name)
{
    char *here = get_current_dir_name();
    const char *path = datadir_path(p->arena, &p->host, name);
    path = path[0] == '/' || here == NULL ? path : path_join(p->arena, here, path);
    free(here);
    return path;
}

static void take_record_defaults(struct program *p, const struct node_client *client,
                                 struct val *config)
{
    const struct cluster_record *record = client->record;
    if (record != NULL && record->pod_ranges[0] != '\0') {
        const char *given = str_join(p->arena, option_list(p->flags, OPT_CLUSTER_CIDR), ",");
        if (option_given(p->flags, OPT_CLUSTER_CIDR) && !option_on(p->flags, OPT_CLEANUP) &&
            !str_eq(given, record->pod_ranges)) {
            options_fail("--cluster-cidr is \"%s\", but the cluster has %s. Leave the flag out.",
                         given, record->pod_ranges);
        }
        option_default(p->flags, OPT_CLUSTER_CIDR, record->pod_ranges);
    }
    val_set_str(p->arena, config, "clusterDomain",
                record != NULL ? record->domain : "cluster.local");
    if (record_has(record, SMALL_HOSTS)) {
        val_set_bool(p->arena, config, "serializeImagePulls", false);
    }
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_NETWORK_POLICY, OPT_VXLAN)) {
        option_default(p->flags, *key, record_has(record, (*key)->name) ? "true" : "false");
    }
    if (client->name != NULL && option_on(p->flags, OPT_NETWORK_POLICY) &&
        !record_has(record, "network-policy") && !option_on(p->flags, OPT_CLEANUP)) {
        options_fail("--network-policy needs the right to read all pods, which this cluster does "
                     "not give its nodes. Leave the flag out, and start a server with "
                     "--enable=network-policy.");
    }
    option_default(p->flags, OPT_LOCAL_STORAGE_DIR,
                   record_has(record, "local-storage") ? VOLUMES_FOLDER : "");
    option_default(p->flags, OPT_KEEP_DELETED_VOLUMES,
                   record_has(record, "volume-undo") ? "true" : "false");
}

/* On a host of `up`, kept folders expire even if its local storage is switched off. */
static struct kept_config kept_config_of(struct program *p)
{
    const char *directory = option_text(p->flags, OPT_LOCAL_STORAGE_DIR);
    bool under_up = datadir_has(p->arena, &p->host, DATADIR_HOST);
    return (struct kept_config){
        .is_on = directory != NULL && option_on(p->flags, OPT_KEEP_DELETED_VOLUMES),
        .directory = str_or(directory, under_up ? VOLUMES_FOLDER : NULL),
        .store_file = datadir_path(p->arena, &p->host, "store/" LAYOUT_SNAP "/" LAYOUT_STORE)};
}

/* Read the data directory, and give its defaults to the flags and to `config`, the kubelet's.
 *
 * A cleanup needs no name. It needs the record only to tell this cluster's pods from others, and
 * Pintle's own containerd has no others. So `reset` can remove the pods without those files. */
static void open_client(struct program *p, struct node_client *client, struct val *config)
{
    struct arena *a = p->arena;
    bool cleans = option_on(p->flags, OPT_CLEANUP);
    struct host_identity identity;
    const char *error = host_identity_load(a, &p->host, &identity);
    options_check(cleans ? NULL : error);
    bool has_joined = error == NULL && identity.name[0] != '\0';
    *client = (struct node_client){.host = &p->host,
                                   .role = !has_joined                       ? FOLLOW_AS_PLAIN
                                           : str_eq(identity.role, "server") ? FOLLOW_AS_SERVER
                                                                             : FOLLOW_AS_WORKER,
                                   .name = has_joined ? identity.name : NULL,
                                   .root_dir = flag_text(p->flags, OPT_ROOT_DIR)};
    error = node_client_open(client);
    if (error != NULL && cleans && val_str_is(config, RUNTIME_ENDPOINT, "unix://" RUNTIME_SOCKET)) {
        option_default(p->flags, OPT_TAKE_OVER_PODS, "true");
    } else {
        options_check(error);
    }
    take_record_defaults(p, client, config);
    val_set_str(a, config, "authentication.x509.clientCAFile",
                absolute_path(p, client->name != NULL ? DATADIR_CA : "authority/ca.crt"));
    if (client->name != NULL) {
        option_default(p->flags, OPT_HOSTNAME_OVERRIDE, client->name);
        val_set_str(a, config, "tlsCertFile", absolute_path(p, DATADIR_SERVING));
        val_set_str(a, config, "tlsPrivateKeyFile", absolute_path(p, DATADIR_KEY ".key"));
    }
}

/* false: the program is stopping. */
static bool connect_client(struct program *p, struct node_client *client, const char *node)
{
    if (client->name != NULL && !str_eq(node, client->name)) {
        options_fail("this host has joined as %s; to rename it, reset it and join again",
                     client->name);
    }
    options_check(node_client_find_servers(client));
    if (!p->stopping && client->name != NULL) {
        options_check(node_renewal_await(client));
    }
    if (!p->stopping) {
        options_check(node_client_connect(client, node, option_text(p->flags, OPT_CERT_DIR)));
    }
    return !p->stopping;
}

static void start_tunnels(struct program *p, struct node_client *client,
                          const struct kubelet *kubelet)
{
    const struct val *config = kubelet->settings->config;
    struct node_tunnels *tunnels = xarena_alloc(p->arena, sizeof(*tunnels));
    *tunnels = (struct node_tunnels){.client = client,
                                     .facts = kubelet->facts,
                                     .kubelet_address = val_str(config, "address"),
                                     .kubelet_port = (uint16_t)val_int(config, "port"),
                                     .always = option_on(p->flags, OPT_ALWAYS_TUNNEL)};
    node_tunnels_start(tunnels);
}

static void start_client(struct program *p, struct node_client *client, struct kubelet *kubelet)
{
    node_client_start(client);
    if (client->name != NULL) {
        struct node_renewal *renewal = xarena_calloc(p->arena, 1, sizeof(*renewal));
        renewal->client = client;
        renewal->kubelet = kubelet;
        renewal->failures = kubelet_certificate_metrics(p->metrics, false, &renewal->life.until_s);
        node_renewal_start(renewal);
        start_tunnels(p, client, kubelet);
    }
}

static const char *address_after(void *host, struct arena *a, const char *address)
{
    address = host_own_address_after(a, host, address);
    host_keep_address(a, host, address);
    return address;
}

static bool is_ipv6(const char *text)
{
    return str_eq(ip_family_of(text), "IPv6");
}

static void warn_of_loopback_api(struct program *p, struct kube_client *admin)
{
    const struct val *api = kube_client_call(admin, p->task, p->arena, "GET", "/api", NULL).object;
    const char *address =
        val_str(val_first(val_get(api, "serverAddressByClientCIDRs")), "serverAddress");
    if (str_starts(address, "127.") || str_starts(address, "[::1]")) {
        log_msg(p->log, LOG_WARN,
                "pods cannot reach the API: start the server with --expect-nodes");
    }
}

static struct name_server_config dns_config_of(struct program *p, struct kube_client *client,
                                               const struct val *config)
{
    return (struct name_server_config){
        .host = &p->host,
        .metrics = p->metrics,
        .client = client,
        .corefile = option_text(p->flags, OPT_COREFILE),
        .domain = val_str(config, "clusterDomain"),
        .resolv_conf = val_str(config, "resolvConf"),
        .has_ipv6 = pod_network_has_ipv6(option_list(p->flags, OPT_CLUSTER_CIDR)) &&
                    access("/proc/net/if_inet6", F_OK) == 0,
        .port = (uint16_t)option_number(p->flags, OPT_DNS_PORT, 0, UINT16_MAX),
    };
}

/* The highest threshold for free disk space, as millionths of the disk with the server's backups. A
 * share stays on the safe side if that disk is enlarged. */
static int64_t eviction_ppm(struct program *p, const struct node_config *settings)
{
    const char *backups = datadir_path(p->arena, &p->host, DATADIR_BACKUPS);
    int64_t size = MAX(node_stats_of_disk(path_nearest(p->arena, backups)).size.bytes, 1);
    const struct thresholds all = thresholds_of(settings->config);
    int64_t bytes = 0;
    for (const struct threshold *row = all.rows; row < all.rows + all.n; row++) {
        if (row->signal == SIGNAL_NODE_BYTES || row->signal == SIGNAL_IMAGE_BYTES) {
            bytes = MAX(bytes, threshold_value(row->limit, size));
        }
    }
    return (int64_t)((double)MIN(bytes, size) / (double)size * 1e6);
}

/* The flags may have changed by the time of the cleanup, so the trace says where to clean. A node that
 * someone else starts is not the supervisor's to clean up. */
static void leave_trace(struct program *p, const struct node_config *settings)
{
    struct arena *a = p->arena;
    if (p->stopping || !option_given(p->flags, OPT_END_WITH) ||
        !datadir_has(a, &p->host, DATADIR_HOST)) {
        return;
    }
    struct val *trace = val_new_map(a);
    val_set_str(a, trace, "root-dir", settings->root_dir);
    val_set_str(a, trace, "cni-conf-dir", flag_text(p->flags, OPT_CNI_CONF_DIR));
    val_carry(a, trace, settings->config, RUNTIME_ENDPOINT);
    val_set_int(a, trace, NODE_TRACE_EVICTION, eviction_ppm(p, settings));
    const char *error =
        datadir_update(a, &p->host, DATADIR_NODE_TRACE, kube_json_encode(a, trace, NULL));
    if (error != NULL) { /* a node with a full disk has to start too */
        log_warn(p->log, "cannot note that the node has run", F_STR("error", error));
    }
}

static const char *cluster_of(struct program *p, const struct node_client *client)
{
    const char *error = NULL;
    const char *cluster = node_client_cluster(p->arena, client, &error);
    options_check(error);
    return cluster;
}

static void follow_trace(struct program *p, struct val *config)
{
    struct arena *a = p->arena;
    const char *error = NULL;
    const struct val *trace =
        kube_json_parse(a, datadir_read(a, &p->host, DATADIR_NODE_TRACE, &error), NULL);
    options_check(error);
    if (val_get(trace, RUNTIME_ENDPOINT) != NULL) {
        option_default(p->flags, OPT_ROOT_DIR, val_str(trace, "root-dir"));
        option_default(p->flags, OPT_CNI_CONF_DIR, val_str(trace, "cni-conf-dir"));
        val_carry(a, config, trace, RUNTIME_ENDPOINT);
    }
}

static void serve(struct program *p, struct node_client *client, const struct node_config *settings,
                  struct pod_network_config network_config)
{
    struct err_ctx ec = {{0}};
    options_require(nft_watch_open(p->loop, &network_config.nft, &ec), &ec);
    network_config.client = &client->reader;
    struct name_server_config dns_config = dns_config_of(p, &client->reader, settings->config);
    dns_config.healthz_address = node_proxy_healthz_address(p, client->record);
    dns_config.relays = record_has(client->record, "kube-proxy");
    /* Another network may bypass our rule, and another policy engine would see the spare port. */
    dns_config.prefers_spare_port = record_has(client->record, SMALL_HOSTS) &&
                                    network_config.cni_dir != NULL && settings->enforces_policies;
    dns_config.names_nodes =
        record_has(client->record, "node-names") && dns_config.corefile == NULL;
    const char *storage_dir = option_text(p->flags, OPT_LOCAL_STORAGE_DIR);
    options_check(node_built_ins_check(storage_dir));
    struct kubelet_run *kubelet = kubelet_run_start(p, settings, &client->kubelet);
    leave_trace(p, settings);
    image_folder_start(&kubelet->kubelet, absolute_path(p, IMAGE_FOLDER));
    struct registries_watch registries;
    registries_watch_start(&registries, &kubelet->kubelet, p->host.config.data_dir);
    struct reservations *reservations = node_proxy_reserve(p, client, &kubelet->kubelet);
    network_config.reserved = reservations_list(reservations);
    struct node_built_ins *built_ins = node_built_ins_start(
        &kubelet->kubelet, storage_dir, kept_config_of(p), network_config.reserved);
    start_client(p, client, &kubelet->kubelet);
    struct name_server *dns = node_dns_start(&kubelet->kubelet, &dns_config, &network_config);
    struct pod_network *network = pod_network_start(&network_config, &kubelet->kubelet);
    name_server_follow_nodes(dns, pod_network_nodes(network));
    struct service_proxy *proxy =
        node_proxy_start(p, client->record, &network_config, dns_config.relay_port);
    name_server_pass_proxy(dns, proxy);
    struct node_checks *checks = node_host_start(p, &kubelet->kubelet, &network_config, proxy);
    node_exits_start(p, &kubelet->kubelet);
    if (record_has(client->record, SMALL_HOSTS) && !p->stopping) {
        node_disks_start(p, &kubelet->kubelet);
    }
    exit_note_write("");
    pulse_start(p);
    if (client->name == NULL) {
        warn_of_loopback_api(p, &client->reader);
    }

    task_await(p->task, &p->stopping);
    node_checks_stop(p->task, checks);
    if (settings->halts_pods && systemd_is_stopping(p->task)) {
        halt_pods(&kubelet->kubelet, p->task);
    }
    name_server_stop(&dns);
    service_proxy_stop(p->task, &proxy);
    kubelet_run_stop(p, kubelet);
    registries_watch_deinit(&registries);
    dns_custom_destroy(&dns_config.custom);
    node_checks_destroy(&checks);
    node_built_ins_destroy(&built_ins);
    pod_network_destroy(&network);
    reservations_destroy(&reservations);
    nft_watch_close(&network_config.nft);
}

static const char *const *public_ips(struct program *p, const struct node_config *settings)
{
    const char **ips = xarena_calloc(p->arena, 3, sizeof(*ips));
    size_t n = 0;
    STRINGS_EACH (text, option_list(p->flags, OPT_NODE_EXTERNAL_IP)) {
        struct ip ip;
        if (!ip_parse(slice_str(*text), &ip) || ip_is_unspecified(&ip) || ip_is_loopback(&ip) ||
            n > 1 || (n == 1 && str_eq(ip_family(&ip), ip_family_of(ips[0])))) {
            options_fail("--node-external-ip: %s does not fit; give one IP address that clients "
                         "can reach, or one of each family",
                         str_quote(p->arena, *text));
        }
        ips[n++] = ip_text(p->arena, &ip);
    }
    options_check(n > 0 && settings->external_cloud
                      ? "--node-external-ip: with --cloud-provider, the cloud sets the addresses"
                      : NULL);
    return ips;
}

static bool is_empty(const struct kubelet *k)
{
    struct arena *a = xarena_create(0);
    const char *error = NULL;
    bool empty = pods_are_known(k) && pods_list(k, a).n == 0 &&
                 file_list(a, node_pod_dir(k, a, ""), &error)[0] == NULL && error == NULL;
    arena_destroy(&a);
    return empty;
}

static void give_up(struct loop *loop, struct loop_timer *timer)
{
    (void)loop;
    (void)timer;
    options_fail("the pods were not removed within %u seconds", CLEANUP_MS / 1000u);
}

/* Nothing would expire them on a host that is reset, or runs no node any more. */
static void erase_deleted_volumes(struct program *p)
{
    struct arena *a = p->arena;
    const char *directory = kept_config_of(p).directory;
    struct host_state state;
    if (directory == NULL || host_state_salvage(a, &p->host, &state) != NULL ||
        (state.unfinished != TASK_RESET &&
         (state.runs_node || host_unread_error(&state) != NULL))) {
        return;
    }
    const struct kept_rules rules = {.erases_all = true};
    const char *error = kept_sweep(a, directory, &rules, 0, &(size_t){0});
    if (error != NULL) {
        log_warn(p->log, "cannot erase the deleted volumes", F_STR("error", error));
    }
}

/* A kubelet without any source of pods removes all that it finds. */
static void clean_up(struct program *p, struct node_config *settings,
                     const struct pod_network_config *network)
{
    erase_deleted_volumes(p);
    struct loop_timer deadline = {.fire = give_up};
    loop_timer_set(p->loop, &deadline, loop_now_ms(p->loop) + CLEANUP_MS);
    val_remove_all(settings->config, STRINGS("staticPodPath", "staticPodURL"));
    val_remove(settings->config, "authentication");
    val_set_bool(p->arena, settings->config, "enableServer", false);
    struct kubelet_run *run = kubelet_run_start(p, settings, NULL);
    const char *stuck = p->stopping ? NULL : node_checks_clean(p->arena, p->task, &run->kubelet);
    while (!p->stopping && !is_empty(&run->kubelet)) {
        task_await_for(p->task, &p->stopping, LOOK_MS);
    }
    loop_timer_clear(p->loop, &deadline);
    options_check(p->stopping ? "interrupted" : NULL);
    struct err_ctx ec = {{0}};
    pod_network_remove(network, &run->kubelet, p->task, p->arena);
    dns_memory_remove(&run->kubelet, p->arena);
    options_require(service_proxy_cleanup(p->task, &ec), &ec);
    options_check(stuck); /* a test pod serves nothing, so the rules have gone without it */
    kubelet_run_stop(p, run);
    exit_note_write("");
    options_check(datadir_remove(p->arena, &p->host, DATADIR_NODE_TRACE));
}

static const char *const *pod_ranges(struct program *p)
{
    const char *const *ranges = option_list(p->flags, OPT_CLUSTER_CIDR);
    struct err_ctx ec = {{0}};
    options_check(ranges == NULL ? "--cluster-cidr must not be empty" : NULL);
    options_require(
        svc_settings_check(&(struct svc_settings){.node_name = "any", .pod_ranges = ranges}, &ec),
        &ec);
    STRINGS_EACH (text, option_list(p->flags, OPT_POD_CLIENTS)) {
        if (!cidr_parse(slice_str(*text), &(struct cidr){0})) {
            options_fail("--pod-clients: %s is no CIDR", str_quote(p->arena, *text));
        }
    }
    return ranges;
}

/* The gateway of this node's pods does not count. */
static bool host_has_family(struct arena *a, const char *const *ranges, bool ipv6)
{
    struct ip ip;
    bool found = host_is_connected(a, ipv6) && ip_parse(slice_str(host_address(a, ipv6)), &ip);
    STRINGS_EACH (text, ranges) {
        struct cidr range;
        found = found && !(cidr_parse(slice_str(*text), &range) && cidr_contains(&range, &ip));
    }
    return found;
}

/* With IPv6 pods the Node also gets the host's IPv6 address. It never loses or gains IPv4 by that,
 * because both ends of a tunnel have to choose the same family. */
static const char *const *node_ips(struct arena *a, const char *const *given,
                                   const char *const *ranges)
{
    static const char *const ipv4_first[] = {"0.0.0.0", "::", NULL};
    static const char *const ipv6_first[] = {"::", "0.0.0.0", NULL};
    static const char *const ipv6_only[] = {"::", NULL};
    if (!pod_network_has_ipv6(ranges) || !host_has_family(a, ranges, true)) {
        return given;
    }
    if (given != NULL) {
        bool lacks_ipv6 = given[1] == NULL && !is_ipv6(given[0]);
        const char *const both[] = {given[0], host_address_beside(a, given[0]), NULL};
        return lacks_ipv6 ? arena_dup(a, both, sizeof(both)) : given;
    }
    if (host_has_family(a, ranges, false)) {
        return is_ipv6(ranges[0]) ? ipv6_first : ipv4_first;
    }
    return ranges[1] == NULL ? ipv6_only : NULL; /* the default takes IPv4 when it arrives */
}

static void check_flags(struct program *p, struct val *config, const struct cluster_record *record)
{
    const struct node_config *settings =
        kubelet_read_settings(p, config, record_has(record, SMALL_HOSTS));
    program_hold_gates(p, record);
    node_proxy_check(p);
    (void)public_ips(p, settings);
    options_check(node_built_ins_check(option_text(p->flags, OPT_LOCAL_STORAGE_DIR)));
    options_check(option_on(p->flags, OPT_CLEANUP) ? "--cleanup would remove all pods" : NULL);
    (void)option_number(p->flags, OPT_DNS_PORT, 0, UINT16_MAX);
    if (option_text(p->flags, OPT_COREFILE) != NULL) {
        struct slice text;
        struct err_ctx ec = {{0}};
        options_require(str_read_file(p->arena, flag_text(p->flags, OPT_COREFILE), &text, &ec),
                        &ec);
    }
    node_host_check(p, settings, record);
    options_exit(0);
}

static void run_node(struct program *p)
{
    if (!option_on(p->flags, OPT_CLEANUP) && !option_on(p->flags, OPT_CHECK)) {
        program_announce(p, "node");
    }
    program_end_with(option_number(p->flags, OPT_END_WITH, 0, INT32_MAX));
    if (option_given(p->flags, OPT_END_WITH)) {
        health_note_errors(p->arena, &p->host, "node");
    } else if (!option_on(p->flags, OPT_CLEANUP) && !option_on(p->flags, OPT_CHECK)) {
        health_keep_crashes(p->arena, &p->host, "node");
    }
    options_check(geteuid() != 0 ? "a node has to run as root" : NULL);
    struct node_client client;
    struct val *config = default_config(p);
    options_check(
        runtime_node_default(p->arena, &p->host, option_text(p->flags, OPT_RUNTIME), config));
    if (option_on(p->flags, OPT_CLEANUP)) {
        follow_trace(p, config);
    }
    open_client(p, &client, config);
    const char *const *ranges = pod_ranges(p);
    if (option_on(p->flags, OPT_CHECK)) {
        check_flags(p, config, client.record);
    }
    struct node_config *settings =
        kubelet_settings(p, config, record_has(client.record, SMALL_HOSTS));
    program_hold_gates(p, client.record); /* after the configuration file, which may name some */
    settings->public_ips = public_ips(p, settings);
    if (!settings->external_cloud) {
        settings->node_ips = node_ips(p->arena, settings->node_ips, ranges);
    }
    const char *cni_dir = option_text(p->flags, OPT_CNI_CONF_DIR);
    const struct pod_network_config network = {
        .tasks = p->tasks,
        .node_name = settings->name,
        .ranges = ranges,
        .cni_dir = record_has(client.record, "pod-network") ? cni_dir : NULL,
        .former_cni_dir = cni_dir,
        .keeps_leftovers = cni_dir == NULL && record_has(client.record, "pod-network") &&
                           !cni_is_managed(p->arena, settings->root_dir),
        .dns = node_dns_settings(p, client.record, ranges, config),
        .vxlan = option_on(p->flags, OPT_VXLAN),
        .has_firewall = record_has(client.record, "firewall"),
        .pod_clients = option_list(p->flags, OPT_POD_CLIENTS),
        .has_joined = client.name != NULL,
    };
    if (client.name != NULL && !option_on(p->flags, OPT_CLEANUP)) {
        settings->address_after = address_after;
        settings->address_arg = &p->host;
        node_host_prepare(p, settings, &network);
    }
    settings->enforces_policies = option_on(p->flags, OPT_NETWORK_POLICY);
    settings->halts_pods = network.has_joined;
    options_check(runtime_node_start(&p->host, settings));
    settings->registers_again = network.has_joined;
    settings->refuses_foreign_pods = !option_on(p->flags, OPT_TAKE_OVER_PODS);
    if (option_on(p->flags, OPT_CLEANUP)) {
        settings->cluster = cluster_of(p, &client);
        clean_up(p, settings, &network);
        node_client_forget(&client);
    } else if (connect_client(p, &client, settings->name)) {
        settings->cluster = cluster_of(p, &client);
        pod_network_prepare(&network, settings);
        serve(p, &client, settings, network);
    }
    node_client_close(&client);
}

static const struct option_group own_options = {.flags = node_flags};
static const struct option_group *const groups[] = {&own_options,       &node_proxy_options,
                                                    &conntrack_options, &kubelet_options,
                                                    &node_host_options, NULL};

const struct kube_command node_command = {
    .name = "node",
    .summary = "Run kubelet, proxy, DNS and pod network beside a server.",
    .options = groups,
    .run = run_node,
    .may_be_brief = true,
};

/* proxy.c - from flags to a running service proxy. */
#include "tools/pintle-kube/proxy.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "api/kube/object/yaml.h"
#include "api/kube/schema/gates.h"
#include "base/ip.h"
#include "node/proxy/proxy.h"
#include "tools/pintle-kube/control.h"

#define CONNTRACK "/proc/sys/net/netfilter/nf_conntrack_"
#define FLOWS_MAX 1048576 /* however many cores there are */
#define CONFIG_CHECK_MS 2000u

static bool write_file(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");
    bool written = file != NULL && fputs(text, file) >= 0;
    return file != NULL && fclose(file) == 0 && written;
}

/* 0 keeps the kernel's value. In a container some parameters are read only, which is no reason
 * to serve no traffic. */
static void set_parameter(struct program *p, const char *path, int64_t value, bool only_raise)
{
    struct slice text = {0};
    struct err_ctx ec = {{0}};
    bool known = value != 0 && str_read_file(p->arena, path, &text, &ec) == OK;
    int64_t now = known ? strtoll((const char *)text.data, NULL, 10) : 0;
    if ((only_raise ? value > now : value != now) &&
        !write_file(path, str_printf(p->arena, "%" PRId64, value))) {
        log_warn(p->log, "cannot set a kernel parameter", F_STR("path", path),
                 F_STR("error", strerror(errno)));
    }
}

static void allow_flows(struct program *p, int64_t per_core, int64_t least)
{
    int64_t flows = per_core * sysconf(_SC_NPROCESSORS_ONLN);
    if (flows > 0) {
        flows = flows < FLOWS_MAX ? flows : FLOWS_MAX;
        flows = flows > least ? flows : least;
        set_parameter(p, CONNTRACK "max", flows, true);
        set_parameter(p, CONNTRACK "buckets", flows / 4, true);
    }
}

void service_proxy_tune_conntrack(struct program *p)
{
    static const struct {
        const char *parameter;
        const struct flag_key *flag;
    } timeouts[] = {
        {CONNTRACK "tcp_timeout_established", OPT_CONNTRACK_TCP_TIMEOUT_ESTABLISHED},
        {CONNTRACK "tcp_timeout_close_wait", OPT_CONNTRACK_TCP_TIMEOUT_CLOSE_WAIT},
        {CONNTRACK "udp_timeout", OPT_CONNTRACK_UDP_TIMEOUT},
        {CONNTRACK "udp_timeout_stream", OPT_CONNTRACK_UDP_TIMEOUT_STREAM},
    };
    for (size_t i = 0; i < ARRAY_LEN(timeouts); i++) {
        set_parameter(p, timeouts[i].parameter,
                      (int64_t)option_duration_ms(p->flags, timeouts[i].flag) / 1000, false);
    }
    set_parameter(p, CONNTRACK "tcp_be_liberal",
                  option_on(p->flags, OPT_CONNTRACK_TCP_BE_LIBERAL) ? 1 : 0, false);
    allow_flows(p, option_number(p->flags, OPT_CONNTRACK_MAX_PER_CORE, 0, INT32_MAX),
                option_number(p->flags, OPT_CONNTRACK_MIN, 0, INT32_MAX));
}

static void read_pod_detection(struct program *p, struct svc_settings *s)
{
    const char *mode = flag_text(p->flags, OPT_DETECT_LOCAL_MODE);
    if (str_eq(mode, "ClusterCIDR")) {
        s->pod_ranges =
            str_split(p->arena, str_trim(p->arena, flag_text(p->flags, OPT_CLUSTER_CIDR)), ',');
    } else if (str_eq(mode, "NodeCIDR")) {
        s->pods_in_node_ranges = true;
    } else if (str_eq(mode, "BridgeInterface")) {
        s->pod_interface = flag_text(p->flags, OPT_POD_BRIDGE_INTERFACE);
    } else if (str_eq(mode, "InterfaceNamePrefix")) {
        s->pod_interface =
            str_printf(p->arena, "%s*", flag_text(p->flags, OPT_POD_INTERFACE_NAME_PREFIX));
    } else {
        options_fail("detectLocalMode: unknown mode \"%s\"", mode);
    }
}

static struct svc_settings read_settings(struct program *p)
{
    static const char *const everywhere[] = {"0.0.0.0/0", "::/0", NULL};
    const char *name = option_text(p->flags, OPT_HOSTNAME_OVERRIDE);
    name = name != NULL ? name : control_settings(p)->instance;
    struct svc_settings s = {
        .node_name = str_lower(p->arena, str_trim(p->arena, name)),
        .node_port_ranges = option_list(p->flags, OPT_NODEPORT_ADDRESSES),
        .masquerade_all = option_on(p->flags, OPT_MASQUERADE_ALL),
        .masquerade_mark = 1u << option_number(p->flags, OPT_IPTABLES_MASQUERADE_BIT, 0, 31),
        .ignore_external_ips = !kube_gate_on(p->gates, "AllowServiceExternalIPs"),
    };
    const char *mode = flag_text(p->flags, OPT_PROXY_MODE);
    if (!str_in(mode, STRINGS("", "iptables", "nftables"))) {
        options_fail("mode: \"%s\" is not supported; use nftables", mode);
    }
    if (s.node_port_ranges == NULL) {
        s.node_port_ranges = str_eq(mode, "nftables") ? NULL : everywhere;
    }
    const char *address = flag_text(p->flags, OPT_BIND_ADDRESS);
    struct ip ip;
    if (!ip_parse(slice_str(address), &ip)) {
        options_fail("bindAddress: \"%s\" is no IP address", address);
    }
    s.node_address = ip_is_unspecified(&ip) ? NULL : address;
    read_pod_detection(p, &s);
    struct err_ctx ec = {{0}};
    options_require(svc_settings_check(&s, &ec), &ec);
    return s;
}

static const char *listen_address(struct program *p, const struct flag_key *key,
                                  const struct flag_key *port_key)
{
    unsigned port = (unsigned)option_number(p->flags, port_key, 0, UINT16_MAX);
    const char *text = port != 0 ? option_text(p->flags, key) : NULL;
    struct ip ip;
    bool lacks_port = text != NULL && ip_parse(slice_str(text), &ip);
    return lacks_port ? str_printf(p->arena, "[%s]:%u", text, port) : text;
}

/* As upstream: a changed file ends the program, and its supervisor starts it again. */
static void wait_for_end(struct program *p, struct slice config_text)
{
    const char *path = option_text(p->flags, OPT_CONFIG);
    while (!task_await_for(p->task, &p->stopping, CONFIG_CHECK_MS)) {
        struct arena *a = xarena_create(0);
        struct err_ctx ec = {{0}};
        struct slice text = {0};
        if (path != NULL && str_read_file(a, path, &text, &ec) == OK &&
            !slice_eq(text, config_text)) {
            log_error(p->log, "the configuration file has changed", F_STR("path", path));
            p->exit_status = 1;
            p->stopping = true;
        }
        arena_destroy(&a);
    }
}

static void serve(struct program *p, struct svc_settings settings, struct slice config_text)
{
    struct err_ctx ec = {{0}};
    struct kubeconfig kubeconfig;
    struct kube_client client = {.loop = p->loop, .log = p->log, .agent = "kube-proxy"};
    options_require(kubeconfig_load(p->arena, option_text(p->flags, OPT_KUBECONFIG),
                                    option_text(p->flags, OPT_MASTER), &kubeconfig, &ec),
                    &ec);
    options_require(kube_client_connect(&client, &kubeconfig, &ec), &ec);
    struct service_proxy_config config = {
        .client = &client,
        .tasks = p->tasks,
        .metrics = p->metrics,
        .settings = settings,
        .healthz_address = listen_address(p, OPT_HEALTHZ_BIND_ADDRESS, OPT_HEALTHZ_PORT),
        .metrics_address = listen_address(p, OPT_METRICS_BIND_ADDRESS, OPT_METRICS_PORT),
        .must_bind = option_on(p->flags, OPT_BIND_ADDRESS_HARD_FAIL),
        .sync_period_ms = option_duration_ms(p->flags, OPT_IPTABLES_SYNC_PERIOD),
        .configz = str_printf(p->arena, "{\"" KUBE_PROXY_GROUP "\":%s}",
                              kube_json_text(p->arena, service_proxy_write_config(p))),
    };
    struct service_proxy *proxy = NULL;
    options_require(service_proxy_start(p->task, &config, &proxy, &ec), &ec);
    service_proxy_tune_conntrack(p);
    set_parameter(p, "/proc/self/oom_score_adj",
                  option_number(p->flags, OPT_OOM_SCORE_ADJ, -1000, 1000), false);
    wait_for_end(p, config_text);
    service_proxy_stop(p->task, &proxy);
    program_drain_tasks(p);
    kube_client_deinit(&client);
}

static void run(struct program *p)
{
    struct err_ctx ec = {{0}};
    struct slice text = {0};
    if (option_text(p->flags, OPT_CONFIG) != NULL) {
        options_require(str_read_file(p->arena, option_text(p->flags, OPT_CONFIG), &text, &ec),
                        &ec);
        service_proxy_read_config(p, text);
    }
    struct svc_settings settings = read_settings(p);
    const char *copy = option_text(p->flags, OPT_WRITE_CONFIG_TO);
    if (copy != NULL) {
        struct bytes yaml = {0};
        kube_yaml_write(&yaml, service_proxy_write_config(p));
        if (!write_file(copy, str_take_bytes(p->arena, &yaml))) {
            options_fail("write %s: %s", copy, strerror(errno));
        }
    } else if (option_on(p->flags, OPT_CLEANUP)) {
        options_require(service_proxy_cleanup(p->task, &ec), &ec);
    } else if (option_on(p->flags, OPT_INIT_ONLY)) {
        service_proxy_tune_conntrack(p);
    } else {
        serve(p, settings, text);
    }
}

static const struct option_group *const groups[] = {&service_proxy_options, &conntrack_options,
                                                    NULL};

const struct kube_command service_proxy_command = {
    .name = "proxy",
    .summary = "Route Service traffic to pods, as kube-proxy does.",
    .options = groups,
    .run = run,
};

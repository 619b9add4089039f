/* proxy_flags.c - kube-proxy's flags, and the fields of its file that mean the same. */
#include "api/kube/object/json.h"
#include "api/kube/object/yaml.h"
#include "tools/pintle-kube/proxy.h"

#define API_VERSION KUBE_PROXY_GROUP "/v1alpha1"
#define KIND "KubeProxyConfiguration"

const struct option_group conntrack_options = {.flags = conntrack_flags};

const struct option_group service_proxy_options = {
    .flags = proxy_flags,
    .ignored = "boot-id-file config-sync-period iptables-min-sync-period ipvs-exclude-cidrs "
               "ipvs-min-sync-period ipvs-scheduler ipvs-sync-period ipvs-tcp-timeout "
               "ipvs-tcpfin-timeout ipvs-udp-timeout kube-api-burst kube-api-content-type "
               "kube-api-qps machine-id-file",
    .ignored_switches = "iptables-localhost-nodeports ipvs-strict-arp",
};

/* A path that begins with a dot is in the section of the mode. */
static const struct {
    const char *path;
    const struct flag_key *flag;
} fields[] = {
    {"mode", OPT_PROXY_MODE},
    {"bindAddress", OPT_BIND_ADDRESS},
    {"bindAddressHardFail", OPT_BIND_ADDRESS_HARD_FAIL},
    {"clientConnection.kubeconfig", OPT_KUBECONFIG},
    {"clusterCIDR", OPT_CLUSTER_CIDR},
    {"conntrack.maxPerCore", OPT_CONNTRACK_MAX_PER_CORE},
    {"conntrack.min", OPT_CONNTRACK_MIN},
    {"conntrack.tcpBeLiberal", OPT_CONNTRACK_TCP_BE_LIBERAL},
    {"conntrack.tcpCloseWaitTimeout", OPT_CONNTRACK_TCP_TIMEOUT_CLOSE_WAIT},
    {"conntrack.tcpEstablishedTimeout", OPT_CONNTRACK_TCP_TIMEOUT_ESTABLISHED},
    {"conntrack.udpStreamTimeout", OPT_CONNTRACK_UDP_TIMEOUT_STREAM},
    {"conntrack.udpTimeout", OPT_CONNTRACK_UDP_TIMEOUT},
    {"detectLocal.bridgeInterface", OPT_POD_BRIDGE_INTERFACE},
    {"detectLocal.interfaceNamePrefix", OPT_POD_INTERFACE_NAME_PREFIX},
    {"detectLocalMode", OPT_DETECT_LOCAL_MODE},
    {"healthzBindAddress", OPT_HEALTHZ_BIND_ADDRESS},
    {"hostnameOverride", OPT_HOSTNAME_OVERRIDE},
    {"metricsBindAddress", OPT_METRICS_BIND_ADDRESS},
    {"nodePortAddresses", OPT_NODEPORT_ADDRESSES},
    {"oomScoreAdj", OPT_OOM_SCORE_ADJ},
    {".masqueradeAll", OPT_MASQUERADE_ALL},
    {".masqueradeBit", OPT_IPTABLES_MASQUERADE_BIT},
    {".syncPeriod", OPT_IPTABLES_SYNC_PERIOD},
};

static const char *path_of(struct program *p, size_t field)
{
    const char *path = fields[field].path;
    bool nftables = str_eq(flag_text(p->flags, OPT_PROXY_MODE), "nftables");
    return path[0] == '.' ? str_printf(p->arena, "%s%s", nftables ? "nftables" : "iptables", path)
                          : path;
}

/* A value as a command line spells it. */
static const char *text_of(struct arena *a, const struct val *value)
{
    if (value == NULL || value->type == VAL_STRING) {
        return val_str(value, "");
    }
    if (value->type != VAL_LIST) {
        return kube_json_text(a, value);
    }
    struct bytes text = {0};
    VAL_EACH (item, value) {
        bytes_printf(&text, "%s%s", text_of(a, item), item->next != NULL ? "," : "");
    }
    return str_take_bytes(a, &text);
}

void service_proxy_read_config(struct program *p, struct slice text)
{
    const char *file = flag_text(p->flags, OPT_CONFIG);
    const char *error = NULL;
    const struct val *document = kube_yaml_parse(p->arena, text, &error);
    if (!val_str_is(document, "kind", KIND) || !val_str_is(document, "apiVersion", API_VERSION)) {
        options_fail("%s: %s", file, error != NULL ? error : "expected a " KIND " of " API_VERSION);
    }
    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        const char *value = text_of(p->arena, val_at(document, path_of(p, i)));
        struct err_ctx ec = {{0}};
        size_t index = 0;
        ASSERT(flags_find(p->flags, fields[i].flag->name, &index));
        if (value[0] != '\0' && !option_given(p->flags, fields[i].flag) &&
            flags_set(p->flags, index, value, &ec) != OK) {
            options_fail("%s: %s: %s", file, path_of(p, i), ec.text);
        }
    }
    program_read_gates(p, val_at(document, "featureGates"));
}

struct val *service_proxy_write_config(struct program *p)
{
    struct val *document = val_new_map(p->arena);
    val_set_str(p->arena, document, "apiVersion", API_VERSION);
    val_set_str(p->arena, document, "kind", KIND);
    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        val_set(p->arena, document, path_of(p, i),
                option_value(p->arena, p->flags, flag(p->flags, fields[i].flag)));
    }
    return document;
}

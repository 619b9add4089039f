/* record_flags.c - the flags that go into the record, and those that follow from it. */
#include "controllers/cluster/host/act/datadir.h"
#include "tools/cli/flags.h"
#include "tools/pintle-kube/server.h"

static const struct flag flags[] = {
    {"cluster-domain", 0, FLAG_STRING, WISHES_DOMAIN, "DNS domain of Services"},
    {"endpoint", 0, FLAG_STRING, NULL, "NAME or NAME:PORT by which hosts and users find the API"},
    {"tls-san", 0, FLAG_STRINGS, NULL, "further names and addresses for the API's certificate"},
    {"disable", 0, FLAG_STRINGS, NULL,
     "built-ins to turn off in the whole cluster: " WISHES_FEATURES},
    {"enable", 0, FLAG_STRINGS, NULL, "built-ins to turn on in the whole cluster"},
    {"unset", 0, FLAG_STRINGS, NULL, "flags to take out of the cluster's record, such as tls-san"},
    {"change-cluster", 0, FLAG_BOOL, NULL,
     "let the given ranges, domain and --tls-san replace those of the cluster"},
    {0},
};
const struct option_group record_options = {.flags = flags};

void record_give_defaults(struct program *p, const struct cluster_record *record)
{
    option_default(p->flags, "service-cluster-ip-range", record->service_ranges);
    option_default(p->flags, "cluster-domain", record->domain);
    if (p->host.config.wishes.has_nodes) {
        option_default(p->flags, "cluster-cidr", record->pod_ranges);
    }
}

void record_switch_features(struct program *p, const struct cluster_record *record)
{
    record_give_defaults(p, record);
    program_hold_gates(p, record);
    if (record_has(record, "metrics")) {
        option_default(p->flags, "resource-metrics", "true");
    }
    if (record_has(record, "local-storage")) {
        option_append(p->flags, "controllers", "local-storage");
    }
    if (record_has(record, "load-balancer")) {
        option_append(p->flags, "controllers", "node-load-balancer");
    } else if (p->host.config.wishes.has_nodes &&
               !str_in("node-load-balancer", option_list(p->flags, "controllers"))) {
        option_append(p->flags, "controllers", "node-load-balancer-cleaner");
    }
    if (record_has(record, "kube-dns") && record_has(record, "dns-service")) {
        option_append(p->flags, "controllers", "dns-endpoints");
    }
    if (record_has(record, "kubelet-verification")) {
        option_default(p->flags, "kubelet-certificate-authority",
                       datadir_path(p->arena, &p->host, "pki/kubelet-bundle.crt"));
    }
}

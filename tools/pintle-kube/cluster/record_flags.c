/* record_flags.c - the flags that go into the record, and those that follow from it. */
#include "cluster/host/act/datadir.h"
#include "tools/pintle-kube/server.h"

const struct option_group record_options = {.flags = record_flags};

void record_give_defaults(struct program *p, const struct cluster_record *record)
{
    option_default(p->flags, OPT_SERVICE_CLUSTER_IP_RANGE, record->service_ranges);
    option_default(p->flags, OPT_CLUSTER_DOMAIN, record->domain);
    if (p->host.config.requested.has_nodes) {
        option_default(p->flags, OPT_CLUSTER_CIDR, record->pod_ranges);
    }
}

void record_switch_features(struct program *p, const struct cluster_record *record)
{
    record_give_defaults(p, record);
    program_hold_gates(p, record);
    if (record_has(record, "metrics")) {
        option_default(p->flags, OPT_RESOURCE_METRICS, "true");
    }
    if (record_has(record, "local-storage")) {
        option_append(p->flags, OPT_CONTROLLERS, "local-storage");
    }
    if (record_has(record, "local-storage") && record_has(record, "local-path")) {
        option_append(p->flags, OPT_CONTROLLERS, "local-path-class");
    }
    if (record_has(record, "load-balancer")) {
        option_append(p->flags, OPT_CONTROLLERS, "node-load-balancer");
    } else if (p->host.config.requested.has_nodes &&
               !str_in("node-load-balancer", option_list(p->flags, OPT_CONTROLLERS))) {
        option_append(p->flags, OPT_CONTROLLERS, "node-load-balancer-cleaner");
    }
    if (record_has(record, "kube-dns") && record_has(record, "dns-service")) {
        option_append(p->flags, OPT_CONTROLLERS, "dns-endpoints");
    }
    if (record_has(record, "kubelet-verification")) {
        option_default(p->flags, OPT_KUBELET_CERTIFICATE_AUTHORITY,
                       datadir_path(p->arena, &p->host, "pki/kubelet-bundle.crt"));
    }
}

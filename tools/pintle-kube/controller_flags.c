/* controller_flags.c - the flags that tune the controllers. */
#include "tools/cli/flags.h"
#include "tools/pintle-kube/controller_manager.h"

#define SLICE_ENDPOINTS_MAX 1000 /* the API server refuses a larger EndpointSlice */

static const struct flag flags[] = {
    {"controllers", 0, FLAG_STRINGS, "*",
     "* for the default ones, NAME to add, -NAME to leave out"},
    {"enable-garbage-collector", 0, FLAG_BOOL, "true", "delete objects whose owners are gone"},
    {"terminated-pod-gc-threshold", 0, FLAG_INT, "12500", "ended pods to keep; 0 keeps all"},
    {"cloud-provider", 0, FLAG_STRING, NULL, "empty or external"},

    {"node-monitor-period", 0, FLAG_DURATION, "5s", "time between looks at unhealthy zones"},
    {"node-monitor-grace-period", 0, FLAG_DURATION, "50s", "a node is lost after this silence"},
    {"node-startup-grace-period", 0, FLAG_DURATION, "1m", "the same before its first report"},
    {"node-eviction-rate", 0, FLAG_STRING, "0.1", "nodes emptied a second in each zone"},
    {"secondary-node-eviction-rate", 0, FLAG_STRING, "0.01", "the same in a large unhealthy zone"},
    {"large-cluster-size-threshold", 0, FLAG_INT, "50", "a zone with more nodes is large"},
    {"unhealthy-zone-threshold", 0, FLAG_STRING, "0.55", "unready share of an unhealthy zone"},

    {"allocate-node-cidrs", 0, FLAG_BOOL, NULL, "give each node a part of --cluster-cidr"},
    {"cidr-allocator-type", 0, FLAG_STRING, "RangeAllocator", "the only supported type"},
    {"cluster-cidr", 0, FLAG_STRING, NULL, "addresses of pods: one CIDR for each IP family"},
    {"service-cluster-ip-range", 0, FLAG_STRING, NULL, "addresses that no node gets"},
    {"node-cidr-mask-size", 0, FLAG_INT, NULL, "prefix length of a node's part"},
    {"node-cidr-mask-size-ipv4", 0, FLAG_INT, NULL, "the same for IPv4; 0 stands for 24"},
    {"node-cidr-mask-size-ipv6", 0, FLAG_INT, NULL, "the same for IPv6; 0 stands for 64"},

    {"max-endpoints-per-slice", 0, FLAG_INT, "100", "size of an EndpointSlice"},
    {"mirroring-max-endpoints-per-subset", 0, FLAG_INT, "1000", "further ones are not mirrored"},
    {"enable-dynamic-provisioning", 0, FLAG_BOOL, "true", "ask provisioners for missing volumes"},
    {"enable-hostpath-provisioner", 0, FLAG_BOOL, NULL, "only false is supported"},
    {"disable-force-detach-on-timeout", 0, FLAG_BOOL, NULL, "a lost node keeps mounted volumes"},

    {"horizontal-pod-autoscaler-sync-period", 0, FLAG_DURATION, "15s", "time between readings"},
    {"horizontal-pod-autoscaler-tolerance", 0, FLAG_STRING, "0.1", "deviation that is ignored"},
    {"horizontal-pod-autoscaler-downscale-stabilization", 0, FLAG_DURATION, "5m",
     "the load must be low for so long before pods are removed"},
    {"horizontal-pod-autoscaler-cpu-initialization-period", 0, FLAG_DURATION, "5m",
     "the CPU of a younger pod counts only once the pod is ready"},
    {"horizontal-pod-autoscaler-initial-readiness-delay", 0, FLAG_DURATION, "30s",
     "a pod that is unready since this age was never ready"},

    {"root-ca-file", 0, FLAG_STRING, NULL, "authorities by which pods verify the API server"},
    {"service-account-private-key-file", 0, FLAG_STRING, NULL, "signs the tokens in Secrets"},
    {"legacy-service-account-token-clean-up-period", 0, FLAG_DURATION, "8760h",
     "a generated token is disabled when unused for so long"},
    {"cluster-signing-duration", 0, FLAG_DURATION, "8760h", "longest life of a certificate"},
    {"cluster-signing-cert-file", 0, FLAG_STRING, NULL, "authority that signs approved requests"},
    {"cluster-signing-key-file", 0, FLAG_STRING, NULL, "its key"},
    {"cluster-signing-kube-apiserver-client-cert-file", 0, FLAG_STRING, NULL, "for this signer"},
    {"cluster-signing-kube-apiserver-client-key-file", 0, FLAG_STRING, NULL, "its key"},
    {"cluster-signing-kubelet-client-cert-file", 0, FLAG_STRING, NULL, "for this signer"},
    {"cluster-signing-kubelet-client-key-file", 0, FLAG_STRING, NULL, "its key"},
    {"cluster-signing-kubelet-serving-cert-file", 0, FLAG_STRING, NULL, "for this signer"},
    {"cluster-signing-kubelet-serving-key-file", 0, FLAG_STRING, NULL, "its key"},
    {"cluster-signing-legacy-unknown-cert-file", 0, FLAG_STRING, NULL, "for this signer"},
    {"cluster-signing-legacy-unknown-key-file", 0, FLAG_STRING, NULL, "its key"},
    {0},
};

const struct option_group controller_options = {
    .flags = flags,
    .ignored =
        "attach-detach-reconcile-sync-period cloud-config cluster-name concurrent-cron-job-syncs "
        "concurrent-daemonset-syncs concurrent-deployment-syncs "
        "concurrent-device-taint-eviction-syncs concurrent-endpoint-syncs "
        "concurrent-ephemeralvolume-syncs concurrent-gc-syncs "
        "concurrent-horizontal-pod-autoscaler-syncs concurrent-job-syncs "
        "concurrent-namespace-syncs concurrent-rc-syncs concurrent-replicaset-syncs "
        "concurrent-resource-quota-syncs concurrent-resourceclaim-syncs "
        "concurrent-service-endpoint-syncs concurrent-service-syncs "
        "concurrent-serviceaccount-token-syncs concurrent-statefulset-syncs "
        "concurrent-ttl-after-finished-syncs concurrent-validating-admission-policy-status-syncs "
        "controller-shutdown-timeout controller-start-interval endpoint-updates-batch-period "
        "endpointslice-updates-batch-period external-cloud-volume-plugin flex-volume-plugin-dir "
        "min-resync-period mirroring-concurrent-service-endpoint-syncs "
        "mirroring-endpointslice-updates-batch-period namespace-sync-period "
        "pv-recycler-increment-timeout-nfs pv-recycler-minimum-timeout-hostpath "
        "pv-recycler-minimum-timeout-nfs pv-recycler-timeout-increment-hostpath "
        "pvclaimbinder-sync-period resource-quota-sync-period route-reconciliation-period",
    .ignored_switches =
        "configure-cloud-routes disable-attach-detach-reconcile-sync enable-leader-migration",
    .refused = "leader-migration-config pv-recycler-pod-template-filepath-hostpath "
               "pv-recycler-pod-template-filepath-nfs",
};

void controller_manager_configure(struct program *p, struct controller_settings *settings)
{
    settings->nodes = controller_node_settings(p);
    settings->access = controller_access_settings(p);
    settings->autoscaler = controller_autoscaler_settings(p);
    settings->slice_endpoints_max =
        (size_t)option_number(p->flags, "max-endpoints-per-slice", 1, SLICE_ENDPOINTS_MAX);
    settings->mirrored_endpoints_max = (size_t)option_number(
        p->flags, "mirroring-max-endpoints-per-subset", 1, SLICE_ENDPOINTS_MAX);
    settings->never_provisions = !option_on(p->flags, "enable-dynamic-provisioning");
    settings->never_forces_detach = option_on(p->flags, "disable-force-detach-on-timeout");
    if (option_on(p->flags, "enable-hostpath-provisioner")) {
        options_fail("--enable-hostpath-provisioner is not supported: use an external provisioner");
    }
    settings->ended_pods_max =
        option_number(p->flags, "terminated-pod-gc-threshold", INT32_MIN, INT32_MAX);
    settings->keeps_garbage = !option_on(p->flags, "enable-garbage-collector");
}

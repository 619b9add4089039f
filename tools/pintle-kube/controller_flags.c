/* controller_flags.c - the flags that tune the controllers. */
#include "tools/pintle-kube/controller_manager.h"

#define SLICE_ENDPOINTS_MAX 1000 /* the API server refuses a larger EndpointSlice */

const struct option_group controller_options = {
    .flags = controller_flags,
    .ignored =
        "attach-detach-reconcile-sync-period cloud-config cluster-name concurrent-cron-job-syncs "
        "concurrent-daemonset-syncs concurrent-deployment-syncs "
        "concurrent-device-taint-eviction-syncs concurrent-disruption-syncs "
        "concurrent-endpoint-syncs concurrent-node-lifecycle-syncs node-sync-period "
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
    .ignored_switches = "allow-untagged-cloud configure-cloud-routes "
                        "disable-attach-detach-reconcile-sync enable-leader-migration",
    .refused = "leader-migration-config pv-recycler-pod-template-filepath-hostpath "
               "pv-recycler-pod-template-filepath-nfs",
};

void controller_manager_configure(struct program *p, struct controller_settings *settings)
{
    settings->nodes = controller_node_settings(p);
    settings->access = controller_access_settings(p);
    settings->autoscaler = controller_autoscaler_settings(p);
    settings->slice_endpoints_max =
        (size_t)option_number(p->flags, OPT_MAX_ENDPOINTS_PER_SLICE, 1, SLICE_ENDPOINTS_MAX);
    settings->mirrored_endpoints_max = (size_t)option_number(
        p->flags, OPT_MIRRORING_MAX_ENDPOINTS_PER_SUBSET, 1, SLICE_ENDPOINTS_MAX);
    settings->never_provisions = !option_on(p->flags, OPT_ENABLE_DYNAMIC_PROVISIONING);
    settings->never_forces_detach = option_on(p->flags, OPT_DISABLE_FORCE_DETACH_ON_TIMEOUT);
    if (option_on(p->flags, OPT_ENABLE_HOSTPATH_PROVISIONER)) {
        options_fail("--enable-hostpath-provisioner is not supported: use an external provisioner");
    }
    settings->ended_pods_max =
        option_number(p->flags, OPT_TERMINATED_POD_GC_THRESHOLD, INT32_MIN, INT32_MAX);
    settings->keeps_garbage = !option_on(p->flags, OPT_ENABLE_GARBAGE_COLLECTOR);
}

/* timing.c - see timing.h. A series is made when it is first used. */
#include "node/kubelet/host/timing.h"

#include <ctype.h>

#include "base/metrics.h"

/* The thresholds of alerts, 10 and 60 s, have to be bounds: a quantile is interpolated. */
static const double bounds_s[] = {0.005, 0.025, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 120, 300};

static const struct {
    const char *name, *help;
} families[] = {
    [TIMING_RUNTIME_CALL] = {"kubelet_runtime_operations_duration_seconds", "Calls to the runtime"},
    [TIMING_POD_START] = {"kubelet_pod_start_duration_seconds",
                          "From a pod's arrival to the start of its first container"},
    [TIMING_POD_ACTION] = {"kubelet_pod_worker_duration_seconds",
                           "Actions for pods, without probes and grace periods"},
    [TIMING_RELIST] = {"kubelet_pleg_relist_duration_seconds", "Listings of the whole runtime"},
    [TIMING_RELIST_INTERVAL] = {"kubelet_pleg_relist_interval_seconds",
                                "From one listing of the runtime to the next"},
    [TIMING_CGROUP] = {"kubelet_cgroup_manager_duration_seconds", "Changes of pods' cgroups"},
    [TIMING_VOLUME] = {"storage_operation_duration_seconds", "Attempts to set up a volume"},
};

uint64_t node_timing_begin(void)
{
    return clock_now_ns(clock_real());
}

void node_timing_end(const struct kubelet *k, enum node_timing what, const char *labels,
                     uint64_t began_ns)
{
    histogram_observe_ns(metrics_histogram_of(k->metrics, families[what].name, families[what].help,
                                              labels, bounds_s, ARRAY_LEN(bounds_s)),
                         node_timing_begin() - began_ns);
}

/* The label of ".../RunPodSandbox" is "run_podsandbox". */
static const char *operation_label(struct arena *a, const struct rpc_method *method)
{
    const char *name = strrchr(method->path, '/') + 1;
    struct bytes words = {0};
    for (const char *at = name; *at != '\0'; at++) {
        bool parts = at != name && isupper((unsigned char)*at) && !str_starts(at, "Sandbox");
        bytes_printf(&words, "%s%c", parts ? "_" : "", tolower((unsigned char)*at));
    }
    return str_printf(a, "operation_type=\"%s\"", str_take_bytes(a, &words));
}

static void on_call(void *arg, struct arena *a, const struct rpc_method *method, uint32_t code,
                    uint64_t began_ns)
{
    const struct kubelet *k = arg;
    const char *label = operation_label(a, method);
    node_timing_end(k, TIMING_RUNTIME_CALL, label, began_ns);
    counter_add(metrics_counter(k->metrics, "kubelet_runtime_operations_total",
                                "Calls to the runtime", label),
                1);
    counter_add(metrics_counter(k->metrics, "kubelet_runtime_operations_errors_total",
                                "Calls to the runtime that failed", label),
                code != 0);
}

void node_timing_watch(struct kubelet *k, struct rpc_channel *channel)
{
    rpc_channel_on_call(channel, on_call, k);
}

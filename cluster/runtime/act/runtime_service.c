/* runtime_service.c - see runtime_service.h. */
#include "cluster/runtime/act/runtime_service.h"

#include "base/files.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/service.h"
#include "cluster/runtime/act/registries.h"
#include "cluster/up/act/flags_file.h"

static const char *run_own_unit(struct arena *a, const struct host *host)
{
    const char *error = runtime_is_outdated(a, host)
                            ? service_run(a, host, STRINGS("systemctl", "restart", RUNTIME_UNIT))
                            : NULL;
    return error != NULL
               ? error
               : service_run(a, host, STRINGS("systemctl", "enable", "--now", RUNTIME_UNIT));
}

/* The runtime according to the flags that are saved in the data directory, which need not be those
 * of this `up`. */
static struct host_runtime kept_runtime(struct arena *a, const struct host *host)
{
    struct host kept = *host;
    kept.config.runs_node = false;
    return runtime_of_host(a, &kept);
}

const char *runtime_check(struct arena *a, const struct host *host, bool changes_node)
{
    if (!host->config.runs_node) {
        return NULL;
    }
    const struct host_runtime runtime = runtime_of_host(a, host);
    if (runtime.error != NULL || runtime.kind != RUNTIME_OWN) {
        return runtime.error;
    }
    const struct system_runtime system =
        changes_node ? runtime_inspect_system(a, NULL) : (struct system_runtime){0};
    if (system.holds_pods && !system.answers && !runtime_holds_pods(a, RUNTIME_ROOT)) {
        return "the system's containerd is stopped, but its pods may still run. Start it, so that "
               "no pod runs twice: systemctl start containerd";
    }
    /* Refuse to start beside the pods of another kubelet. The node would not find them in its own
     * runtime, and would remove their cgroups and volumes. */
    const char *folder =
        changes_node && runtime.is_new && !system.holds_pods && !runtime_holds_pods(a, RUNTIME_ROOT)
            ? runtime_pods_in_the_way(a, host)
            : NULL;
    if (folder != NULL) {
        return str_printf(a,
                          "%s has the pods of another kubelet, such as that of k3s. Remove them "
                          "first, or add --node-flag=--take-over-pods, which kills them and "
                          "deletes their emptyDir volumes",
                          folder);
    }
    const char *error = runtime_take_over(a, host, true);
    return error != NULL ? error : runtime_check_drop_ins(a, host);
}

bool runtime_moves_pods(struct arena *a, const struct host *host)
{
    return host->config.runs_node && datadir_has(a, host, DATADIR_HOST) &&
           !runtime_of_host(a, host).is_new &&
           (runtime_of_host(a, host).kind == RUNTIME_OWN) !=
               (kept_runtime(a, host).kind == RUNTIME_OWN);
}

const char *runtime_plan_line(struct arena *a, const struct host *host, bool by_service)
{
    if (!host->config.runs_node) {
        return NULL;
    }
    const struct host_runtime runtime = runtime_of_host(a, host);
    bool is_first = !datadir_has(a, host, DATADIR_HOST);
    if (is_first || (runtime.is_new && runtime.kind != RUNTIME_NAMED) ||
        !str_eq(runtime.socket, kept_runtime(a, host).socket)) {
        return str_printf(a, "run pods with %s, because %s",
                          runtime.kind == RUNTIME_OWN ? "Pintle's own containerd"
                          : runtime.kind == RUNTIME_SYSTEM
                              ? "the system's containerd"
                              : str_printf(a, "the runtime at %s", runtime.socket),
                          runtime.reason);
    }
    if (runtime.kind != RUNTIME_OWN || !by_service) {
        return NULL;
    }
    return runtime_listener(RUNTIME_SOCKET) < 0 ? "start Pintle's containerd"
           : runtime_is_outdated(a, host)       ? "restart Pintle's containerd; pods keep running"
                                                : NULL;
}

/* Turns shared shims on for a new runtime. One that has already served a data directory keeps its
 * setting. Call this before runtime_take_over: after an `up` that was interrupted between the two
 * in the other order, the runtime would no longer look new. */
static const char *mark_shared_shims(struct arena *a)
{
    if (files_exist(RUNTIME_ROOT "/" RUNTIME_CLAIM)) {
        return NULL;
    }
    const char *error = file_make_dirs(a, RUNTIME_ROOT "/" RUNTIME_OPT_PLUGIN, 0711);
    return error != NULL ? error : private_file_write(a, RUNTIME_SHARED_SHIMS, slice_str(""));
}

const char *runtime_prepare(struct arena *a, const struct host *host, bool by_service)
{
    if (!host->config.runs_node) {
        return NULL;
    }
    const struct host_runtime runtime = runtime_of_host(a, host);
    if (runtime.error != NULL) {
        return runtime.error;
    }
    bool is_own = runtime.kind == RUNTIME_OWN;
    const char *error = is_own && runtime.is_new ? mark_shared_shims(a) : NULL;
    error = error == NULL && is_own ? runtime_take_over(a, host, false) : error;
    if (error == NULL && runtime.is_new) {
        error = runtime_keep(a, host, runtime.kind == RUNTIME_NAMED ? RUNTIME_NONE : runtime.kind);
    }
    if (error == NULL && runtime.is_new && !by_service) {
        log_info(host->log, "chose the container runtime", F_STR("socket", runtime.socket),
                 F_STR("reason", runtime.reason));
    }
    if (error != NULL || !is_own || !by_service) {
        return error;
    }
    error = run_own_unit(a, host);
    return error == NULL
               ? NULL
               : str_printf(a,
                            "Pintle's containerd has not started; see `journalctl -eu " RUNTIME_UNIT
                            "`: %s",
                            error);
}

const char *runtime_follow_cluster(struct arena *a, const struct host *host)
{
    const char *error = NULL;
    bool is_stale = runtime_is_claimed(a, host, &error) && runtime_listener(RUNTIME_SOCKET) >= 0 &&
                    registries_need_restart(a, host->config.data_dir);
    return is_stale ? service_run(a, host, STRINGS("systemctl", "restart", RUNTIME_UNIT)) : error;
}

/* A runtime that still has pods is left alone. The node has not removed them, so they may belong to
 * another cluster. */
void runtime_conclude(struct arena *a, const struct host *host)
{
    const char *error = NULL;
    bool is_claimed = runtime_is_claimed(a, host, &error);
    if (is_claimed && runtime_holds_pods(a, RUNTIME_ROOT)) {
        return;
    }
    if (!datadir_has(a, host, DATADIR_HOST)) {
        error = runtime_remove(a, host);
    } else if (is_claimed) {
        struct val *flags = NULL;
        const struct host_runtime kept = kept_runtime(a, host);
        error = str_or(flags_file_load(a, host, &flags), kept.error);
        if (error == NULL && (!val_bool_or(flags, "node", true) || kept.kind != RUNTIME_OWN)) {
            error = runtime_stop(a, host);
        }
    }
    if (error != NULL) {
        log_warn(host->log, "cannot remove Pintle's containerd", F_STR("error", error));
    }
}

const char *runtime_stop(struct arena *a, const struct host *host)
{
    const char *error = NULL;
    if (!runtime_is_claimed(a, host, &error)) {
        return error;
    }
    error = service_disable_unit(a, host, RUNTIME_UNIT);
    return error != NULL ? error : runtime_end_processes(host->task);
}

const char *runtime_remove(struct arena *a, const struct host *host)
{
    const char *error = runtime_stop(a, host);
    if (error == NULL && runtime_is_claimed(a, host, &error)) {
        error = runtime_erase(a);
    }
    return error != NULL ? error : datadir_remove(a, host, RUNTIME_FILE);
}

/* runtime_node.c - see runtime_service.h. */
#include <sys/wait.h>
#include <unistd.h>

#include "api/task/child.h"
#include "api/task/periodic.h"
#include "base/files.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/service.h"
#include "cluster/runtime/act/pause.h"
#include "cluster/runtime/act/runtime_repair.h"
#include "cluster/runtime/act/runtime_service.h"
#include "cluster/runtime/toml.h"
#include "node/kubelet/run/runtime_care.h"

#define LOOK_MS 1000u
/* Dead shim sockets are removed only once for this many new sandboxes, because testing the sockets
 * wakes every shim. */
#define SANDBOXES_PER_SWEEP 32u

struct runtime_node {
    struct runtime_care care;
    const struct host *host;
    const char *socket;
    struct task_lock *locks; /* so that only one task imports the pause image at a time */
    uint64_t n_sandboxes;
    struct periodic keeper;
    pid_t child; /* 0: none */
};

const char *runtime_node_default(struct arena *a, const struct host *host, const char *flag,
                                 struct val *config)
{
    const char *error = NULL;
    enum runtime_kind kind = flag != NULL ? runtime_kind_of(flag) : runtime_kept(a, host, &error);
    if (kind == RUNTIME_OWN) {
        val_set_str(a, config, "containerRuntimeEndpoint", "unix://" RUNTIME_SOCKET);
    }
    return flag != NULL && kind == RUNTIME_NONE ? "--runtime must be own or system" : error;
}

/* Without systemd, starts Pintle's containerd as a child whenever nothing listens at its socket. If
 * another init system runs it, it already listens, and is left alone. */
static uint64_t keep_running(void *arg, struct task *task, struct arena *a)
{
    (void)task;
    struct runtime_node *n = arg;
    int status = 0;
    if (n->child != 0 && waitpid(n->child, &status, WNOHANG) != 0) {
        log_warn(n->host->log, "Pintle's containerd has ended", F_INT("wait-status", status));
        n->child = 0;
    }
    if (n->child != 0 || runtime_listener(RUNTIME_SOCKET) >= 0) {
        return LOOK_MS;
    }
    char room[PATH_MAX];
    int error =
        task_spawn(task_own_program(room),
                   STRINGS("pintle-kube", "runtime", str_printf(a, "--end-with=%d", getpid()),
                           str_printf(a, "--data-dir=%s", n->host->config.data_dir)),
                   -1, -1, &n->child);
    if (error != 0) {
        log_warn(n->host->log, "cannot start Pintle's containerd", F_STR("error", strerror(error)));
        n->child = 0;
    }
    return LOOK_MS;
}

static const char *prepare_sandbox(struct runtime_care *care, struct task *task, struct arena *a)
{
    struct runtime_node *n = CONTAINER_OF(care, struct runtime_node, care);
    struct task_lock lock;
    task_lock_acquire(&n->locks, &lock, task, "");
    if (n->n_sandboxes++ % SANDBOXES_PER_SWEEP == 0) {
        runtime_drop_dead_sockets(a);
    }
    runtime_pin_sockets(a);
    const char *error = *n->host->stopping ? "the node is stopping" : runtime_link_plugins(a);
    error = error != NULL ? error : pause_ensure(a, task, n->socket);
    task_lock_release(&n->locks, &lock);
    return error;
}

static bool repair_sandbox(struct runtime_care *care, struct task *task, struct arena *a,
                           const char *error)
{
    struct runtime_node *n = CONTAINER_OF(care, struct runtime_node, care);
    struct task_lock lock;
    task_lock_acquire(&n->locks, &lock, task, "");
    const char *name = *n->host->stopping ? NULL : pause_stand_in(a, task, n->socket, error);
    task_lock_release(&n->locks, &lock);
    if (name != NULL) {
        log_info(n->host->log, "the built-in sandbox image stands in for one that cannot be pulled",
                 F_STR("image", name), F_STR("error", error));
    }
    return name != NULL;
}

static bool pull_has_stalled(struct runtime_care *care, struct arena *a, uint64_t age_ms)
{
    const struct runtime_node *n = CONTAINER_OF(care, struct runtime_node, care);
    struct val *config = val_new_map(a);
    const char *error = NULL;
    if (str_eq(n->socket, RUNTIME_SOCKET)) {
        /* Pintle wrote the file, so it parses. */
        (void)!toml_merge(a, config, file_read(a, RUNTIME_CONFIG, &error));
    }
    uint64_t limit_ms = runtime_config_stall_ms(a, config);
    return error == NULL && limit_ms > 0 && age_ms >= limit_ms &&
           runtime_silence_ms(a, runtime_listener(n->socket)) >= limit_ms;
}

/* A failure is only logged. The kubelet waits for a runtime that does not start, and reports
 * that. */
static void start_unit(struct arena *a, const struct host *host, const char *unit)
{
    const char *error = service_run(a, host, STRINGS("systemctl", "start", "--no-block", unit));
    if (error != NULL) {
        log_warn(host->log, "cannot start the runtime", F_STR("unit", unit), F_STR("error", error));
    }
}

/* `up` writes RUNTIME_FILE before it starts a node. So the node of a joined host without that file
 * is older than the file, and has always used the system's containerd. This saves that choice. */
static const char *migrate_choice(struct arena *a, const struct host *host)
{
    const char *error = NULL;
    bool lacks_file =
        datadir_find(a, host, DATADIR_HOST, &error) && !datadir_find(a, host, RUNTIME_FILE, &error);
    return lacks_file && error == NULL ? runtime_keep(a, host, RUNTIME_SYSTEM) : error;
}

const char *runtime_node_start(const struct host *host, struct node_config *settings)
{
    struct arena *a = host->arena;
    struct runtime_node *n = xarena_calloc(a, 1, sizeof(*n));
    n->host = host;
    n->socket = runtime_socket_of(val_str(settings->config, "containerRuntimeEndpoint"));
    settings->runtime_care = &n->care;
    bool is_own = str_eq(n->socket, RUNTIME_SOCKET);
    bool by_units = service_is_installed(a, host);
    const char *error = migrate_choice(a, host);
    error = error == NULL && is_own ? runtime_take_over(a, host, false) : error;
    bool leaves_own =
        !is_own && runtime_is_claimed(a, host, &error) && runtime_holds_pods(a, RUNTIME_ROOT);
    if (error != NULL) {
        return error;
    }
    if (is_own) {
        const struct system_runtime system = runtime_inspect_system(a, NULL);
        n->care.other =
            system.holds_pods && system.answers ? "unix://" RUNTIME_SYSTEM_SOCKET : NULL;
        n->care.prepare_sandbox = prepare_sandbox;
        n->care.link_plugins = runtime_link_plugins;
    } else {
        n->care.other = leaves_own ? "unix://" RUNTIME_SOCKET : NULL;
    }
    n->care.repair_sandbox = repair_sandbox;
    n->care.tidy_sandbox = runtime_drop_torn_results;
    n->care.pull_has_stalled = pull_has_stalled;
    if (by_units && datadir_has(a, host, DATADIR_HOST) &&
        str_eq(n->socket, RUNTIME_SYSTEM_SOCKET)) {
        start_unit(a, host, RUNTIME_SYSTEM_UNIT);
    }
    if ((is_own || leaves_own) && by_units) {
        start_unit(a, host, RUNTIME_UNIT);
    } else if (is_own || leaves_own) {
        periodic_start(&n->keeper, host->tasks, keep_running, n);
    }
    return NULL;
}

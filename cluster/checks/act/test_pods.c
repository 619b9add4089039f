/* test_pods.c - see smoke_test.h. */
#include <fcntl.h>
#include <inttypes.h>

#include "api/kube/object/json.h"
#include "cluster/checks/act/smoke_test.h"
#include "node/kubelet/pod/config.h"
#include "node/kubelet/run/runtime_care.h"

#define NAME "pintle-check"
#define START_MS 120000u /* the runtime may have to pull its pause image */
/* How long calls may still take after a stop, before they are canceled. The wait is worth it
 * because the runtime may go on with a canceled start. */
#define GRACE_MS 5000u
#define REMOVALS_MAX 8u /* concurrent removals; further test pods wait for the next round */
/* While its CNI plugin fails, a runtime keeps each sandbox that has failed to start, and cannot
 * remove it. With this many stuck, no more are started. A test pod in the host's network needs no
 * plugin, so for it the limit is REMOVALS_MAX. */
#define STUCK_MAX (REMOVALS_MAX - SANDBOXES_MAX)

struct crew {
    const struct sandbox_maker *maker;
    size_t n_running;
    bool done, canceled;
};

struct job {
    struct crew *crew;
    void (*run)(struct job *job);
    struct task *task; /* NULL when it has ended */
    struct val *request;
    struct sandbox *sandbox;
    const char *error;
};

static struct val *call(struct job *job, const struct rpc_method *method, const struct val *request,
                        uint64_t timeout_ms)
{
    const struct sandbox_maker *maker = job->crew->maker;
    const struct rpc_result result = rpc_call_with(
        maker->runtime, job->task, maker->arena, method, request,
        (struct rpc_options){.timeout_ms = timeout_ms, .cancel = &job->crew->canceled});
    job->error = str_or(job->error, result.description);
    return result.reply;
}

static void run_job(struct task *task, void *arg)
{
    (void)task;
    struct job *job = arg;
    job->run(job);
    job->task = NULL;
    job->crew->done = --job->crew->n_running == 0;
    task_wake(job->crew->maker->task);
}

/* Runs the jobs concurrently, waits for all of them, and returns the first error. */
static const char *side_by_side(const struct sandbox_maker *maker, struct job *jobs, size_t n)
{
    struct crew crew = {.maker = maker, .n_running = n, .done = n == 0};
    for (size_t i = 0; i < n; i++) {
        jobs[i].crew = &crew;
        jobs[i].task = task_start(maker->kubelet->tasks, run_job, &jobs[i]);
    }
    task_await_either(maker->task, &crew.done, maker->stopping, UINT64_MAX);
    crew.canceled = !task_await_for(maker->task, &crew.done, GRACE_MS);
    for (size_t i = 0; i < n; i++) {
        if (jobs[i].task != NULL) {
            task_wake(jobs[i].task);
        }
    }
    task_await(maker->task, &crew.done);
    const char *error = NULL;
    for (size_t i = 0; i < n; i++) {
        error = str_or(error, jobs[i].error);
        jobs[i].crew = NULL;
    }
    return error;
}

static struct val *request_for(struct arena *a, const char *id)
{
    struct val *request = val_new_map(a);
    val_set_str(a, request, "pod_sandbox_id", id);
    return request;
}

/* Opens a sandbox's network namespace. Returns -1 for a runtime other than runc's shim, because one
 * such as Kata or gVisor takes the addresses out of that namespace. The sandbox's pid may be from
 * another PID namespace, so it is used only if that process is in the sandbox's cgroup. */
static int open_network(struct arena *a, const struct cri_item *item, const struct val *status)
{
    const struct val *info = kube_json_parse(a, val_slice(status, "info.info"), NULL);
    const char *type = val_str(info, "runtimeType");
    if (type[0] != '\0' && strstr(type, ".runc.") == NULL) {
        return -1;
    }
    const char *process = str_printf(a, "/proc/%" PRId64, item->pid);
    const char *path =
        strstr(file_read_kernel(a, str_printf(a, "/proc/%" PRId64 "/cgroup", item->pid)),
               item->id) != NULL
            ? path_join(a, process, "ns/net")
            : val_str(val_find(val_at(info, "runtimeSpec.linux.namespaces"), "type", "network"),
                      "path");
    return open(path, O_RDONLY | O_CLOEXEC);
}

static void start(struct job *job)
{
    struct arena *a = job->crew->maker->arena;
    struct kubelet *k = job->crew->maker->kubelet;
    job->error = runtime_care_prepare_sandbox(k, job->task, a);
    if (job->error != NULL) {
        return;
    }
    const struct val *started = call(job, &cri_run_pod_sandbox, job->request, START_MS);
    if (job->error != NULL && !job->crew->canceled &&
        runtime_care_repair_sandbox(k, job->task, a, job->error)) {
        job->error = NULL;
        started = call(job, &cri_run_pod_sandbox, job->request, START_MS);
    }
    if (started == NULL) {
        return;
    }
    struct val *request = request_for(a, val_str(started, "pod_sandbox_id"));
    val_set_bool(a, request, "verbose", true);
    const struct val *status = call(job, &cri_pod_sandbox_status, request, 0);
    const struct cri_item *item = cri_item_of(a, status, "");
    if (item == NULL || item->state != CRI_RUNNING) {
        job->error = str_or(job->error, "its pause process has ended at once");
        return;
    }
    *job->sandbox = (struct sandbox){item->ips, open_network(a, item, status)};
}

/* Each test pod gets a new UID, and so a new name in the runtime. The runtime keeps a name reserved
 * while it is still undoing a failed start. */
static struct val *start_request(const struct sandbox_maker *maker, bool on_host_network,
                                 size_t number)
{
    struct arena *a = maker->arena;
    struct val *pod = val_new_map(a);
    val_set_bool(a, pod, "spec.hostNetwork", on_host_network);
    struct val *request = val_new_map(a);
    struct val *config = val_add(request, "config", val_new_map(a));
    val_set_str(a, config, "metadata.name", NAME);
    val_set_str(a, config, "metadata.namespace", "kube-system");
    val_set_str(a, config, "metadata.uid",
                str_printf(a, "check-%" PRId64 "-%zu", kubelet_now_us(), number));
    val_add_nonempty(a, config, "hostname", on_host_network ? "" : NAME);
    /* Without any DNS server here, the runtime would need the host's resolv.conf. */
    val_append_str(a, config, "dns_config.servers", "127.0.0.1");
    val_put(a, val_ensure(a, config, "labels", VAL_MAP), SANDBOXES_LABEL, val_new_str(a, "true"));
    val_set_str(a, config, "linux.cgroup_parent", cgroups_of_all_pods(maker->kubelet, a));
    val_set(a, config, "linux.security_context", pod_sandbox_security(a, pod));
    return request;
}

static void stop_and_remove(struct job *job)
{
    (void)call(job, &cri_stop_pod_sandbox, job->request, 0); /* any error is recorded in the job */
    (void)call(job, &cri_remove_pod_sandbox, job->request, 0);
}

static void list(struct job *job)
{
    job->request = call(job, &cri_list_pod_sandbox, job->request, 0);
}

static const char *remove_all(const struct sandbox_maker *maker, size_t *n_stuck)
{
    struct arena *a = maker->arena;
    struct job listing = {.run = list, .request = val_new_map(a)};
    val_put(a, val_ensure(a, listing.request, "filter.label_selector", VAL_MAP), SANDBOXES_LABEL,
            val_new_str(a, "true"));
    const char *error = side_by_side(maker, &listing, 1);
    struct job jobs[REMOVALS_MAX];
    size_t n = 0;
    LINKED_EACH (item, cri_items_of(a, listing.request)) {
        /* A pod's labels are copied to its sandbox, so a user could set ours on a real pod. Never
         * remove such a sandbox. */
        if (n < REMOVALS_MAX && item->labels.pod_uid[0] == '\0' && str_eq(item->name, NAME)) {
            jobs[n++] = (struct job){.run = stop_and_remove, .request = request_for(a, item->id)};
        }
    }
    error = error != NULL ? error : side_by_side(maker, jobs, n);
    for (size_t i = 0; i < n; i++) {
        *n_stuck += jobs[i].error != NULL;
    }
    return error;
}

const char *sandboxes_remove(const struct sandbox_maker *maker)
{
    return remove_all(maker, &(size_t){0});
}

const char *sandboxes_start(const struct sandbox_maker *maker, bool on_host_network,
                            struct sandbox *sandboxes, size_t n)
{
    ASSERT(n <= SANDBOXES_MAX);
    struct job jobs[SANDBOXES_MAX];
    for (size_t i = 0; i < n; i++) {
        sandboxes[i] = (struct sandbox){.network = -1};
        jobs[i] = (struct job){.run = start,
                               .request = start_request(maker, on_host_network, i),
                               .sandbox = &sandboxes[i]};
    }
    size_t n_stuck = 0;
    const char *error = remove_all(maker, &n_stuck);
    return n_stuck >= (on_host_network ? REMOVALS_MAX : STUCK_MAX)
               ? str_printf(maker->arena, "earlier ones cannot be removed: %s", error)
               : side_by_side(maker, jobs, n);
}

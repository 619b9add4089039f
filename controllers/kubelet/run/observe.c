/* observe.c - reads one pod's sandboxes and containers from the runtime.
 *
 * Two lists give IDs and states. Only an entry that has changed costs a further call. */
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "api/kube/object/scan.h"
#include "controllers/kubelet/run/record.h"
#include "controllers/kubelet/serve/log_reader.h"

#define RETRY_FIRST_MS 50u
#define RETRY_MAX_MS 2000u
#define MESSAGE_BYTES_MAX 4096u /* of a termination message; its end is kept */
#define POD_MESSAGES_BYTES_MAX 12288u
#define LOG_LINES_MAX 80u /* of a message that comes from the log */
#define LOG_BYTES_MAX 2048u

struct item_kind {
    const char *name; /* in machine.seen */
    const struct rpc_method *list, *status;
    const char *items_field, *id_field, *live_state;
};

static const struct item_kind sandboxes = {
    "sandboxes", &cri_list_pod_sandbox, &cri_pod_sandbox_status,
    "items",     "pod_sandbox_id",      "SANDBOX_READY"};
static const struct item_kind containers = {"containers",          &cri_list_containers,
                                            &cri_container_status, "containers",
                                            "container_id",        "CONTAINER_RUNNING"};

static const char *file_tail(struct arena *a, const char *path, size_t bytes_max)
{
    char *text = xarena_calloc(a, bytes_max + 1, 1);
    int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) {
        return "";
    }
    struct stat about;
    bool read = fstat(fd, &about) == 0 && S_ISREG(about.st_mode) &&
                pread(fd, text, bytes_max, MAX(0, about.st_size - (off_t)bytes_max)) >= 0;
    close(fd);
    return read ? text : "";
}

static void add_termination_message(struct arena *a, const struct val *pod, struct val *status)
{
    const struct val *container = pod_container_named(pod, val_str(status, "metadata.name"));
    VAL_EACH (mount, val_get(status, "mounts")) { /* the kubelet's own mount is the last */
        if (val_str_is(mount, "container_path", val_str(container, "terminationMessagePath"))) {
            val_set_str(a, status, "message_path", val_str(mount, "host_path"));
        }
    }
    const char *text = file_tail(a, val_str(status, "message_path"), MESSAGE_BYTES_MAX);
    if (text[0] == '\0' && val_int(status, "exit_code") != 0 &&
        val_str_is(container, "terminationMessagePolicy", "FallbackToLogsOnError")) {
        text = container_log_tail(a, val_str(status, "log_path"), LOG_LINES_MAX, LOG_BYTES_MAX);
    }
    const char *own = val_str(status, "message");
    struct slice message = slice_str(
        str_printf(a, "%s%s%s", own, own[0] != '\0' && text[0] != '\0' ? ": " : "", text));
    size_t n = val_count(pod, "spec.containers") + val_count(pod, "spec.initContainers");
    message.len = MIN(message.len, POD_MESSAGES_BYTES_MAX / MAX(n, 1));
    val_set(a, status, "message", val_new_slice(a, message));
}

/* The status of a reply with what the kubelet adds, and without what it never reads again. */
static struct val *digest(const struct pod_record *r, struct arena *a, const struct val *item,
                          struct val *reply)
{
    struct val *status = val_remove(reply, "status");
    val_carry(a, status, item, "pod_sandbox_id");
    val_set(a, status, "pid",
            kube_json_parse(a, kube_scan_path(val_slice(reply, "info.info"), "pid"), NULL));
    if (val_str_is(status, "state", "CONTAINER_EXITED")) {
        add_termination_message(a, r->machine.pod, status);
    }
    VAL_EACH (annotation, val_get(status, "annotations")) {
        if (!str_eq(annotation->key, POD_CONTAINER_HASH)) {
            val_detach(val_get(status, "annotations"), annotation);
        }
    }
    val_remove(status, "mounts");
    val_remove(status, "resources");
    val_remove(status, "linux");
    return status;
}

/* The attempt comes first because the clock may have been set back. */
static int newest_first(const struct val *x, const struct val *y)
{
    const char *path = val_int(x, "metadata.attempt") != val_int(y, "metadata.attempt")
                           ? "metadata.attempt"
                           : "created_at";
    return (val_int(x, path) < val_int(y, path)) - (val_int(x, path) > val_int(y, path));
}

static bool read_items(struct pod_record *r, struct task *task, struct arena *a,
                       const struct item_kind *kind, struct val *seen)
{
    struct rpc_channel *runtime = r->pods->k->runtime;
    struct val *filter = val_new_map(a);
    val_add_nonempty(a, val_ensure(a, filter, "filter.label_selector", VAL_MAP), CRI_LABEL_POD_UID,
                     r->uid);
    struct rpc_result listed = rpc_call(runtime, task, a, kind->list, filter);
    struct val *out = val_add(seen, kind->name, val_new_list(a));
    VAL_EACH (item, val_get(listed.reply, kind->items_field)) {
        const struct val *known =
            val_find(val_get(r->machine.seen, kind->name), "id", val_str(item, "id"));
        if (known != NULL && val_str_is(known, "state", val_str(item, "state"))) {
            val_push(out, val_copy(a, known));
            continue;
        }
        struct val *request = val_new_map(a);
        val_set_str(a, request, kind->id_field, val_str(item, "id"));
        val_set_bool(a, request, "verbose",
                     val_str_is(item, "state", kind->live_state)); /* the PID */
        struct rpc_result result = rpc_call(runtime, task, a, kind->status, request);
        if (result.code != 0) { /* the details need a living shim */
            val_remove(request, "verbose");
            result = rpc_call(runtime, task, a, kind->status, request);
        }
        if (val_has(result.reply, "status")) {
            val_push(out, digest(r, a, item, result.reply));
        } else if (result.code != RPC_NOT_FOUND) {
            return false;
        }
    }
    val_sort(out, newest_first);
    return listed.code == 0;
}

uint64_t pod_item_print(const struct val *item)
{
    return val_hash(val_get(item, "id")) * (val_hash(val_get(item, "state")) | 1);
}

static bool observe_once(struct pod_record *r, struct task *task)
{
    struct arena *a = xarena_create(0);
    uint64_t look = ++r->n_looks;
    struct val *seen = val_new_map(a);
    bool complete =
        read_items(r, task, a, &sandboxes, seen) && read_items(r, task, a, &containers, seen);
    if (complete && look > r->stored_look) {
        r->stored_look = look;
        r->fingerprint = 0;
        VAL_EACH (list, seen) {
            VAL_EACH (item, list) {
                r->fingerprint += pod_item_print(item);
            }
        }
        pod_machine_see(&r->machine, seen);
        pod_exits_update(r, a);
        pod_record_wake(r);
    }
    arena_destroy(&a);
    return complete;
}

void pod_observe(struct pod_record *r, struct task *task)
{
    uint64_t pause_ms = 0;
    while (!r->pods->stopping && !observe_once(r, task)) {
        task_sleep(task, node_back_off(&pause_ms, RETRY_FIRST_MS, RETRY_MAX_MS));
    }
}

static void look(struct task *task, void *arg)
{
    struct pod_record *r = arg;
    while (r->look_again) {
        r->look_again = false;
        pod_observe(r, task);
    }
    r->looking = false;
    r->n_users--;
    pod_record_wake(r);
}

static void on_look_timer(struct loop *loop, struct loop_timer *timer)
{
    (void)loop;
    struct pod_record *r = CONTAINER_OF(timer, struct pod_record, look_timer);
    r->look_again = true;
    if (!r->looking && !r->pods->stopping) {
        r->looking = true;
        r->n_users++;
        task_start(r->pods->k->tasks, look, r);
    }
}

void pod_observe_after(struct pod_record *r, uint64_t delay_ms)
{
    r->look_timer.fire = on_look_timer;
    loop_timer_set(r->pods->k->loop, &r->look_timer, loop_now_ms(r->pods->k->loop) + delay_ms);
}

/* observe.c - reads one pod's sandboxes and containers from the runtime.
 *
 * Two lists give IDs and states. Only an entry that has changed costs a further call. */
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hash.h"
#include "node/kubelet/network/host_ports.h"
#include "node/kubelet/run/record.h"
#include "node/kubelet/serve/log_reader.h"

#define RETRY_FIRST_MS 50u
#define RETRY_MAX_MS 2000u
#define MESSAGE_BYTES_MAX 4096u /* of a termination message; its end is kept */
#define POD_MESSAGES_BYTES_MAX 12288u
#define LOG_LINES_MAX 80u /* of a message that comes from the log */
#define LOG_BYTES_MAX 2048u
#define SEEN_FIRST_BYTES 1536u /* a sandbox and a container fit */

struct item_kind {
    const struct rpc_method *list, *status;
    const char *id_field;
};

static const struct item_kind sandboxes = {&cri_list_pod_sandbox, &cri_pod_sandbox_status,
                                           "pod_sandbox_id"};
static const struct item_kind containers = {&cri_list_containers, &cri_container_status,
                                            "container_id"};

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

static void add_termination_message(struct arena *a, const struct val *pod, struct cri_item *run)
{
    const char *text = file_tail(a, run->message_path, MESSAGE_BYTES_MAX);
    if (text[0] == '\0' && run->exit_code != 0 &&
        val_str_is(pod_container_named(pod, run->name), "terminationMessagePolicy",
                   "FallbackToLogsOnError")) {
        text = container_log_tail(a, run->log_path, LOG_LINES_MAX, LOG_BYTES_MAX);
    }
    const char *own = run->message;
    struct slice message = slice_str(
        str_printf(a, "%s%s%s", own, own[0] != '\0' && text[0] != '\0' ? ": " : "", text));
    size_t n = val_count(pod, "spec.containers") + val_count(pod, "spec.initContainers");
    message.len = MIN(message.len, POD_MESSAGES_BYTES_MAX / MAX(n, 1));
    run->message = str_of_slice(a, message);
}

/* Ask for the status of a listed item. *out stays NULL if that is gone. */
static bool read_status(struct pod_record *r, struct task *task, struct arena *a,
                        const struct item_kind *kind, const struct cri_item *listed,
                        struct cri_item **out)
{
    struct val *request = val_new_map(a);
    val_set_str(a, request, kind->id_field, listed->id);
    val_set_bool(a, request, "verbose", listed->state == CRI_RUNNING); /* the PID */
    struct rpc_result result = rpc_call(r->pods->k->runtime, task, a, kind->status, request);
    if (result.code != 0) { /* the details need a living shim */
        val_remove(request, "verbose");
        result = rpc_call(r->pods->k->runtime, task, a, kind->status, request);
    }
    const struct val *container = pod_container_named(r->machine.pod, listed->name);
    const char *path = val_str(container, "terminationMessagePath");
    *out = cri_item_of(a, result.reply, path[0] == '/' ? path : path_join(a, "", path));
    if (*out == NULL) {
        return result.code == RPC_NOT_FOUND;
    }
    (*out)->sandbox_id = listed->sandbox_id;
    if (kind == &containers && (*out)->state == CRI_EXITED) {
        add_termination_message(a, r->machine.pod, *out);
    }
    return true;
}

/* The attempt comes first because the clock may have been set back. */
static bool is_newer(const struct cri_item *x, const struct cri_item *y)
{
    return x->attempt != y->attempt ? x->attempt > y->attempt : x->created_ns > y->created_ns;
}

/* `*known` may be replaced whenever the task suspends. */
static bool read_items(struct pod_record *r, struct task *task, struct arena *a,
                       const struct item_kind *kind, const struct cri_item *const *known,
                       struct cri_item **out)
{
    struct val *filter = val_new_map(a);
    val_add_nonempty(a, val_ensure(a, filter, "filter.label_selector", VAL_MAP), CRI_LABEL_POD_UID,
                     r->uid);
    struct rpc_result listing = rpc_call(r->pods->k->runtime, task, a, kind->list, filter);
    LINKED_EACH (listed, cri_items_of(a, listing.reply)) {
        const struct cri_item *old = cri_with_id(*known, listed->id);
        struct cri_item *item = cri_is(old, listed->state) ? cri_item_copy(a, old) : NULL;
        if (item == NULL && !read_status(r, task, a, kind, listed, &item)) {
            return false;
        }
        if (item != NULL) {
            struct cri_item **place = out;
            while (*place != NULL && !is_newer(item, *place)) {
                place = &(*place)->next;
            }
            item->next = *place;
            *place = item;
        }
    }
    return listing.code == 0;
}

uint64_t pod_item_print(const struct cri_item *item)
{
    return hash64(item->id, strlen(item->id)) * (2 * (uint64_t)item->state + 1);
}

static const struct cri_item *keep(struct pod_record *r, const struct cri_item *items)
{
    LINKED_EACH (item, items) {
        r->fingerprint += pod_item_print(item);
    }
    return cri_items_copy(r->seen_arena, items);
}

static bool observe_once(struct pod_record *r, struct task *task)
{
    struct arena *a = xarena_create(0);
    uint64_t look = ++r->n_looks;
    struct cri_item *boxes = NULL;
    struct cri_item *runs = NULL;
    bool complete = read_items(r, task, a, &sandboxes, &r->machine.seen.sandboxes, &boxes) &&
                    read_items(r, task, a, &containers, &r->machine.seen.containers, &runs);
    if (complete && look > r->stored_look) {
        pod_exits_explain(r, a, runs);
        r->stored_look = look;
        r->fingerprint = 0;
        arena_destroy(&r->seen_arena);
        r->seen_arena = xarena_create(SEEN_FIRST_BYTES);
        struct cri_pod seen = {.sandboxes = keep(r, boxes)};
        seen.containers = keep(r, runs);
        pod_machine_see(&r->machine, seen);
        pod_exits_update(r, a);
        netpol_pods_changed(r->pods->netpol);
        pod_addresses_wake(r->pods);
        host_ports_wake(r->pods->ports);
        pod_record_wake(r);
    }
    arena_destroy(&a);
    return complete;
}

void pod_observe(struct pod_record *r, struct task *task)
{
    uint64_t pause_ms = 0;
    while (!r->pods->stopping && !observe_once(r, task)) {
        task_sleep(task, task_back_off(&pause_ms, RETRY_FIRST_MS, RETRY_MAX_MS));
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

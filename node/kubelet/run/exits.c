/* exits.c - learns from the kernel when the first process of a container or sandbox ends.
 *
 * That is only a hint to ask the runtime, which needs a moment to notice. A pod with a process that
 * has ended or cannot be watched is asked about with growing pauses.
 *
 * On cgroup v2, containerd may learn of an OOM kill after the exit, or never if systemd removes the
 * container's group first. The kernel counts it in the pod's group before it sends the signal. */
#include <inttypes.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <uv.h>

#include "node/kubelet/host/cgroup_details.h"
#include "node/kubelet/run/record.h"

#define LOOK_FIRST_MS 15u
#define LOOK_MAX_MS 1000u
#define EXIT_KILLED 137
#define OOM_KILLED "OOMKilled"

struct exit_watch {
    LIST_ENTRY(exit_watch) link;
    struct pod_record *record;
    uint64_t print; /* of the item */
    int fd;         /* -1: there is no `poll` */
    uv_poll_t poll;
    bool armed, needed;
};

static void on_process_end(uv_poll_t *poll, int status, int events)
{
    (void)status;
    (void)events;
    struct exit_watch *watch = poll->data;
    uv_poll_stop(poll);
    watch->armed = false;
    watch->record->look_pause_ms = 0;
    pod_observe_after(watch->record, LOOK_FIRST_MS);
}

static struct exit_watch *add_watch(struct pod_record *r, struct arena *a,
                                    const struct cri_item *item)
{
    struct exit_watch *watch = xcalloc(1, sizeof(*watch));
    int64_t pid = item->pid;
    watch->record = r;
    watch->print = pod_item_print(item);
    watch->fd = pid > 0 ? (int)syscall(SYS_pidfd_open, (pid_t)pid, 0) : -1;
    /* The number may have been reused, or come from another PID namespace. */
    const char *groups = file_read_kernel(a, str_printf(a, "/proc/%" PRId64 "/cgroup", pid));
    watch->armed = watch->fd >= 0 && strstr(groups, item->id) != NULL &&
                   uv_poll_init(loop_uv(r->pods->k->loop), &watch->poll, watch->fd) == 0;
    if (watch->armed) {
        watch->poll.data = watch;
        uv_poll_start(&watch->poll, UV_READABLE, on_process_end);
    } else if (watch->fd >= 0) {
        close(watch->fd);
        watch->fd = -1;
    }
    r->look_pause_ms = 0;
    LIST_INSERT_HEAD(&r->watches, watch, link);
    return watch;
}

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

/* Remove the watches that are not marked as needed, and clear the marks. */
static void sweep(struct pod_record *r)
{
    struct exit_watch *next = NULL;
    for (struct exit_watch *watch = LIST_FIRST(&r->watches); watch != NULL; watch = next) {
        next = LIST_NEXT(watch, link);
        if (watch->needed) {
            watch->needed = false;
            continue;
        }
        LIST_REMOVE(watch, link);
        if (watch->fd >= 0) {
            uv_close((uv_handle_t *)&watch->poll, on_closed);
            close(watch->fd);
        } else {
            free(watch);
        }
    }
}

static struct exit_watch *watch_for(struct pod_record *r, struct arena *a,
                                    const struct cri_item *item)
{
    struct exit_watch *watch = NULL;
    LIST_FOREACH (watch, &r->watches, link) {
        if (watch->print == pod_item_print(item)) {
            return watch;
        }
    }
    return add_watch(r, a, item);
}

/* Returns whether one of them runs without being watched. */
static bool watch_all(struct pod_record *r, struct arena *a, const struct cri_item *items)
{
    bool blind = false;
    for (items = cri_running(items); items != NULL; items = cri_running(items->next)) {
        struct exit_watch *watch = watch_for(r, a, items);
        watch->needed = true;
        blind |= !watch->armed;
    }
    return blind;
}

void pod_exits_update(struct pod_record *r, struct arena *a)
{
    bool blind = watch_all(r, a, r->machine.seen.sandboxes);
    blind |= watch_all(r, a, r->machine.seen.containers);
    sweep(r);
    if (blind) {
        pod_observe_after(r, task_back_off(&r->look_pause_ms, LOOK_FIRST_MS, LOOK_MAX_MS));
    }
}

void pod_exits_close(struct pod_record *r)
{
    sweep(r);
}

/* The pod's OOM kills, without those in containers that still run. */
static int64_t count_past_kills(const struct pod_record *r, struct arena *a,
                                const struct cri_item *runs)
{
    const struct kubelet *k = r->pods->k;
    const char *pod = cgroups_pod_parent(k, a, r->machine.pod);
    int64_t n = cgroups_count_oom_kills(k, a, pod);
    for (runs = cri_running(runs); runs != NULL && n > 0; runs = cri_running(runs->next)) {
        const char *group = cgroups_find_container(k, a, pod, runs->id);
        if (group != NULL) {
            n -= cgroups_count_oom_kills(k, a, group);
        }
    }
    return MAX(n, 0);
}

/* Only the status remembers what an earlier kubelet has found. */
static bool was_reported_as_oom(const struct pod_record *r, const struct cri_item *run)
{
    const struct val *status = pod_status_of_container(r->machine.status, run->name);
    STRINGS_EACH (path, STRINGS("state.terminated", "lastState.terminated")) {
        const struct val *end = val_at(status, *path);
        if (str_ends(val_str(end, "containerID"), run->id)) {
            return val_str_is(end, "reason", OOM_KILLED);
        }
    }
    return false;
}

void pod_exits_explain(struct pod_record *r, struct arena *a, struct cri_item *runs)
{
    if (r->stored_look == 0) { /* nothing tells which exits the earlier kills belong to */
        r->n_oom_kills = count_past_kills(r, a, runs);
    }
    const int64_t n_explained = r->n_oom_kills;
    for (struct cri_item *run = runs; run != NULL; run = run->next) {
        const struct cri_item *old = cri_with_id(r->machine.seen.containers, run->id);
        if (cri_is(old, CRI_EXITED)) { /* another look may have overtaken this one */
            run->reason = str_copy(a, old->reason);
        } else if (run->state == CRI_EXITED) {
            int64_t n = count_past_kills(r, a, runs);
            if (str_eq(run->reason, OOM_KILLED) || was_reported_as_oom(r, run) ||
                (run->exit_code == EXIT_KILLED && n > n_explained)) {
                run->reason = OOM_KILLED;
                r->n_oom_kills = n;
            }
        }
    }
}

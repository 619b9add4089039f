/* exits.c - learns from the kernel when the first process of a container or sandbox ends.
 *
 * That is only a hint to ask the runtime, which needs a moment to notice. A pod with a process that
 * has ended or cannot be watched is asked about with growing pauses. */
#include <inttypes.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <uv.h>

#include "controllers/kubelet/run/record.h"

#define LOOK_FIRST_MS 15u
#define LOOK_MAX_MS 1000u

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
    const char *groups = file_read(a, str_printf(a, "/proc/%" PRId64 "/cgroup", pid));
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

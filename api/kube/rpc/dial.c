/* dial.c - connect, and wait for the socket in the loop. */
#include "api/kube/rpc/dial.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>
#include <uv.h>

#include "api/fetch/url.h"
#include "api/srv/resolve.h"
#include "base/connect.h"
#include "base/mem.h"
#include "base/text.h"

struct wait {
    struct task *task;
    struct resolved *found;
    bool done;
};

static void finish(struct wait *wait)
{
    wait->done = true;
    task_wake(wait->task);
}

static void on_ready(uv_poll_t *poll, int status, int events)
{
    (void)status; /* the next use of the socket tells */
    (void)events;
    finish(poll->data);
}

static void on_resolved(void *arg, const struct resolved *result)
{
    struct wait *wait = arg;
    *wait->found = *result;
    finish(wait);
}

static void free_handle(uv_handle_t *handle)
{
    free(handle);
}

bool rpc_await_socket(struct task *task, int fd, int events, uint64_t timeout_ms)
{
    struct wait wait = {.task = task};
    uv_poll_t *poll = xcalloc(1, sizeof(*poll));
    if (uv_poll_init(loop_uv(task_loop(task)), poll, fd) != 0) {
        free(poll);
        return false;
    }
    poll->data = &wait;
    uv_poll_start(poll,
                  ((events & POLLIN) != 0 ? UV_READABLE : 0) |
                      ((events & POLLOUT) != 0 ? UV_WRITABLE : 0),
                  on_ready);
    task_sleep_unless(task, &wait.done, timeout_ms);
    uv_close((uv_handle_t *)poll, free_handle);
    return wait.done;
}

uint64_t rpc_time_left(const struct task *task, uint64_t began_ms, uint64_t timeout_ms)
{
    uint64_t spent_ms = timeout_ms != UINT64_MAX ? loop_now_ms(task_loop(task)) - began_ms : 0;
    return spent_ms < timeout_ms ? timeout_ms - spent_ms : 0;
}

/* These three return the socket, or a negative errno. */
static int connect_to(struct task *task, const struct host_address *address, uint64_t timeout_ms)
{
    struct connect_attempt attempt = connect_begin(&address->any, address->len);
    if (attempt.fd < 0) {
        return -attempt.error;
    }
    bool is_ready = rpc_await_socket(task, attempt.fd, POLLOUT, timeout_ms);
    int error = is_ready ? connect_error(attempt.fd) : ETIMEDOUT;
    if (error != 0) {
        close(attempt.fd);
        return -error;
    }
    return attempt.fd;
}

static int dial_path(const char *path)
{
    struct connect_attempt attempt =
        str_starts(path, "/@") ? connect_to_abstract(path + strlen("/@")) : connect_to_path(path);
    return attempt.fd >= 0 ? attempt.fd : -attempt.error;
}

static int dial_host(struct task *task, const char *target, uint64_t timeout_ms)
{
    struct fetch_address address;
    if (!fetch_address_parse(slice_str(target), 0, &address)) {
        return -EINVAL;
    }
    uint64_t began_ms = loop_now_ms(task_loop(task));
    struct resolved found = {0};
    struct wait wait = {.task = task, .found = &found};
    struct lookup *lookup =
        resolve_host(loop_uv(task_loop(task)), address.host, address.port, on_resolved, &wait);
    task_sleep_unless(task, &wait.done, timeout_ms);
    if (!wait.done) {
        resolve_cancel(&lookup);
        return -ETIMEDOUT;
    }
    int fd = UV_EAI_NONAME;
    for (size_t i = 0; i < found.n && fd < 0 && fd != -ETIMEDOUT; i++) {
        fd = connect_to(task, &found.addresses[i], rpc_time_left(task, began_ms, timeout_ms));
    }
    return fd;
}

int rpc_dial(struct task *task, struct arena *a, const char *target, uint64_t timeout_ms,
             const char **error)
{
    target += str_starts(target, "unix://") ? strlen("unix://") : 0;
    bool is_path = target[0] == '/';
    int fd = is_path ? dial_path(target) : dial_host(task, target, timeout_ms);
    if (fd >= 0) {
        return fd;
    }
    char text[128];
    const char *cause = str_printf(a, "connect: %s", uv_strerror_r(fd, text, sizeof(text)));
    *error = str_printf(a, "dial %s %s: %s", is_path ? "unix" : "tcp", target,
                        fd == -ETIMEDOUT ? "i/o timeout" : cause);
    return -1;
}

bool rpc_socket_answers(struct task *task, struct arena *a, const char *path)
{
    const char *error = NULL;
    int fd = rpc_dial(task, a, path, 0, &error);
    if (fd >= 0) {
        close(fd);
    }
    return fd >= 0;
}

/* child.c - input and output are memory files, and the loop polls the child's pidfd. */
#include "api/task/child.h"

#include <ctype.h>
#include <errno.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>
#include <uv.h>

#include "base/mem.h"

#define LOOK_MS 10u /* between two looks, where the kernel has no pidfd */

struct exit_watch {
    uv_poll_t poll;
    struct task *task;
    bool ended;
};

int task_spawn(const char *file, const char *const *words, int input, int output, pid_t *pid)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t none;
    sigemptyset(&none);
    posix_spawn_file_actions_init(&files);
    const int sources[] = {input, output, output};
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if (sources[fd] >= 0) {
            posix_spawn_file_actions_adddup2(&files, sources[fd], fd);
        }
    }
    posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
    int error = posix_spawnp(pid, file, &files, &attributes, (char *const *)words, environ);
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&files);
    return error;
}

static void on_exit_seen(uv_poll_t *poll, int status, int events)
{
    (void)status; /* waitpid tells */
    (void)events;
    struct exit_watch *watch = (struct exit_watch *)poll;
    uv_poll_stop(poll);
    watch->ended = true;
    task_wake(watch->task);
}

static void free_handle(uv_handle_t *handle)
{
    free(handle);
}

int task_reap(struct task *task, pid_t pid, uint64_t timeout_ms)
{
    struct loop *loop = task_loop(task);
    struct exit_watch *watch = xcalloc(1, sizeof(*watch));
    watch->task = task;
    int fd = (int)syscall(SYS_pidfd_open, pid, 0);
    bool polled = fd >= 0 && uv_poll_init(loop_uv(loop), &watch->poll, fd) == 0;
    bool told = polled && uv_poll_start(&watch->poll, UV_READABLE, on_exit_seen) == 0;
    uint64_t deadline_ms = loop_now_ms(loop) + timeout_ms;
    int status = -1;
    while (waitpid(pid, &status, WNOHANG) == 0) {
        if (loop_now_ms(loop) >= deadline_ms) {
            (void)kill(pid, SIGKILL); /* it may have just ended */
        }
        told = told && !watch->ended;
        watch->ended = false;
        task_await_for(task, &watch->ended, told ? timeout_ms : LOOK_MS);
    }
    if (polled) {
        uv_close((uv_handle_t *)&watch->poll, free_handle);
    } else {
        free(watch);
    }
    (void)close(fd);
    return status;
}

enum err task_run_program(struct task *task, const char *const *words, struct slice input,
                          uint64_t timeout_ms, struct err_ctx *ec)
{
    const char *name = basename(words[0]);
    int in = memfd_create("input", MFD_CLOEXEC);
    int out = in >= 0 ? memfd_create("output", MFD_CLOEXEC) : -1;
    bool ready =
        out >= 0 && (input.len == 0 || pwrite(in, input.data, input.len, 0) == (ssize_t)input.len);
    pid_t pid = 0;
    int error = ready ? task_spawn(words[0], words, in, out, &pid) : errno != 0 ? errno : ENOSPC;
    enum err e = OK;
    if (error != 0) {
        e = err_set(ec, ERR_UNSUPPORTED, "run %s: %s", name, strerror(error));
    } else if (task_reap(task, pid, timeout_ms) != 0) {
        char text[ERR_TEXT_MAX];
        ssize_t n = pread(out, text, sizeof(text), 0);
        while (n > 0 && isspace((uint8_t)text[n - 1])) {
            n--;
        }
        e = n > 0 ? err_set(ec, ERR_INVALID, "%s failed: %.*s", name, (int)n, text)
                  : err_set(ec, ERR_IO, "%s failed: no output", name);
    }
    (void)close(in);
    (void)close(out);
    return e;
}

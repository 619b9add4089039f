/* processes.c - processes with their signals, output and crashes. Each runs a real command. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>
#include <uv.h>

#include "api/task/child.h"
#include "base/log_queue.h"
#include "base/string_list.h"
#include "cluster/host/action.h"
#include "tests/cluster/hosts/sim/sim.h"
#include "tools/pintle-kube/cluster/commands.h"
#include "tools/pintle-kube/dispatch.h"
#include "tools/pintle-kube/server.h"

#define STALL_MS_MAX 1500u

static const struct kube_command *const commands[] = {
    &up_command,      &invite_command,   &status_command,      &backup_command,
    &restore_command, &rotate_command,   &remove_command,      &reset_command,
    &server_command,  &sim_node_command, &sim_kubectl_command, NULL};

static ssize_t write_output(void *cookie, const char *text, size_t len)
{
    return write(STDOUT_FILENO, text, len);
}

void processes_init(void)
{
    stdout = fopencookie(NULL, "w", (cookie_io_functions_t){.write = write_output});
    ASSERT(stdout != NULL && setvbuf(stdout, NULL, _IONBF, 0) == 0);
    stderr = stdout;
}

static void run_main(struct task *task, void *arg)
{
    static const struct command_list lists[] = {{"", commands}, {0}};
    struct process *p = arg;
    sim_sleep(1 + sim_below(20));
    int status = dispatch_command(&(struct command_menu){.program = "pintle-kube", .lists = lists},
                                  (int)string_list_count(p->words), (char **)(uintptr_t)p->words);
    process_end(p, W_EXITCODE(status, 0));
}

static void execute(struct process *p, const char *const *words)
{
    p->words = str_split(sim.arena, str_join(sim.arena, words, "\n"), '\n');
    p->terminate = NULL;
    p->acts_in = NULL;
    sim_trace(p->host, "%d starts: %.150s", p->pid, str_join(sim.arena, words + 1, " "));
    tasks_start(p, run_main, p);
}

struct process *process_start(struct sim_host *h, const char *const *words)
{
    static pid_t last_pid = 1;
    struct process *p = xarena_alloc(sim.arena, sizeof(*p));
    *p = (struct process){.next = sim.processes,
                          .parent = sim.process,
                          .host = h,
                          .pid = ++last_pid,
                          .variables.arena = sim.arena};
    sim.processes = p;
    if (rng_chance(&sim.rng, sim.process->words == NULL ? sim.crash_rate : sim.crash_rate / 4)) {
        p->effects_left = 1 + sim_below((size_t)16 << sim_below(5));
        p->cuts_power = sim_below(2) == 0;
    }
    execute(p, words);
    return p;
}

bool process_is(const struct process *p, const char *command)
{
    return p->words != NULL && str_eq(p->words[1], command);
}

void process_end(struct process *p, int status)
{
    struct sim_host *h = p->host;
    if (p->has_ended) {
        return;
    }
    sim_trace(h, "%d ends: %s, with status %#x", p->pid, p->words[1], status);
    sim_require(p != h->unit.main || status != W_EXITCODE(HOST_EXIT_REMOVED, 0) ||
                    host_was_removed(judge_state(h)),
                h, "a host that stops for good has noted why");
    p->has_ended = true;
    p->status = status;
    tasks_end(p);
    files_close_all(p, STDERR_FILENO + 1);
    if (h->member != NULL && h->member->process == p) {
        h->member = NULL;
        h->api = NULL;
        raft_settle();
    }
    if (h->node == p) {
        h->node = NULL;
    }
    if (p->waiter != NULL) {
        task_wake(p->waiter);
    }
    for (struct process *child = sim.processes; child != NULL; child = child->next) {
        sim_require(child->parent != p || child->has_ended || status != 0, h,
                    "a child has ended before its parent succeeds");
        if (child->parent == p && p == h->unit.main) { /* KillMode=mixed */
            process_end(child, SIGKILL);
        } else if (child->parent == p && child->ends_with_parent) {
            process_terminate(child);
        }
    }
}

static void deliver(struct task *task, void *arg)
{
    void (*terminate)(void *) = sim.process->terminate;
    sim.process->terminate = NULL;
    if (terminate != NULL) {
        terminate(sim.process->terminate_arg);
    } else {
        process_end(sim.process, SIGTERM);
    }
}

void process_terminate(struct process *p)
{
    if (!p->has_ended) {
        tasks_start(p, deliver, NULL);
    }
}

void process_await(struct process *p, uint64_t timeout_ms)
{
    p->waiter = sim.task;
    task_await_for(sim.task, &p->has_ended, timeout_ms);
    process_end(p, SIGKILL);
}

void sim_effect(void)
{
    struct process *p = sim.process;
    sim.n_effects++;
    if (p->effects_left > 0 && --p->effects_left == 0 && !sim.follows_advice) {
        process_end(p, SIGKILL);
        if (p->cuts_power) {
            host_power_off(p->host);
        }
        tasks_leave_if_ended();
    }
    if (rng_chance(&sim.rng, sim.stall_rate)) {
        sim_block(1 + sim_below(STALL_MS_MAX));
    }
}

void host_power_off(struct sim_host *h)
{
    sim_trace(h, "loses its power");
    h->is_on = false;
    for (struct process *p = sim.processes; p != NULL; p = p->next) {
        if (p->host == h) {
            process_end(p, SIGKILL);
        }
    }
    h->unit = (struct unit){.is_enabled = h->unit.is_enabled};
    h->runs_pods = false;
    disk_lose_unsynced(h);
    judge_power_cut(h);
}

void host_power_on(struct sim_host *h)
{
    if (!h->is_on) {
        sim_trace(h, "boots");
        h->is_on = true;
        h->unit.is_wanted = h->unit.is_enabled;
    }
}

static struct process *process_of(pid_t pid)
{
    struct process *p = sim.processes;
    while (p->pid != pid) {
        p = p->next;
    }
    return p;
}

SIMULATE(task_spawn, int, const char *file, const char *const *words, int input, int output,
         pid_t *pid)
{
    sim_effect();
    struct process *p = process_start(sim.process->host, words);
    p->files[STDIN_FILENO].inode = input >= 0 ? sim.process->files[input].inode : NULL;
    p->files[STDOUT_FILENO].inode = output >= 0 ? sim.process->files[output].inode : NULL;
    *pid = p->pid;
    return 0;
}

SIMULATE(task_reap, int, struct task *task, pid_t pid, uint64_t timeout_ms)
{
    process_await(process_of(pid), timeout_ms);
    return process_of(pid)->status;
}

SIMULATE(waitpid, pid_t, pid_t pid, int *status, int options)
{
    if (sim.process == NULL) {
        return REAL(waitpid)(pid, status, options);
    }
    const struct process *p = process_of(pid);
    *status = p->status;
    return p->has_ended ? pid : 0;
}

SIMULATE(kill, int, pid_t pid, int number)
{
    sim_effect();
    if (number == SIGKILL) {
        process_end(process_of(pid), SIGKILL);
    } else {
        process_terminate(process_of(pid));
    }
    return 0;
}

SIMULATE(raise, int, int number)
{
    return kill(sim.process->pid, number);
}

SIMULATE(execv, int, const char *path, char *const words[])
{
    tasks_end(sim.process);
    files_close_all(sim.process, STDERR_FILENO + 1);
    execute(sim.process, (const char *const *)words);
    tasks_leave_if_ended();
    UNREACHABLE();
}

SIMULATE(_exit, void, int status)
{
    process_end(sim.process, W_EXITCODE(status, 0));
    tasks_leave_if_ended();
}

SIMULATE(prctl, int, int option, ...)
{
    ASSERT(option == PR_SET_PDEATHSIG);
    if (sim.process == NULL) {
        return REAL(prctl)(option, SIGKILL);
    }
    sim.process->ends_with_parent = true;
    return 0;
}

SIMULATE(getpid, pid_t, void)
{
    return sim.process->pid;
}

SIMULATE(getppid, pid_t, void)
{
    return sim.process->parent == NULL || sim.process->parent->has_ended ? 1
                                                                         : sim.process->parent->pid;
}

SIMULATE(getenv, char *, const char *name)
{
    return sim.process != NULL ? dict_get(&sim.process->variables, slice_str(name))
                               : REAL(getenv)(name);
}

SIMULATE(setenv, int, const char *name, const char *value, int replaces)
{
    dict_put(&sim.process->variables, slice_str(name), str_copy(sim.arena, value));
    return 0;
}

static void call_handle(void *arg)
{
    uv_signal_t *handle = arg;
    handle->signal_cb(handle, SIGTERM);
}

SIMULATE(uv_signal_start_oneshot, int, uv_signal_t *handle, uv_signal_cb callback, int number)
{
    handle->signal_cb = callback;
    sim.process->terminate = call_handle;
    sim.process->terminate_arg = handle;
    return 0;
}

SIMULATE(uv_signal_init, int, uv_loop_t *loop, uv_signal_t *handle)
{
    return 0;
}

SIMULATE(uv_close, void, uv_handle_t *handle, uv_close_cb callback)
{
    sim.process->terminate = NULL;
}

SIMULATE(log_emit, void, struct logger *log, enum log_level level, const char *file, int line,
         const char *text, const struct log_field *fields, size_t n)
{
    for (size_t i = 0; sim.traces && i < n; i++) {
        if (fields[i].kind == LOG_K_STR) {
            text = str_printf(sim.arena, "%s; %s", text, str_or(fields[i].v.s, ""));
        }
    }
    if (level > LOG_DEBUG) {
        sim_trace(sim.process->host, "%d logs: %s", sim.process->pid, text);
    }
}

SIMULATE(log_queue_last_words, void, const char *text)
{
    printf("%s", text);
}

SIMULATE(log_create, struct logger *, int fd, enum log_level min, enum log_format format,
         const struct clock *clock)
{
    return NULL;
}

SIMULATE(log_start_writers, void, struct logger *log)
{
}

/* program.c - the loop, the signals and the main task. */
#include "tools/pintle-kube/program.h"

#include <errno.h>
#include <signal.h>
#include <sys/prctl.h>
#include <unistd.h>
#include <uv.h>

#include "api/http/watchdog.h"
#include "api/kube/inspect/inspect.h"
#include "api/kube/request/server.h"
#include "api/task/child.h"
#include "base/build_info.h"
#include "base/container.h"
#include "base/log_queue.h"
#include "base/process.h"
#include "base/string_list.h"
#include "base/version.h"
#include "tools/pintle-kube/cluster/commands.h"

static const int stop_signals[] = {SIGTERM, SIGINT};

struct program_cleanup {
    struct program_cleanup *next;
    void (*run)(void *arg);
    void *arg;
};

struct launch {
    struct program program;
    const struct kube_command *command;
    uv_signal_t signals[ARRAY_LEN(stop_signals)];
};

static struct logger *open_log(const struct flag_set *flags)
{
    const char *format = option_text(flags, OPT_LOGGING_FORMAT);
    if (format == NULL || !str_in(format, STRINGS("text", "json"))) {
        options_fail("--logging-format must be text or json");
    }
    bool debug = option_number(flags, OPT_V, 0, INT32_MAX) >= INSPECT_VERBOSITY_DEBUG;
    return log_create(STDERR_FILENO, debug ? LOG_DEBUG : LOG_INFO,
                      str_eq(format, "json") ? LOG_JSON : LOG_CONSOLE, clock_real());
}

static void on_signal(uv_signal_t *handle, int number)
{
    struct program *p = handle->data;
    log_info(p->log, "shutting down", F_STR("signal", strsignal(number)));
    p->exit_status = p->exit_status == PROGRAM_AGAIN ? 0 : p->exit_status;
    program_stop(p);
}

static void run_main_task(struct task *task, void *arg)
{
    struct launch *launch = arg;
    struct program *p = &launch->program;
    for (size_t i = 0; i < ARRAY_LEN(stop_signals); i++) {
        ASSERT(uv_signal_init(loop_uv(p->loop), &launch->signals[i]) == 0);
        launch->signals[i].data = p;
        ASSERT(uv_signal_start_oneshot(&launch->signals[i], on_signal, stop_signals[i]) == 0);
    }
    launch->command->run(p);
    for (size_t i = 0; i < ARRAY_LEN(stop_signals); i++) {
        uv_close((uv_handle_t *)&launch->signals[i], NULL);
    }
    task_yield(task);
    loop_stop(p->loop);
}

void program_start_task(struct program *program, void (*run)(struct task *task, void *arg),
                        void *arg)
{
    program->host.loop = program->loop;
    program->host.tasks = program->tasks;
    program->host.task = program->task = task_start(program->tasks, run, arg);
}

static void restart_host(struct host *host, const char *reason)
{
    program_restart(CONTAINER_OF(host, struct program, host), reason);
}

static void log_start(struct program *p, enum log_level level, const char *command)
{
    LOG_AT(p->log, level, "starting", F_STR("command", command),
           F_STR("version", KUBE_BUILD_VERSION), F_STR("git-sha", pintle_commit));
}

void program_announce(struct program *program, const char *command)
{
    log_start(program, LOG_INFO, command);
    loop_watch(program->loop, command, program->log, program->metrics);
}

static void run_own_loop(struct launch *launch)
{
    struct program *p = &launch->program;
    p->loop = loop_create(0);
    p->tasks = task_pool_create(p->loop);
    if (!launch->command->brief && !launch->command->may_be_brief) {
        loop_watch(p->loop, launch->command->name, p->log, p->metrics);
    }
    program_start_task(p, run_main_task, launch);
    loop_run(p->loop);

    task_pool_destroy(&p->tasks);
    loop_destroy(&p->loop);
}

/* Upstream's programs take an underscore in a flag's name for a hyphen. */
static char *usual_spelling(struct arena *a, char *word, bool single_dash)
{
    size_t name_len = strcspn(word, "=");
    if (single_dash && word[0] == '-' && word[1] != '-' && name_len > strlen("-p")) {
        return str_printf(a, "-%s", word);
    }
    char *copy = str_copy(a, word);
    for (size_t i = 0; str_starts(word, "--") && i < name_len; i++) {
        if (copy[i] == '_') {
            copy[i] = '-';
        }
    }
    return copy;
}

/* A copy, because a restart executes `words` again after the arena is gone. */
static char **respelled(struct arena *a, char *const *words, bool single_dash)
{
    size_t n = string_list_count((const char *const *)words);
    char **copy = xarena_calloc(a, n + 1, sizeof(*copy));
    bool flags_ended = false;
    for (size_t i = 0; i < n; i++) {
        flags_ended |= str_eq(words[i], "--");
        copy[i] = flags_ended ? words[i] : usual_spelling(a, words[i], single_dash);
    }
    return copy;
}

/* The process list would show the token of --join for as long as `up` runs. */
static void hide_token(char **words)
{
    for (size_t i = 0; words[i] != NULL; i++) {
        char *token = str_starts(words[i], "--join=") ? words[i] + strlen("--join=")
                      : str_eq(words[i], "--join")    ? words[i + 1]
                                                      : NULL;
        if (token != NULL) {
            memset(token, '*', strlen(token));
        }
    }
}

int program_run(const char *name, const struct kube_command *command, char **words)
{
    struct launch launch = {.command = command};
    struct program *p = &launch.program;
    p->name = name;
    p->arena = xarena_create(0);
    const struct option_usage usage = {name,
                                       command->name,
                                       command->summary,
                                       command->argument,
                                       command->example,
                                       command->options,
                                       command->brief};
    p->flags = options_parse(p->arena, &usage, respelled(p->arena, words, command->single_dash));
    if (str_eq(command->name, "up")) {
        hide_token(words); /* the flags point into the copy */
    }
    for (const struct option_group *const *group = command->options; *group != NULL; group++) {
        if (*group == &datadir_options) {
            datadir_require_access(p->flags);
        }
    }
    p->log = open_log(p->flags);
    p->host = (struct host){.config = host_config_of(p),
                            .arena = p->arena,
                            .log = p->log,
                            .stopping = &p->stopping,
                            .restart = restart_host};
    if (command->prepare != NULL) {
        command->prepare(p);
    }
    if (!command->brief) {
        memory_fit_allocator();
        log_start_writers(p->log);
    }
    log_start(p, command->brief || command->may_be_brief ? LOG_DEBUG : LOG_INFO, command->name);
    program_read_gates(p, NULL);
    const char *const *ignored = options_ignored(p->arena, p->flags);
    if (ignored[0] != NULL) {
        log_info(p->log, "these flags have no effect", F_STRS("ignored", ignored));
    }
    (void)signal(SIGPIPE, SIG_IGN);
    p->metrics = metrics_create();
    process_metrics_register(p->metrics);
    build_info_register(p->metrics, pintle_version, pintle_commit);
    if (command->host != NULL) {
        command->host(p);
    } else {
        run_own_loop(&launch);
    }
    program_run_deferred(p);
    metrics_destroy(&p->metrics);
    log_destroy(&p->log);
    arena_destroy(&p->arena);
    return p->exit_status;
}

void program_stop(struct program *program)
{
    program->stopping = true;
    task_wake(program->task);
}

void program_restart(struct program *program, const char *reason)
{
    if (!program->stopping) {
        log_info(program->log, "restarting", F_STR("reason", reason));
        program->exit_status = PROGRAM_AGAIN;
        program_stop(program);
    }
}

/* By the link's target a process keeps its name. */
void program_become(const char *const *words)
{
    char room[PATH_MAX];
    log_queue_flush_all();
    (void)execv(task_own_program(room), (char *const *)(uintptr_t)words);
    options_fail("cannot start again: %s", strerror(errno));
}

void program_end_with(int64_t parent)
{
    if (parent != 0 && (prctl(PR_SET_PDEATHSIG, SIGTERM) != 0 || getppid() != parent)) {
        options_fail("--end-with: process %d is not the parent", (int)parent);
    }
}

void program_await_tasks(struct task_pool *tasks, struct task *task)
{
    const bool never = false;
    uint64_t end_ms = loop_now_ms(task_loop(task)) + PROGRAM_DRAIN_MS;
    while (task_pool_count(tasks) > 1) {
        if (loop_now_ms(task_loop(task)) > end_ms) {
            options_fail("%zu requests did not end in time", task_pool_count(tasks) - 1);
        }
        task_await_for(task, &never, 1);
    }
}

void program_drain_tasks(struct program *program)
{
    task_pool_stop(program->tasks);
    program_await_tasks(program->tasks, program->task);
}

void program_defer(struct program *program, void (*run)(void *arg), void *arg)
{
    struct program_cleanup *cleanup = xarena_alloc(program->arena, sizeof(*cleanup));
    *cleanup = (struct program_cleanup){.next = program->cleanups, .run = run, .arg = arg};
    program->cleanups = cleanup;
}

void program_run_deferred(struct program *program)
{
    for (struct program_cleanup *c = program->cleanups; c != NULL; c = c->next) {
        c->run(c->arg);
    }
}

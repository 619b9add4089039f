/* program.h - what every command of pintle-kube runs in.
 *
 * What        Flags, log, metrics, one loop, and a main task in which a command reads top down:
 *             start the components, wait for a signal, stop them.
 * Callers     dispatch.c and the commands.
 * Thread      main, or that of a struct program_thread.
 */
#ifndef TOOLS_PINTLE_KUBE_PROGRAM_H
#define TOOLS_PINTLE_KUBE_PROGRAM_H

#include <limits.h>

#include "api/task/task.h"
#include "base/log.h"
#include "base/metrics.h"
#include "cluster/host/act/host.h"
#include "tools/pintle-kube/options.h"

#define PROGRAM_DRAIN_MS 60000u /* for tasks to return at shutdown; over: exit with status 1 */
#define PROGRAM_AGAIN (-1)

struct program {
    const char *name;    /* "pintle-kube" or "pintle-node" */
    struct arena *arena; /* lives as long as the program */
    struct flag_set *flags;
    struct kube_gates *gates; /* shared with its threads, which only read it */
    struct logger *log;
    struct metrics *metrics;
    struct loop *loop;
    struct task_pool *tasks;
    struct task *task; /* the main task */
    bool stopping;     /* set by SIGTERM, SIGINT and program_stop; a second signal kills */
    int exit_status;   /* PROGRAM_AGAIN: the process starts over with the same arguments */
    struct host host;  /* the same for cluster/system */
    struct program_cleanup *cleanups; /* private */
};

struct kube_command {
    const char *name;
    const char *summary;
    const char *argument, *example;            /* as in struct option_usage */
    const struct option_group *const *options; /* ends with NULL */
    void (*run)(struct program *program);      /* in the main task */
    /* In place of `run`: provide the loop, the tasks and the signals, and return at the end. */
    void (*host)(struct program *program);
    /* Before a second thread runs, so that it can give up privileges. May be NULL. */
    void (*prepare)(struct program *program);
    bool single_dash; /* -name stands for --name, as with Go's package flag */
    bool brief; /* it does one thing and ends, so neither its start nor a slow turn is logged */
    bool may_be_brief; /* the same, until it calls program_announce */
};

/* Parse `words`, run the command, and return the exit status. `name` is the program's. */
int program_run(const char *name, const struct kube_command *command, char **words);
/* cluster/config.c. A flag that the command lacks counts as not given. */
struct host_config host_config_of(const struct program *p);
/* cluster/config.c. The flags must be those of `server` or `up`. */
struct bucket_flags bucket_flags_in(const struct flag_set *flags);
/* cluster/config.c. End the program and ask for sudo, if the user may not use --data-dir. */
void datadir_require_access(const struct flag_set *flags);
/* gates.c. Apply `in_file`, a map of a configuration file or NULL, and then --feature-gates. Each
 * entry that is not honoured is logged. */
void program_read_gates(struct program *program, const struct val *in_file);
/* Keep off what would change the workloads of an older cluster. `record` may be NULL. */
void program_hold_gates(struct program *program, const struct cluster_record *record);
/* Start the main task, once `loop` and `tasks` are set. */
void program_start_task(struct program *program, void (*run)(struct task *task, void *arg),
                        void *arg);
/* Set `stopping` and wake the main task. */
void program_stop(struct program *program);
/* The same, and then start over, unless a signal comes first. */
void program_restart(struct program *program, const char *reason);
/* Run this program in place of the process. `words` begin with its name. */
_Noreturn void program_become(const char *const *words);
/* Stop at the end of the process `parent`, which has to be the parent. 0 has no effect. */
void program_end_with(int64_t parent);
/* In the main task: stop the pool and wait until all other tasks have returned. */
void program_drain_tasks(struct program *program);
/* Wait until `task` is the last of its pool. */
void program_await_tasks(struct task_pool *tasks, struct task *task);
/* Log the start of `command`, and from now on each slow turn of the loop. */
void program_announce(struct program *program, const char *command);
/* Call `run` after the loop has been destroyed. The last one deferred runs first. */
void program_defer(struct program *program, void (*run)(void *arg), void *arg);
void program_run_deferred(struct program *program);

#endif

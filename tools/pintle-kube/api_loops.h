/* api_loops.h - the event loops of one API server.
 *
 * What        The first loop is the program's. Each further one has a thread, a task pool and a way
 *             to the store of its own, and the main task does all work there through task_visit.
 *             See api/kube/README.md, "Several loops".
 * Callers     the commands `apiserver` and `server`, in the main task.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_API_LOOPS_H
#define TOOLS_PINTLE_KUBE_API_LOOPS_H

#include "api/kube/serve/serve.h"
#include "api/kube/storage/overrides.h"
#include "tools/pintle-kube/program.h"

#define API_LOOPS_VARIABLE "PINTLE_API_LOOPS" /* stands in for --api-loops */

struct store_port;

struct api_loop {
    struct loop *loop;
    struct store_port *port; /* NULL with a remote store */
    struct task_pool *tasks;
    struct store *store;
    struct store *further_stores[STORAGE_OVERRIDES_MAX];
    struct kube_serve *serve;

    /* Private. */
    struct program *program;
    const char *name;
    struct loop_item item;
    bool has_tasks, has_own_thread;
    pthread_t thread;
};

struct api_loops {
    struct api_loop all[KUBE_LOOPS_MAX];
    unsigned n;
};

/* How many loops --api-loops asks for. Without it, the number follows the cores. */
unsigned api_loops_wanted(struct program *p);
/* Add the program's loop first. Any other one has to run on a thread already, or be NULL for a new
 * loop and thread. It suspends. */
struct api_loop *api_loops_add(struct api_loops *loops, struct program *p, struct loop *loop);
/* Call `run` with each struct api_loop from `first` on, in a task of that loop, and wait for it. */
void api_loops_each(struct api_loops *loops, unsigned first,
                    void (*run)(struct task *task, struct api_loop *loop, void *arg), void *arg);
/* program_drain_tasks for all loops. */
void api_loops_drain(struct api_loops *loops);
/* End the threads that api_loops_add has started. The others must have ended. */
void api_loops_deinit(struct api_loops *loops);

#endif

/* task.h - coroutines, called tasks: straight-line code that waits without blocking its event loop.
 *
 * What        A task is a function with a stack of its own. It starts an operation, suspends, and
 *             is woken by the operation's callback. See api/kube/README.md, "Tasks".
 * Callers     api/kube runs each request and all periodic work in tasks.
 * Thread      the loop's. Only one task runs at a time, so tasks need no locks.
 * Invariants  Tasks run from a hook at the end of each iteration of the loop (a turn), never
 *             inside task_start or task_wake.
 *             A task is never killed: every operation that it waits for has to complete.
 *
 *                 start_operation(..., on_done, &wait);    on_done:  wait->done = true;
 *                 task_await(task, &wait.done);                      task_wake(wait->task);
 */
#ifndef API_TASK_TASK_H
#define API_TASK_TASK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/http/loop.h"

#define TASK_STACK_BYTES ((size_t)4 << 20) /* address space; only touched pages take memory */
#define TASK_IDLE_MAX 64u                  /* stacks kept for reuse; further ones are unmapped */

struct task_pool; /* the tasks of one loop */
struct task;

/* Create the pool before the loop's other hooks are added. Those then run after the tasks in each
 * iteration, and flush what the tasks have queued. Destroy the pool after the loop has stopped and
 * before the loop is destroyed. */
struct task_pool *task_pool_create(struct loop *loop);
void task_pool_destroy(struct task_pool **pool);
/* Shutdown: end every task_sleep, now and from now on. */
void task_pool_stop(struct task_pool *pool);
/* Unmap the stacks that are kept for reuse. */
void task_pool_trim(struct task_pool *pool);
/* Tasks that were started and have not returned. */
size_t task_pool_count(const struct task_pool *pool);

/* Run `run` in a new task, later in this iteration of the loop. The task is valid until `run`
 * returns. The pool has no limit, so callers must bound the number of tasks that they start. */
struct task *task_start(struct task_pool *pool, void (*run)(struct task *task, void *arg),
                        void *arg);
/* Make a suspended task look at its condition again. A needless wake is harmless. */
void task_wake(struct task *task);
struct loop *task_loop(const struct task *task);

/* --- only the task itself calls these --- */

/* Suspend until *done is true. */
void task_await(struct task *task, const bool *done);
/* The same for at most `timeout_ms`. Returns *done. */
bool task_await_for(struct task *task, const bool *done, uint64_t timeout_ms);
/* Suspend until one of two flags is true, for at most `ms`. UINT64_MAX sets no limit. */
void task_await_either(struct task *task, const bool *one, const bool *other, uint64_t ms);
/* Suspend for `duration_ms`. Returns false, at once, when the pool is stopping. A background task
 * then has to return. */
bool task_sleep(struct task *task, uint64_t duration_ms);
/* As task_sleep, but a wake with *done set ends it early. UINT64_MAX sets no time limit. */
bool task_sleep_unless(struct task *task, const bool *done, uint64_t duration_ms);
/* Let the loop serve its sockets, then go on. */
void task_yield(struct task *task);

#endif

/* long_work.h - work of a task that must not hold up its loop.
 *
 * What        A name for the loop's watchdog, pauses within a long computation, and calls on a
 *             worker thread.
 * Callers     api/kube.
 * Thread      the loop's. Defined in task.c.
 */
#ifndef API_TASK_LONG_WORK_H
#define API_TASK_LONG_WORK_H

#include "api/task/task.h"

#define TASK_SLICE_MS 5u

/* What the task does, as in "GET" and "/version". Both are copied. */
void task_describe(struct task *task, const char *verb, const char *object);

/* --- only the task itself calls these --- */

/* Yield if the task has run for TASK_SLICE_MS without a suspension; in the strict build, always. */
void task_share(struct task *task);
/* Suspend while `run` is called on a worker thread. It must use nothing that the loop changes. */
void task_offload(struct task *task, void (*run)(void *arg), void *arg);

#endif

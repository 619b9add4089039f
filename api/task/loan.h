/* loan.h - memory that is freed when the running task suspends. Only the strict build has it.
 *
 * What        Some data may change at any suspension, but seldom does in a test. Its owner lends
 *             the task a copy instead, so that the sanitizer reports every pointer that the task
 *             keeps too long.
 * Callers     task.c, and the views of api/kube/storage; each call stands behind STRICT_BUILD.
 * Thread      any loop. Each has its own loans.
 */
#ifndef API_TASK_LOAN_H
#define API_TASK_LOAN_H

#include "api/http/loop.h"
#include "base/slice.h"

/* The pool calls these before a task goes on, and after it has suspended or returned. */
void task_loans_begin(struct loop *loop);
void task_loans_end(void);

/* The loop of the running task, or NULL outside a task. */
struct loop *task_loans_loop(void);
/* Where the running task's loan for `key` is stored. The place holds NULL until the caller puts a
 * block from malloc there. `lock` may be NULL; it names the lock that guards the original. */
void **task_loan(struct slice key, const void *lock);
/* Free the loans that were made under `lock`, because the task has released it. */
void task_loans_end_under(const void *lock);

#endif

/* duty.h - work that recurs.
 *
 * What        A task that calls a function with a fresh arena, and sleeps as long as it says.
 * Callers     the parts of the kubelet.
 * Thread      the loop's.
 * Lifetime    A duty ends when its pool stops. The struct has to live until then.
 */
#ifndef CONTROLLERS_KUBELET_HOST_DUTY_H
#define CONTROLLERS_KUBELET_HOST_DUTY_H

#include "api/task/task.h"
#include "base/arena.h"

#define DUTY_WHEN_WOKEN UINT64_MAX

/* Returns the milliseconds until the next call, or DUTY_WHEN_WOKEN. */
typedef uint64_t duty_fn(void *arg, struct task *task, struct arena *a);

/* All fields are private. */
struct node_duty {
    duty_fn *run;
    void *arg;
    struct task *task;
    bool woken;
};

void node_duty_start(struct node_duty *duty, struct task_pool *pool, duty_fn *run, void *arg);
/* Have it run once more, soon. A duty that is zeroed or has ended ignores this. */
void node_duty_wake(struct node_duty *duty);
/* The pause after a failure: twice the last one, within bounds. Set it to 0 after a success. */
uint64_t node_back_off(uint64_t *pause_ms, uint64_t first_ms, uint64_t max_ms);

#endif

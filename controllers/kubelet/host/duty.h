/* duty.h - work that recurs, and work that takes turns.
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

/* A task's place in a queue, on its stack. All fields are private. */
struct node_turn {
    struct node_turn *next;
    const char *key;
    struct task *task;
    bool due;
};

void node_duty_start(struct node_duty *duty, struct task_pool *pool, duty_fn *run, void *arg);
/* Have it run once more, soon. A duty that is zeroed or has ended ignores this. */
void node_duty_wake(struct node_duty *duty);
/* The pause after a failure: twice the last one, within bounds. Set it to 0 after a success. */
uint64_t node_back_off(uint64_t *pause_ms, uint64_t first_ms, uint64_t max_ms);

/* Suspend until the earlier turns with this key have ended. `key` is borrowed until the end. */
void node_turn_begin(struct node_turn **queue, struct node_turn *turn, struct task *task,
                     const char *key);
void node_turn_end(struct node_turn **queue, struct node_turn *turn);

#endif

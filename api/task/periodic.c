/* periodic.c - the loop of a periodic task, and the queue of task_lock. See periodic.h. */
#include "api/task/periodic.h"

#include "base/back_off.h"
#include "base/text.h"

static void repeat(struct task *task, void *arg)
{
    struct periodic *periodic = arg;
    uint64_t pause_ms = 0;
    while (task_sleep_unless(task, &periodic->woken, pause_ms)) {
        struct arena *a = xarena_create(0);
        periodic->woken = false;
        pause_ms = periodic->run(periodic->arg, task, a);
        arena_destroy(&a);
    }
    periodic->task = NULL;
}

void periodic_start(struct periodic *periodic, struct task_pool *pool, periodic_fn *run, void *arg)
{
    *periodic = (struct periodic){.run = run, .arg = arg, .woken = true};
    periodic->task = task_start(pool, repeat, periodic);
}

void periodic_wake(struct periodic *periodic)
{
    periodic->woken = true;
    if (periodic->task != NULL) {
        task_wake(periodic->task);
    }
}

uint64_t task_back_off(uint64_t *pause_ms, uint64_t first_ms, uint64_t max_ms)
{
    *pause_ms = back_off_next(*pause_ms, *pause_ms == 0 ? first_ms : 0, max_ms);
    return *pause_ms;
}

void task_lock_acquire(struct task_lock **queue, struct task_lock *lock, struct task *task,
                       const char *key)
{
    *lock = (struct task_lock){.key = key, .task = task, .due = true};
    for (; *queue != NULL; queue = &(*queue)->next) {
        lock->due &= !str_eq((*queue)->key, key);
    }
    *queue = lock;
    task_await(task, &lock->due);
}

void task_lock_release(struct task_lock **queue, struct task_lock *lock)
{
    while (*queue != lock) {
        queue = &(*queue)->next;
    }
    struct task_lock *later = *queue = lock->next;
    while (later != NULL && !str_eq(later->key, lock->key)) {
        later = later->next;
    }
    if (later != NULL) {
        later->due = true;
        task_wake(later->task);
    }
}

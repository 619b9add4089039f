/* duty.c - the loop of a recurring task, and the queue of turns. */
#include "controllers/kubelet/host/duty.h"

#include "base/text.h"

static void repeat(struct task *task, void *arg)
{
    struct node_duty *duty = arg;
    uint64_t pause_ms = 0;
    while (task_sleep_unless(task, &duty->woken, pause_ms)) {
        struct arena *a = xarena_create(0);
        duty->woken = false;
        pause_ms = duty->run(duty->arg, task, a);
        arena_destroy(&a);
    }
    duty->task = NULL;
}

void node_duty_start(struct node_duty *duty, struct task_pool *pool, duty_fn *run, void *arg)
{
    *duty = (struct node_duty){.run = run, .arg = arg, .woken = true};
    duty->task = task_start(pool, repeat, duty);
}

void node_duty_wake(struct node_duty *duty)
{
    duty->woken = true;
    if (duty->task != NULL) {
        task_wake(duty->task);
    }
}

uint64_t node_back_off(uint64_t *pause_ms, uint64_t first_ms, uint64_t max_ms)
{
    uint64_t doubled = *pause_ms == 0 ? first_ms : *pause_ms * 2;
    *pause_ms = doubled < max_ms ? doubled : max_ms;
    return *pause_ms;
}

void node_turn_begin(struct node_turn **queue, struct node_turn *turn, struct task *task,
                     const char *key)
{
    *turn = (struct node_turn){.key = key, .task = task, .due = true};
    for (; *queue != NULL; queue = &(*queue)->next) {
        turn->due &= !str_eq((*queue)->key, key);
    }
    *queue = turn;
    task_await(task, &turn->due);
}

void node_turn_end(struct node_turn **queue, struct node_turn *turn)
{
    while (*queue != turn) {
        queue = &(*queue)->next;
    }
    struct node_turn *later = *queue = turn->next;
    while (later != NULL && !str_eq(later->key, turn->key)) {
        later = later->next;
    }
    if (later != NULL) {
        later->due = true;
        task_wake(later->task);
    }
}

/* api_loops.c - see api_loops.h. */
#include "tools/pintle-kube/api_loops.h"

#include <stdlib.h>

#include "api/http/watchdog.h"
#include "api/task/visit.h"
#include "base/container.h"
#include "base/loop_count.h"
#include "tools/pintle-kube/program_thread.h"

unsigned api_loops_wanted(struct program *p)
{
    const char *text = getenv(API_LOOPS_VARIABLE);
    int64_t n = 0;
    if (option_given(p->flags, OPT_API_LOOPS)) {
        n = option_number(p->flags, OPT_API_LOOPS, 0, KUBE_LOOPS_MAX);
    } else if (text != NULL && text[0] != '\0' &&
               (!str_to_int(text, &n) || n < 0 || n > KUBE_LOOPS_MAX)) {
        options_fail(API_LOOPS_VARIABLE " must be a number from 0 to %u", KUBE_LOOPS_MAX);
    }
    return n != 0 ? (unsigned)n : loop_count(LOOPS_OF_API, cores_usable(), memory_usable());
}

static void on_prepared(struct loop *loop, struct loop_item *item)
{
    (void)loop;
    struct api_loop *l = CONTAINER_OF(item, struct api_loop, item);
    l->has_tasks = true;
    task_wake(l->program->task);
}

static void prepare(struct loop *loop, struct loop_item *item)
{
    struct api_loop *l = CONTAINER_OF(item, struct api_loop, item);
    (void)pthread_setname_np(pthread_self(), l->name); /* only for diagnosis */
    l->tasks = task_pool_create(loop);
    loop_watch(loop, l->name, l->program->log, l->program->metrics);
    *item = (struct loop_item){.run = on_prepared};
    loop_post(l->program->loop, item);
}

static void *run_thread(void *loop)
{
    loop_run(loop);
    return NULL;
}

struct api_loop *api_loops_add(struct api_loops *loops, struct program *p, struct loop *loop)
{
    ASSERT(loops->n < KUBE_LOOPS_MAX);
    unsigned index = loops->n++;
    struct api_loop *l = &loops->all[index];
    *l = (struct api_loop){.loop = loop != NULL ? loop : loop_create(index),
                           .program = p,
                           .name = str_printf(p->arena, "api-%u", index),
                           .item.run = prepare,
                           .has_own_thread = loop == NULL};
    if (index == 0) {
        l->tasks = p->tasks;
        return l;
    }
    if (l->has_own_thread) {
        l->thread = program_thread_spawn(l->name, run_thread, l->loop);
    }
    loop_post(l->loop, &l->item);
    task_await(p->task, &l->has_tasks);
    return l;
}

struct loop_call {
    void (*run)(struct task *task, struct api_loop *loop, void *arg);
    struct api_loop *loop;
    void *arg;
};

static void run_call(struct task *task, void *arg)
{
    const struct loop_call *call = arg;
    call->run(task, call->loop, call->arg);
}

void api_loops_each(struct api_loops *loops, unsigned first,
                    void (*run)(struct task *task, struct api_loop *loop, void *arg), void *arg)
{
    for (struct api_loop *l = loops->all + first; l < loops->all + loops->n; l++) {
        task_visit(l->program->task, l->tasks, run_call, &(struct loop_call){run, l, arg});
    }
}

static void stop_tasks(struct task *task, struct api_loop *l, void *arg)
{
    (void)task;
    (void)arg;
    task_pool_stop(l->tasks);
}

static void await_tasks(struct task *task, struct api_loop *l, void *was_busy)
{
    *(bool *)was_busy |= task_pool_count(l->tasks) > 1;
    program_await_tasks(l->tasks, task);
}

/* A task may start another on a loop that was idle already, so the last round has to find none. */
void api_loops_drain(struct api_loops *loops)
{
    api_loops_each(loops, 0, stop_tasks, NULL);
    for (bool was_busy = true; was_busy;) {
        was_busy = false;
        api_loops_each(loops, 0, await_tasks, &was_busy);
    }
}

void api_loops_deinit(struct api_loops *loops)
{
    for (struct api_loop *l = loops->all + 1; l < loops->all + loops->n; l++) {
        if (l->has_own_thread) {
            loop_stop(l->loop);
            ASSERT(pthread_join(l->thread, NULL) == 0);
        }
        task_pool_destroy(&l->tasks);
        if (l->has_own_thread) {
            loop_destroy(&l->loop);
        }
    }
    loops->n = 0;
}

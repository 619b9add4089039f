/* test_task.c - tasks on a loop whose time is skipped. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/task/semaphore.h"

struct scene {
    struct loop *loop;
    struct task_pool *pool;
    bool done;
    bool result;
    int n_steps;
};

static int set_up(void **state)
{
    struct scene *s = calloc(1, sizeof(*s));
    s->loop = loop_create(0);
    s->pool = task_pool_create(s->loop);
    *state = s;
    return 0;
}

static int tear_down(void **state)
{
    struct scene *s = *state;
    task_pool_destroy(&s->pool);
    loop_destroy(&s->loop);
    free(s);
    return 0;
}

static void await_for_an_hour(struct task *task, void *arg)
{
    struct scene *s = arg;
    s->result = task_await_for(task, &s->done, 3600000);
}

static void tick_hourly(struct task *task, void *arg)
{
    while (task_sleep(task, 3600000)) {
        ((struct scene *)arg)->n_steps++;
    }
}

static void yield_twice(struct task *task, void *arg)
{
    for (int i = 0; i < 2; i++) {
        ((struct scene *)arg)->n_steps++;
        task_yield(task);
    }
}

static void only_its_condition_ends_a_wait(void **state)
{
    struct scene *s = *state;
    struct task *task = task_start(s->pool, await_for_an_hour, s);
    loop_skip(s->loop, 1);
    task_wake(task);
    task_pool_stop(s->pool);
    loop_skip(s->loop, 1);
    assert_int_equal(task_pool_count(s->pool), 1);
    s->done = true;
    task_wake(task);
    assert_false(s->result);
    loop_skip(s->loop, 0);
    assert_true(s->result);
}

static void a_wait_times_out(void **state)
{
    struct scene *s = *state;
    s->result = true;
    task_start(s->pool, await_for_an_hour, s);
    loop_skip(s->loop, 0);
    loop_skip(s->loop, 3600000);
    assert_false(s->result);
}

static void stopping_ends_every_sleep(void **state)
{
    struct scene *s = *state;
    for (int i = 0; i < 100; i++) {
        task_start(s->pool, tick_hourly, s);
    }
    loop_skip(s->loop, 0);
    loop_skip(s->loop, 3600000);
    task_pool_stop(s->pool);
    loop_skip(s->loop, 0);
    assert_int_equal(s->n_steps, 100);
    assert_int_equal(task_pool_count(s->pool), 0);
}

static void a_yield_lasts_until_the_next_turn(void **state)
{
    struct scene *s = *state;
    task_start(s->pool, yield_twice, s);
    for (int turn = 0; turn < 3; turn++) {
        assert_int_equal(s->n_steps, turn);
        loop_skip(s->loop, 0);
    }
}

struct applicant {
    struct task_semaphore *semaphore;
    const bool *give_up;
    enum { WAITS, HOLDS, GAVE_UP } state;
};

static void apply_for_an_hour(struct task *task, void *arg)
{
    struct applicant *a = arg;
    a->state = task_semaphore_take(a->semaphore, 1, task, a->give_up, 3600000) ? HOLDS : GAVE_UP;
}

static void a_place_goes_to_the_oldest_task_that_still_waits(void **state)
{
    struct scene *s = *state;
    struct task_semaphore semaphore;
    task_semaphore_init(&semaphore);
    struct applicant first = {.semaphore = &semaphore};
    struct applicant quitter = {.semaphore = &semaphore, .give_up = &s->done};
    struct applicant second = first;
    struct applicant late = first;
    task_start(s->pool, apply_for_an_hour, &first);
    struct task *quitting = task_start(s->pool, apply_for_an_hour, &quitter);
    task_start(s->pool, apply_for_an_hour, &second);
    loop_skip(s->loop, 0);
    s->done = true;
    task_wake(quitting);
    loop_skip(s->loop, 0);
    assert_true(first.state == HOLDS && quitter.state == GAVE_UP && second.state == WAITS);

    task_start(s->pool, apply_for_an_hour, &late); /* it runs before `second` wakes up */
    task_semaphore_give(&semaphore);
    loop_skip(s->loop, 0);
    assert_true(second.state == HOLDS && late.state == WAITS);
    loop_skip(s->loop, 3600000);
    assert_int_equal(late.state, GAVE_UP);
    task_semaphore_give(&semaphore);
    assert_int_equal(semaphore.n_held, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_its_condition_ends_a_wait, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_wait_times_out, set_up, tear_down),
        cmocka_unit_test_setup_teardown(stopping_ends_every_sleep, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_yield_lasts_until_the_next_turn, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_place_goes_to_the_oldest_task_that_still_waits, set_up,
                                        tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

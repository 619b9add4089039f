/* test_task.c - tasks on a loop whose time is skipped. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/task/task.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_its_condition_ends_a_wait, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_wait_times_out, set_up, tear_down),
        cmocka_unit_test_setup_teardown(stopping_ends_every_sleep, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_yield_lasts_until_the_next_turn, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

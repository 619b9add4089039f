/* test_turn_meter.c - which turns of a running loop are counted. The work is measured in CPU time,
 * so a busy machine changes nothing. */
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#include "api/http/watchdog.h"
#include "base/assert.h"

#define LONG_US 30000u

struct scene {
    struct loop_timer timer;
    struct loop_item item;
    unsigned n_left;
    uint64_t cpu_us; /* of each piece of work */
    int blocked_ms;
    bool by_timer;
};

static uint64_t thread_cpu_us(void)
{
    struct timespec used;
    assert_int_equal(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used), 0);
    return (uint64_t)used.tv_sec * 1000000u + (uint64_t)used.tv_nsec / 1000u;
}

static void use_cpu(uint64_t us)
{
    for (uint64_t end_us = thread_cpu_us() + us; thread_cpu_us() < end_us;) {
    }
}

/* The loop stops in a turn of its own, because the last turn ends at no poll. */
static void work(struct loop *l, struct scene *s)
{
    if (s->n_left-- == 0) {
        loop_stop(l);
        return;
    }
    use_cpu(s->cpu_us);
    (void)poll(NULL, 0, s->blocked_ms);
    if (s->by_timer) {
        loop_timer_set(l, &s->timer, loop_now_ms(l) + loop_turn_ms(l) + 20);
    } else {
        loop_post(l, &s->item);
    }
}

static void on_timer(struct loop *l, struct loop_timer *timer)
{
    work(l, CONTAINER_OF(timer, struct scene, timer));
}

static void on_item(struct loop *l, struct loop_item *item)
{
    work(l, CONTAINER_OF(item, struct scene, item));
}

static long value_after(const char *page, const char *series)
{
    const char *found = strstr(page, series);
    assert_non_null(found);
    return strtol(found + strlen(series), NULL, 10);
}

static long turns_over_25_ms(struct scene s)
{
    struct metrics *metrics = metrics_create();
    struct loop *l = loop_create(0);
    loop_measure(l, "test", metrics);
    s.timer.fire = on_timer;
    s.item.run = on_item;
    use_cpu(LONG_US); /* this belongs to no turn */
    loop_timer_set(l, &s.timer, loop_now_ms(l) + loop_turn_ms(l) + 20);
    loop_run(l);
    struct bytes page = {0};
    metrics_render(metrics, &page);
    bytes_add(&page, "", 1);
    const char *text = (const char *)page.data;
    long n = value_after(text, "pintle_loop_turn_cpu_seconds_count{loop=\"test\"}") -
             value_after(text, "pintle_loop_turn_cpu_seconds_bucket{loop=\"test\",le=\"0.025\"}");
    bytes_deinit(&page);
    loop_destroy(&l);
    metrics_destroy(&metrics);
    return n;
}

static void each_long_turn_is_counted_once(void **state)
{
    (void)state;
    assert_int_equal(
        turns_over_25_ms((struct scene){.n_left = 3, .cpu_us = LONG_US, .by_timer = true}), 3);
    assert_int_equal(turns_over_25_ms((struct scene){.n_left = 3, .cpu_us = LONG_US}), 3);
}

static void short_turns_do_not_add_up(void **state)
{
    (void)state;
    assert_int_equal(turns_over_25_ms((struct scene){.n_left = 500, .cpu_us = 100}), 0);
}

static void waiting_is_left_out(void **state)
{
    (void)state;
    assert_int_equal(turns_over_25_ms((struct scene){.n_left = 2, .blocked_ms = 40}), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_long_turn_is_counted_once),
        cmocka_unit_test(short_turns_do_not_add_up),
        cmocka_unit_test(waiting_is_left_out),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

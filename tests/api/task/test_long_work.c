/* test_long_work.c - tasks that compute, on a running loop with a watchdog. */
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "api/http/watchdog.h"
#include "api/task/long_work.h"
#include "base/cpu_watch.h"

struct scene {
    struct loop *loop;
    struct task_pool *pool;
    atomic_bool other_ran;
    uint64_t n_slow_turns;
    uint64_t longest_cpu_ms;
    char log[4096];
};

static void play(struct scene *s, void (*run)(struct task *task, void *arg))
{
    FILE *file = tmpfile();
    struct logger *log = log_create(fileno(file), LOG_INFO, LOG_JSON, clock_real());
    struct metrics *metrics = metrics_create();
    s->loop = loop_create(0);
    s->pool = task_pool_create(s->loop);
    loop_watch(s->loop, "test", log, metrics);
    task_describe(task_start(s->pool, run, s), "GET", "/heavy");
    loop_run(s->loop);
    s->n_slow_turns = counter_value(
        metrics_counter(metrics, "pintle_loop_slow_turns_total", "", "loop=\"test\""));
    struct gauge *longest =
        metrics_gauge(metrics, "pintle_loop_longest_turn_cpu_seconds", "", "loop=\"test\"");
    s->longest_cpu_ms = (uint64_t)(gauge_value(longest) * 1000 + 0.5);
    assert_int_equal(fseek(file, 0, SEEK_SET), 0);
    s->log[fread(s->log, 1, sizeof(s->log) - 1, file)] = '\0';
    task_pool_destroy(&s->pool);
    loop_destroy(&s->loop);
    metrics_destroy(&metrics);
    log_destroy(&log);
    assert_int_equal(fclose(file), 0);
}

static void use_cpu(uint64_t ms)
{
    struct cpu_watch cpu = {0};
    uint64_t end_ns = cpu_watch_read_ns(&cpu) + ms * 1000000u;
    while (cpu_watch_read_ns(&cpu) < end_ns) {
    }
}

static void hold_the_loop(struct task *task, void *arg)
{
    (void)arg;
    use_cpu(LOOP_SLOW_TURN_MS + 10);
    loop_stop(task_loop(task));
}

static void a_slow_turn_is_counted_and_its_task_is_named(void **state)
{
    (void)state;
    struct scene s = {0};
    play(&s, hold_the_loop);
    assert_true(s.n_slow_turns >= 1);
    assert_non_null(strstr(s.log, "\"longest-work\":\"GET /heavy\""));
    assert_true(s.longest_cpu_ms > LOOP_SLOW_TURN_MS);
    char field[32];
    (void)snprintf(field, sizeof(field), "\"cpu-ms\":%u}", (unsigned)s.longest_cpu_ms);
    assert_non_null(strstr(s.log, field));
}

static void work_in_short_turns_and_block(struct task *task, void *arg)
{
    (void)arg;
    for (unsigned i = 0; i < 2 * LOOP_SLOW_TURN_MS; i++) {
        use_cpu(1);
        task_share(task);
    }
    (void)poll(NULL, 0, 2 * LOOP_SLOW_TURN_MS); /* the blocked loop is the subject */
    loop_stop(task_loop(task));
}

static void cpu_time_leaves_out_waiting_and_earlier_turns(void **state)
{
    (void)state;
    struct scene s = {0};
    play(&s, work_in_short_turns_and_block);
    assert_true(s.n_slow_turns >= 1);
    assert_true(s.longest_cpu_ms < LOOP_SLOW_TURN_MS);
}

static void run_other(struct task *task, void *arg)
{
    (void)task;
    ((struct scene *)arg)->other_ran = true;
}

/* These two never end unless the loop gets its turn. */

static void compute_and_share(struct task *task, void *arg)
{
    struct scene *s = arg;
    task_start(s->pool, run_other, s);
    while (!s->other_ran) {
        task_share(task);
    }
    loop_stop(s->loop);
}

static void compute(void *arg)
{
    while (!((struct scene *)arg)->other_ran) {
    }
}

static void compute_elsewhere(struct task *task, void *arg)
{
    struct scene *s = arg;
    task_start(s->pool, run_other, s);
    task_offload(task, compute, s);
    loop_stop(s->loop);
}

static void others_run_during_a_computation(void **state)
{
    (void)state;
    struct scene sharing = {0};
    struct scene offloading = {0};
    play(&sharing, compute_and_share);
    play(&offloading, compute_elsewhere);
    assert_true(sharing.other_ran && offloading.other_ran);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_slow_turn_is_counted_and_its_task_is_named),
        cmocka_unit_test(cpu_time_leaves_out_waiting_and_earlier_turns),
        cmocka_unit_test(others_run_during_a_computation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

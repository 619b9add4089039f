/* test_wake.c - a write that completes at once does not let the loop fall asleep on its work. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>
#include <uv.h>

#include <cmocka.h>

#include "api/http/loop.h"

#define WATCHDOG_MS 20000u

struct scene {
    struct loop *loop;
    uv_pipe_t pipe;
    uv_write_t write;
    int n_turns;
    bool written;
};

static void on_written(uv_write_t *write, int status)
{
    struct scene *s = write->data;
    assert_int_equal(status, 0);
    s->written = true;
    loop_again(s->loop);
}

static void on_turn(struct loop *loop, void *arg)
{
    struct scene *s = arg;
    if (++s->n_turns == 1) {
        loop_again(loop); /* the next call comes behind a poll, as a flush does */
    } else if (s->n_turns == 2) {
        uv_buf_t byte = uv_buf_init("x", 1);
        assert_int_equal(uv_write(&s->write, (uv_stream_t *)&s->pipe, &byte, 1, on_written), 0);
    } else if (s->written && !uv_is_closing((uv_handle_t *)&s->pipe)) {
        uv_close((uv_handle_t *)&s->pipe, NULL);
        loop_stop(loop);
    }
}

static void on_watchdog(struct loop *loop, struct loop_timer *timer)
{
    (void)loop;
    (void)timer;
    fail_msg("only the watchdog woke the loop");
}

static void hooks_run_after_a_write_that_completed_at_once(void **state)
{
    (void)state;
    int fds[2];
    struct scene s = {.loop = loop_create(0), .write.data = &s};
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    assert_int_equal(uv_pipe_init(loop_uv(s.loop), &s.pipe, 0), 0);
    assert_int_equal(uv_pipe_open(&s.pipe, fds[0]), 0);
    struct loop_hook hook = {.run = on_turn, .arg = &s};
    struct loop_timer watchdog = {.fire = on_watchdog};
    loop_hook_add(s.loop, &hook);
    loop_timer_set(s.loop, &watchdog, loop_now_ms(s.loop) + WATCHDOG_MS);
    loop_run(s.loop);
    loop_timer_clear(s.loop, &watchdog);
    loop_destroy(&s.loop);
    assert_int_equal(close(fds[1]), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(hooks_run_after_a_write_that_completed_at_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

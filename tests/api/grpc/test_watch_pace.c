/* Which watch responses are held, and what is sent for them. The clock stands still. */
#include "tests/api/grpc/world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/grpc/watch_pace.h"
#include "base/mem.h"

struct fixture {
    struct world *w;
    struct reply *reply;
    struct watch_pace pace;
    struct paced_watch a, b;
};

static int set_up(void **state)
{
    struct fixture *f = *state = xcalloc(1, sizeof(*f));
    f->w = world_open(NULL);
    f->reply = world_call(f->w, "/t.S/Keep", "x");
    f->pace.call = f->w->kept;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    watch_pace_flush(&f->pace);
    assert_int_equal(f->w->hub.unowned_bytes, 0);
    world_close(&f->w);
    free(f);
    return 0;
}

static bool holds(struct fixture *f, struct paced_watch *watch, const char *head, const char *event)
{
    const struct slice piece = slice_str(event);
    return watch_pace_hold(&f->pace, watch, slice_str(head), &piece, 1, piece.len);
}

static void use_up_credit(struct fixture *f)
{
    for (unsigned i = 0; i <= WATCH_PACE_BURST; i++) {
        assert_false(holds(f, i % 2 == 0 ? &f->a : &f->b, "H", "e"));
    }
}

static void assert_sent(struct fixture *f, const char *frames, size_t len)
{
    world_turn(f->w);
    assert_int_equal(f->reply->body.len, len);
    assert_true(slice_eq(bytes_slice(&f->reply->body), slice_of(frames, len)));
}

static void five_responses_a_millisecond_never_wait(void **state)
{
    struct fixture *f = *state;
    for (unsigned i = 1; i <= 10 * WATCH_PACE_BURST; i++) {
        assert_false(holds(f, &f->a, "H", "e"));
        loop_skip(f->w->loop, i % 5 == 0);
    }
}

static void held_events_share_the_last_head_of_their_watch(void **state)
{
    struct fixture *f = *state;
    use_up_credit(f);
    assert_true(holds(f, &f->a, "A1", "x"));
    assert_true(holds(f, &f->b, "B2", "y"));
    assert_true(holds(f, &f->a, "A3", "z"));
    assert_sent(f, "", 0);
    loop_skip(f->w->loop, 1);
    assert_sent(f, "\0\0\0\0\4A3xz\0\0\0\0\3B2y", 17);
}

static void a_quiet_watch_does_not_wait_and_none_waits_long(void **state)
{
    struct fixture *f = *state;
    use_up_credit(f);
    for (unsigned i = 0; i < 10 * WATCH_PACE_BURST; i++) {
        assert_false(holds(f, &(struct paced_watch){0}, "H", "e"));
    }
    assert_true(holds(f, &f->a, "A", "x"));
    loop_skip(f->w->loop, WATCH_PACE_WAIT_MS_MAX);
    assert_sent(f, "\0\0\0\0\2Ax", 7);
}

static void a_large_response_follows_what_its_watch_holds(void **state)
{
    struct fixture *f = *state;
    char *large = xcalloc(1, WATCH_PACE_WATCH_BYTES + 1);
    memset(large, 'e', WATCH_PACE_WATCH_BYTES);
    use_up_credit(f);
    assert_true(holds(f, &f->a, "A", "x"));
    assert_false(holds(f, &f->a, "A", large));
    assert_sent(f, "\0\0\0\0\2Ax", 7);
    free(large);
}

static void a_stream_holds_a_bounded_amount(void **state)
{
    struct fixture *f = *state;
    const size_t n = WATCH_PACE_STREAM_BYTES / 16;
    struct paced_watch *watches = xcalloc(n, sizeof(*watches));
    use_up_credit(f);
    for (size_t i = 0; i < n; i++) {
        assert_false(holds(f, &watches[i], "H", "e"));
        assert_true(holds(f, &watches[i], "H", "thirty-two bytes of one event ..."));
        assert_true(f->w->hub.unowned_bytes < WATCH_PACE_STREAM_BYTES + 1024);
    }
    watch_pace_flush(&f->pace);
    free(watches);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(five_responses_a_millisecond_never_wait),
        TEST(held_events_share_the_last_head_of_their_watch),
        TEST(a_quiet_watch_does_not_wait_and_none_waits_long),
        TEST(a_large_response_follows_what_its_watch_holds),
        TEST(a_stream_holds_a_bounded_amount),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* test_budget.c - who gets room, who waits for it, and whose connection is closed. */
#include "tests/api/grpc/world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "api/http/budget.h"

#define MIB ((size_t)1 << 20)
#define BUDGET (16 * MIB)
#define WINDOW 100u

/* Its client opens no more than the first window of each stream. */
static int open_world(void **state)
{
    struct world *w = world_open(&(struct world_options){.window = WINDOW});
    w->hub.held_max = BUDGET;
    *state = w;
    return 0;
}

static int close_world(void **state)
{
    world_close((struct world **)state);
    return 0;
}

static struct grpc_call *open_call(struct world *w, size_t held_bytes)
{
    (void)world_call(w, "/t.S/Keep", "x");
    struct grpc_call *c = w->kept;
    w->kept = NULL;
    grpc_call_set_held_bytes(c, held_bytes);
    return c;
}

static void fill_window(struct world *w, struct grpc_call *c)
{
    static const uint8_t reply[2 * WINDOW];
    grpc_send(c, &(struct slice){reply, sizeof(reply)}, 1);
    world_turn(w);
}

static bool is_closed_after(struct world *w, uint64_t ms)
{
    loop_skip(w->loop, ms);
    world_turn(w);
    return w->mc.closed;
}

static void a_stalled_client_stays_until_another_call_finds_no_room(void **state)
{
    struct world *w = *state;
    struct grpc_call *stalled = open_call(w, 15 * MIB);
    struct grpc_call *other = open_call(w, 0);
    fill_window(w, stalled);
    assert_false(is_closed_after(w, 2 * HOLDER_STALL_MS));
    assert_true(grpc_call_has_room(other, GRPC_COPY_MAX));
    assert_false(is_closed_after(w, HOLDER_STALL_MS));
    assert_false(grpc_call_ended(stalled));
    assert_false(grpc_call_has_room(other, MIB));
    assert_false(is_closed_after(w, HOLDER_STALL_MS)); /* the other call needs the connection */
    world_turn(w);
    assert_true(grpc_call_ended(stalled));
    assert_false(grpc_call_ended(other));
    assert_true(grpc_call_has_room(other, MIB));
    grpc_call_unref(&stalled);
    grpc_call_unref(&other);
}

static void over_the_budget_a_client_has_a_moment_to_read(void **state)
{
    struct world *w = *state;
    struct grpc_call *c = open_call(w, BUDGET + MIB);
    assert_false(is_closed_after(w, 2 * HOLDER_STALL_MS)); /* it waits for the server */
    fill_window(w, c);
    assert_false(is_closed_after(w, HOLDER_STALL_MS / 2));
    assert_true(is_closed_after(w, HOLDER_STALL_MS));
    grpc_call_unref(&c);
}

static void an_idle_call_cannot_keep_the_budget_for_ever(void **state)
{
    struct world *w = *state;
    struct grpc_call *c = open_call(w, BUDGET + MIB);
    assert_false(is_closed_after(w, HOLDER_IDLE_MS / 2));
    assert_true(is_closed_after(w, HOLDER_IDLE_MS));
    grpc_call_unref(&c);
}

static void an_idle_call_goes_without_its_connection(void **state)
{
    struct world *w = *state;
    struct grpc_call *idle = open_call(w, 15 * MIB);
    struct grpc_call *other = open_call(w, 0);
    assert_false(is_closed_after(w, HOLDER_IDLE_MS));
    assert_false(grpc_call_has_room(other, MIB));
    assert_false(is_closed_after(w, HOLDER_STALL_MS));
    assert_true(grpc_call_ended(idle));
    assert_false(grpc_call_ended(other));
    grpc_call_unref(&idle);
    grpc_call_unref(&other);
}

static void idle_calls_stay_while_they_hold_a_small_part_of_the_budget(void **state)
{
    struct world *w = *state;
    struct grpc_call *idle = open_call(w, MIB);
    assert_false(is_closed_after(w, HOLDER_IDLE_MS));
    struct grpc_call *busy = open_call(w, BUDGET);
    assert_false(is_closed_after(w, HOLDER_STALL_MS));
    assert_false(grpc_call_ended(idle));
    grpc_call_unref(&idle);
    grpc_call_unref(&busy);
}

static size_t pull_nothing(struct grpc_source *s, uint8_t *dst, size_t room)
{
    (void)dst;
    (void)room;
    s->waiting = true;
    return 0;
}

static void release_nothing(struct grpc_source *s)
{
    (void)s;
}

static void one_reply_may_hold_more_than_the_budget(void **state)
{
    struct world *w = *state;
    static struct grpc_source source = {pull_nothing, release_nothing, .held_bytes = 2 * BUDGET};
    static struct hub_pool memory_limit = {.held_max = BUDGET, .n_hubs = 1};
    w->hub.pool = &memory_limit;
    struct grpc_call *c = open_call(w, 0);
    grpc_send_source(c, MIB, &source);
    assert_false(is_closed_after(w, 2 * HOLDER_STALL_MS));
    assert_true(hub_is_over_budget(&w->hub));
    grpc_call_unref(&c);
}

static void without_a_memory_limit_large_replies_leave_room_for_others(void **state)
{
    struct world *w = *state;
    static struct grpc_source sources[10];
    for (size_t i = 0; i < ARRAY_LEN(sources); i++) {
        sources[i] = (struct grpc_source){pull_nothing, release_nothing, .held_bytes = BUDGET};
        struct grpc_call *c = open_call(w, 0);
        grpc_send_source(c, MIB, &sources[i]);
        grpc_call_unref(&c);
        assert_false(is_closed_after(w, HOLDER_STALL_MS));
    }
    assert_true(hub_has_room(&w->hub, MIB));
}

static bool is_released;

static void note_release(struct grpc_source *s)
{
    (void)s;
    is_released = true;
}

/* A service may free its source once it is told of the end. */
static void a_deadline_after_a_reset_releases_the_source_before_the_end(void **state)
{
    struct world *w = *state;
    static struct grpc_source source = {pull_nothing, note_release, .held_bytes = 0};
    uint8_t request[16];
    const char *timeout[] = {"grpc-timeout", "1S"};
    (void)world_request(w, "/t.S/Keep", timeout, 1, request, world_frame(request, "x", 1), false);
    world_turn(w);
    w->mc.room = 0;
    grpc_send_source(w->kept, MIB, &source);
    world_turn(w);
    h2_reset(&w->kept->stream, NGHTTP2_INTERNAL_ERROR); /* as the budget does */
    assert_false(is_closed_after(w, 2000));
    assert_int_equal(w->n_ended, 1);
    assert_true(is_released);
    assert_true(grpc_call_ended(w->kept));
    grpc_call_unref(&w->kept);
}

static void count_wait(struct grpc_call *c, void *n_ended)
{
    (void)c;
    ++*(unsigned *)n_ended;
}

static void the_newest_call_gets_the_next_room_and_an_ended_one_leaves_the_line(void **state)
{
    struct world *w = *state;
    struct grpc_call *holder = open_call(w, 9 * MIB);
    struct grpc_call *calls[3];
    unsigned n_ended[3] = {0};
    for (size_t i = 0; i < ARRAY_LEN(calls); i++) {
        calls[i] = open_call(w, 0);
        assert_false(grpc_call_reserve(calls[i], 9 * MIB));
        assert_true(grpc_call_await_room(calls[i], 9 * MIB, count_wait, &n_ended[i]));
    }
    grpc_call_set_held_bytes(holder, 0);
    world_turn(w);
    assert_memory_equal(n_ended, ((unsigned[]){0, 0, 1}), sizeof(n_ended));
    grpc_finish(calls[0], GRPC_DEADLINE_EXCEEDED, NULL);
    assert_false(is_closed_after(w, 100));
    assert_memory_equal(n_ended, ((unsigned[]){1, 0, 1}), sizeof(n_ended));
    grpc_finish(calls[2], GRPC_OK, NULL);
    world_turn(w);
    assert_memory_equal(n_ended, ((unsigned[]){1, 1, 1}), sizeof(n_ended));
    for (size_t i = 0; i < ARRAY_LEN(calls); i++) {
        grpc_call_unref(&calls[i]);
    }
    grpc_call_unref(&holder);
}

static void the_line_holds_only_a_part_of_the_budget(void **state)
{
    struct world *w = *state;
    struct grpc_call *large = open_call(w, 10 * MIB);
    struct grpc_call *small = open_call(w, 0);
    unsigned n_ended = 0;
    assert_true(grpc_call_await_room(large, 8 * MIB, count_wait, &n_ended));
    assert_false(grpc_call_await_room(small, 8 * MIB, count_wait, &n_ended));
    grpc_finish(large, GRPC_CANCELED, NULL);
    world_turn(w);
    assert_int_equal(n_ended, 1);
    grpc_call_unref(&large);
    grpc_call_unref(&small);
}

static void what_a_worker_may_still_use_counts_after_the_close(void **state)
{
    struct world *w = *state;
    struct grpc_call *c = open_call(w, 0);
    assert_non_null(arena_alloc(grpc_call_arena(c), MIB));
    assert_true(grpc_call_reserve(c, 2 * MIB));
    conn_kill(&w->mc.conn);
    world_turn(w);
    assert_in_range(hub_held_bytes(&w->hub), 3 * MIB, 4 * MIB);
    grpc_call_unref(&c);
    assert_int_equal(hub_held_bytes(&w->hub), 0);
}

int main(void)
{
#define CASE(f) cmocka_unit_test_setup_teardown(f, open_world, close_world)
    const struct CMUnitTest tests[] = {
        CASE(a_stalled_client_stays_until_another_call_finds_no_room),
        CASE(over_the_budget_a_client_has_a_moment_to_read),
        CASE(an_idle_call_cannot_keep_the_budget_for_ever),
        CASE(an_idle_call_goes_without_its_connection),
        CASE(idle_calls_stay_while_they_hold_a_small_part_of_the_budget),
        CASE(one_reply_may_hold_more_than_the_budget),
        CASE(without_a_memory_limit_large_replies_leave_room_for_others),
        CASE(a_deadline_after_a_reset_releases_the_source_before_the_end),
        CASE(the_newest_call_gets_the_next_room_and_an_ended_one_leaves_the_line),
        CASE(the_line_holds_only_a_part_of_the_budget),
        CASE(what_a_worker_may_still_use_counts_after_the_close),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

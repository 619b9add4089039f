/* A client on one thread and its handler on another.
 * Scenes run in a task, which cmocka cannot jump out of, so they use ASSERT. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/fetch/bridge.h"
#include "base/text.h"

#define LONG_BYTES ((size_t)16 << 20)
#define PIECE_BYTES 4096u
#define N_TASKS 50u
#define N_ROUNDS 40u

struct world {
    void (*scene)(struct world *w, struct task *task);
    struct fetch_bridge *bridge;
    struct loop_item ended;
    atomic_size_t n_sent, n_gone;

    /* The handler's thread. */
    struct loop *handler_loop;
    struct http_exchange *stream;

    /* The client's thread. */
    struct loop *loop;
    struct task_pool *pool;
    struct task *task;
    struct arena *arena;
    struct fetch_client *client;
    size_t n_received, n_echoed;
    bool done;
};

/* --- the handler --- */

struct waiting {
    struct world *world;
    struct http_exchange *exchange;
};

static void on_gone(void *arg)
{
    struct waiting *waiting = arg;
    http_exchange_kill(waiting->exchange);
    waiting->world->n_gone++;
    free(waiting);
}

/* One numbered piece each time, so that the stream stalls if a notification is lost. */
static void pour(void *arg)
{
    struct world *w = arg;
    uint8_t piece[PIECE_BYTES];
    if (http_stream_queued(w->stream) == 0) {
        memset(piece, (int)(w->n_sent / PIECE_BYTES % 251), sizeof(piece));
        http_stream_send(w->stream, slice_of(piece, sizeof(piece)));
        w->n_sent += sizeof(piece);
    }
    if (w->n_sent == LONG_BYTES) {
        http_stream_end(w->stream);
    }
}

static void handle(void *arg, struct http_exchange *x, const struct http_request *r)
{
    struct world *w = arg;
    ASSERT(http_exchange_is_local(x) && http_exchange_loop(x) == w->handler_loop);
    if (str_eq(r->path, "/echo")) {
        http_respond(x, 418, http_request_header(r, r->query), NULL, r->body);
    } else if (str_eq(r->path, "/broken")) {
        http_stream_begin(x, 200, NULL, NULL);
        http_exchange_kill(x);
    } else if (str_eq(r->path, "/long")) {
        w->stream = x;
        http_stream_begin(x, 200, NULL, NULL);
        http_stream_on_written(x, pour, w);
        pour(w);
    } else {
        struct waiting *waiting = malloc(sizeof(*waiting));
        *waiting = (struct waiting){w, x};
        http_exchange_on_gone(x, on_gone, waiting);
    }
}

/* --- the two threads --- */

static void run_scene(struct task *task, void *arg)
{
    struct world *w = arg;
    w->client = fetch_bridge_client(w->bridge);
    w->scene(w, task);
    fetch_client_destroy(&w->client);
    loop_stop(w->loop);
}

static void *run_client(void *arg)
{
    struct world *w = arg;
    w->task = task_start(w->pool, run_scene, w);
    loop_run(w->loop);
    loop_post(w->handler_loop, &w->ended);
    return NULL;
}

static void on_ended(struct loop *loop, struct loop_item *item)
{
    (void)item;
    loop_stop(loop);
}

/* Returns how often the handler heard that a client has left. */
static size_t play(void (*scene)(struct world *w, struct task *task))
{
    struct world w = {.scene = scene,
                      .ended.run = on_ended,
                      .handler_loop = loop_create(0),
                      .loop = loop_create(1),
                      .arena = xarena_create(0)};
    w.pool = task_pool_create(w.loop);
    w.bridge = fetch_bridge_create(w.handler_loop, (struct http_handler){handle, &w}, w.loop);
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, NULL, run_client, &w), 0);
    loop_run(w.handler_loop);
    assert_int_equal(pthread_join(thread, NULL), 0);
    fetch_bridge_destroy(&w.bridge);
    task_pool_destroy(&w.pool);
    loop_destroy(&w.loop);
    loop_destroy(&w.handler_loop);
    arena_destroy(&w.arena);
    return w.n_gone;
}

static struct fetch_result get(struct world *w, struct task *task, const char *url)
{
    return fetch_wait(task, w->client, &(struct fetch_request){.url = url}, w->arena);
}

/* --- scenes --- */

static void echo_often(struct task *task, void *arg)
{
    struct world *w = arg;
    for (unsigned i = 0; i < N_ROUNDS; i++) {
        struct slice body = slice_str(str_printf(w->arena, "%p %u", (void *)task, i));
        const struct fetch_request request = {"PUT", "/echo?x-note", "X-Note: a/b\r\n",
                                              .body = body};
        struct fetch_result result = fetch_wait(task, w->client, &request, w->arena);
        ASSERT(result.status == 418 && slice_eq(result.body, body));
        ASSERT(str_eq(http_fields_get(result.fields, "Content-Type"), "a/b"));
    }
    w->done = ++w->n_echoed == N_TASKS;
    task_wake(w->task);
}

static void echo_from_many_tasks(struct world *w, struct task *task)
{
    for (unsigned i = 0; i < N_TASKS; i++) {
        task_start(w->pool, echo_often, w);
    }
    task_await(task, &w->done);
}

static void test_each_call_gets_its_own_answer(void **state)
{
    (void)state;
    assert_int_equal(play(echo_from_many_tasks), 0);
}

static void fail_in_several_ways(struct world *w, struct task *task)
{
    ASSERT(get(w, task, "/broken").err == ERR_IO);
    ASSERT(get(w, task, "no URL").err == ERR_INVALID);
    struct fetch_request request = {"PUT", "/echo", .body = slice_str("abc"), .body_bytes_max = 2};
    ASSERT(fetch_wait(task, w->client, &request, w->arena).err == ERR_LIMIT);
    request = (struct fetch_request){.url = "/never", .timeout_ms = 1};
    ASSERT(fetch_wait(task, w->client, &request, w->arena).err == ERR_DEADLINE);
}

static void test_failures_cross_in_both_directions(void **state)
{
    (void)state;
    assert_int_equal(play(fail_in_several_ways), 1);
}

static void on_data(void *arg, struct slice piece)
{
    struct world *w = arg;
    for (size_t i = 0; i < piece.len; i += PIECE_BYTES) {
        ASSERT(piece.data[i] == (w->n_received + i) / PIECE_BYTES % 251);
    }
    w->n_received += piece.len;
}

static void on_done(void *arg, const struct fetch_result *result)
{
    struct world *w = arg;
    ASSERT(result->err == OK);
    w->done = true;
    task_wake(w->task);
}

static const struct fetch_callbacks streaming = {.data = on_data, .done = on_done};

static void pause_and_go_on(struct world *w, struct task *task)
{
    struct fetch_call *call =
        fetch_start(w->client, &(struct fetch_request){.url = "/long"}, &streaming, w);
    fetch_pause(call, true);
    for (unsigned i = 0; i < 1000; i++) { /* each is a turn of the handler's loop */
        ASSERT(get(w, task, "/echo").status == 418);
    }
    ASSERT(w->n_received == 0);
    ASSERT(w->n_sent > FETCH_WINDOW_BYTES && w->n_sent <= 2 * FETCH_WINDOW_BYTES + PIECE_BYTES);
    fetch_pause(call, false);
    task_await(task, &w->done);
    ASSERT(w->n_received == LONG_BYTES);
}

static void test_a_pause_holds_the_handler_and_nothing_is_lost(void **state)
{
    (void)state;
    play(pause_and_go_on);
}

static void gather(struct world *w, struct task *task)
{
    ASSERT(get(w, task, "/long").body.len == LONG_BYTES);
}

static void test_a_gathered_answer_may_exceed_the_window(void **state)
{
    (void)state;
    play(gather);
}

static void cancel_and_stop(struct world *w, struct task *task)
{
    struct fetch_call *calls[2 * N_TASKS];
    for (size_t i = 0; i < ARRAY_LEN(calls); i++) {
        const struct fetch_request request = {.url = i % 2 == 0 ? "/never" : "/echo"};
        calls[i] = fetch_start(w->client, &request, &streaming, w);
        fetch_pause(calls[i], true);
        if (i % 7 == 0) {
            task_yield(task);
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(calls); i++) {
        fetch_cancel(&calls[i]);
    }
}

static void test_the_handler_hears_of_calls_canceled_in_the_last_turn(void **state)
{
    (void)state;
    assert_int_equal(play(cancel_and_stop), N_TASKS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_call_gets_its_own_answer),
        cmocka_unit_test(test_failures_cross_in_both_directions),
        cmocka_unit_test(test_a_pause_holds_the_handler_and_nothing_is_lost),
        cmocka_unit_test(test_a_gathered_answer_may_exceed_the_window),
        cmocka_unit_test(test_the_handler_hears_of_calls_canceled_in_the_last_turn),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* A client on one thread and its handler on another, over both kinds of bridge.
 * Scenes run in a task, which cmocka cannot jump out of, so they use ASSERT. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "api/fetch/bridge.h"
#include "api/fetch/socket_bridge.h"
#include "api/fetch/socket_link.h"
#include "base/text.h"

#define LONG_BYTES ((size_t)16 << 20)
#define PIECE_BYTES 4096u
#define N_TASKS 50u
#define N_ROUNDS 40u

struct world {
    void (*scene)(struct world *w, struct task *task);
    struct fetch_bridge *bridge; /* NULL with sockets */
    int sockets[2];
    struct loop_item ended;
    atomic_size_t n_sent, n_gone;

    /* The handler's thread. */
    struct loop *handler_loop;
    struct http_exchange *stream;
    struct fetch_socket_server *server;
    size_t n_endings; /* of the client's thread and of its socket */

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
    } else if (str_eq(r->path, "/slow")) {
        w->stream = x;
    } else if (str_eq(r->path, "/hang-up")) {
        ASSERT(shutdown(w->sockets[0], SHUT_RDWR) == 0);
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
    w->client = w->bridge != NULL ? fetch_bridge_client(w->bridge)
                                  : fetch_socket_client(w->loop, &w->sockets[1], 1);
    w->scene(w, task);
    fetch_client_destroy(&w->client);
    task_yield(task);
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

static void note_ending(void *arg)
{
    struct world *w = arg;
    if (++w->n_endings == (w->server != NULL ? 2 : 1)) {
        loop_stop(w->handler_loop);
    }
}

static void on_ended(struct loop *loop, struct loop_item *item)
{
    (void)loop;
    note_ending(CONTAINER_OF(item, struct world, ended));
}

static void connect_sockets(struct world *w)
{
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, w->sockets), 0);
    w->server = fetch_socket_serve(w->handler_loop, w->sockets[0], (struct http_handler){handle, w},
                                   note_ending);
}

/* Returns how often the handler heard that a client has left. */
static size_t play_over(bool uses_sockets, void (*scene)(struct world *w, struct task *task))
{
    struct world w = {.scene = scene,
                      .ended.run = on_ended,
                      .handler_loop = loop_create(0),
                      .loop = loop_create(1),
                      .arena = xarena_create(0)};
    w.pool = task_pool_create(w.loop);
    if (uses_sockets) {
        connect_sockets(&w);
    } else {
        w.bridge = fetch_bridge_create(w.handler_loop, (struct http_handler){handle, &w}, w.loop);
    }
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, NULL, run_client, &w), 0);
    loop_run(w.handler_loop);
    assert_int_equal(pthread_join(thread, NULL), 0);
    size_t n_gone = w.n_gone;
    fetch_bridge_destroy(&w.bridge);
    fetch_socket_server_destroy(&w.server);
    task_pool_destroy(&w.pool);
    loop_destroy(&w.loop);
    loop_destroy(&w.handler_loop);
    arena_destroy(&w.arena);
    return n_gone;
}

static size_t play(void (*scene)(struct world *w, struct task *task))
{
    size_t n_gone = play_over(false, scene);
    assert_int_equal(play_over(true, scene), n_gone);
    return n_gone;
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

static void lose_the_handler(struct world *w, struct task *task)
{
    ASSERT(get(w, task, "/hang-up").err == ERR_CLOSED);
    ASSERT(get(w, task, "/echo").err == ERR_CLOSED);
}

static void test_calls_fail_once_the_handler_is_gone(void **state)
{
    (void)state;
    play_over(true, lose_the_handler);
}

/* --- a client that dies. The test writes its notes. --- */

#define START(slot, text)                                                                          \
    {                                                                                              \
        {LINK_START, slot, .len = sizeof(text)}, text                                              \
    }

struct raw_note {
    struct link_note note;
    const char *rest;
};

/* Returns when the handler's end has seen the link break. */
static void send_notes(struct world *w, const struct raw_note *notes, size_t n, bool dies)
{
    *w = (struct world){.handler_loop = loop_create(0), .n_endings = 1};
    connect_sockets(w);
    for (const struct raw_note *r = notes; r < notes + n; r++) {
        assert_int_equal(write(w->sockets[1], &r->note, sizeof(r->note)), sizeof(r->note));
        assert_true(r->rest == NULL || write(w->sockets[1], r->rest, r->note.len) > 0);
    }
    if (dies) { /* with an unread answer, so the handler's end gets a reset */
        assert_int_equal(write(w->sockets[0], "x", 1), 1);
        assert_int_equal(dup2(STDERR_FILENO, w->sockets[1]), w->sockets[1]);
    }
    loop_run(w->handler_loop);
}

static void clean_up(struct world *w)
{
    fetch_socket_server_destroy(&w->server);
    loop_destroy(&w->handler_loop);
    assert_int_equal(close(w->sockets[1]), 0);
}

static void test_the_writes_of_a_dead_client_run_to_their_end(void **state)
{
    (void)state;
    static const struct raw_note notes[] = {START(0, "GET\0/never\0"), START(1, "PUT\0/slow\0")};
    struct world w;
    send_notes(&w, notes, ARRAY_LEN(notes), true);
    assert_int_equal(fetch_socket_hang_up(w.server), 1);
    assert_int_equal(w.n_gone, 1);
    http_respond(w.stream, 200, NULL, NULL, slice_str("done"));
    assert_int_equal(fetch_socket_hang_up(w.server), 0);
    clean_up(&w);
}

static void test_a_malformed_note_breaks_the_link(void **state)
{
    (void)state;
    static const struct raw_note wrong[] = {
        START(0, "GET\0/echo\0"), /* its slot is in use */
        START(2, "GET\0/echo\0"),
        START(1, "GET\0/echo"),
        {.note = {.kind = LINK_ABANDON, .slot = 1}},
        {.note = {.kind = LINK_DATA}},
        {.note = {.kind = LINK_START, .slot = 1, .len = UINT32_MAX}},
    };
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        const struct raw_note notes[] = {START(0, "GET\0/never\0"), wrong[i]};
        struct world w;
        send_notes(&w, notes, ARRAY_LEN(notes), false);
        clean_up(&w);
        assert_int_equal(w.n_gone, 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_call_gets_its_own_answer),
        cmocka_unit_test(test_failures_cross_in_both_directions),
        cmocka_unit_test(test_a_pause_holds_the_handler_and_nothing_is_lost),
        cmocka_unit_test(test_a_gathered_answer_may_exceed_the_window),
        cmocka_unit_test(test_the_handler_hears_of_calls_canceled_in_the_last_turn),
        cmocka_unit_test(test_calls_fail_once_the_handler_is_gone),
        cmocka_unit_test(test_the_writes_of_a_dead_client_run_to_their_end),
        cmocka_unit_test(test_a_malformed_note_breaks_the_link),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

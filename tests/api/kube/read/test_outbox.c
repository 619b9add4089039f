/* The turns that outboxes take, over exchanges in this process. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/http/local.h"
#include "api/kube/read/outbox.h"

#define N_CROWD 300u
#define LARGE_BYTES ((size_t)1 << 20)
#define SLOW_WRITE_MS 10u
#define STALL_MS 1000u

static uint64_t turn_ms;  /* passes only in slow writes and stalls */
static uint64_t stall_ms; /* after each reading of the clock */

__typeof__(loop_turn_ms) simulated_turn_ms __asm__("__wrap_loop_turn_ms");

uint64_t simulated_turn_ms(const struct loop *loop)
{
    (void)loop;
    uint64_t now_ms = turn_ms;
    turn_ms += stall_ms;
    return now_ms;
}

struct client {
    struct http_local local;
    struct outbox outbox;
    size_t received_bytes;
    bool is_slow;
};

static void on_head(void *client, int status, struct slice fields)
{
    (void)client, (void)status, (void)fields;
}

static void on_data(void *arg, struct slice piece)
{
    struct client *client = arg;
    client->received_bytes += piece.len;
    turn_ms += client->is_slow ? SLOW_WRITE_MS : 0;
}

static void on_end(void *client, bool complete)
{
    (void)client;
    assert_true(complete);
}

static size_t queued(void *client)
{
    (void)client;
    return 0;
}

static void handle(void *client, struct http_exchange *x, const struct http_request *request)
{
    (void)request;
    http_stream_begin(x, 200, NULL, NULL);
    ((struct client *)client)->outbox.exchange = x;
}

static void open_client(struct client *client, struct outbox_line *line)
{
    static const struct http_local_sink sink = {on_head, on_data, on_end, queued};
    *client = (struct client){.local = {.sink = &sink, .arg = client}, .outbox.line = line};
    http_local_start(&client->local, line->loop, (struct http_handler){handle, client},
                     (struct http_request){.method = "GET", .path = "/", .query = ""});
}

static void a_small_event_does_not_wait_for_a_long_fan_out(void **state)
{
    (void)state;
    struct loop *loop = loop_create(0);
    struct outbox_line line;
    struct client clients[1 + N_CROWD];
    struct buf *large = buf_create(LARGE_BYTES);
    struct buf *small = buf_copy(slice_str("small"));
    outbox_line_init(&line, loop);
    for (size_t i = 0; i < ARRAY_LEN(clients); i++) {
        open_client(&clients[i], &line);
        outbox_add(&clients[i].outbox, i < N_CROWD ? large : small);
    }
    line.hook.run(loop, line.hook.arg);
    assert_int_equal(clients[N_CROWD].received_bytes, small->len);
    assert_in_range(line.n_waiting, N_CROWD / 2, N_CROWD - 1);
    for (size_t turn = 0; turn < N_CROWD; turn++) {
        line.hook.run(loop, line.hook.arg);
    }
    for (size_t i = 0; i < ARRAY_LEN(clients); i++) {
        assert_int_equal(clients[i].received_bytes, i < N_CROWD ? large->len : small->len);
        http_stream_end(clients[i].outbox.exchange);
    }
    buf_unref(&large);
    buf_unref(&small);
    outbox_line_deinit(&line);
    loop_destroy(&loop);
}

/* By their bytes, all would fit into one turn. */
static size_t turns_to_empty_ten_outboxes(bool are_slow)
{
    struct loop *loop = loop_create(0);
    struct outbox_line line;
    struct client clients[10];
    struct buf *large = buf_create(LARGE_BYTES);
    outbox_line_init(&line, loop);
    for (size_t i = 0; i < ARRAY_LEN(clients); i++) {
        open_client(&clients[i], &line);
        clients[i].is_slow = are_slow;
        outbox_add(&clients[i].outbox, large);
    }
    size_t n_turns = 0;
    for (; line.n_waiting > 0 && n_turns < N_CROWD; n_turns++) {
        line.hook.run(loop, line.hook.arg);
    }
    for (size_t i = 0; i < ARRAY_LEN(clients); i++) {
        assert_int_equal(clients[i].received_bytes, large->len);
        http_stream_end(clients[i].outbox.exchange);
    }
    buf_unref(&large);
    outbox_line_deinit(&line);
    loop_destroy(&loop);
    return n_turns;
}

static void slow_writes_end_a_turn(void **state)
{
    (void)state;
    assert_int_equal(turns_to_empty_ten_outboxes(false), 1);
    assert_int_equal(turns_to_empty_ten_outboxes(true), 5);
}

static void a_stalled_turn_still_empties_one_full_outbox(void **state)
{
    (void)state;
    stall_ms = STALL_MS;
    assert_int_equal(turns_to_empty_ten_outboxes(false), 10);
    stall_ms = 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_small_event_does_not_wait_for_a_long_fan_out),
        cmocka_unit_test(slow_writes_end_a_turn),
        cmocka_unit_test(a_stalled_turn_still_empties_one_full_outbox),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

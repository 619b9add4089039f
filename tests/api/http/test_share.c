/* Answers that refer to shared buffers, over connections in memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/http/share.h"
#include "tests/api/http/mem_conn.h"

#define MIB ((size_t)1 << 20)
#define N_CLIENTS 600u

struct world {
    struct mem_site at;
    struct mem_conn clients[N_CLIENTS];
    struct http_exchange *streams[N_CLIENTS];
    size_t n_streams;
    uint64_t random;
};

static size_t draw(struct world *w, size_t bound)
{
    w->random = w->random * 6364136223846793005u + 1442695040888963407u;
    return (size_t)(w->random >> 33) % bound;
}

static struct buf *draw_buf(struct world *w, size_t len)
{
    struct buf *buf = buf_create(len);
    for (size_t i = 0; i < len; i++) {
        buf->data[i] = (uint8_t)draw(w, 256);
    }
    return buf;
}

static void handle(void *arg, struct http_exchange *x, const struct http_request *r)
{
    (void)r;
    struct world *w = arg;
    http_stream_begin(x, 200, NULL, NULL);
    w->streams[w->n_streams++] = x;
}

/* HTTP/1.0 has no chunks, so a client gets the very bytes that were sent. */
static int open_world(void **state)
{
    struct world *w = calloc(1, sizeof(*w));
    w->at.cfg = (struct http_config){.http = {handle, w}};
    mem_site_open(&w->at);
    for (struct mem_conn *client = w->clients; client < w->clients + N_CLIENTS; client++) {
        mem_open(client, &w->at.hub);
        conn_input(&client->conn, slice_str("GET / HTTP/1.0\r\n\r\n"));
        hub_flush(&w->at.hub);
        bytes_reset(&client->out);
    }
    *state = w;
    return 0;
}

static int close_world(void **state)
{
    struct world *w = *state;
    mem_site_close(&w->at);
    assert_int_equal(w->at.hub.pinned_bytes, 0);
    assert_int_equal(w->at.hub.bulk_bytes, 0);
    for (size_t i = 0; i < N_CLIENTS; i++) {
        http_stream_end(w->streams[i]);
        bytes_deinit(&w->clients[i].out);
    }
    free(w);
    return 0;
}

static void share(struct world *w, size_t client, struct buf *buf)
{
    struct http_piece piece = http_piece_of(buf);
    http_stream_share(w->streams[client], &piece, 1);
}

static void own_and_shared_bytes_arrive_in_order(void **state)
{
    struct world *w = *state;
    struct mem_conn *client = &w->clients[0];
    struct bytes sent = {0};
    for (unsigned step = 0; step < 2000; step++) {
        struct buf *buf = draw_buf(w, 1 + draw(w, draw(w, 50) == 0 ? MIB / 2 : 1000));
        struct http_piece pieces[3];
        for (size_t i = 0; i < ARRAY_LEN(pieces); i++) {
            size_t at = draw(w, buf->len);
            pieces[i].bytes = slice_of(buf->data + at, draw(w, buf->len - at + 1));
            pieces[i].buf = draw(w, 3) == 0 ? NULL : buf;
            bytes_add(&sent, pieces[i].bytes.data, pieces[i].bytes.len);
        }
        http_stream_share(w->streams[0], pieces, ARRAY_LEN(pieces));
        buf_unref(&buf);
        if (draw(w, 40) == 0) {
            client->room = draw(w, MIB / 2);
            mem_unblock(client);
            hub_flush(&w->at.hub);
        }
    }
    client->room = SIZE_MAX;
    mem_unblock(client);
    mem_site_flush(&w->at);
    assert_true(slice_eq(bytes_slice(&client->out), bytes_slice(&sent)));
    assert_int_equal(w->at.hub.pinned_bytes, 0);
    bytes_deinit(&sent);
}

static void a_crowd_that_does_not_read_holds_one_copy(void **state)
{
    struct world *w = *state;
    struct buf *buf = draw_buf(w, MIB);
    w->at.hub.held_max = 16 * MIB;
    for (size_t i = 0; i < N_CLIENTS; i++) {
        w->clients[i].room = 0;
        share(w, i, buf);
    }
    mem_site_flush(&w->at);
    assert_int_equal(w->at.hub.pinned_bytes, MIB);
    for (size_t i = 0; i < N_CLIENTS; i++) {
        assert_true(w->clients[i].blocked && !w->clients[i].closed);
    }
    buf_unref(&buf);
}

static size_t count_closed(struct world *w)
{
    mem_site_flush(&w->at);
    size_t n_closed = 0;
    for (size_t i = 0; i < N_CLIENTS; i++) {
        n_closed += w->clients[i].closed;
    }
    return n_closed;
}

static void buffers_that_nobody_shares_count_against_the_limit(void **state)
{
    struct world *w = *state;
    w->at.hub.held_max = 4 * MIB;
    for (size_t i = 0; i < 8; i++) {
        struct buf *buf = draw_buf(w, MIB);
        w->clients[i].room = 0;
        share(w, i, buf);
        buf_unref(&buf);
    }
    assert_int_equal(count_closed(w), 5);
    assert_int_equal(w->at.hub.pinned_bytes, 3 * MIB);
}

static void a_loop_borrows_what_the_others_leave_and_keeps_its_share(void **state)
{
    static struct hub_pool pool = {.held_max = 10 * MIB, .n_hubs = 4};
    struct world *w = *state;
    w->at.hub.pool = &pool;
    for (size_t i = 0; i < 8; i++) {
        struct buf *buf = draw_buf(w, MIB);
        w->clients[i].room = 0;
        share(w, i, buf);
        buf_unref(&buf);
    }
    assert_int_equal(count_closed(w), 0);
    pool.held += 10 * MIB; /* by the other loops */
    assert_in_range(count_closed(w), 6, 7);
    assert_int_equal(pool.held, 10 * MIB + w->at.hub.held + w->at.hub.pinned_bytes);
}

static void a_fan_out_is_spread_over_turns_and_lets_small_answers_pass(void **state)
{
    struct world *w = *state;
    struct buf *large = draw_buf(w, MIB / 2);
    struct buf *small = draw_buf(w, 1000);
    size_t received[N_CLIENTS] = {0};
    for (size_t i = 1; i < N_CLIENTS; i++) {
        share(w, i, large);
    }
    for (size_t turn = 1; w->at.hub.pinned_bytes > 0; turn++) {
        share(w, 0, small);
        hub_flush(&w->at.hub);
        size_t turn_bytes = 0;
        for (size_t i = 0; i < N_CLIENTS; i++) {
            received[i] += w->clients[i].out.len;
            turn_bytes += w->clients[i].out.len;
            bytes_deinit(&w->clients[i].out);
        }
        assert_in_range(turn_bytes, small->len + 1, (turn == 1 ? 16 : 5) * MIB);
        assert_int_equal(received[0], turn * small->len);
    }
    for (size_t i = 1; i < N_CLIENTS; i++) {
        assert_int_equal(received[i], large->len);
    }
    buf_unref(&large);
    buf_unref(&small);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, open_world, close_world)
    const struct CMUnitTest tests[] = {
        TEST(own_and_shared_bytes_arrive_in_order),
        TEST(a_crowd_that_does_not_read_holds_one_copy),
        TEST(buffers_that_nobody_shares_count_against_the_limit),
        TEST(a_loop_borrows_what_the_others_leave_and_keeps_its_share),
        TEST(a_fan_out_is_spread_over_turns_and_lets_small_answers_pass),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

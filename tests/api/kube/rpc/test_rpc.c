/* test_rpc.c - a channel's connections and time limits, against HTTP/2 frames written by hand. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <assert.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "api/kube/rpc/dial.h"
#include "api/kube/rpc/rpc.h"
#include "tests/api/task/stage.h"

#define TIMEOUT_MS 3600000u
#define PREFACE_BYTES 24u
#define FRAME_HEAD_BYTES 9u
#define FRAME_BYTES_MAX 255u
#define TEXT(literal) slice_of(literal, sizeof(literal) - 1)

/* The fakes of the runtime and of the plugins answer with these names. */
static_assert(RPC_CANCELED == 1 && RPC_UNKNOWN == 2 && RPC_INVALID_ARGUMENT == 3 &&
                  RPC_DEADLINE_EXCEEDED == 4 && RPC_NOT_FOUND == 5 && RPC_RESOURCE_EXHAUSTED == 8 &&
                  RPC_ABORTED == 10 && RPC_OUT_OF_RANGE == 11 && RPC_UNIMPLEMENTED == 12 &&
                  RPC_INTERNAL == 13 && RPC_UNAVAILABLE == 14,
              "the codes are gRPC's");

enum frame { DATA = 0, HEADERS = 1, SETTINGS = 4, PING = 6, GOAWAY = 7 };
enum flag { END_STREAM = 1, END_HEADERS = 4 };

struct world {
    struct stage stage;
    struct rpc_channel *channel;
    unsigned n_ended, n_losses;
    struct rpc_result last;
};

static void on_loss(void *arg)
{
    ((struct world *)arg)->n_losses++;
}

static int set_up(void **state)
{
    struct world *w = *state = calloc(1, sizeof(*w));
    stage_open(&w->stage);
    w->channel = rpc_channel_create(w->stage.loop, w->stage.address, TIMEOUT_MS);
    rpc_channel_on_loss(w->channel, on_loss, w);
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;
    rpc_channel_stop(w->channel);
    stage_drain(&w->stage);
    rpc_channel_destroy(&w->channel);
    stage_close(&w->stage);
    free(w);
    return 0;
}

static void run_call(struct task *task, void *arg)
{
    static const struct rpc_method method = {"/test.Service/Method", NULL, NULL};
    struct world *w = arg;
    w->last = rpc_call(w->channel, task, w->stage.arena, &method, NULL);
    w->n_ended++;
}

/* Each connection has only the stream 1. */
static void send_frame(int fd, enum frame type, uint8_t flags, struct slice payload)
{
    uint8_t frame[FRAME_HEAD_BYTES + FRAME_BYTES_MAX] = {
        [2] = (uint8_t)payload.len, [3] = (uint8_t)type, [4] = flags, [8] = type <= HEADERS};
    memcpy(frame + FRAME_HEAD_BYTES, payload.data, payload.len);
    assert_true(write(fd, frame, FRAME_HEAD_BYTES + payload.len) > 0);
}

static void await_frame(struct world *w, int fd, enum frame type)
{
    uint8_t head[FRAME_HEAD_BYTES];
    uint8_t payload[FRAME_BYTES_MAX];
    do {
        stage_read(&w->stage, fd, head, sizeof(head));
        assert_int_equal(head[0] | head[1], 0);
        stage_read(&w->stage, fd, payload, head[2]);
    } while (head[3] != type);
}

static int accept_call(struct world *w)
{
    uint8_t preface[PREFACE_BYTES];
    int fd = stage_accept(&w->stage);
    stage_read(&w->stage, fd, preface, sizeof(preface));
    send_frame(fd, SETTINGS, 0, TEXT(""));
    await_frame(w, fd, DATA);
    return fd;
}

static void reply(struct world *w, int fd)
{
    unsigned before = w->n_ended;
    send_frame(fd, HEADERS, END_HEADERS, TEXT("\210\0\14content-type\20application/grpc"));
    send_frame(fd, DATA, 0, TEXT("\0\0\0\0\0"));
    send_frame(fd, HEADERS, END_HEADERS | END_STREAM, TEXT("\0\13grpc-status\0010"));
    STAGE_UNTIL(&w->stage, w->n_ended > before);
    assert_null(w->last.error);
}

/* Leaves one call open on a connection that the server has said goodbye to, and one on a new one. */
static void call_across_goaway(struct world *w, int *old, int *new)
{
    task_start(w->stage.tasks, run_call, w);
    *old = accept_call(w);
    send_frame(*old, GOAWAY, 0, TEXT("\0\0\0\1\0\0\0\0"));
    send_frame(*old, PING, 0, TEXT("12345678"));
    await_frame(w, *old, PING);
    task_start(w->stage.tasks, run_call, w);
    STAGE_UNTIL(&w->stage, w->n_ended > 0 || stage_is_readable(w->stage.listener));
    assert_int_equal(w->n_ended, 0);
    *new = accept_call(w);
}

static void after_goaway_open_calls_finish_and_new_ones_connect_again(void **state)
{
    struct world *w = *state;
    int old;
    int new;
    call_across_goaway(w, &old, &new);
    reply(w, old);
    assert_int_equal(w->n_losses, 1);
    reply(w, new);
    assert_int_equal(w->n_losses, 1);
    close(old);
    close(new);
}

static void a_stop_ends_the_calls_of_all_connections(void **state)
{
    struct world *w = *state;
    int old;
    int new;
    call_across_goaway(w, &old, &new);
    rpc_channel_stop(w->channel);
    loop_skip(w->stage.loop, 0);
    assert_int_equal(w->n_ended, 2);
    assert_string_equal(w->last.error,
                        "rpc error: code = Unavailable desc = the connection was closed");
    close(old);
    close(new);
}

static void start_with_a_slow_lookup(struct world *w, void (*run)(struct task *task, void *arg))
{
    task_start(w->stage.tasks, run, w);
    loop_skip(w->stage.loop, 0);
    loop_skip(w->stage.loop, TIMEOUT_MS / 2);
}

static void the_timeout_of_a_call_includes_connecting(void **state)
{
    struct world *w = *state;
    start_with_a_slow_lookup(w, run_call);
    int fd = accept_call(w);
    loop_skip(w->stage.loop, TIMEOUT_MS / 2);
    assert_int_equal(w->last.code, RPC_DEADLINE_EXCEEDED);
    close(fd);
}

static void run_dial(struct task *task, void *arg)
{
    struct world *w = arg;
    if (rpc_dial(task, w->stage.arena, w->stage.address, TIMEOUT_MS, &w->last.error) < 0) {
        w->n_ended++;
    }
}

static void the_timeout_of_a_dial_includes_the_lookup(void **state)
{
    struct world *w = *state;
    assert_int_equal(listen(w->stage.listener, 0), 0);
    task_start(w->stage.tasks, run_call, w); /* its connection fills the backlog */
    STAGE_UNTIL(&w->stage, stage_is_readable(w->stage.listener));
    rpc_channel_stop(w->channel);
    STAGE_UNTIL(&w->stage, w->n_ended == 1);
    start_with_a_slow_lookup(w, run_dial);
    for (int i = 0; i < 3; i++) { /* the lookup of an address takes one turn */
        stage_turn(&w->stage);
    }
    loop_skip(w->stage.loop, TIMEOUT_MS / 2);
    assert_int_equal(w->n_ended, 2);
    assert_true(str_ends(w->last.error, "i/o timeout"));
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        CASE(after_goaway_open_calls_finish_and_new_ones_connect_again),
        CASE(a_stop_ends_the_calls_of_all_connections),
        CASE(the_timeout_of_a_call_includes_connecting),
        CASE(the_timeout_of_a_dial_includes_the_lookup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

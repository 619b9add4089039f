/* A channel on one end of a socket pair. The test plays the server on the other end. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include "api/channel/channel.h"
#include "base/assert.h"

struct scene {
    struct channel channel;
    struct client_stream *stream;
    int server;
    bool ended, broken;
};

static void on_news(void *arg)
{
    struct scene *s = arg;
    s->ended = client_stream_status(s->stream) != NULL;
}

static void on_driven(struct channel *channel, bool broken)
{
    struct scene *s = CONTAINER_OF(channel, struct scene, channel);
    s->broken = broken;
    if (broken) {
        client_stream_close(&s->stream);
        channel_close(channel);
    }
}

static void begin(struct scene *s)
{
    int ends[2];
    struct client *client = NULL;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
    assert_int_equal(client_adopt(ends[0], "localhost", &client), OK);
    *s =
        (struct scene){.channel = {.loop = loop_create(0), .driven = on_driven}, .server = ends[1]};
    channel_open(&s->channel, client);
    assert_int_equal(client_stream_open(client, "/a.B/C", &s->stream), OK);
    client_stream_on_news(s->stream, on_news, s);
}

static void poll_once(struct scene *s)
{
    uv_run(loop_uv(s->channel.loop), UV_RUN_NOWAIT);
}

static void the_socket_drives_the_streams_until_it_is_lost(void **state)
{
    (void)state;
    static const char settings_and_reset[] = "\0\0\0\4\0\0\0\0\0"
                                             "\0\0\4\3\0\0\0\0\1\0\0\0\10";
    struct scene s;
    char head[1024];
    begin(&s);
    loop_skip(s.channel.loop, 0);
    assert_true(read(s.server, head, sizeof(head)) > 0);
    assert_false(s.ended);
    assert_true(write(s.server, settings_and_reset, sizeof(settings_and_reset) - 1) > 0);
    poll_once(&s);
    assert_true(s.ended);
    assert_false(s.broken);
    close(s.server);
    poll_once(&s);
    assert_true(s.broken);
    assert_null(s.channel.client);
    poll_once(&s);
    loop_destroy(&s.channel.loop);
}

static void a_failed_flush_is_reported_in_the_next_turn(void **state)
{
    (void)state;
    struct scene s;
    begin(&s);
    loop_skip(s.channel.loop, 0);
    close(s.server);
    assert_int_equal(client_stream_send(s.stream, slice_str("late")), OK);
    channel_flush(&s.channel);
    assert_false(s.ended || s.broken);
    loop_skip(s.channel.loop, 0);
    assert_true(s.ended && s.broken);
    poll_once(&s);
    loop_destroy(&s.channel.loop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_socket_drives_the_streams_until_it_is_lost),
        cmocka_unit_test(a_failed_flush_is_reported_in_the_next_turn),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* test_session_end.c - the client against a peer that sends frames by hand. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <nghttp2/nghttp2.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "api/client/client.h"
#include "base/mem.h"

struct pair {
    int peer;
    struct client *client;
    struct client_stream *stream; /* number 1 */
};

static enum err drive(struct pair *p)
{
    enum err e = OK;
    for (bool again = true; again && e == OK;) {
        e = client_drive(p->client, &again);
    }
    return e;
}

static enum err receive(struct pair *p, uint8_t kind, uint8_t stream, const char *payload,
                        uint8_t len)
{
    uint8_t frame[32] = {0, 0, len, kind, 0, 0, 0, 0, stream};
    memcpy(frame + 9, payload, len);
    assert_int_equal(write(p->peer, frame, 9u + len), 9u + len);
    return drive(p);
}

static int setup(void **state)
{
    struct pair *p = xcalloc(1, sizeof(*p));
    int ends[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends), 0);
    p->peer = ends[0];
    assert_int_equal(client_adopt(ends[1], "peer", &p->client), OK);
    assert_int_equal(client_stream_open(p->client, "/t.T/Watch", &p->stream), OK);
    assert_int_equal(receive(p, NGHTTP2_SETTINGS, 0, "\0\4\x10\0\0\0", 6), OK); /* large windows */
    assert_int_equal(receive(p, NGHTTP2_WINDOW_UPDATE, 0, "\x10\0\0\0", 4), OK);
    *state = p;
    return 0;
}

static int teardown(void **state)
{
    struct pair *p = *state;
    client_close(&p->client);
    (void)close(p->peer);
    free(p);
    return 0;
}

static void a_protocol_error_ends_every_stream(void **state)
{
    struct pair *p = *state;
    assert_int_equal(receive(p, NGHTTP2_WINDOW_UPDATE, 0, "\0\0\0\0", 4), ERR_CLOSED);
    const struct client_status *status = client_stream_status(p->stream);
    assert_non_null(status);
    assert_int_equal(status->code, CLIENT_CODE_UNAVAILABLE);
    assert_string_equal(status->text, "HTTP/2 connection error: PROTOCOL_ERROR");
    assert_false(client_stream_untouched(p->stream));
}

static void so_it_does_behind_a_blocked_write(void **state)
{
    struct pair *p = *state;
    const size_t len = 8u << 20;
    uint8_t *large = xcalloc(len, 1);
    assert_int_equal(client_stream_send(p->stream, slice_of(large, len)), OK);
    free(large);
    assert_true(client_wants_write(p->client));
    a_protocol_error_ends_every_stream(state);
}

static void the_servers_goaway_lets_open_streams_go_on(void **state)
{
    struct pair *p = *state;
    assert_int_equal(receive(p, NGHTTP2_GOAWAY, 0, "\0\0\0\1\0\0\0\0", 8), OK);
    assert_false(client_usable(p->client));
    assert_null(client_stream_status(p->stream));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_protocol_error_ends_every_stream, setup, teardown),
        cmocka_unit_test_setup_teardown(so_it_does_behind_a_blocked_write, setup, teardown),
        cmocka_unit_test_setup_teardown(the_servers_goaway_lets_open_streams_go_on, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

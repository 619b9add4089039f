/* test_net.c - a socket that cannot be watched or stays silent ends only its own transfer. */
#include <ares.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include <cmocka.h>

#include "api/peer/net.h"
#include "base/assert.h"

enum { N_CALLS = 3, TIMEOUT_MS = 60000, URL_BYTES = 32 };

struct run {
    struct loop *loop;
    int listener, accepted[N_CALLS];
    unsigned n_watches, n_ended, n_answered;
};

struct call {
    struct net_call net;
    struct run *run;
};

/* Replaces libuv's. The first socket is refused, as at the limit of epoll's watches. */
int uv_poll_init(uv_loop_t *loop, uv_poll_t *handle, int fd)
{
    int (*real)(uv_loop_t *, uv_poll_t *, int) = NULL;
    *(void **)&real = dlsym(RTLD_NEXT, "uv_poll_init");
    if (isfdtype(fd, S_IFSOCK) != 1) {
        return real(loop, handle, fd); /* the loop's own eventfd */
    }
    struct run *run = mock_ptr_type(struct run *);
    return run->n_watches++ == 0 ? UV_ENOSPC : real(loop, handle, fd);
}

static void on_ended(struct net_call *net, enum peer_outcome outcome, const char *reason)
{
    static const char answer[] = "HTTP/1.1 204 No Content\r\n\r\n";
    struct run *run = CONTAINER_OF(net, struct call, net)->run;
    run->n_answered += outcome == PEER_OK;
    if (++run->n_ended == N_CALLS) {
        loop_stop(run->loop);
    }
    for (int i = 0; run->n_ended == 1 && i < N_CALLS; i++) {
        assert_non_null(strstr(reason, "watch the socket"));
        run->accepted[i] = accept(run->listener, NULL, NULL);
        (void)send(run->accepted[i], answer, sizeof(answer) - 1, MSG_NOSIGNAL);
    }
}

static void listen_at(int fd, const char *scheme, char url[URL_BYTES])
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t length = sizeof(address);
    assert_int_equal(bind(fd, (struct sockaddr *)&address, length), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &length), 0);
    assert_int_equal(listen(fd, N_CALLS), 0);
    (void)snprintf(url, URL_BYTES, "%s://127.0.0.1:%u", scheme, ntohs(address.sin_port));
}

static void the_other_transfers_go_on(void **state)
{
    (void)state;
    struct run run = {.loop = loop_create(0), .listener = socket(AF_INET, SOCK_STREAM, 0)};
    will_return_always(uv_poll_init, &run);
    char url[URL_BYTES];
    listen_at(run.listener, "http", url);

    const struct net_ops ops = {.ended = on_ended};
    const struct net_request request = {
        .method = "GET", .url = url, .path = "/", .own_connection = true, .timeout_ms = TIMEOUT_MS};
    struct net *net = net_create(run.loop, NULL, TIMEOUT_MS);
    struct call calls[N_CALLS];
    for (int i = 0; i < N_CALLS; i++) {
        calls[i].run = &run;
        net_start(net, &calls[i].net, &ops, &request);
    }
    loop_run(run.loop);
    assert_int_equal(run.n_answered, N_CALLS - 1);
    net_destroy(&net);
    loop_destroy(&run.loop);
    for (int i = 0; i < N_CALLS; i++) {
        (void)close(run.accepted[i]);
    }
    (void)close(run.listener);
}

static void stop_loop(struct net_call *net, enum peer_outcome outcome, const char *reason)
{
    (void)outcome;
    (void)reason;
    loop_stop(CONTAINER_OF(net, struct call, net)->run->loop);
}

/* A snapshot's post has no time limit of its own. */
static void a_handshake_without_an_answer_is_given_up(void **state)
{
    (void)state;
    struct run run = {
        .loop = loop_create(0), .listener = socket(AF_INET, SOCK_STREAM, 0), .n_watches = 1};
    will_return_maybe(uv_poll_init, &run);
    char url[URL_BYTES];
    listen_at(run.listener, "https", url);
    const struct net_ops ops = {.ended = stop_loop};
    const struct peer_tls tls = {.insecure = true}; /* the system may have no CA bundle */
    struct net *net = net_create(run.loop, &tls, 200);
    struct call call = {.run = &run};
    net_start(net, &call.net, &ops,
              &(struct net_request){.method = "GET", .url = url, .path = "/"});
    loop_run(run.loop);
    assert_int_equal(call.net.result, CURLE_OPERATION_TIMEDOUT);
    net_destroy(&net);
    loop_destroy(&run.loop);
    (void)close(run.listener);
}

/* Replaces c-ares's: no question leaves, and no answer comes. */
void ares_getaddrinfo(ares_channel channel, const char *node, const char *service,
                      const struct ares_addrinfo_hints *hints, ares_addrinfo_callback callback,
                      void *arg)
{
    (void)channel;
    (void)node;
    (void)service;
    (void)hints;
    (void)callback;
    (void)arg;
}

static void a_lookup_without_an_answer_is_given_up(void **state)
{
    (void)state;
    struct run run = {.loop = loop_create(0)};
    const struct net_ops ops = {.ended = stop_loop};
    struct net *net = net_create(run.loop, NULL, 100);
    struct call call = {.run = &run};
    net_start(net, &call.net, &ops,
              &(struct net_request){.method = "GET", .url = "http://peer.test:1", .path = "/"});
    loop_run(run.loop);
    assert_int_equal(call.net.result, CURLE_OPERATION_TIMEDOUT);
    net_destroy(&net);
    loop_destroy(&run.loop);
}

/* Replaces libuv's, which forbids closing a descriptor that it still watches. */
int uv_poll_stop(uv_poll_t *handle)
{
    int (*real)(uv_poll_t *) = NULL;
    *(void **)&real = dlsym(RTLD_NEXT, "uv_poll_stop");
    int fd = -1;
    assert_int_equal(uv_fileno((uv_handle_t *)handle, &fd), 0);
    assert_int_not_equal(fcntl(fd, F_GETFD), -1);
    return real(handle);
}

/* Fills the listener's queue, after which the kernel ignores further connections. */
static int fill_queue(int listener)
{
    struct sockaddr_in address;
    socklen_t length = sizeof(address);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&address, &length), 0);
    assert_int_equal(listen(listener, 0), 0);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, length), 0);
    return fd;
}

static void a_silent_address_is_given_up(void **state)
{
    (void)state;
    struct run run = {
        .loop = loop_create(0), .listener = socket(AF_INET, SOCK_STREAM, 0), .n_watches = 1};
    will_return_always(uv_poll_init, &run);
    char url[URL_BYTES];
    listen_at(run.listener, "http", url);
    int filler = fill_queue(run.listener);
    const struct net_ops ops = {.ended = stop_loop};
    struct net *net = net_create(run.loop, NULL, 200);
    struct call call = {.run = &run};
    net_start(net, &call.net, &ops,
              &(struct net_request){.method = "GET", .url = url, .path = "/"});
    loop_run(run.loop);
    assert_int_equal(call.net.result, CURLE_OPERATION_TIMEDOUT);
    net_destroy(&net);
    loop_destroy(&run.loop);
    (void)close(filler);
    (void)close(run.listener);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_other_transfers_go_on),
        cmocka_unit_test(a_handshake_without_an_answer_is_given_up),
        cmocka_unit_test(a_lookup_without_an_answer_is_given_up),
        cmocka_unit_test(a_silent_address_is_given_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

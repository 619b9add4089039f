/* tcp.c - a task for each connection answers its questions in order. */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "node/dns/internal.h"

#define IDLE_MS 10000u /* for a whole question to arrive, and for a whole answer to leave */
#define ACCEPT_PAUSE_MS 100u

struct connection {
    struct dns_listener *listener;
    struct dns_peer client;
    int fd;
};

static bool answer_one(struct task *task, const struct connection *c, struct arena *a)
{
    struct dns_server *server = c->listener->server;
    struct dns_socket s = {server, task, c->fd, loop_now_ms(server->loop) + IDLE_MS, NULL};
    struct slice question = {0};
    if (!dns_stream_read(&s, a, &question) || server->stopping) {
        return false;
    }
    struct dns_call call = {.config = dns_config_ref(server->config),
                            .arena = a,
                            .listener = c->listener->name,
                            .client = c->client,
                            .tcp = true,
                            .task = task};
    struct slice answer = dns_answer(&call, question);
    dns_config_unref(&call.config);
    s.deadline_ms = loop_now_ms(server->loop) + IDLE_MS;
    return answer.len == 0 || dns_stream_write(&s, a, answer);
}

static void serve(struct task *task, void *arg)
{
    struct connection *c = arg;
    struct arena *a = xarena_create(DNS_SCRATCH_BYTES);
    while (answer_one(task, c, a)) {
        arena_reset(a);
        task_yield(task);
    }
    arena_destroy(&a);
    (void)close(c->fd);
    c->listener->server->n_connections--;
    dns_listener_unref(c->listener);
    free(c);
}

static void resume(struct loop *loop, struct loop_timer *timer)
{
    (void)loop;
    dns_ports_serve(CONTAINER_OF(timer, struct dns_listener, accept_pause)->server);
}

void dns_tcp_acceptable(uv_poll_t *poll, int status, int events)
{
    (void)status;
    (void)events;
    struct dns_listener *listener = poll->data;
    struct dns_server *server = listener->server;
    union dns_socket_address client = {.six = {0}};
    int fd = accept4(listener->tcp, &client.any, &(socklen_t){sizeof(client)},
                     SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd >= 0 && server->n_connections < DNS_CONNECTIONS_MAX) {
        struct connection *c = xalloc(sizeof(*c));
        *c = (struct connection){listener, dns_peer_of_address(&client), fd};
        listener->n_refs++;
        server->n_connections++;
        task_start(server->options.tasks, serve, c);
    } else if (fd >= 0) {
        (void)close(fd);
    } else if (errno != EAGAIN && errno != ECONNABORTED) { /* out of descriptors: do not spin */
        ASSERT(uv_poll_stop(poll) == 0);
        listener->accept_pause.fire = resume;
        loop_timer_set(server->loop, &listener->accept_pause,
                       loop_now_ms(server->loop) + ACCEPT_PAUSE_MS);
    }
}

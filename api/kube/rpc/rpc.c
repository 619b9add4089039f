/* rpc.c - calls on an api/channel. Each is a stream, so that it can be canceled. */
#include "api/kube/rpc/rpc.h"

#include <stdlib.h>
#include <sys/queue.h>
#include <unistd.h>

#include "api/channel/channel.h"
#include "api/grpc/call.h"
#include "api/kube/rpc/dial.h"
#include "base/clock.h"
#include "base/mem.h"

/* Lives on the calling task's stack. */
struct call {
    LIST_ENTRY(call) link;
    struct task *task;
    struct arena *a;
    const struct rpc_method *method;
    struct rpc_options options;
    struct client_stream *stream; /* NULL once the call has ended */
    struct rpc_result result;
    bool done;
};

/* After the server's GOAWAY it takes no new calls, and lasts until its open ones have ended. */
struct connection {
    LIST_ENTRY(connection) link;
    struct rpc_channel *channel;
    struct channel wire;
    LIST_HEAD(, call) calls;
};

struct rpc_channel {
    struct loop *loop;
    char *target; /* owned */
    const char *agent;
    uint64_t timeout_ms;
    LIST_HEAD(, connection) connections; /* owned; the newest first */
    void (*lost)(void *arg);
    void *lost_arg;
    rpc_ended_fn *ended;
    void *ended_arg;
    bool stopped;
};

static struct rpc_result failure(struct arena *a, uint32_t code, const char *description)
{
    const char *name = grpc_code_name(code < GRPC_CODE_N ? (enum grpc_code)code : GRPC_UNKNOWN);
    return (struct rpc_result){
        .code = code,
        .error = str_printf(a, "rpc error: code = %s desc = %s", name, description),
        .description = str_copy(a, description),
    };
}

static void end_call(struct call *call, uint32_t code, const char *description)
{
    if (code != 0) {
        call->result = failure(call->a, code, description);
    } else if (call->result.reply == NULL) {
        call->result = failure(call->a, RPC_INTERNAL, "the reply is missing or malformed");
    }
    client_stream_close(&call->stream);
    LIST_REMOVE(call, link);
    call->done = true;
    task_wake(call->task);
}

/* Returns false for a message that is malformed, or one too many. */
static bool take_reply(struct call *call, struct slice message)
{
    if (call->options.each == NULL) {
        bool first = call->result.reply == NULL;
        call->result.reply = first ? rpc_decode(call->a, call->method->reply, message) : NULL;
        return call->result.reply != NULL;
    }
    struct arena *a = xarena_create(0);
    const struct val *reply = rpc_decode(a, call->method->reply, message);
    bool good = reply != NULL;
    if (good) {
        call->options.each(call->options.arg, a, reply);
    }
    arena_destroy(&a);
    return good;
}

static void on_news(void *arg)
{
    struct call *call = arg;
    struct slice message;
    while (client_stream_front(call->stream, &message)) {
        if (!take_reply(call, message)) {
            end_call(call, 0, "");
            return;
        }
        client_stream_drop(call->stream);
    }
    const struct client_status *status = client_stream_status(call->stream);
    if (status != NULL) {
        end_call(call, status->code, status->text);
    }
}

static void close_connection(struct connection *c)
{
    while (!LIST_EMPTY(&c->calls)) {
        end_call(LIST_FIRST(&c->calls), RPC_UNAVAILABLE, "the connection was closed");
    }
    channel_close(&c->wire);
    LIST_REMOVE(c, link);
    free(c);
}

static void disconnect(struct rpc_channel *channel)
{
    for (struct connection *c = LIST_FIRST(&channel->connections), *next; c != NULL; c = next) {
        next = LIST_NEXT(c, link);
        close_connection(c);
    }
}

static void on_driven(struct channel *wire, bool broken)
{
    struct connection *c = CONTAINER_OF(wire, struct connection, wire);
    const struct rpc_channel *channel = c->channel;
    if (broken || (!client_usable(wire->client) && LIST_EMPTY(&c->calls))) {
        close_connection(c);
        if (channel->lost != NULL) {
            channel->lost(channel->lost_arg);
        }
    }
}

/* NULL when none takes new calls. */
static struct connection *usable_connection(const struct rpc_channel *channel)
{
    struct connection *c = LIST_FIRST(&channel->connections);
    return c != NULL && client_usable(c->wire.client) ? c : NULL;
}

/* Returns NULL, or the error. */
static const char *connect_channel(struct rpc_channel *channel, struct task *task, struct arena *a,
                                   uint64_t timeout_ms)
{
    const char *error = NULL;
    int fd = rpc_dial(task, a, channel->target, timeout_ms, &error);
    if (fd < 0) {
        return str_printf(a, "connection error: %s", error);
    }
    if (usable_connection(channel) != NULL ||
        channel->stopped) { /* while this task was suspended */
        close(fd);
        return NULL;
    }
    const char *authority = strchr(channel->target, '/') != NULL ? "localhost" : channel->target;
    struct client *client = NULL;
    if (client_adopt(fd, authority, &client) != OK) {
        return "cannot start an HTTP/2 session";
    }
    client_hold_max(client, RPC_HELD_BYTES_MAX);
    client_set_agent(client, channel->agent);
    struct connection *c = xalloc(sizeof(*c));
    *c = (struct connection){.channel = channel,
                             .wire = {.loop = channel->loop, .driven = on_driven}};
    LIST_INSERT_HEAD(&channel->connections, c, link);
    channel_open(&c->wire, client);
    return NULL;
}

static void begin_call(struct connection *c, struct call *call, const struct val *request,
                       uint64_t timeout_ms)
{
    struct bytes message = {0};
    const char *unknown = rpc_encode(&message, call->method->request, request);
#ifdef __SANITIZE_ADDRESS__ /* the tests' build: they notice even if the caller ignores a failure */
    ASSERT(unknown == NULL);
#endif
    LIST_INSERT_HEAD(&c->calls, call, link);
    if (unknown != NULL) {
        end_call(call, RPC_INTERNAL,
                 str_printf(call->a, "%s does not take \"%s\"", call->method->path, unknown));
    } else if (client_stream_open_within(c->wire.client, call->method->path, NULL, 0, timeout_ms,
                                         &call->stream) == OK &&
               client_stream_send(call->stream, bytes_slice(&message)) == OK &&
               client_stream_half_close(call->stream) == OK) {
        client_stream_on_news(call->stream, on_news, call);
    } else {
        end_call(call, RPC_UNAVAILABLE, "the connection is closing");
    }
    bytes_deinit(&message);
    channel_drive_soon(&c->wire);
}

struct rpc_channel *rpc_channel_create(struct loop *loop, const char *target, uint64_t timeout_ms)
{
    struct rpc_channel *channel = xcalloc(1, sizeof(*channel));
    channel->loop = loop;
    channel->target = xstrdup(target);
    channel->timeout_ms = timeout_ms;
    return channel;
}

void rpc_channel_stop(struct rpc_channel *channel)
{
    channel->stopped = true;
    disconnect(channel);
}

void rpc_channel_destroy(struct rpc_channel **channel)
{
    if (*channel != NULL) {
        disconnect(*channel);
        free((*channel)->target);
        free(*channel);
        *channel = NULL;
    }
}

void rpc_channel_set_agent(struct rpc_channel *channel, const char *agent)
{
    channel->agent = agent;
}

void rpc_channel_on_loss(struct rpc_channel *channel, void (*lost)(void *arg), void *arg)
{
    channel->lost = lost;
    channel->lost_arg = arg;
}

void rpc_channel_on_call(struct rpc_channel *channel, rpc_ended_fn *ended, void *arg)
{
    channel->ended = ended;
    channel->ended_arg = arg;
}

static struct rpc_result make_call(struct rpc_channel *channel, struct task *task, struct arena *a,
                                   const struct rpc_method *method, const struct val *request,
                                   struct rpc_options options)
{
    uint64_t timeout_ms = options.timeout_ms != 0 ? options.timeout_ms : channel->timeout_ms;
    uint64_t began_ms = loop_now_ms(channel->loop);
    const char *error = NULL;
    if (usable_connection(channel) == NULL && !channel->stopped) {
        error = connect_channel(channel, task, a, timeout_ms);
    }
    struct connection *c = usable_connection(channel);
    if (c == NULL) {
        return failure(a, RPC_UNAVAILABLE, error != NULL ? error : "the program is stopping");
    }
    struct call call = {.task = task, .a = a, .method = method, .options = options};
    const bool *cancel = options.cancel != NULL ? options.cancel : &call.done;
    uint64_t left_ms = rpc_time_left(task, began_ms, timeout_ms);
    begin_call(c, &call, request, left_ms);
    task_await_either(task, &call.done, cancel, left_ms);
    if (!call.done) { /* so its connection still exists */
        end_call(&call, *cancel ? RPC_CANCELED : RPC_DEADLINE_EXCEEDED,
                 *cancel ? "context canceled" : "context deadline exceeded");
        channel_drive_soon(&c->wire);
    }
    return call.result;
}

struct rpc_result rpc_call(struct rpc_channel *channel, struct task *task, struct arena *a,
                           const struct rpc_method *method, const struct val *request)
{
    return rpc_call_with(channel, task, a, method, request, (struct rpc_options){0});
}

struct rpc_result rpc_call_with(struct rpc_channel *channel, struct task *task, struct arena *a,
                                const struct rpc_method *method, const struct val *request,
                                struct rpc_options options)
{
    rpc_ended_fn *ended = channel->ended; /* the channel may be destroyed during the call */
    void *arg = channel->ended_arg;
    uint64_t began_ns = clock_now_ns(clock_real());
    struct rpc_result result = make_call(channel, task, a, method, request, options);
    if (ended != NULL) {
        ended(arg, a, method, result.code, began_ns);
    }
    return result;
}

/* forward.c - calls that go through as they are, but for keys and tokens.
 *
 * A large reply is relayed as fast as the client takes it. It is held whole only for the cache, or in a namespace: a message begins with its length,
 * which is known only after all its keys were rewritten.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/grpc/reply_lost.h"
#include "api/proxy/internal.h"
#include "base/assert.h"
#include "base/mem.h"
#include "base/wire.h"

enum { HEADER = 1, HEADER_REVISION = 3 }; /* of every answer, and of its ResponseHeader */

struct proxy *proxy_of(const struct grpc_call *c)
{
    return ((const struct route_of *)grpc_call_service(c))->proxy;
}

struct up_head head_for(const struct grpc_call *c, const char *path)
{
    struct slice token = grpc_call_metadata(c, GRPC_KEY_TOKEN);
    struct slice leader = grpc_call_metadata(c, GRPC_KEY_HASLEADER);
    return (struct up_head){
        .path = path,
        .token = token.len > 0 ? token : grpc_call_metadata(c, GRPC_KEY_AUTHORIZATION),
        .has_leader = slice_eq(leader, slice_str("true")),
        .deadline_ms = grpc_call_deadline_ms(c),
    };
}

int64_t answer_revision(struct slice reply)
{
    struct wire_field f;
    while (wire_next(&reply, &f) == OK) {
        struct wire_field g;
        while (f.number == HEADER && f.type == WIRE_LEN && wire_next(&f.bytes, &g) == OK) {
            if (g.number == HEADER_REVISION && g.type == WIRE_VARINT) {
                return (int64_t)g.value;
            }
        }
    }
    return 0;
}

void finish_like(struct grpc_call *c, const struct client_status *status)
{
    uint32_t code = status->code <= GRPC_UNAUTHENTICATED ? status->code : GRPC_UNKNOWN;
    grpc_finish(c, (enum grpc_code)code, status->text);
}

static void open_call(struct forward *f, struct slice request)
{
    struct up_head head = head_for(f->call, f->route->path);
    head.repeatable = f->route->repeatable;
    head.in_parts = true;
    up_open(f->proxy->up, &f->up, &head, request);
}

static void ask(struct forward *f, struct slice request)
{
    struct proxy *p = f->proxy;
    const struct route *r = f->route;
    struct bytes rewritten = {0};
    enum err e = OK;
    if (p->prefix.len > 0 && r->prefixed && r->ask != PREFIX_MESSAGES) {
        e = prefix_rewrite(r->ask, p->prefix, request, &rewritten);
        request = bytes_slice(&rewritten);
    }
    if (e == ERR_EMPTY_KEY) {
        grpc_finish(f->call, GRPC_INVALID_ARGUMENT, "etcdserver: key is not provided");
    } else if (e != OK) {
        grpc_finish(f->call, GRPC_INVALID_ARGUMENT, "malformed request");
    } else if (request.len > p->cfg.send_bytes_max) {
        char text[128];
        (void)snprintf(text, sizeof(text), "trying to send message larger than max (%zu vs. %" PRIu64 ")", request.len, p->cfg.send_bytes_max);
        grpc_finish(f->call, GRPC_RESOURCE_EXHAUSTED, text);
    } else if (request.len > PROXY_WHOLE_BYTES && request.len > upstream_request_bytes_max(p->up)) {
        grpc_finish(f->call, GRPC_FAILED_PRECONDITION, "etcdserver: the request exceeds a limit: it is too large for the proxy's memory");
    } else if (request.len > PROXY_WHOLE_BYTES && !upstream_has_room(p->up, request.len)) {
        grpc_finish(f->call, GRPC_RESOURCE_EXHAUSTED, "etcdserver: too many requests");
    } else {
        f->held = f->kept.len;
        upstream_hold(p->up, f->held);
        open_call(f, request);
    }
    bytes_deinit(&rewritten);
}

/* --- failures ------------------------------------------------------------------------------------------------------ */

static bool is_write(const struct forward *f)
{
    return f->route->kind == GRPC_UNARY && !f->route->repeatable;
}

static bool is_rewritten(const struct forward *f)
{
    return f->proxy->prefix.len > 0 && f->route->prefixed;
}

/* End the call without its reply, of which `start` has come. A write that has one was applied, so its client must not get `code`. */
static void give_up(struct forward *f, struct slice start, enum grpc_code code, const char *text)
{
    f->is_partial = true;
    if (f->route->after != NULL) {
        (void)f->route->after(f, start);
    }
    if (is_write(f) && up_has_reply(&f->up)) {
        char *lost = xasprintf(REPLY_LOST_TEXT "%s", text);
        grpc_finish(f->call, REPLY_LOST_CODE, lost);
        free(lost);
    } else {
        grpc_finish(f->call, code, text);
    }
    up_close(&f->up);
}

/* The upstream call has ended without a whole reply. */
static void fail(struct forward *f, const struct client_status *status)
{
    enum grpc_code code = status->code <= GRPC_UNAUTHENTICATED ? (enum grpc_code)status->code : GRPC_UNKNOWN;
    if (code == GRPC_OK) {
        give_up(f, (struct slice){NULL, 0}, GRPC_INTERNAL, "the cluster's answer is incomplete");
        return;
    }
    /* A stream that was reset says nothing about whether its write was applied. */
    bool is_unknown = is_write(f) && status->local && code == GRPC_RESOURCE_EXHAUSTED;
    give_up(f, (struct slice){NULL, 0}, is_unknown ? GRPC_UNAVAILABLE : code, status->text);
}

/* false: a message of `len` bytes is over --max-recv-bytes, and the call has ended. */
static bool check_size(struct forward *f, struct slice start, size_t len)
{
    char text[128];
    if (len <= f->proxy->cfg.recv_bytes_max) {
        return true;
    }
    (void)snprintf(text, sizeof(text), "grpc: received message larger than max (%zu vs. %" PRIu64 ")", len, f->proxy->cfg.recv_bytes_max);
    give_up(f, start, GRPC_RESOURCE_EXHAUSTED, text);
    return false;
}

/* --- one reply ----------------------------------------------------------------------------------------------------- */

/* End the upstream call, but keep its request for ask_again. */
static void withdraw(struct forward *f)
{
    f->again = f->up.request; /* which up_close would free */
    f->up.request = (struct bytes){0};
    f->is_partial = false;
    up_close(&f->up);
}

static void ask_again(struct forward *f)
{
    open_call(f, bytes_slice(&f->again));
    bytes_deinit(&f->again);
}

/* Show the reply to the route. false: the route wants another, and the request has gone out again. */
static bool is_accepted(struct forward *f, struct slice reply)
{
    if (f->route->after == NULL || !f->route->after(f, reply)) {
        return true;
    }
    withdraw(f);
    ask_again(f);
    return false;
}

static void answer(struct forward *f, struct slice message)
{
    struct bytes kept = {0};
    if (!is_rewritten(f)) {
        if (is_accepted(f, message)) {
            grpc_reply(f->call, &message, 1);
            up_close(&f->up);
        }
    } else if (prefix_rewrite(f->route->answer, f->proxy->prefix, message, &kept) != OK) {
        give_up(f, message, GRPC_INTERNAL, "the cluster's answer has keys outside of the namespace");
    } else if (is_accepted(f, bytes_slice(&kept))) {
        struct payload *reply = payload_create(&kept, NULL);
        outlet_send(&f->out, slice_of("", 0), reply);
        grpc_finish(f->call, GRPC_OK, NULL);
        payload_unref(&reply);
        up_close(&f->up);
    }
    bytes_deinit(&kept);
}

/* A client may repeat a call that was aborted with Unavailable, so a write gets another code. */
static void relay(struct forward *f, size_t len)
{
    outlet_relay(&f->out, &(struct relay){.from = &f->up, .left = len, .broken_code = f->route->repeatable ? GRPC_UNAVAILABLE : REPLY_LOST_CODE});
}

static void on_room(struct grpc_call *c, void *arg)
{
    (void)arg;
    if (!grpc_call_ended(c)) {
        struct forward *f = *grpc_call_state(c);
        f->has_room = true;
        ask_again(f);
    }
}

/* Reserve `len` bytes in the budget of calls for a read's reply. false: the read waits in that budget's queue, or is refused because the queue is full.
 * A waiting read drops its reply, and is asked again in its turn. If it held the reply back, the member's budget would fill with such replies, and
 * the one that has its turn here would find no room there. */
static bool finds_room(struct forward *f, size_t len)
{
    f->has_room = f->has_room || grpc_call_reserve(f->call, len);
    if (!f->has_room) {
        withdraw(f);
        grpc_call_set_held_bytes(f->call, f->again.len);
        if (!grpc_call_await_room(f->call, len, on_room, NULL)) {
            grpc_finish(f->call, GRPC_RESOURCE_EXHAUSTED, "etcdserver: too many requests");
        }
    }
    return f->has_room;
}

/* Decide how a large reply gets to the client. true: it is gathered, and then treated like a small one. */
static bool take_large(struct forward *f, struct slice start, size_t len)
{
    if (!check_size(f, start, len)) {
        return false;
    }
    bool is_needed = is_rewritten(f);
    /* The rewritten reply waits for the client as a whole, so the connections' budget must have room for it first. A write's reply does not
     * wait for that, because the member might give it up meanwhile. */
    if (is_needed && !is_write(f) && upstream_can_gather(f->proxy->up, len) && !finds_room(f, len)) {
        return false;
    }
    bool is_useful = len <= PROXY_CACHE_ENTRY_BYTES_MAX && len < grpc_call_queue_bytes_max(f->call);
    enum up_gathering how = is_needed || is_useful ? up_gather(&f->up, len, is_needed) : UP_DECLINES;
    if (how != UP_DECLINES) {
        return how == UP_GATHERS;
    }
    f->is_partial = true;
    if (is_needed) {
        give_up(f, start, GRPC_RESOURCE_EXHAUSTED, "it is too large for the memory of a proxy with a namespace");
    } else if (is_accepted(f, start)) {
        f->is_relayed = true;
        relay(f, len);
        grpc_finish(f->call, GRPC_OK, NULL);
    }
    return false;
}

static void take_reply(struct forward *f)
{
    const struct client_status *status = up_status(&f->up);
    struct slice message;
    size_t len = status == NULL || status->code == CLIENT_CODE_OK ? up_large(&f->up, &message) : 0;
    if ((len > 0 && !take_large(f, message, len)) || status == NULL) {
        return;
    }
    if (status->code != CLIENT_CODE_OK || !up_front(&f->up, &message)) {
        fail(f, status);
    } else if (check_size(f, message, message.len)) {
        answer(f, message);
    }
}

static void on_unary_news(struct up_call *u)
{
    struct forward *f = CONTAINER_OF(u, struct forward, up);
    if (f->is_relayed) {
        outlet_resume(&f->out);
    } else {
        take_reply(f);
    }
    grpc_call_set_held_bytes(f->call, up_unread_bytes(u) + f->again.len);
}

/* --- streams of answers: as fast as the client reads ----------------------------------------------------------- */

static void on_stream_news(struct up_call *u);

static void on_drained(struct grpc_call *c)
{
    struct forward *f = *grpc_call_state(c);
    on_stream_news(&f->up);
}

static void pass_on(struct forward *f)
{
    struct slice message;
    size_t pause_bytes = MIN(PROXY_STREAM_PAUSE_BYTES, grpc_call_queue_bytes_max(f->call));
    while (up_front(&f->up, &message)) {
        if (grpc_call_queued_bytes(f->call) > pause_bytes) {
            grpc_call_on_drain(f->call, MIN(PROXY_STREAM_RESUME_BYTES, pause_bytes / 2), on_drained);
            return;
        }
        if (!check_size(f, message, message.len)) {
            return;
        }
        grpc_send(f->call, &message, 1);
        up_drop(&f->up);
    }
    const struct client_status *status = up_status(&f->up);
    size_t len = up_large(&f->up, &message);
    if (len > 0) {
        if (check_size(f, message, len)) {
            relay(f, len);
        }
    } else if (status != NULL) {
        finish_like(f->call, status);
        up_close(&f->up);
    }
}

static void on_stream_news(struct up_call *u)
{
    struct forward *f = CONTAINER_OF(u, struct forward, up);
    if (f->out.is_busy) {
        outlet_resume(&f->out);
    } else if (!grpc_call_ended(f->call)) {
        pass_on(f);
    }
    grpc_call_set_held_bytes(f->call, up_unread_bytes(u));
}

/* --- callbacks --------------------------------------------------------------------------------------------------- */

void forward_message(struct grpc_call *c, struct slice request)
{
    const struct route_of *of = grpc_call_service(c);
    struct forward *f = xcalloc(1, sizeof(*f));
    f->proxy = of->proxy;
    f->route = of->route;
    f->call = f->out.call = c;
    f->up.news = of->route->kind == GRPC_UNARY ? on_unary_news : on_stream_news;
    *grpc_call_state(c) = f;
    if (f->route->before == NULL || !f->route->before(f, request)) {
        ask(f, request);
    }
}

void forward_ended(struct grpc_call *c)
{
    struct forward *f = *grpc_call_state(c);
    if (f == NULL) {
        return;
    }
    *grpc_call_state(c) = NULL;
    if (up_is_open(&f->up) && !f->is_relayed && f->route->after != NULL) {
        (void)f->route->after(f, (struct slice){NULL, 0});
    }
    up_close(&f->up);
    upstream_release(f->proxy->up, f->held);
    bytes_deinit(&f->kept);
    bytes_deinit(&f->again);
    free(f);
}

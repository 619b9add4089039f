/* watch.c - the Watch service: streams of watchers.
 *
 * A stream multiplexes watchers by id. The hub of the stream's loop decides what each is given and when; this file speaks the protocol:
 * creation and its refusals, cancellation, progress, fragments. A stream whose client reads slowly refuses deliveries above
 * WATCH_QUEUE_BYTES; its watchers keep their places in history and go on when the socket has drained. It does the same while it sends a
 * large revision (watch_large.h), and keeps its other responses for afterwards. A large delivery also waits in this way until the budget has room.
 *
 * A watch ends when its user may not read its range any more. Each revocation has the loops check all their streams. A delivery may come before
 * that check, so it compares the count of revocations first.
 */
#include "api/etcd/caller.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/etcd/insight.h"
#include "api/etcd/watch_large.h"
#include "api/etcd/watch_spec.h"
#include "api/grpc/watch_pace.h"
#include "base/hash.h"
#include "base/mem.h"
#include "engine/watch.h"

enum { WATCH_ID = 2, WATCH_CREATED = 3, WATCH_CANCELED = 4, WATCH_COMPACT_REVISION = 5, WATCH_REASON = 6, WATCH_FRAGMENT = 7 };

#define HELD_BYTES_MAX (4u << 20) /* requests of a stream that wait until its token is known here; over: ResourceExhausted */
#define HELD_HEAD 4u              /* each held message stands behind its length */
#define WATCH_BYTES 320u          /* what a watch takes here and in the hub, without its keys */
#define REFUSAL_TEXT_BYTES 128u
#define ENDED_SLOTS_PER_TURN 8192u /* of a stream that has ended, whose watches are freed */

/* A response may be this much larger than a request before it is split. */
#define FRAGMENT_EXTRA THRESHOLD(512u << 10, 0u)

struct stream_watch {
    int64_t id;
    struct watch_stream *stream;
    struct watcher *watcher; /* owned */
    struct stream_watch *next;         /* in its hash slot */
    LIST_ENTRY(stream_watch) blocked_link; /* in the stream's list of those without room */
    struct paced_watch paced;
    bool blocked;
    bool dead; /* its revision was compacted; the id stays taken until the client cancels it */
    bool progress_notify;
    bool fragment;
    bool sent; /* something since the last progress tick */
};

struct watch_stream {
    struct grpc_call *call; /* borrowed; NULL: it has ended, and the stream is being freed */
    struct etcd_loop *loop;
    struct stream_watch **slots; /* by id, owned */
    size_t n, n_slots;           /* n_slots is a power of two */
    int64_t next_id;
    LIST_HEAD(, stream_watch) blocked;
    struct event_sender *sender; /* ref; of a large revision, or NULL */
    struct watch_pace pace;
    struct bytes later;          /* responses that wait for it */
    size_t watches_bytes;
    enum { ROOM_NONE, ROOM_AWAITED, ROOM_RESERVED } room; /* in the budget, for the next large delivery */
    uint64_t judged_at;          /* watch_hub_changes when `is_synced` was found; 0: it has to be found again */
    bool is_synced;
    struct loop_item freeing;
    size_t n_freed_slots;
    bool waiting;      /* for what made the stream's token to be applied, once in its life; requests go to `held` */
    bool waited;
    struct bytes held;
    struct loop_timer timer;
    int64_t created_at;            /* the revision that its newest watch was told */
    struct loop_timer retry_timer; /* for a progress request, until the hub has that revision */
    uint64_t interval_ms;
    LIST_ENTRY(watch_stream) link; /* in its client's list */
    const struct auth *auth;
    struct caller_login login;
    uint64_t revocations; /* auth_revocations when its watches were last checked */
};

/* `c` may be NULL or have ended. */
static void charge(struct grpc_call *c)
{
    const struct watch_stream *s = c != NULL ? *grpc_call_state(c) : NULL;
    if (s != NULL) {
        size_t sender_bytes = s->sender != NULL ? event_sender_held_bytes(s->sender) : 0;
        grpc_call_set_held_bytes(c, s->watches_bytes + s->later.len + s->held.len + sender_bytes);
    }
}

static size_t watch_bytes(const struct stream_watch *w)
{
    struct slice key, end;
    watcher_range(w->watcher, &key, &end);
    return WATCH_BYTES + key.len + end.len;
}

static void release_room(struct watch_stream *s)
{
    if (s->room == ROOM_RESERVED && s->call != NULL) {
        s->room = ROOM_NONE;
        (void)grpc_call_reserve(s->call, 0);
    }
}

/* --- ids ------------------------------------------------------------------------------------------------- */

static struct stream_watch **slot_of(const struct watch_stream *s, int64_t id)
{
    return &s->slots[hash64(&id, sizeof(id)) & (s->n_slots - 1)];
}

static struct stream_watch *find(const struct watch_stream *s, int64_t id)
{
    struct stream_watch *w = *slot_of(s, id);
    while (w != NULL && w->id != id) {
        w = w->next;
    }
    return w;
}

static void insert(struct watch_stream *s, struct stream_watch *w)
{
    if (s->n == s->n_slots) {
        struct stream_watch **old = s->slots;
        size_t n_old = s->n_slots;
        s->n_slots *= 2;
        s->slots = xcalloc(s->n_slots, sizeof(struct stream_watch *));
        for (size_t i = 0; i < n_old; i++) {
            for (struct stream_watch *x = old[i], *next; x != NULL; x = next) {
                next = x->next;
                struct stream_watch **slot = slot_of(s, x->id);
                x->next = *slot;
                *slot = x;
            }
        }
        free(old);
    }
    struct stream_watch **slot = slot_of(s, w->id);
    w->next = *slot;
    *slot = w;
    s->n++;
    s->judged_at = 0;
}

static void unblock(struct stream_watch *w)
{
    LIST_REMOVE(w, blocked_link);
    w->blocked = false;
}

static void delete(struct watch_stream *s, struct stream_watch *w)
{
    watch_pace_flush(&s->pace);
    struct stream_watch **p = slot_of(s, w->id);
    while (*p != w) {
        p = &(*p)->next;
    }
    *p = w->next;
    s->n--;
    s->judged_at = 0;
    if (w->blocked) {
        unblock(w);
    }
    s->watches_bytes -= watch_bytes(w);
    charge(s->call);
    release_room(s); /* it may have been for this watch */
    watch_remove(s->loop->port.hub, &w->watcher);
    s->loop->port.pacer.n_impatient--;
    free(w);
}

/* --- responses ---------------------------------------------------------------------------------------------- */

struct response {
    int64_t revision; /* of the header; 0 is left out */
    int64_t id;
    bool created, canceled, fragment;
    int64_t compact_revision;
    const char *reason; /* NULL: none */
};

#define RESPONSE_FIELDS_MAX 384u

/* Everything of a WatchResponse but its events. `out` has REPLY_HEADER_MAX + RESPONSE_FIELDS_MAX bytes. */
static size_t encode_head(const struct watch_stream *s, const struct response *r, uint8_t *out)
{
    size_t reason = r->reason == NULL ? 0 : strlen(r->reason);
    ASSERT(reason + 64 <= RESPONSE_FIELDS_MAX);
    uint8_t *p = out + reply_header(s->loop->server, r->revision, out);
    p = wire_put_uint(p, WATCH_ID, (uint64_t)r->id);
    p = wire_put_uint(p, WATCH_CREATED, r->created);
    p = wire_put_uint(p, WATCH_CANCELED, r->canceled);
    p = wire_put_uint(p, WATCH_COMPACT_REVISION, (uint64_t)r->compact_revision);
    if (reason > 0) {
        p = wire_put_varint(wire_put_tag(p, WATCH_REASON, WIRE_LEN), reason);
        memcpy(p, r->reason, reason);
        p += reason;
    }
    p = wire_put_uint(p, WATCH_FRAGMENT, r->fragment);
    return (size_t)(p - out);
}

static uint64_t now_ns(const struct watch_stream *s)
{
    return clock_now_ns(s->loop->server->cfg.clock);
}

static void hold_message(struct bytes *list, struct slice message)
{
    uint32_t len = (uint32_t)message.len;
    bytes_add(list, &len, HELD_HEAD);
    bytes_add(list, message.data, message.len);
}

/* Take the list, and call `each` with its messages. The call may end meanwhile, and its stream with it. */
static void release_messages(struct grpc_call *c, struct bytes *list, void (*each)(struct grpc_call *c, struct slice message))
{
    struct bytes held = *list;
    *list = (struct bytes){0};
    for (size_t at = 0; at < held.len && !grpc_call_ended(c);) {
        uint32_t len;
        memcpy(&len, held.data + at, HELD_HEAD);
        each(c, slice_of(held.data + at + HELD_HEAD, len));
        at += HELD_HEAD + len;
    }
    bytes_deinit(&held);
}

static void send_message(struct grpc_call *c, struct slice message)
{
    grpc_send(c, &message, 1);
}

static void send_control(struct watch_stream *s, const struct response *r)
{
    uint64_t began_ns = now_ns(s);
    uint8_t head[REPLY_HEADER_MAX + RESPONSE_FIELDS_MAX];
    struct slice message = {head, encode_head(s, r, head)};
    watch_pace_flush(&s->pace);
    if (s->sender == NULL) {
        send_message(s->call, message);
    } else {
        hold_message(&s->later, message);
        charge(s->call);
    }
    histogram_observe_ns(s->loop->server->watch_send[WATCH_SEND_CONTROL], now_ns(s) - began_ns);
}

/* One response with the events from `events`, n of them. */
static void send_events(struct watch_stream *s, struct slice head, const struct slice *events, size_t n)
{
    struct slice few[17];
    struct slice *pieces = n < ARRAY_LEN(few) ? few : xalloc((n + 1) * sizeof(*pieces));
    pieces[0] = head;
    memcpy(pieces + 1, events, n * sizeof(*events));
    grpc_send(s->call, pieces, n + 1);
    if (pieces != few) {
        free(pieces);
    }
}

/* Greedy: each fragment holds at least one event and stays below the threshold unless that one alone does not. */
static void send_fragments(struct watch_stream *s, struct response *r, const struct watch_delivery *d, size_t threshold)
{
    uint8_t head[REPLY_HEADER_MAX + RESPONSE_FIELDS_MAX];
    for (size_t from = 0; from < d->n_events;) {
        size_t bytes = REPLY_HEADER_MAX + d->events[from].len;
        size_t to = from + 1;
        while (to < d->n_events && bytes + d->events[to].len < threshold) {
            bytes += d->events[to++].len;
        }
        r->fragment = to < d->n_events;
        send_events(s, slice_of(head, encode_head(s, r, head)), d->events + from, to - from);
        from = to;
    }
}

/* --- revocations ----------------------------------------------------------------------------------------------- */

static enum err check_watch(const struct stream_watch *w, const struct auth_who *who)
{
    /* The user is known, and the question is about the permissions as they are now. */
    const struct auth_identity id = {.user = who->user, .revision = who->revision == 0 ? 0 : UINT64_MAX};
    struct slice key, end;
    watcher_range(w->watcher, &key, &end);
    return auth_check(engine_auth(w->stream->loop->server->engine), &id, DEMAND_READ, key, end);
}

static void end_revoked(struct watch_stream *s)
{
    uint64_t revocations = auth_revocations(s->auth);
    if (s->revocations == revocations) {
        return;
    }
    s->revocations = revocations;
    if (!auth_enabled(s->auth)) {
        return;
    }
    struct auth_who who;
    enum err login = s->n == 0 ? OK : caller_login_identify(s->call, &s->login, &who);
    for (size_t i = 0; i < s->n_slots; i++) {
        for (struct stream_watch *w = s->slots[i], *next; w != NULL; w = next) {
            next = w->next;
            enum err e = w->dead ? OK : login != OK ? login : check_watch(w, &who);
            if (e != OK) {
                send_control(s, &(struct response){.revision = engine_revision(s->loop->server->engine), .id = w->id, .canceled = true,
                                                   .reason = status_of(e).text});
                delete(s, w);
            }
        }
    }
    if (s->n == 0 || login != OK) {
        caller_login_deinit(&s->login);
    }
}

struct revocation_item {
    struct loop_item item;
    struct etcd_server *server;
};

static void run_revocation(struct loop *loop, struct loop_item *item)
{
    struct revocation_item *r = CONTAINER_OF(item, struct revocation_item, item);
    for (struct etcd_client *c = LIST_FIRST(&loop_of(r->server, loop)->clients); c != NULL; c = LIST_NEXT(c, link)) {
        for (struct watch_stream *s = LIST_FIRST(&c->watch_streams); s != NULL; s = LIST_NEXT(s, link)) {
            end_revoked(s);
        }
    }
    free(r);
}

void watches_on_revocation(void *server)
{
    struct etcd_server *s = server;
    for (unsigned i = 0; i < s->n_loops; i++) {
        struct revocation_item *r = xalloc(sizeof(*r));
        *r = (struct revocation_item){.item.run = run_revocation, .server = s};
        loop_post(s->loops[i].loop, &r->item);
    }
}

/* --- what the hub says ----------------------------------------------------------------------------------------- */

static void on_drained(struct grpc_call *c)
{
    struct watch_stream *s = *grpc_call_state(c);
    if (s->sender != NULL) {
        if (event_sender_go_on(s->sender)) {
            return;
        }
        event_sender_unref(&s->sender);
        release_messages(c, &s->later, send_message);
        charge(c);
    }
    while (!LIST_EMPTY(&s->blocked)) {
        struct stream_watch *w = LIST_FIRST(&s->blocked);
        unblock(w);
        watch_resume(s->loop->port.hub, w->watcher);
    }
    store_port_wake(&s->loop->port);
}

/* A response of this size is split, if its watch has asked for fragments. */
static size_t fragment_threshold(const struct watch_stream *s)
{
    return s->loop->server->cfg.max_request_bytes + FRAGMENT_EXTRA;
}

static void send_delivery(struct stream_watch *w, const struct watch_delivery *d)
{
    struct response r = {.revision = d->header_revision, .id = w->id};
    size_t threshold = fragment_threshold(w->stream);
    w->sent = true;
    if (w->fragment && d->n_events > 1 && d->bytes + REPLY_HEADER_MAX >= threshold) {
        watch_pace_flush(&w->stream->pace);
        send_fragments(w->stream, &r, d, threshold);
        return;
    }
    uint8_t bytes[REPLY_HEADER_MAX + RESPONSE_FIELDS_MAX];
    struct slice head = {bytes, encode_head(w->stream, &r, bytes)};
    if (!watch_pace_hold(&w->stream->pace, &w->paced, head, d->events, d->n_events, d->bytes)) {
        send_events(w->stream, head, d->events, d->n_events);
    }
}

/* Timing a send costs as much as the send. Only a revision's first send is timed, and its time is also recorded for the untimed ones. */
static void send_timed(struct stream_watch *w, const struct watch_delivery *d)
{
    struct etcd_loop *l = w->stream->loop;
    l->untimed_sends++;
    if (d->header_revision == l->timed_revision) {
        send_delivery(w, d);
        return;
    }
    uint64_t began_ns = now_ns(w->stream);
    send_delivery(w, d);
    double seconds = (double)(now_ns(w->stream) - began_ns) / 1e9;
    histogram_observe_many(l->server->watch_send[WATCH_SEND_EVENTS], seconds, l->untimed_sends);
    histogram_observe_many(l->server->watch_send[WATCH_SEND_EVENT], seconds / (double)d->n_events, l->untimed_sends);
    l->timed_revision = d->header_revision;
    l->untimed_sends = 0;
}

static void block(struct stream_watch *w)
{
    w->blocked = true;
    LIST_INSERT_HEAD(&w->stream->blocked, w, blocked_link);
}

static void on_room(struct grpc_call *c, void *arg)
{
    struct watch_stream *s = *grpc_call_state(c);
    (void)arg;
    if (grpc_call_ended(c)) {
        return;
    }
    s->room = ROOM_RESERVED;
    if (LIST_EMPTY(&s->blocked)) {
        release_room(s);
    }
    on_drained(c);
}

/* Whether the budget has room for a large delivery. If not, the watch is resumed once it has. */
static bool finds_room(struct stream_watch *w, size_t bytes)
{
    struct watch_stream *s = w->stream;
    if (s->room != ROOM_AWAITED && grpc_call_has_room(s->call, bytes)) {
        return true;
    }
    block(w);
    if (s->room != ROOM_AWAITED) {
        s->room = ROOM_AWAITED;
        ASSERT(grpc_call_await_room(s->call, bytes, on_room, NULL));
    }
    return false;
}

/* Whether the watch may be given events now. If only room is lacking, it is resumed later. */
static inline bool takes_events(struct stream_watch *w)
{
    struct watch_stream *s = w->stream;
    if (s->call == NULL) {
        return false;
    }
    if (s->revocations != auth_revocations(s->auth)) {
        int64_t id = w->id;
        end_revoked(s);
        if (find(s, id) == NULL) {
            return false;
        }
    }
    size_t queued = grpc_call_queued_bytes(s->call);
    size_t queue_max = queued > 0 ? grpc_call_queue_bytes_max(s->call) : SIZE_MAX;
    if (s->sender == NULL && queued < WATCH_QUEUE_BYTES && queued < queue_max) {
        return true;
    }
    block(w);
    if (s->sender == NULL) {
        grpc_call_on_drain(s->call, queued >= WATCH_QUEUE_BYTES ? WATCH_RESUME_BYTES : queue_max / 2, on_drained);
    }
    return false;
}

static bool on_deliver(void *arg, struct watcher *watcher, const struct watch_delivery *d)
{
    (void)watcher;
    struct stream_watch *w = arg;
    if (!takes_events(w) || (d->bytes > GRPC_COPY_MAX && !finds_room(w, d->bytes))) {
        return false;
    }
    send_timed(w, d);
    release_room(w->stream);
    return true;
}

static bool on_deliver_large(void *arg, struct watcher *watcher, const struct watch_revision *revision)
{
    struct stream_watch *w = arg;
    struct watch_stream *s = w->stream;
    (void)watcher;
    if (!takes_events(w)) {
        return false;
    }
    size_t fragment_bytes = w->fragment ? fragment_threshold(s) - REPLY_HEADER_MAX : 0;
    if (!finds_room(w, event_sender_needs(s->call, revision, fragment_bytes))) {
        return false;
    }
    uint8_t head[REPLY_HEADER_MAX + RESPONSE_FIELDS_MAX];
    size_t head_len = encode_head(s, &(struct response){.revision = revision->header_revision, .id = w->id}, head);
    w->sent = true;
    watch_pace_flush(&s->pace);
    s->sender = event_sender_start(&(struct event_sender_spec){.call = s->call,
                                                               .hub = s->loop->port.hub,
                                                               .revision = revision,
                                                               .head = slice_of(head, head_len),
                                                               .fragment_bytes = fragment_bytes,
                                                               .on_drained = on_drained,
                                                               .held_changed = charge});
    charge(s->call);
    release_room(s);
    return true;
}

static void on_compacted(void *arg, struct watcher *watcher, int64_t compact_revision)
{
    struct stream_watch *w = arg;
    (void)watcher;
    w->dead = true;
    release_room(w->stream);
    if (w->stream->call != NULL) {
        send_control(w->stream, &(struct response){.id = w->id, .canceled = true, .compact_revision = compact_revision});
    }
}

static const struct watch_owner owner = {.deliver = on_deliver, .compacted = on_compacted, .deliver_large = on_deliver_large};

/* --- requests ------------------------------------------------------------------------------------------------------ */

static void refuse(struct watch_stream *s, const char *reason)
{
    send_control(s, &(struct response){.revision = engine_revision(s->loop->server->engine), .id = -1, .created = true, .canceled = true,
                                       .reason = reason});
}

/* Etcd gives the reason as Go prints a status. Whatever it does not expect here it calls a denial. */
static void refuse_caller(struct watch_stream *s, enum err e)
{
    bool named = e == ERR_AUTH_TOKEN || e == ERR_AUTH_OLD_REVISION || e == ERR_USER_EMPTY;
    const struct status status = status_of(named ? e : ERR_PERMISSION_DENIED);
    const char *code = status.code == GRPC_UNAUTHENTICATED     ? "Unauthenticated"
                       : status.code == GRPC_INVALID_ARGUMENT ? "InvalidArgument"
                                                               : "PermissionDenied";
    char reason[REFUSAL_TEXT_BYTES];
    (void)snprintf(reason, sizeof(reason), "rpc error: code = %s desc = %s", code, status.text);
    refuse(s, reason);
}

/* A new watch needs a token that is still good, as in etcd. */
static enum err check_caller(struct watch_stream *s, const Etcdserverpb__WatchCreateRequest *q)
{
    const struct demand_request demands = {.kind = DEMAND_OF_WATCH, .of.watch = q};
    const struct caller_read only_asked = {.demands = &demands};
    struct auth_who who;
    end_revoked(s);
    enum err e = caller_read(s->call, &only_asked, &who);
    return e == OK && s->login.user == NULL ? caller_login_identify(s->call, &s->login, &who) : e;
}

static void create(struct watch_stream *s, const Etcdserverpb__WatchCreateRequest *q)
{
    struct watch_spec spec = watch_spec_of(q);
    if (q->start_revision < 0) {
        refuse(s, "etcdserver: mvcc: required revision has been compacted");
        return;
    }
    enum err e = check_caller(s, q);
    if (e != OK) {
        refuse_caller(s, e);
        return;
    }
    if (watch_spec_is_empty(&spec)) {
        refuse(s, "mvcc: watcher range is empty");
        return;
    }
    if (q->watch_id != 0 && find(s, q->watch_id) != NULL) {
        refuse(s, "mvcc: duplicate watch ID provided on the WatchStream");
        return;
    }
    struct stream_watch *w = xcalloc(1, sizeof(*w));
    w->id = q->watch_id;
    if (w->id == 0) {
        while (find(s, s->next_id) != NULL) {
            s->next_id++;
        }
        w->id = s->next_id++;
    }
    w->stream = s;
    w->progress_notify = q->progress_notify;
    w->fragment = q->fragment;
    insert(s, w);
    spec.owner = &owner;
    spec.arg = w;
    int64_t live = 0;
    w->watcher = watch_add(s->loop->port.hub, &spec, &live);
    s->watches_bytes += watch_bytes(w);
    charge(s->call);
    s->created_at = live;
    s->loop->port.pacer.n_impatient++;
    (void)pacer_hurry(&s->loop->port.pacer);
    send_control(s, &(struct response){.revision = live, .id = w->id, .created = true});
}

static void cancel(struct watch_stream *s, int64_t id)
{
    struct stream_watch *w = find(s, id);
    if (w == NULL) {
        return;
    }
    delete(s, w);
    send_control(s, &(struct response){.revision = engine_revision(s->loop->server->engine), .id = id, .canceled = true});
}

static bool all_synced(const struct watch_stream *s)
{
    for (size_t i = 0; i < s->n_slots; i++) {
        for (const struct stream_watch *w = s->slots[i]; w != NULL; w = w->next) {
            if (w->dead || !watcher_synced(s->loop->port.hub, w->watcher)) {
                return false;
            }
        }
    }
    return s->n > 0;
}

/* A row of requests looks at the watches only once. */
static void progress(struct watch_stream *s)
{
    if (s->n > 0 && watch_hub_revision(s->loop->port.hub) < s->created_at) { /* changes are on their way */
        loop_timer_set(s->loop->loop, &s->retry_timer, loop_now_ms(s->loop->loop) + 1);
        return;
    }
    uint64_t now = watch_hub_changes(s->loop->port.hub) + 1;
    if (s->judged_at != now) {
        s->judged_at = now;
        s->is_synced = all_synced(s);
    }
    if (s->is_synced) {
        send_control(s, &(struct response){.revision = watch_hub_revision(s->loop->port.hub), .id = -1});
    }
}

static void retry_progress(struct loop *l, struct loop_timer *t)
{
    (void)l;
    progress(CONTAINER_OF(t, struct watch_stream, retry_timer));
}

static void serve(struct grpc_call *c, struct slice bytes)
{
    Etcdserverpb__WatchRequest *q = request_decode_briefly(c, &etcdserverpb__watch_request__descriptor, bytes);
    struct watch_stream *s = *grpc_call_state(c);
    if (q == NULL) {
        counter_add(s->loop->server->stream_failures[0], 1);
        return;
    }
    switch (q->request_union_case) {
    case ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST:
        create(s, q->create_request);
        arena_reset(s->loop->message); /* a long list of filters takes megabytes */
        return;
    case ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CANCEL_REQUEST:
        cancel(s, q->cancel_request->watch_id);
        return;
    case ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST:
        progress(s);
        return;
    case ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION__NOT_SET:
    case _ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION__CASE_IS_INT_SIZE:
        return;
    }
}

static void serve_held(struct grpc_call *c, void *message)
{
    struct watch_stream *s = message;
    s->waiting = false;
    s->waited = true;
    release_messages(c, &s->held, serve);
    charge(c);
}

static void on_watch(struct grpc_call *c, struct slice bytes)
{
    struct watch_stream *s = *grpc_call_state(c);
    bool ahead = !s->waiting && !s->waited && caller_is_ahead(c);
    if (!s->waiting && !ahead) {
        serve(c, bytes);
        return;
    }
    if (s->held.len + bytes.len > HELD_BYTES_MAX) {
        grpc_finish(c, GRPC_RESOURCE_EXHAUSTED, "etcdserver: too many requests");
        return;
    }
    hold_message(&s->held, bytes);
    charge(s->call);
    s->waiting = true;
    if (ahead) {
        request_read_barrier(c, s, serve_held);
    }
}

/* --- streams ---------------------------------------------------------------------------------------------------------- */

static void on_progress_tick(struct loop *l, struct loop_timer *t)
{
    struct watch_stream *s = CONTAINER_OF(t, struct watch_stream, timer);
    uint64_t began_ns = now_ns(s);
    for (size_t i = 0; i < s->n_slots; i++) {
        for (struct stream_watch *w = s->slots[i]; w != NULL; w = w->next) {
            if (w->progress_notify && !w->sent && !w->dead && watcher_synced(s->loop->port.hub, w->watcher) &&
                grpc_call_queued_bytes(s->call) < WATCH_QUEUE_BYTES) {
                send_control(s, &(struct response){.revision = watch_hub_revision(s->loop->port.hub), .id = w->id});
            }
            w->sent = false;
        }
    }
    histogram_observe_ns(s->loop->server->watch_send[WATCH_SEND_PROGRESS], now_ns(s) - began_ns);
    loop_timer_set(l, &s->timer, loop_now_ms(l) + s->interval_ms);
}

static void watch_started(struct grpc_call *c)
{
    struct etcd_server *server = server_of(c);
    struct watch_stream *s = xcalloc(1, sizeof(*s));
    s->call = s->pace.call = c;
    s->loop = loop_of(server, grpc_call_loop(c));
    s->n_slots = 4;
    s->slots = xcalloc(s->n_slots, sizeof(struct stream_watch *));
    /* Up to a tenth longer, so that streams opened together do not tick together. */
    uint64_t jitter = hash64(&(uint64_t){member_next_request_id(server->member)}, sizeof(uint64_t));
    s->interval_ms = server->cfg.progress_interval_ms + jitter % (server->cfg.progress_interval_ms / 10u + 1u);
    s->timer.fire = on_progress_tick;
    s->retry_timer.fire = retry_progress;
    loop_timer_set(s->loop->loop, &s->timer, loop_now_ms(s->loop->loop) + s->interval_ms);
    s->auth = engine_auth(server->engine);
    LIST_INSERT_HEAD(&client_of(c)->watch_streams, s, link);
    *grpc_call_state(c) = s;
    gauge_add(server->watch_streams, 1);
}

/* Free some watches of a stream that has ended, and the rest in later turns. */
static void free_stream(struct loop *loop, struct loop_item *item)
{
    struct watch_stream *s = CONTAINER_OF(item, struct watch_stream, freeing);
    for (size_t n = 0; n < ENDED_SLOTS_PER_TURN && s->n > 0; n++, s->n_freed_slots++) {
        while (s->slots[s->n_freed_slots] != NULL) {
            delete(s, s->slots[s->n_freed_slots]);
        }
    }
    if (s->n > 0) {
        loop_post(loop, item);
        return;
    }
    free(s->slots);
    free(s);
}

static void watch_ended(struct grpc_call *c)
{
    struct watch_stream *s = *grpc_call_state(c);
    if (s == NULL) {
        return;
    }
    *grpc_call_state(c) = NULL;
    gauge_add(s->loop->server->watch_streams, -1);
    loop_timer_clear(s->loop->loop, &s->timer);
    loop_timer_clear(s->loop->loop, &s->retry_timer);
    watch_pace_flush(&s->pace);
    LIST_REMOVE(s, link);
    caller_login_deinit(&s->login);
    event_sender_unref(&s->sender);
    bytes_deinit(&s->later);
    bytes_deinit(&s->held);
    s->call = NULL;
    s->freeing.run = free_stream;
    free_stream(s->loop->loop, &s->freeing);
}

struct watch_load watch_load_of(const struct etcd_client *client)
{
    struct watch_load load = {0};
    for (const struct watch_stream *s = LIST_FIRST(&client->watch_streams); s != NULL; s = LIST_NEXT(s, link)) {
        load.n_watches += s->n;
        load.unsent_bytes += grpc_call_queued_bytes(s->call);
        for (const struct stream_watch *w = LIST_FIRST(&s->blocked); w != NULL; w = LIST_NEXT(w, blocked_link)) {
            load.revisions_behind = MAX(load.revisions_behind, watcher_revisions_behind(s->loop->port.hub, w->watcher));
        }
    }
    return load;
}

/* A stream stays open as long as its client likes; its client resumes it elsewhere. */
static void watch_draining(struct grpc_call *c)
{
    struct watch_stream *s = *grpc_call_state(c);
    watch_pace_flush(&s->pace);
    status_finish(c, ERR_STOPPED);
}

const struct grpc_method watch_methods[] = {
    {.path = "/etcdserverpb.Watch/Watch", .kind = GRPC_BIDI, .started = watch_started, .message = on_watch, .draining = watch_draining, .ended = watch_ended},
    {.path = NULL},
};

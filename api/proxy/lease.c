/* lease.c - Lease: grants and the like forwarded, renewals of one lease made once for all who ask at a time.
 *
 *   client stream ──< wait >── renewal ── one upstream stream for all with the same token (struct keeper)
 *
 * A renewal is sent when the first client asks, and its answer goes to all who had asked by then. Those who ask while it is under way share the
 * next one: they count the lease's time from their own request. When the upstream stream breaks, another is opened
 * and what has no answer is sent again.
 */
#include <stdlib.h>

#include "api/proxy/internal.h"
#include "base/assert.h"
#include "base/mem.h"
#include "base/wire.h"

#define RESUME_MS 100u

enum { ASK_ID = 1, ANSWER_ID = 2 };

struct renewal;

/* How often one stream waits for one renewal. */
struct wait {
    struct wait *next_peer, **prev_peer; /* the renewal's */
    struct renewal *renewal;
    struct keep_stream *stream;
    unsigned n;
    unsigned n_late; /* of those, asked after the renewal was sent */
};

struct renewal {
    struct renewal *next_unsent, **prev_unsent; /* prev_unsent NULL: it is sent */
    int64_t id;
    struct wait *waits;
};

struct keep_stream {
    struct keeper *keeper;
    struct grpc_call *call; /* borrowed: `ended` frees this */
    struct led led;
    struct dict waits; /* owned; by the lease's id */
    unsigned n; /* requests without an answer */
    bool half_closed; /* ends with the last answer */
};

/* The one for streams without a token stays. The others go with their last stream. */
struct keeper {
    struct proxy *proxy;
    struct bytes token; /* owned */
    size_t n_streams;
    struct up_call up;
    struct loop_timer timer; /* to open it again */
    struct renewal *unsent, **unsent_last;
    struct dict renewals; /* owned; by the lease's id */
};

static struct slice key_of(const int64_t *id)
{
    return slice_of(id, sizeof(*id));
}

/* --- upstream -------------------------------------------------------------------------------------------------- */

static void encode(int64_t id, struct bytes *out)
{
    bytes_reset(out);
    wire_add_int(out, ASK_ID, id);
}

static void put_unsent(struct keeper *k, struct renewal *r)
{
    for (struct wait *w = r->waits; w != NULL; w = w->next_peer) {
        w->n_late = 0;
    }
    r->next_unsent = NULL;
    r->prev_unsent = k->unsent_last;
    *k->unsent_last = r;
    k->unsent_last = &r->next_unsent;
}

static void take_unsent(struct keeper *k, struct renewal *r)
{
    *r->prev_unsent = r->next_unsent;
    if (r->next_unsent != NULL) {
        r->next_unsent->prev_unsent = r->prev_unsent;
    } else {
        k->unsent_last = r->prev_unsent;
    }
    r->prev_unsent = NULL;
}

static void send_unsent(struct keeper *k)
{
    struct bytes b = {0};
    if (k->unsent != NULL && !up_is_open(&k->up) && k->timer.heap_pos == 0) {
        const struct up_head head = {.path = "/etcdserverpb.Lease/LeaseKeepAlive", .token = bytes_slice(&k->token), .stays_open = true};
        encode(k->unsent->id, &b);
        take_unsent(k, k->unsent);
        up_open(k->proxy->up, &k->up, &head, bytes_slice(&b));
    }
    while (k->unsent != NULL && up_has_link(&k->up)) {
        encode(k->unsent->id, &b);
        if (!up_send(&k->up, bytes_slice(&b))) {
            break;
        }
        take_unsent(k, k->unsent);
    }
    bytes_deinit(&b);
}

/* A renewal that several streams share counts for each of them. */
static void account(const struct keep_stream *s)
{
    grpc_call_set_held_bytes(s->call, s->waits.n * (sizeof(struct wait) + sizeof(struct renewal) + 2 * sizeof(struct dict_entry)));
}

static void part(struct wait *w)
{
    (void)dict_remove(&w->stream->waits, key_of(&w->renewal->id));
    *w->prev_peer = w->next_peer;
    if (w->next_peer != NULL) {
        w->next_peer->prev_peer = w->prev_peer;
    }
    w->stream->n -= w->n;
    free(w);
}

static void on_answer(struct keeper *k, struct slice message)
{
    struct slice rest = message;
    struct wire_field f;
    int64_t id = 0;
    while (wire_next(&rest, &f) == OK) {
        id = f.number == ANSWER_ID && f.type == WIRE_VARINT ? (int64_t)f.value : id;
    }
    struct renewal *r = dict_get(&k->renewals, key_of(&id));
    if (r == NULL || r->prev_unsent != NULL) {
        return;
    }
    for (struct wait *w = r->waits, *next; w != NULL; w = next) {
        struct keep_stream *s = w->stream;
        next = w->next_peer;
        for (; w->n > w->n_late; w->n--, s->n--) {
            grpc_send(s->call, &message, 1);
        }
        if (w->n == 0) {
            part(w);
            account(s);
        }
        if (s->half_closed && s->n == 0) {
            grpc_finish(s->call, GRPC_OK, NULL);
        }
    }
    if (r->waits != NULL) {
        put_unsent(k, r);
        return;
    }
    free(dict_remove(&k->renewals, key_of(&id)));
}

/* All who wait end with it; their streams go with `ended`. */
static void fail(struct keeper *k, const struct client_status *status)
{
    DICT_EACH_VALUE (struct renewal, r, &k->renewals) {
        for (struct wait *w = r->waits; w != NULL; w = w->next_peer) {
            finish_like(w->stream->call, status);
        }
    }
}

static void send_again(struct keeper *k)
{
    k->unsent = NULL;
    k->unsent_last = &k->unsent;
    for (uint32_t i = k->renewals.n; i > 0; i--) { /* backwards, since a removal moves the last one */
        struct renewal *r = dict_value_at(&k->renewals, i - 1);
        if (r->waits == NULL) {
            free(dict_remove(&k->renewals, key_of(&r->id))); /* nobody waits for it any more */
        } else {
            put_unsent(k, r);
        }
    }
}

static void on_news(struct up_call *u)
{
    struct keeper *k = CONTAINER_OF(u, struct keeper, up);
    struct slice message;
    while (up_front(u, &message)) {
        on_answer(k, message);
        up_drop(u);
    }
    const struct client_status *status = up_status(u);
    if (status != NULL) {
        if (!status->local && status->code != CLIENT_CODE_OK && status->code != CLIENT_CODE_UNAVAILABLE) {
            fail(k, status);
        }
        up_close(u);
        struct loop *l = k->proxy->cfg.loop;
        loop_timer_set(l, &k->timer, loop_now_ms(l) + RESUME_MS);
        send_again(k);
        return;
    }
    send_unsent(k);
}

static void on_resume(struct loop *l, struct loop_timer *t)
{
    (void)l;
    send_unsent(CONTAINER_OF(t, struct keeper, timer));
}

static struct keeper *keeper_ref(struct proxy *p, struct slice token)
{
    struct keeper *k = dict_get(&p->keepers, token);
    if (k == NULL) {
        k = xcalloc(1, sizeof(*k));
        k->proxy = p;
        k->up.news = on_news;
        k->timer.fire = on_resume;
        k->unsent_last = &k->unsent;
        bytes_add(&k->token, token.data, token.len);
        (void)dict_put(&p->keepers, bytes_slice(&k->token), k);
    }
    k->n_streams++;
    return k;
}

static void keeper_unref(struct keeper *k)
{
    if (--k->n_streams > 0 || k->token.len == 0) {
        return;
    }
    (void)dict_remove(&k->proxy->keepers, bytes_slice(&k->token));
    up_close(&k->up);
    loop_timer_clear(k->proxy->cfg.loop, &k->timer);
    send_again(k); /* which frees them all, since nobody waits */
    dict_deinit(&k->renewals);
    bytes_deinit(&k->token);
    free(k);
}

/* --- clients -------------------------------------------------------------------------------------------------------- */

static void on_started(struct grpc_call *c)
{
    struct keep_stream *s = xcalloc(1, sizeof(*s));
    s->keeper = keeper_ref(proxy_of(c), head_for(c, "").token);
    s->call = c;
    *grpc_call_state(c) = s;
    led_join(&s->led, c);
}

static struct renewal *renewal_of(struct keeper *k, int64_t id)
{
    struct renewal *r = dict_get(&k->renewals, key_of(&id));
    if (r == NULL) {
        r = xcalloc(1, sizeof(*r));
        r->id = id;
        (void)dict_put(&k->renewals, key_of(&r->id), r);
        put_unsent(k, r);
    }
    return r;
}

static struct wait *wait_of(struct keep_stream *s, struct renewal *r)
{
    struct wait *w = dict_get(&s->waits, key_of(&r->id));
    if (w != NULL) {
        return w;
    }
    w = xcalloc(1, sizeof(*w));
    w->stream = s;
    w->renewal = r;
    (void)dict_put(&s->waits, key_of(&r->id), w);
    w->next_peer = r->waits;
    w->prev_peer = &r->waits;
    if (w->next_peer != NULL) {
        w->next_peer->prev_peer = &w->next_peer;
    }
    r->waits = w;
    return w;
}

static void on_message(struct grpc_call *c, struct slice message)
{
    struct keep_stream *s = *grpc_call_state(c);
    struct keeper *k = s->keeper;
    struct wire_field f;
    int64_t id = 0;
    while (wire_next(&message, &f) == OK) {
        id = f.number == ASK_ID && f.type == WIRE_VARINT ? (int64_t)f.value : id;
    }
    if (s->n >= PROXY_KEEPALIVES_MAX || grpc_call_queued_bytes(c) > PROXY_STREAM_PAUSE_BYTES) {
        grpc_finish(c, GRPC_RESOURCE_EXHAUSTED, "too many keepalive requests");
        return;
    }
    struct wait *w = wait_of(s, renewal_of(k, id));
    w->n++;
    w->n_late += w->renewal->prev_unsent == NULL;
    s->n++;
    account(s);
    send_unsent(k);
}

static void on_half_closed(struct grpc_call *c)
{
    struct keep_stream *s = *grpc_call_state(c);
    s->half_closed = true;
    if (s->n == 0) {
        grpc_finish(c, GRPC_OK, NULL);
    }
}

/* One that is not sent and that nobody waits for. */
static void forget(struct keeper *k, struct renewal *r)
{
    take_unsent(k, r);
    free(dict_remove(&k->renewals, key_of(&r->id)));
}

static void on_ended(struct grpc_call *c)
{
    struct keep_stream *s = *grpc_call_state(c);
    *grpc_call_state(c) = NULL;
    led_leave(&s->led);
    for (struct wait *w; (w = dict_value_at(&s->waits, 0)) != NULL;) {
        struct renewal *r = w->renewal;
        part(w);
        if (r->waits == NULL && r->prev_unsent != NULL) {
            forget(s->keeper, r); /* else clients that come and go while the cluster is away would fill the memory */
        }
    }
    dict_deinit(&s->waits);
    keeper_unref(s->keeper);
    free(s);
}

const struct route lease_routes[] = {
    {.path = "/etcdserverpb.Lease/LeaseGrant"},
    {.path = "/etcdserverpb.Lease/LeaseRevoke", .after = forget_reads},
    {.path = "/etcdserverpb.Lease/LeaseKeepAlive", .kind = GRPC_BIDI, .message = on_message, .started = on_started,
     .half_closed = on_half_closed, .ended = on_ended},
    {.path = "/etcdserverpb.Lease/LeaseTimeToLive", .repeatable = true, .prefixed = true, .ask = PREFIX_MESSAGES, .answer = PREFIX_LEASE_REPLY},
    {.path = "/etcdserverpb.Lease/LeaseLeases", .repeatable = true},
    {.path = NULL},
};

/* session.c - one loop over the connection and a signalfd. */
#include "tools/pintlectl/session.h"

#include <inttypes.h>
#include <signal.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tools/pintlectl/advice.h"

#define REOPEN_NS UINT64_C(100000000) /* before a watch that failed is opened again */

void session_catch(struct session *s, int signal)
{
    (void)sigaddset(&s->caught, signal);
    (void)sigprocmask(SIG_BLOCK, &s->caught, NULL);
    s->signals = signalfd(s->signals, &s->caught, SFD_CLOEXEC | SFD_NONBLOCK);
    ASSERT(s->signals >= 0);
}

void session_start(struct session *s, struct ctl *ctl, int64_t ttl)
{
    *s = (struct session){.ctl = ctl, .signals = -1, .stream = {ctl->conn, STREAM_WATCH_PATH}};
    Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    request.ttl = ttl > 0 ? ttl : SESSION_TTL_S;
    uint64_t sent_ns = now_ns();
    Etcdserverpb__LeaseGrantResponse *r =
        ctl_call(ctl, "/etcdserverpb.Lease/LeaseGrant", &request.base, true,
                 &etcdserverpb__lease_grant_response__descriptor, 0, EXIT_ERROR);
    s->lease = r->id;
    keepalive_init(&s->keepalive, ctl->conn, r->id);
    keepalive_promise(&s->keepalive, sent_ns, r->ttl);
    etcdserverpb__lease_grant_response__free_unpacked(r, NULL);
    (void)sigemptyset(&s->caught);
    session_catch(s, SIGINT);
    session_catch(s, SIGTERM);
    session_catch(s, SIGCHLD);
    conn_interrupt_by(ctl->conn, s->signals);
}

void session_unwatch(struct session *s)
{
    stream_close(&s->stream);
    s->watching = false;
}

void session_end(struct session *s)
{
    session_unwatch(s);
    keepalive_deinit(&s->keepalive);
    conn_interrupt_by(s->ctl->conn, -1);
    (void)close(s->signals);
}

void session_watch(struct session *s, struct key_range range, int64_t revision)
{
    session_unwatch(s);
    s->watching = true;
    s->range = range;
    s->next_revision = revision;
    s->open_at_ns = 0;
}

/* false: it cannot be opened at all. */
static bool open_watch(struct session *s)
{
    struct failure f;
    Etcdserverpb__WatchCreateRequest c = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    Etcdserverpb__WatchRequest r = ETCDSERVERPB__WATCH_REQUEST__INIT;
    c.key = binary(s->range.key);
    c.range_end = binary(s->range.end);
    c.start_revision = s->next_revision;
    r.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    r.create_request = &c;
    s->open_at_ns = now_ns() + REOPEN_NS;
    return stream_open(&s->stream, &r.base, s->keepalive.promised, &f) || f.context;
}

static enum session_news look_at_signals(struct session *s)
{
    struct signalfd_siginfo info;
    while (read(s->signals, &info, sizeof(info)) == (ssize_t)sizeof(info)) {
        if (info.ssi_signo != SIGCHLD) {
            s->signal = (int)info.ssi_signo;
            return SESSION_SIGNAL;
        }
        if (s->child > 0 && waitpid(s->child, &s->child_status, WNOHANG) == s->child) {
            s->child = 0;
            return SESSION_CHILD;
        }
    }
    return SESSION_NONE;
}

static enum session_news look_at_lease(struct session *s)
{
    Etcdserverpb__LeaseKeepAliveResponse *renewed = NULL;
    switch (s->abandoned ? KEEPALIVE_NONE : keepalive_step(&s->keepalive, &renewed, &s->failure)) {
    case KEEPALIVE_NONE:
        return SESSION_NONE;
    case KEEPALIVE_RENEWED:
        etcdserverpb__lease_keep_alive_response__free_unpacked(renewed, NULL);
        return SESSION_RENEWED;
    case KEEPALIVE_OVERDUE:
        return SESSION_OVERDUE;
    case KEEPALIVE_EXPIRED:
        s->failure = (struct failure){.text = "etcdserver: requested lease not found"};
        break;
    case KEEPALIVE_FAILED:
        break;
    }
    session_abandon(s);
    return SESSION_EXPIRED;
}

static enum session_news look_at_watch(struct session *s, Etcdserverpb__WatchResponse **events)
{
    bool due = s->watching && !stream_is_open(&s->stream) && now_ns() >= s->open_at_ns;
    bool lost = due && !open_watch(s);
    struct failure f;
    Etcdserverpb__WatchResponse *r = NULL;
    enum stream_news news = stream_is_open(&s->stream)
                                ? stream_receive_watch(&s->stream, 0, &r, &f)
                                : STREAM_NOTHING;
    if (news == STREAM_MESSAGE && r->n_events > 0 && r->header != NULL) {
        const Mvccpb__KeyValue *last = r->events[r->n_events - 1]->kv;
        s->next_revision = (last != NULL ? last->mod_revision : r->header->revision) + 1;
        *events = r;
        return SESSION_EVENTS;
    }
    if (news == STREAM_MESSAGE) {
        lost = r->canceled;
        etcdserverpb__watch_response__free_unpacked(r, NULL);
    }
    if (lost || news == STREAM_ENDED) {
        session_unwatch(s);
        return SESSION_WATCH_LOST;
    }
    return SESSION_NONE;
}

static uint32_t sleep_time_ms(struct session *s)
{
    uint32_t ms = s->abandoned ? SESSION_TTL_S * 1000 : keepalive_sleep_ms(&s->keepalive);
    if (s->watching && !stream_is_open(&s->stream)) {
        ms = left_ms(s->open_at_ns, ms);
    }
    return stream_has_news(&s->stream) ? 0 : ms;
}

enum session_news session_wait(struct session *s, Etcdserverpb__WatchResponse **events)
{
    for (;;) {
        enum session_news news = look_at_signals(s);
        news = news != SESSION_NONE ? news : look_at_lease(s);
        news = news != SESSION_NONE ? news : look_at_watch(s, events);
        if (news != SESSION_NONE) {
            return news;
        }
        (void)conn_poll(s->ctl->conn, s->signals, sleep_time_ms(s));
    }
}

void session_abandon(struct session *s)
{
    session_unwatch(s);
    keepalive_deinit(&s->keepalive);
    s->abandoned = true;
}

/* ---- the recipe ---- */

const char *session_key(const struct session *s, const char *name)
{
    struct bytes b = {0};
    bytes_printf(&b, "%s/%" PRIx64, name, s->lease);
    const char *out = cli_dup(s->ctl->arena, b.data, b.len);
    bytes_deinit(&b);
    return out;
}

struct key_range session_prefix(const struct session *s, const char *name)
{
    struct bytes b = {0};
    bytes_printf(&b, "%s/", name);
    struct slice prefix = slice_of(cli_dup(s->ctl->arena, b.data, b.len), b.len);
    bytes_deinit(&b);
    return ctl_prefix_range(s->ctl->arena, prefix);
}

static void range_op(Etcdserverpb__RequestOp *op, Etcdserverpb__RangeRequest *r)
{
    etcdserverpb__request_op__init(op);
    op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    op->request_range = r;
}

/* If the key is absent put it, else get it; in any case tell which key under the prefix is the
 * oldest. */
static Etcdserverpb__TxnResponse *enter(struct session *s, const char *key, const char *value,
                                        struct key_range prefix)
{
    Etcdserverpb__Compare absent = ETCDSERVERPB__COMPARE__INIT;
    absent.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE;
    absent.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_CREATE_REVISION;
    absent.key = binary(slice_str(key));
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    put.key = absent.key;
    put.value = binary(slice_str(value));
    put.lease = s->lease;
    Etcdserverpb__RangeRequest get = ETCDSERVERPB__RANGE_REQUEST__INIT;
    get.key = absent.key;
    Etcdserverpb__RangeRequest first = ETCDSERVERPB__RANGE_REQUEST__INIT;
    first.key = binary(prefix.key);
    first.range_end = binary(prefix.end);
    first.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND;
    first.sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE;
    first.limit = 1;
    Etcdserverpb__RequestOp ops[3];
    etcdserverpb__request_op__init(&ops[0]);
    ops[0].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    ops[0].request_put = &put;
    range_op(&ops[1], &get);
    range_op(&ops[2], &first);
    Etcdserverpb__Compare *compares[] = {&absent};
    Etcdserverpb__RequestOp *success[] = {&ops[0], &ops[2]};
    Etcdserverpb__RequestOp *failure[] = {&ops[1], &ops[2]};
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    txn.n_compare = 1;
    txn.compare = compares;
    txn.n_success = txn.n_failure = 2;
    txn.success = success;
    txn.failure = failure;
    return ctl_call(s->ctl, "/etcdserverpb.KV/Txn", &txn.base, false,
                    &etcdserverpb__txn_response__descriptor, 0, EXIT_ERROR);
}

static bool is_range(const Etcdserverpb__ResponseOp *op)
{
    return op->response_case == ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE;
}

struct session_place session_enter(struct session *s, const char *name, const char *value)
{
    struct session_place p = {.name = name, .key = session_key(s, name)};
    Etcdserverpb__TxnResponse *r = enter(s, p.key, value, session_prefix(s, name));
    if (r->header == NULL || r->n_responses != 2 || !is_range(r->responses[1]) ||
        (!r->succeeded && !is_range(r->responses[0]))) {
        ctl_fail(EXIT_ERROR, "malformed answer");
    }
    p.created = p.header_revision = r->header->revision;
    if (!r->succeeded && r->responses[0]->response_range->n_kvs > 0) {
        p.created = r->responses[0]->response_range->kvs[0]->create_revision;
    }
    const Etcdserverpb__RangeResponse *oldest = r->responses[1]->response_range;
    p.first = oldest->n_kvs == 0 || oldest->kvs[0]->create_revision == p.created;
    etcdserverpb__txn_response__free_unpacked(r, NULL);
    return p;
}

/* The newest key under the prefix that is older than ours, in the arena; empty: there is none. */
static struct slice older(struct session *s, const struct session_place *p, int64_t *revision)
{
    struct key_range prefix = session_prefix(s, p->name);
    Etcdserverpb__RangeRequest get = ETCDSERVERPB__RANGE_REQUEST__INIT;
    get.key = binary(prefix.key);
    get.range_end = binary(prefix.end);
    get.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
    get.sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE;
    get.max_create_revision = p->created - 1;
    get.limit = 1;
    Etcdserverpb__RangeResponse *r =
        ctl_call(s->ctl, "/etcdserverpb.KV/Range", &get.base, true,
                 &etcdserverpb__range_response__descriptor, 0, EXIT_ERROR);
    struct slice key = {0};
    if (r->n_kvs > 0) {
        key = slice_of(cli_dup(s->ctl->arena, r->kvs[0]->key.data, r->kvs[0]->key.len),
                       r->kvs[0]->key.len);
    }
    *revision = r->header == NULL ? 0 : r->header->revision;
    etcdserverpb__range_response__free_unpacked(r, NULL);
    return key;
}

static bool has_delete(const Etcdserverpb__WatchResponse *r)
{
    for (size_t i = 0; i < r->n_events; i++) {
        if (r->events[i]->type == MVCCPB__EVENT__EVENT_TYPE__DELETE) {
            return true;
        }
    }
    return false;
}

/* Wait until no key under the prefix is older. */
static enum session_news wait_first(struct session *s, const struct session_place *p)
{
    int64_t revision = 0;
    for (struct slice key = older(s, p, &revision); key.len > 0; key = older(s, p, &revision)) {
        session_watch(s, (struct key_range){key, slice_str("")}, revision);
        for (bool gone = false; !gone;) {
            Etcdserverpb__WatchResponse *events = NULL;
            enum session_news news = session_wait(s, &events);
            if (news == SESSION_SIGNAL || news == SESSION_EXPIRED) {
                return news;
            }
            gone = news == SESSION_WATCH_LOST; /* which shows when the keys are looked at again */
            if (news == SESSION_EVENTS) {
                gone = has_delete(events);
                etcdserverpb__watch_response__free_unpacked(events, NULL);
            }
        }
        session_unwatch(s);
    }
    return SESSION_NONE;
}

/* Wait until at least a third of the TTL is promised. */
static enum session_news wait_promise(struct session *s)
{
    while (s->keepalive.promised < now_ns() + s->keepalive.ttl_ns / 3) {
        Etcdserverpb__WatchResponse *none = NULL;
        enum session_news news = session_wait(s, &none);
        if (news == SESSION_SIGNAL || news == SESSION_EXPIRED) {
            return news;
        }
    }
    return SESSION_NONE;
}

/* NULL: see s->failure. */
static Etcdserverpb__RangeResponse *get(struct session *s, const char *key, deadline_ns deadline)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    Etcdserverpb__RangeResponse *r = NULL;
    request.key = binary(slice_str(key));
    bool done = conn_call(s->ctl->conn, "/etcdserverpb.KV/Range", &request.base, true,
                          &etcdserverpb__range_response__descriptor, deadline, &r, &s->failure);
    return done ? r : NULL;
}

static void watch_own_key(struct session *s, const char *key, const Etcdserverpb__RangeResponse *r)
{
    session_watch(s, (struct key_range){slice_str(key), slice_str("")},
                  r->header == NULL ? 0 : r->header->revision + 1);
}

Etcdserverpb__RangeResponse *session_acquire(struct session *s, const struct session_place *p,
                                             const char *expired)
{
    enum session_news news = p->first ? SESSION_NONE : wait_first(s, p);
    Etcdserverpb__RangeResponse *r = NULL;
    if (news == SESSION_NONE) {
        r = get(s, p->key, 0);
        if (r == NULL) {
            ctl_fail_with(EXIT_ERROR, &s->failure);
        }
        news = r->n_kvs == 0 ? SESSION_EXPIRED : wait_promise(s);
    }
    if (news == SESSION_SIGNAL) {
        (void)session_release(s, p->key);
        ctl_fail(EXIT_ERROR, "context canceled");
    }
    if (news == SESSION_EXPIRED) {
        ctl_fail(EXIT_ERROR, "%s", expired);
    }
    watch_own_key(s, p->key, r);
    return r;
}

/* After a watch of it was lost. If the key cannot be read, only the lease is left to go by. */
static bool is_key_gone(struct session *s, const char *key)
{
    Etcdserverpb__RangeResponse *r =
        s->keepalive.promised == 0 ? NULL : get(s, key, s->keepalive.promised);
    if (r == NULL) {
        return false;
    }
    bool gone = r->n_kvs == 0;
    watch_own_key(s, key, r);
    s->open_at_ns = now_ns() + REOPEN_NS;
    etcdserverpb__range_response__free_unpacked(r, NULL);
    return gone;
}

enum session_news session_guard(struct session *s, const char *key)
{
    for (;;) {
        Etcdserverpb__WatchResponse *events = NULL;
        enum session_news news = session_wait(s, &events);
        bool gone = news == SESSION_WATCH_LOST && is_key_gone(s, key);
        if (news == SESSION_EVENTS) {
            gone = has_delete(events);
            etcdserverpb__watch_response__free_unpacked(events, NULL);
        }
        if (gone) {
            s->failure = (struct failure){.text = "its key was deleted, or its lease has ended"};
            session_abandon(s);
            return SESSION_EXPIRED;
        }
        if (news != SESSION_EVENTS && news != SESSION_WATCH_LOST && news != SESSION_RENEWED) {
            return news;
        }
    }
}

enum session_release session_release(struct session *s, const char *key)
{
    Etcdserverpb__DeleteRangeRequest request = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    Etcdserverpb__DeleteRangeResponse *r = NULL;
    request.key = binary(slice_str(key));
    session_abandon(s);
    if (!conn_call(s->ctl->conn, "/etcdserverpb.KV/DeleteRange", &request.base, false,
                   &etcdserverpb__delete_range_response__descriptor, ctl_deadline(s->ctl), &r,
                   &s->failure)) {
        advice_for_kept_key(s->failure.text);
        return RELEASE_FAILED;
    }
    bool was_there = r->deleted > 0;
    etcdserverpb__delete_range_response__free_unpacked(r, NULL);
    return was_there ? RELEASE_DONE : RELEASE_TOO_LATE;
}

void session_hold(struct session *s, const char *key, const char *expired)
{
    enum session_news news = session_guard(s, key);
    if (news == SESSION_OVERDUE) {
        advice_for_overdue_lease();
    } else if (news == SESSION_EXPIRED) {
        advice_for_lost_key(s->failure.text);
    }
    if (news != SESSION_SIGNAL) {
        ctl_fail(EXIT_ERROR, "%s", expired);
    }
    if (session_release(s, key) == RELEASE_FAILED) {
        ctl_fail_with(EXIT_ERROR, &s->failure);
    }
}

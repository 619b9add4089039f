/* recheck.c - a check repeats the first steps of the chain, on a request without a reply.
 *
 * There are two kinds of check, so that a slow webhook delays no other revocation. After a change,
 * run_check reuses the webhooks' earlier verdicts. When a cached verdict expires, run_ask calls the
 * webhooks again.
 */
#include "api/kube/serve/recheck.h"

#include <stdlib.h>

#include "api/kube/request/deps.h"
#include "api/kube/serve/internal.h"
#include "api/kube/serve/sources.h"
#include "api/task/long_work.h"
#include "api/task/periodic.h"
#include "base/mem.h"

#define CAPACITY_FIRST 64u
#define SHARE_EVERY 4096u /* requests; then the sweep lets the loop serve others */

enum result { KEPT, ENDED, UNDECIDED, N_RESULTS };

struct recheck {
    struct kube_deps deps;
    bool checking, asking; /* a task of that kind holds the request */
    bool settled;          /* the first check has ended, so `deps` is complete */
    bool authorized;
    struct kube_request *r;
    struct rechecks *owner;
    size_t index;            /* in owner->open */
    struct val *headers;     /* those that may be credentials; may be NULL */
    struct kube_user caller; /* before impersonation */
};

struct rechecks {
    struct kube_server *server;
    const struct kube_filters *filters;
    struct sources *sources; /* owned by the primary loop's */
    struct recheck **open;   /* owned; bounded by the connections and streams of the listener */
    size_t n_open, capacity;
    size_t ask_cursor;
    unsigned n_checking, n_asking;
    struct periodic sweep;
    struct task *waiting; /* the sweep, while RECHECKS_MAX are running */
    bool has_room;        /* wakes it */
    bool has_logged;      /* since the last sweep began */
    bool may_ask;         /* this sweep has seen a request that depends on a webhook */
    struct counter *results[N_RESULTS];
};

/* --- one check --- */

/* It borrows from the open request, which the caller holds. */
static struct kube_request *copy_of(const struct recheck *c, struct task *task)
{
    const struct kube_request *r = c->r;
    struct kube_request *q = kube_request_create(r->server, task);
    q->exchange = r->exchange;
    q->method = r->method;
    q->path = r->path;
    q->query = r->query;
    q->upgrade = r->upgrade;
    q->target = r->target;
    q->user = c->caller;
    q->headers = c->headers != NULL ? val_clone(q->arena, c->headers) : q->headers;
    return q;
}

/* An OpenID token is not verified again, because its provider may be down or have other keys. */
static struct kube_status *authenticate(const struct recheck *c, struct kube_request *q)
{
    struct kube_deps *deps = q->deps;
    if (c->deps.outside_token && (deps->earlier != NULL || c->deps.openid_until_s != 0)) {
        deps->outside_token = true;
        deps->openid_until_s = c->deps.openid_until_s;
        return NULL;
    }
    return kube_authenticate(q);
}

static struct kube_status *decide(const struct recheck *c, struct kube_request *q)
{
    const struct kube_filters *f = c->owner->filters;
    struct kube_status *failure = authenticate(c, q);
    if (failure != NULL || c->r->revoke == NULL) { /* the exchange may have ended meanwhile */
        return failure;
    }
    failure = f->verify != NULL ? f->verify(f->arg, q) : NULL;
    q->exchange = NULL;
    if (c->authorized) {
        failure = failure != NULL ? failure : kube_impersonate(q);
        failure = failure != NULL ? failure : kube_authorize(q);
        failure = failure != NULL ? failure : kube_connect_authorize(q);
    }
    if (failure == NULL && q->reduces_pods && !c->r->reduces_pods) {
        return kube_forbidden(q->arena, "", "pods", "", "the right to read whole pods has gone");
    }
    return failure;
}

static void revoke_request(struct recheck *c, const struct kube_status *refusal)
{
    struct kube_request *r = c->r;
    const char *reason = refusal != NULL ? refusal->message : "the credential has expired";
    if (refusal != NULL && !c->owner->has_logged) {
        c->owner->has_logged = true;
        log_info(r->server->log, "ended a long request, whose right has gone",
                 F_STR("user", r->user.name), F_STR("path", r->raw_path), F_STR("reason", reason));
    }
    counter_add(c->owner->results[ENDED], 1);
    kube_annotate(r, "pintle/ended", reason);
    void (*revoke)(void *arg, const struct kube_status *refusal) = r->revoke;
    r->revoke = NULL;
    revoke(r->revoke_arg, refusal);
}

static bool is_open(const struct recheck *c)
{
    return c->r->revoke != NULL && !http_exchange_gone(c->r->exchange);
}

static void check(struct recheck *c, struct task *task, bool asks)
{
    struct kube_server *server = c->owner->server;
    struct kube_request *q = copy_of(c, task);
    struct kube_deps deps = kube_deps_begin(server->changes);
    deps.earlier = asks ? NULL : &c->deps;
    q->deps = &deps;
    const struct kube_status *failure = decide(c, q);
    if (failure == NULL) {
        deps.ask_ms = asks ? deps.ask_ms : c->deps.ask_ms;
        deps.earlier = NULL;
        c->deps = deps;
        counter_add(c->owner->results[KEPT], 1);
    } else if (deps.undecided || failure->code >= 500) {
        c->deps.ask_ms = asks ? loop_now_ms(server->loop) + DEPS_ASK_MS_MIN : c->deps.ask_ms;
        counter_add(c->owner->results[UNDECIDED], 1);
    } else if (is_open(c)) {
        bool expired = c->deps.until_s != 0 && kube_now_s(server) >= c->deps.until_s;
        revoke_request(c, expired ? NULL : failure);
    }
    kube_request_release(&q);
}

static void run_check(struct task *task, void *arg)
{
    struct recheck *c = arg;
    struct rechecks *all = c->owner;
    struct kube_request *r = c->r;
    if (is_open(c)) {
        check(c, task, false);
    }
    c->checking = false;
    all->n_checking--;
    if (all->waiting != NULL) {
        all->has_room = true;
        task_wake(all->waiting);
    }
    kube_request_release(&r);
}

static void run_ask(struct task *task, void *arg)
{
    struct recheck *c = arg;
    struct kube_request *r = c->r;
    if (is_open(c)) {
        check(c, task, true);
    }
    c->asking = false;
    c->owner->n_asking--;
    kube_request_release(&r);
}

/* --- the sweep --- */

/* A watch resumes with the next token. A stream cannot, and OpenID tokens last only minutes. */
static bool has_outlived_openid(const struct recheck *c, int64_t now_s)
{
    return c->deps.openid_until_s != 0 && now_s >= c->deps.openid_until_s &&
           str_eq(c->r->target.verb, "watch");
}

static void examine(struct recheck *c, int64_t now_s)
{
    struct rechecks *all = c->owner;
    if (!c->settled) {
        c->settled = c->r->revoke != NULL;
    }
    if (!c->settled) {
        return;
    }
    if (has_outlived_openid(c, now_s) && is_open(c)) {
        revoke_request(c, NULL);
    } else if (!c->checking && !kube_deps_holds(&c->deps, all->server->changes, now_s) &&
               is_open(c)) {
        c->checking = true;
        all->n_checking++;
        kube_request_hold(c->r);
        task_start(all->server->tasks, run_check, c);
    }
}

/* Returns the sources that the requests depend on. It goes backwards, so a request that ends
 * meanwhile gives its place to one that was examined already. */
static unsigned examine_all(struct rechecks *all, struct task *task)
{
    int64_t now_s = kube_now_s(all->server);
    unsigned sources = 0;
    for (size_t i = all->n_open; i-- > 0;) {
        if (i < all->n_open) {
            sources |= all->open[i]->deps.sources;
            all->may_ask |= all->open[i]->deps.ask_ms != 0;
            examine(all->open[i], now_s);
        }
        if (all->n_checking == RECHECKS_MAX) {
            all->waiting = task;
            all->has_room = false;
            task_await(task, &all->has_room);
            all->waiting = NULL;
            task_yield(task);
        } else if (i % SHARE_EVERY == 0) {
            task_share(task);
        }
    }
    return sources;
}

/* Each sweep goes on where the last one stopped, so every request gets its turn. */
static void ask_some(struct rechecks *all)
{
    uint64_t now_ms = loop_now_ms(all->server->loop);
    for (size_t n = 0; n < all->n_open && all->n_asking < RECHECK_ASKS_MAX; n++) {
        all->ask_cursor = all->ask_cursor + 1 < all->n_open ? all->ask_cursor + 1 : 0;
        struct recheck *c = all->open[all->ask_cursor];
        if (c->deps.ask_ms != 0 && now_ms >= c->deps.ask_ms && !c->asking && is_open(c)) {
            c->asking = true;
            all->n_asking++;
            kube_request_hold(c->r);
            task_start(all->server->tasks, run_ask, c);
        }
    }
}

static uint64_t sweep(void *arg, struct task *task, struct arena *a)
{
    (void)a;
    struct rechecks *all = arg;
    all->has_logged = false;
    all->may_ask = false;
    if (all->n_open == 0) {
        return RECHECK_EVERY_MS;
    }
    kube_authn_announce_authorities(all->server);
    sources_follow(all->sources, task, examine_all(all, task));
    if (all->may_ask) {
        ask_some(all);
    }
    return RECHECK_EVERY_MS;
}

/* --- public --- */

struct rechecks *rechecks_create(struct kube_server *server, const struct kube_filters *filters)
{
    static const char *const labels[N_RESULTS] = {"result=\"kept\"", "result=\"ended\"",
                                                  "result=\"undecided\""};
    struct rechecks *all = xalloc(sizeof(*all));
    const struct kube_serve *primary = CONTAINER_OF(server->primary, struct kube_serve, server);
    *all = (struct rechecks){.server = server,
                             .filters = filters,
                             .sources = server->primary == server
                                            ? sources_create(server, filters->keys)
                                            : primary->rechecks->sources};
    for (size_t i = 0; i < N_RESULTS; i++) {
        all->results[i] =
            metrics_counter(server->metrics, "pintle_apiserver_rechecks_total",
                            "Further checks of the rights of open watches and streams.", labels[i]);
    }
    periodic_start(&all->sweep, server->tasks, sweep, all);
    return all;
}

void rechecks_destroy(struct rechecks **rechecks)
{
    if (*rechecks != NULL) {
        if ((*rechecks)->server->primary == (*rechecks)->server) {
            sources_destroy(&(*rechecks)->sources);
        }
        free((*rechecks)->open);
        free(*rechecks);
        *rechecks = NULL;
    }
}

/* Authentication removes the headers that it uses, and flags can name any header for that. */
static struct val *keep_headers(const struct kube_request *r)
{
    static const char *const usual[] = {"accept", "accept-encoding", "connection", "content-type",
                                        "host",   "user-agent",      NULL};
    struct val *kept = NULL;
    VAL_EACH (header, r->headers) {
        if (!str_in(header->key, usual)) {
            kept = kept != NULL ? kept : val_new_map(r->arena);
            val_add(kept, header->key, val_clone(r->arena, header));
        }
    }
    return kept;
}

struct recheck *recheck_begin(struct rechecks *rechecks, struct kube_request *r)
{
    if (rechecks->n_open == rechecks->capacity) {
        rechecks->capacity = rechecks->capacity == 0 ? CAPACITY_FIRST : 2 * rechecks->capacity;
        rechecks->open = xrealloc(rechecks->open, rechecks->capacity * sizeof(struct recheck *));
    }
    struct recheck *c = xarena_alloc(r->arena, sizeof(*c));
    *c = (struct recheck){.deps = kube_deps_begin(r->server->changes),
                          .r = r,
                          .owner = rechecks,
                          .index = rechecks->n_open,
                          .headers = keep_headers(r)};
    rechecks->open[rechecks->n_open++] = c;
    r->deps = &c->deps;
    return c;
}

void recheck_note_caller(struct recheck *recheck)
{
    if (recheck != NULL) {
        recheck->caller = recheck->r->user;
    }
}

void recheck_note_authorized(struct recheck *recheck)
{
    if (recheck != NULL) {
        recheck->authorized = true;
    }
}

void recheck_end(struct recheck *recheck)
{
    if (recheck != NULL) {
        struct rechecks *all = recheck->owner;
        struct recheck *last = all->open[--all->n_open];
        last->index = recheck->index;
        all->open[last->index] = last;
    }
}

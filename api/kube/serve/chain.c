/* chain.c - the way of every request, from the HTTP exchange to its handler and the logs. */
#include <ctype.h>
#include <stdatomic.h>

#include "api/kube/identity/identity.h"
#include "api/kube/request/reply.h"
#include "api/kube/schema/resource.h"
#include "api/kube/serve/fairness.h"
#include "api/kube/serve/internal.h"
#include "api/kube/serve/long_request.h"
#include "api/kube/serve/measure.h"
#include "api/kube/serve/recheck.h"
#include "api/kube/serve/target.h"
#include "api/kube/storage/written.h"
#include "api/task/long_work.h"
#include "base/url_escape.h"

#define LOAD_WAIT_MS 5000u /* a request waits this long for a server that is starting; then 503 */
#define HEADERS_MAX 4096u  /* of one request; over: 431 */
#define AUDIT_ID_BYTES_MAX 64u              /* a longer one from the client is replaced */
#define SMALL_BODY_BYTES ((size_t)64 << 10) /* such a body never waits for memory */
#define BODY_POLL_MS 10u

/* What the chain keeps about one request, in its arena. */
struct passage {
    uint64_t start_ns;
    uint64_t start_ms; /* on the loop's clock */
    bool too_large;
    bool turned_away; /* for overload */
    struct kube_seat seat;
    struct audit_trail trail;
    struct measure_mark long_running;
    struct recheck *recheck; /* may be NULL */
};

static void add_pair(struct arena *a, struct val *map, struct slice key, struct slice value)
{
    struct val *member = val_push(map, val_new_slice(a, value));
    val_borrow_key(member, (const char *)key.data, key.len);
}

static void copy_headers(struct kube_request *r, struct slice fields)
{
    struct http_field field;
    while (r->headers->len <= HEADERS_MAX && http_fields_next(&fields, &field)) {
        add_pair(r->arena, r->headers, slice_str(str_lower(r->arena, field.name)),
                 slice_str(field.value));
    }
}

/* A NUL would let two readers of a name disagree on where it ends. */
static bool has_nul(struct slice text)
{
    return memchr(text.data, '\0', text.len) != NULL;
}

static struct kube_status *decode_url(struct kube_request *r)
{
    struct slice path;
    if (!url_unescape(r->arena, slice_str(r->raw_path), URL_PATH, &path) || has_nul(path)) {
        return kube_bad_request(r->arena, "the path has an invalid percent-encoding");
    }
    r->path = (const char *)path.data;
    const char *query = r->raw_query;
    struct url_param parameter;
    while (url_query_next(r->arena, &query, &parameter)) {
        if (r->query->len == KUBE_PARAMETERS_MAX) {
            return kube_bad_request(r->arena, "the query has more than %u parameters",
                                    KUBE_PARAMETERS_MAX);
        }
        if (has_nul(parameter.key) || has_nul(parameter.value)) {
            return kube_bad_request(r->arena, "the query contains a NUL character");
        }
        add_pair(r->arena, r->query, parameter.key, parameter.value);
    }
    kube_target_parse(r);
    return NULL;
}

static struct kube_status *apply_timeout(struct kube_request *r)
{
    const char *text = kube_param(r, "timeout");
    if (text == NULL || text[0] == '\0' || kube_target_is_long_running(&r->target)) {
        return NULL;
    }
    int64_t timeout_ns = 0;
    if (go_duration_parse(text, &timeout_ns) != OK) {
        bool lacks_unit = isdigit((unsigned char)text[strlen(text) - 1]);
        return kube_bad_request(
            r->arena, "invalid timeout specified in the request URL - time: %s duration %s",
            lacks_unit ? "missing unit in" : "invalid", str_quote(r->arena, text));
    }
    uint64_t deadline_ms = loop_now_ms(r->server->loop) + (uint64_t)timeout_ns / 1000000u;
    if (timeout_ns > 0 && deadline_ms < r->deadline_ms) {
        r->deadline_ms = deadline_ms;
    }
    return NULL;
}

/* Access control and admission must not decide on views that are still empty. Health checks and
 * metrics are served at once: they tell why a server does not start. */
static struct kube_status *await_loaded(struct kube_request *r)
{
    uint64_t end_ms = loop_now_ms(r->server->loop) + LOAD_WAIT_MS;
    while (!serve_is_loaded(serve_of(r)) && str_starts(r->path, "/api")) {
        if (loop_now_ms(r->server->loop) >= end_ms || !task_sleep(r->task, LOAD_POLL_MS)) {
            struct kube_status *s =
                kube_fail(r->arena, 503, "ServiceUnavailable",
                          "the server has not yet loaded its state from the store");
            s->retry_after_s = 1;
            return s;
        }
    }
    return NULL;
}

/* An administrator's rights depend on no view, and a broken one may need mending. */
static struct kube_status *await_other_loops(struct kube_request *r)
{
    struct kube_serve *serve = serve_of(r);
    if (!serve->loaded || storage_await_written(r->server->storage, r->task) ||
        val_contains(r->user.groups, KUBE_MASTERS)) {
        return NULL;
    }
    struct kube_status *s = kube_fail(r->arena, 503, "ServiceUnavailable",
                                      "the server has not yet caught up with the store");
    s->retry_after_s = 1;
    return s;
}

/* An upgrade outside the resources is one of the program's own, which no flag exempts. */
static bool is_checked_again(const struct kube_request *r)
{
    bool is_long = kube_target_is_long_running(&r->target);
    return !http_exchange_is_local(r->exchange) &&
           (is_long ? serve_of(r)->config.rechecks : r->upgrade && !r->target.is_resource);
}

static struct kube_status *authenticate(struct kube_request *r)
{
    struct passage *p = r->owner;
    p->recheck = is_checked_again(r) ? recheck_begin(serve_of(r)->rechecks, r) : NULL;
    struct kube_status *failure = kube_authenticate(r);
    recheck_note_caller(p->recheck);
    if (failure == NULL && http_exchange_is_local(r->exchange)) {
        /* A controller in this process is audited as itself, as if it had credentials. */
        failure = kube_impersonate(r);
    }
    struct kube_status *unaudited = kube_audit_begin(serve_of(r)->audit, r, &p->trail);
    return failure != NULL ? failure : unaudited;
}

static struct kube_status *take_seat(struct kube_request *r)
{
    struct passage *p = r->owner;
    if (kube_target_is_connect(&r->target)) {
        return NULL; /* it waits for a kubelet or a pod, and costs this server little */
    }
    struct kube_status *failure = kube_fairness_enter(serve_of(r)->fairness, r, &p->seat);
    p->turned_away = failure != NULL;
    return failure;
}

static struct kube_status *check_size(struct kube_request *r)
{
    const struct passage *p = r->owner;
    if (!p->too_large) {
        return NULL;
    }
    int64_t length = 0;
    if (str_to_int(kube_header(r, "content-length"), &length) &&
        (uint64_t)length <= KUBE_BODY_BYTES_MAX) {
        return kube_too_many_requests(
            r->arena); /* the listener had no room for a stranger's body */
    }
    return kube_fail(r->arena, 413, "RequestEntityTooLarge",
                     "Request entity too large: limit is %zu", KUBE_BODY_BYTES_MAX);
}

static struct kube_status *handle(struct kube_request *r)
{
    struct passage *p = r->owner;
    recheck_note_authorized(p->recheck);
    kube_measure_in_flight(serve_of(r)->measure, r, 1);
    struct long_request work;
    struct kube_status *failure = long_request_begin(&work, r, &p->seat, p->start_ms);
    failure = failure != NULL ? failure : serve_dispatch(r);
    long_request_end(&work);
    p->turned_away = work.was_refused;
    kube_measure_in_flight(serve_of(r)->measure, r, -1);
    return failure;
}

/* A write holds several copies of its body, so under a memory limit large ones take turns. */
static struct kube_status *handle_in_turn(struct kube_request *r)
{
    struct kube_serve *primary = serve_primary(serve_of(r));
    if (r->body.len <= SMALL_BODY_BYTES) {
        return handle(r);
    }
    while (primary->body_bytes >= primary->body_bytes_max) {
        if (http_exchange_gone(r->exchange) || loop_now_ms(r->server->loop) >= r->deadline_ms) {
            ((struct passage *)r->owner)->turned_away = true;
            return kube_too_many_requests(r->arena);
        }
        task_await_for(r->task, &(bool){false}, BODY_POLL_MS);
    }
    size_t bytes = r->body.len;
    primary->body_bytes += bytes;
    struct kube_status *failure = handle(r);
    primary->body_bytes -= bytes;
    return failure;
}

static struct kube_status *filter_unauthenticated(struct kube_request *r)
{
    const struct kube_filters *f = &serve_of(r)->config.filters;
    return f->unauthenticated != NULL ? f->unauthenticated(f->arg, r) : NULL;
}

static struct kube_status *filter_authenticated(struct kube_request *r)
{
    const struct kube_filters *f = &serve_of(r)->config.filters;
    return f->authenticated != NULL ? f->authenticated(f->arg, r) : NULL;
}

/* The first failure or answer is the reply. */
static struct kube_status *(*const steps[])(struct kube_request *r) = {
    apply_timeout,        await_loaded,      filter_unauthenticated, authenticate,
    filter_authenticated, await_other_loops, kube_impersonate,       take_seat,
    kube_authorize,       check_size,        handle_in_turn,
};

static _Atomic size_t *request_count(const struct kube_request *r)
{
    return &CONTAINER_OF(r->server->primary, struct kube_serve, server)->n_requests;
}

static void run(struct task *task, void *arg)
{
    (void)task;
    struct kube_request *r = arg;
    struct kube_serve *serve = serve_of(r);
    struct passage *p = r->owner;
    struct kube_status *failure = NULL;
    for (size_t i = 0; failure == NULL && r->code == 0 && i < ARRAY_LEN(steps); i++) {
        failure = steps[i](r);
    }
    kube_fairness_leave(serve->fairness, &p->seat);
    if (failure != NULL) {
        p->trail.failure = failure;
        kube_reply_status(r, failure);
    } else if (r->holds > 1) {
        p->long_running = kube_measure_long_begin(serve->measure, r);
    }
    if (r->audited && (r->holds > 1 || kube_target_is_long_running(&r->target))) {
        kube_audit_stage(serve->audit, r, &p->trail, "ResponseStarted");
    }
    kube_audit_release_reply(serve->audit, r, &p->trail);
    r->task = NULL;
    atomic_fetch_sub_explicit(request_count(r), 1, memory_order_relaxed);
    kube_request_release(&r);
}

static void on_end(struct kube_request *r)
{
    struct kube_serve *serve = serve_of(r);
    const struct passage *p = r->owner;
    uint64_t took_ns = clock_now_ns(r->server->clock) - p->start_ns;
    kube_measure_long_end(p->long_running);
    recheck_end(p->recheck);
    kube_measure_end(serve->measure, r, took_ns);
    kube_audit_stage(serve->audit, r, &p->trail, "ResponseComplete");
    const struct kube_status *failure = p->trail.failure;
    if (p->turned_away || (failure != NULL && failure->code >= 500 &&
                           loop_now_ms(r->server->loop) >= r->deadline_ms)) {
        kube_measure_termination(serve->measure, r);
    }
    enum log_level level = failure != NULL && failure->code >= 500 ? LOG_WARN : LOG_DEBUG;
    LOG_AT(r->server->log, level, "request", F_STR("method", r->method), F_STR("path", r->raw_path),
           F_STR("query", r->raw_query), F_INT("code", r->code), F_STR("user", r->user.name),
           F_NS("took", took_ns), F_STR("error", failure != NULL ? failure->message : ""));
    kube_resource_unref(&r->resource);
}

static struct kube_request *request_of(struct kube_serve *serve, struct http_exchange *exchange,
                                       const struct http_request *request)
{
    struct kube_request *r = kube_request_create(&serve->server, NULL);
    struct passage *p = xarena_calloc(r->arena, 1, sizeof(*p));
    p->start_ns = clock_now_ns(serve->server.clock);
    p->start_ms = loop_now_ms(serve->server.loop);
    p->too_large = request->too_large;
    r->owner = p;
    r->on_end = on_end;
    r->user = (struct kube_user){.name = "", .uid = ""};
    r->exchange = exchange;
    r->method = str_copy(r->arena, request->method);
    r->raw_path = str_copy(r->arena, request->path);
    r->raw_query = str_copy(r->arena, request->query);
    r->body = slice_of(str_of_slice(r->arena, request->body), request->body.len);
    r->upgrade = request->upgrade;
    copy_headers(r, request->fields);
    r->audit_id = kube_header(r, "audit-id");
    if (r->audit_id[0] == '\0' || strlen(r->audit_id) > AUDIT_ID_BYTES_MAX) {
        r->audit_id = kube_new_uid(r->server, r->arena);
    }
    if (serve->config.names_loop) {
        kube_add_header(r, "Pintle-Loop", str_printf(r->arena, "%u", serve->server.loop_index));
    }
    if (serve->config.transport_security[0] != '\0') {
        kube_add_header(r, "Strict-Transport-Security", serve->config.transport_security);
    }
    return r;
}

/* The refusals that need no task. */
static struct kube_status *screen(struct kube_request *r)
{
    if (atomic_load_explicit(request_count(r), memory_order_relaxed) >= KUBE_REQUESTS_MAX &&
        !http_exchange_is_local(r->exchange)) {
        ((struct passage *)r->owner)->turned_away = true;
        return kube_too_many_requests(r->arena);
    }
    if (r->headers->len > HEADERS_MAX) {
        return kube_fail(r->arena, 431, "BadRequest", "the request has more than %u headers",
                         HEADERS_MAX);
    }
    return decode_url(r);
}

static void on_request(void *arg, struct http_exchange *exchange,
                       const struct http_request *request)
{
    struct kube_serve *serve = arg;
    struct kube_request *r = request_of(serve, exchange, request);
    struct kube_status *failure = screen(r);
    if (failure != NULL) {
        kube_reply_status(r, failure);
    }
    if (failure != NULL || serve_cors(r)) {
        kube_request_release(&r);
        return;
    }
    http_exchange_holds(exchange, arena_used(r->arena));
    atomic_fetch_add_explicit(request_count(r), 1, memory_order_relaxed);
    r->task = task_start(serve->server.tasks, run, r);
    task_describe(r->task, r->method, r->raw_path);
}

bool kube_serve_vouches(void *serve, const struct http_exchange *exchange, struct slice fields)
{
    return kube_authn_recognizes(&((struct kube_serve *)serve)->server, exchange,
                                 http_fields_get(fields, "authorization"));
}

struct http_handler kube_serve_handler(struct kube_serve *serve)
{
    return (struct http_handler){.handle = on_request, .arg = serve};
}

/* conn.c - fail-over, repetition and tokens around one api/client connection. */
#include "tools/pintlectl/conn.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "api/proto/rpc.pb-c.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/text.h"
#include "tools/pintlectl/advice.h"
#include "tools/pintlectl/dialer.h"
#include "tools/pintlectl/failure_texts.h"

#define PAUSE_MS 25u /* before a call is sent again */
#define LOGIN_PAUSE_MS 200u
#define EXPLAIN_NS UINT64_C(1000000000)

struct conn {
    struct conn_options o; /* borrows its texts */
    struct dialer *dialer; /* owned */
    size_t at;             /* endpoint of `client`, or the next one to try */
    struct client *client; /* NULL: none yet */
    char *token;           /* owned; NULL: anonymous */
    unsigned generation;   /* connections given up */
    int interrupt_fd;      /* -1: none */
};

uint64_t now_ns(void)
{
    return clock_now_ns(clock_real());
}

void sleep_ms(unsigned ms)
{
    struct timespec t = {(time_t)(ms / 1000), (long)(ms % 1000) * 1000000};
    (void)nanosleep(&t, NULL);
}

/* ---- failures ---- */

void failure_text(const struct failure *f, char out[FAILURE_TEXT_MAX])
{
    const char *colon = f->cause[0] != '\0' ? ": " : "";
    if (f->context || failure_text_known(f->text)) {
        (void)snprintf(out, FAILURE_TEXT_MAX, "%s%s%s", f->text, colon, f->cause);
        return;
    }
    (void)snprintf(out, FAILURE_TEXT_MAX, "rpc error: code = %s desc = %s%s%s",
                   failure_code_name(f->code), f->text, colon, f->cause);
}

bool failure_is(const struct failure *f, const char *text)
{
    return strcmp(f->text, text) == 0;
}

void failure_deadline(struct failure *f)
{
    *f = (struct failure){
        .code = CLIENT_CODE_DEADLINE, .context = true, .text = "context deadline exceeded"};
}

void failure_canceled(struct failure *f)
{
    *f =
        (struct failure){.code = CLIENT_CODE_CANCELED, .context = true, .text = "context canceled"};
}

void failure_from(struct failure *f, const struct client_status *status)
{
    if (status->local && status->code == CLIENT_CODE_DEADLINE) {
        failure_deadline(f);
        return;
    }
    *f = (struct failure){.code = status->code, .kind = failure_kind_of(status)};
    (void)snprintf(f->text, sizeof(f->text), "%s", status->text);
}

/* ---- connections ---- */

uint32_t left_ms(deadline_ns deadline, uint32_t most)
{
    uint64_t now = now_ns();
    if (deadline == 0) {
        return most;
    }
    uint64_t ms = deadline <= now ? 0 : (deadline - now + 999999) / 1000000;
    return ms < most ? (uint32_t)ms : most;
}

void conn_drop(struct conn *c)
{
    client_close(&c->client);
    c->generation++;
    c->at = (c->at + 1) % c->o.n_endpoints;
}

void conn_try_another(struct conn *c)
{
    if (c->client != NULL && c->o.n_endpoints > 1) {
        conn_drop(c);
    }
}

void conn_interrupt_by(struct conn *c, int fd)
{
    c->interrupt_fd = fd;
}

bool conn_poll(struct conn *c, int fd, uint32_t timeout_ms)
{
    struct pollfd fds[2] = {{.fd = fd, .events = POLLIN}, {.fd = -1}};
    if (c->client != NULL && !client_usable(c->client)) {
        conn_drop(c);
        timeout_ms = 0; /* its streams have to be opened again */
    }
    if (c->client != NULL) {
        fds[1].fd = client_fd(c->client);
        fds[1].events = client_wants_write(c->client) ? POLLIN | POLLOUT : POLLIN;
    }
    (void)poll(fds, 2, (int)timeout_ms);
    if (fds[1].revents != 0) {
        enum err e = client_pump(c->client, 0);
        (void)e; /* a failure shows in the streams, and at the next call */
    }
    return fds[0].revents != 0;
}

unsigned conn_generation(const struct conn *c)
{
    return c->generation;
}

bool conn_client(struct conn *c, deadline_ns deadline, struct client **out, struct failure *f)
{
    if (c->client != NULL && !client_usable(c->client)) {
        conn_drop(c);
    }
    if (c->client == NULL) {
        if (!dialer_connect(c->dialer, deadline, c->interrupt_fd, &c->at, &c->client, f)) {
            return false;
        }
        ASSERT(client_metadata(c->client, "token", c->token) == OK); /* the only pair, so it fits */
        /* The member may have closed this connection while the dialer waited for others. If that
         * is noticed now, the next call is not sent at all, so even a write can be repeated. */
        enum err e = client_pump(c->client, 0);
        (void)e;
    }
    *out = c->client;
    return true;
}

bool conn_fresh_client(struct conn *c, deadline_ns deadline, struct client **out, struct failure *f)
{
    if (c->client != NULL) {
        enum err e = client_pump(c->client, 0);
        if (e == ERR_CLOSED) {
            conn_drop(c);
        }
    }
    return conn_client(c, deadline, out, f);
}

static void pack(const ProtobufCMessage *m, struct bytes *out)
{
    size_t n = protobuf_c_message_get_packed_size(m);
    uint8_t *p = bytes_reserve(out, n + 1);
    out->len += protobuf_c_message_pack(m, p);
}

static bool send_too_large(const struct conn *c, size_t n, struct failure *f)
{
    if (n <= c->o.max_send_bytes) {
        return false;
    }
    *f = (struct failure){.code = CLIENT_CODE_EXHAUSTED};
    (void)snprintf(f->text, sizeof(f->text),
                   "trying to send message larger than max (%zu vs. %llu)", n,
                   (unsigned long long)c->o.max_send_bytes);
    return true;
}

static bool call_once(struct conn *c, const char *path, struct slice request, deadline_ns deadline,
                      struct bytes *reply, struct failure *f)
{
    struct client *client = NULL;
    if (!conn_fresh_client(c, deadline, &client, f)) {
        return false;
    }
    uint32_t left = left_ms(deadline, UINT32_MAX);
    if (left == 0) {
        failure_deadline(f);
        return false;
    }
    struct client_status status;
    if (client_call(client, path, request, left, &status, reply) != OK) {
        status = (struct client_status){CLIENT_CODE_UNAVAILABLE, .local = true, .untouched = true,
                                        .text = "connection lost"}; /* before it was sent */
    }
    if (status.local && status.code == CLIENT_CODE_UNAVAILABLE) {
        conn_drop(c);
    }
    if (status.code != CLIENT_CODE_OK) {
        failure_from(f, &status);
    }
    return status.code == CLIENT_CODE_OK;
}

static bool unpack(const struct conn *c, const ProtobufCMessageDescriptor *d, const struct bytes *b,
                   void *reply, struct failure *f)
{
    *f = (struct failure){0};
    if (b->len > c->o.max_receive_bytes) {
        f->code = CLIENT_CODE_EXHAUSTED;
        (void)snprintf(f->text, sizeof(f->text),
                       "grpc: received message larger than max (%zu vs. %llu)", b->len,
                       (unsigned long long)c->o.max_receive_bytes);
        return false;
    }
    ProtobufCMessage *m = protobuf_c_message_unpack(d, NULL, b->len, b->data);
    if (m == NULL) {
        f->code = CLIENT_CODE_INTERNAL;
        (void)snprintf(f->text, sizeof(f->text), "grpc: failed to unmarshal the received message");
        return false;
    }
    *(ProtobufCMessage **)reply = m;
    return true;
}

void conn_skip_explanations(struct conn *c)
{
    c->o.explains_timeouts = false;
}

/* Why the member is slow, from its answer `r` to Status, or else from that call's failure. NULL: it
 * names no fault. */
static const char *cause_of(const Etcdserverpb__StatusResponse *r, const struct failure *f)
{
    if (r != NULL) {
        return r->n_errors > 0 ? r->errors[0] : NULL;
    }
    if (f->context) {
        return "the member does not answer";
    }
    return f->kind == FAILURE_FINAL ? NULL : f->text; /* a denial says nothing about its health */
}

/* Status needs a login, which fails without a leader. So the call has the header "hasleader": a
 * member without a leader refuses it for that reason, before it checks the user. */
void conn_explain_timeout(struct conn *c, struct failure *timeout)
{
    bool was_connected = c->client != NULL || c->generation > 0; /* else the dialer has told why */
    if (!c->o.explains_timeouts || !was_connected) {
        return;
    }
    conn_skip_explanations(c);
    deadline_ns deadline = now_ns() + EXPLAIN_NS;
    struct client *client = NULL;
    struct failure f;
    struct bytes answer = {0};
    Etcdserverpb__StatusResponse *r = NULL;
    bool has_status =
        conn_fresh_client(c, deadline, &client, &f) &&
        client_metadata(client, "hasleader", "true") == OK &&
        call_once(c, "/etcdserverpb.Maintenance/Status", slice_str(""), deadline, &answer, &f) &&
        unpack(c, &etcdserverpb__status_response__descriptor, &answer, &r, &f);
    const char *cause = cause_of(has_status ? r : NULL, &f);
    char *text = xasprintf("%s: %s", dialer_target(c->dialer, c->at),
                           str_or(cause, "the member names no fault"));
    if (cause != NULL || timeout->code == CLIENT_CODE_DEADLINE) { /* else no flag would help */
        advice_for_timeout(text, cause != NULL);
    }
    /* A retry may have dialed with only a moment left, so a member's fault beats the dialer's cause. */
    if (timeout->cause[0] == '\0' || (client != NULL && cause != NULL)) {
        (void)snprintf(timeout->cause, sizeof(timeout->cause), "%s", text);
    }
    free(text);
    ASSERT(c->client == NULL || client_metadata(c->client, "hasleader", NULL) == OK);
    etcdserverpb__status_response__free_unpacked(r, NULL);
    bytes_deinit(&answer);
}

/* The reason for a refused watch has gRPC's code in front of the text. */
static bool login_helps(const struct conn *c, const char *refusal)
{
    /* By certificate the old revision is only a reason to ask again. */
    if (str_ends(refusal, "etcdserver: revision of auth store is old")) {
        return c->o.token == NULL;
    }
    return c->o.token == NULL && c->o.user != NULL &&
           (str_ends(refusal, "etcdserver: invalid auth token") ||
            str_ends(refusal, "etcdserver: user name is empty"));
}

enum retry_step conn_retry(struct conn *c, struct retry *r, const struct failure *f,
                           deadline_ns deadline)
{
    enum retry_step step =
        retry_next(r, login_helps(c, f->text) ? FAILURE_TOKEN : f->kind, c->o.n_endpoints);
    if (step == RETRY_ELSEWHERE) {
        conn_try_another(c);
    }
    if (step == RETRY_ELSEWHERE && r->call != CALL_STREAM && r->call != CALL_WATCH) {
        sleep_ms(left_ms(deadline, r->call == CALL_LOGIN ? LOGIN_PAUSE_MS : PAUSE_MS));
    }
    return step;
}

/* Until there is an answer to give. */
static bool call(struct conn *c, enum call_kind kind, const char *path,
                 const ProtobufCMessage *request, const ProtobufCMessageDescriptor *answer,
                 deadline_ns deadline, void *reply, struct failure *f)
{
    struct retry retry = {.call = kind};
    struct bytes packed = {0};
    struct bytes received = {0};
    pack(request, &packed);
    bool goes_on = kind == CALL_LOGIN || !send_too_large(c, packed.len, f);
    while (goes_on && !call_once(c, path, bytes_slice(&packed), deadline, &received, f)) {
        enum retry_step step = conn_retry(c, &retry, f, deadline);
        goes_on = step == RETRY_LOG_IN ? conn_log_in(c, deadline, f) : step == RETRY_ELSEWHERE;
        if (goes_on && kind == CALL_LOGIN && conn_poll(c, c->interrupt_fd, 0)) {
            failure_canceled(f);
            goes_on = false;
        }
    }
    if (!goes_on &&
        (f->code == CLIENT_CODE_DEADLINE || str_starts(f->text, "etcdserver: request timed out"))) {
        conn_explain_timeout(c, f);
    }
    bool done = goes_on && unpack(c, answer, &received, reply, f);
    bytes_deinit(&packed);
    bytes_deinit(&received);
    return done;
}

/* Takes `token`, which may be NULL. */
static void set_token(struct conn *c, char *token)
{
    free(c->token);
    c->token = token;
    ASSERT(c->client == NULL || client_metadata(c->client, "token", token) == OK);
}

bool conn_log_in(struct conn *c, deadline_ns deadline, struct failure *f)
{
    if (c->o.user == NULL) {
        return true;
    }
    Etcdserverpb__AuthenticateRequest r = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;
    Etcdserverpb__AuthenticateResponse *reply = NULL;
    r.name = (char *)(uintptr_t)c->o.user;
    r.password = (char *)(uintptr_t)c->o.password;
    set_token(c, NULL); /* older etcd versions refuse even this call for a token that has expired */
    if (!call(c, CALL_LOGIN, "/etcdserverpb.Auth/Authenticate", &r.base,
              &etcdserverpb__authenticate_response__descriptor, deadline, &reply, f)) {
        return failure_is(f, "etcdserver: authentication is not enabled");
    }
    set_token(c, xstrdup(reply->token));
    etcdserverpb__authenticate_response__free_unpacked(reply, NULL);
    return true;
}

bool conn_call(struct conn *c, const char *path, const ProtobufCMessage *request, bool repeatable,
               const ProtobufCMessageDescriptor *answer, deadline_ns deadline, void *reply,
               struct failure *f)
{
    enum call_kind kind = repeatable ? CALL_REPEATABLE : CALL_ONCE;
    return call(c, kind, path, request, answer, deadline, reply, f);
}

bool conn_send(struct client_stream *s, const ProtobufCMessage *m)
{
    struct bytes packed = {0};
    pack(m, &packed);
    enum err e = client_stream_send(s, bytes_slice(&packed));
    bytes_deinit(&packed);
    return e == OK;
}

/* ---- life ---- */

bool conn_open(const struct conn_options *o, struct conn **out, struct failure *f)
{
    ASSERT(o->n_endpoints > 0);
    struct conn *c = xcalloc(1, sizeof(*c));
    c->o = *o;
    c->o.client.retries = !o->sends_once;
    c->interrupt_fd = -1;
    c->dialer = dialer_create(&c->o);
    if (o->token != NULL) {
        c->token = xstrdup(o->token);
    }
    if (o->token == NULL && !conn_log_in(c, now_ns() + o->dial_timeout_ns, f)) {
        conn_close(&c);
        return false;
    }
    *out = c;
    return true;
}

void conn_close(struct conn **c)
{
    if (*c == NULL) {
        return;
    }
    client_close(&(*c)->client);
    dialer_destroy(&(*c)->dialer);
    free((*c)->token);
    free(*c);
    *c = NULL;
}

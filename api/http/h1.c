/* h1.c - HTTP/1.x requests over h1_parser.h, one at a time per connection.
 *
 *     IDLE ──first byte──► HEAD ──► BODY ──► WAIT (the handler has it) ──answer sent──► IDLE
 *       └──────────── a fault: canned answer, then DONE ◄───────────────────────┘
 *
 * A streamed request is given to the handler with its head; the states go on as above, and an answer
 * before the end of the body leads to DONE. An upgrade leads from WAIT to UPGRADED: bytes in both directions until the answer's end, then DONE.
 *
 * The parser is paused at the end of a message; what came behind it is held until the answer is
 * out. Reading goes on meanwhile, up to a bound, so that a client's leaving is seen. The head is
 * kept as NUL-terminated strings: target, then name and value of each field. Canned answers and
 * checks are those of Go's net/http.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <strings.h>

#include "api/http/carrier.h"
#include "api/http/conn.h"
#include "api/http/h1_parser.h"
#include "api/http/h1_syntax.h"
#include "api/http/send_queue.h"
#include "base/assert.h"
#include "base/mem.h"

enum h1_state { H1_IDLE, H1_HEAD, H1_BODY, H1_WAIT, H1_UPGRADED, H1_DONE };
enum piece { PIECE_TARGET, PIECE_NAME, PIECE_VALUE };

struct h1 {
    struct conn *conn;
    llhttp_t parser;
    struct h1_syntax syntax;
    enum h1_state state;
    enum piece piece;
    bool complete;   /* the parser has seen the whole message */
    bool streamed;   /* the handler takes the body in pieces */
    uint64_t body_max; /* of one that is gathered */
    bool keep_alive; /* after this exchange */
    bool old;        /* HTTP/1.0 */
    bool chunked;    /* the answer is */
    bool eof;        /* the client has sent its last byte */
    bool vouched;    /* conn_may_gather */
    bool too_large;  /* the body is being discarded */
    uint64_t discarded_bytes;
    bool in_method;  /* any_method: the parser has not seen this request yet */
    char method[H1_METHOD_BYTES_MAX + 1]; /* any_method */
    unsigned n_headers;
    size_t framing_bytes; /* since the last byte of a body; this bounds padding and trailers */
    int fault;         /* status to refuse with, set inside the parser's callbacks; 0: none */
    struct bytes head; /* strings, see above */
    size_t fields_at;  /* behind the target */
    const char *path;  /* into the head, as are the query and what the handler gets */
    const char *query;
    struct bytes body;
    struct bytes held; /* input behind the current request */
    struct send_queue out;
    size_t accounted;  /* with conn_hold */
    size_t body_step;  /* of the body; at it the deadline moves on */
    struct http_exchange *exchange; /* shared with the handler until answered */
};

/* What the loop holds for this connection may have changed. */
static void account(struct h1 *h)
{
    size_t kept = h->exchange != NULL ? h->exchange->holds : 0;
    size_t now = h->head.len + h->body.len + h->held.len + send_queue_own_bytes(&h->out) + kept;
    conn_hold(h->conn, h->accounted, now);
    h->accounted = now;
}

/* --- answers ----------------------------------------------------------------------------------------------------- */

static void refuse(struct h1 *h, int status)
{
    if (h->state == H1_DONE) {
        return;
    }
    h->state = H1_DONE;
    if (h->exchange != NULL) {
        conn_kill(h->conn); /* a streamed body broke off: the answer is the handler's, and it is told */
        return;
    }
    const char *text = http_reason_phrase(status);
    bytes_printf(&h->out.own,
                 "HTTP/1.1 %d %s\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: "
                 "close\r\n\r\n%d %s",
                 status, text, status, text);
    conn_finish(h->conn);
}

static void put_head(struct http_exchange *x, const struct answer_head *head)
{
    struct h1 *h = x->carrier;
    bool open_ended = head->has_body && head->length == ANSWER_LENGTH_UNKNOWN;
    h->chunked = open_ended && !h->old;
    /* In HTTP/1.0 the end of the connection is the end of such a body. */
    h->keep_alive = h->keep_alive && h->complete && !(open_ended && h->old);
    bytes_printf(&h->out.own, "HTTP/1.%d %d %s\r\n", h->old ? 0 : 1, head->status,
                 http_reason_phrase(head->status));
    for (size_t i = 0; i < ARRAY_LEN(head->lines); i++) {
        bytes_add_str(&h->out.own, head->lines[i] != NULL ? head->lines[i] : "");
    }
    if (head->content_type != NULL) {
        http_lines_add(&h->out.own, "Content-Type", head->content_type);
    }
    http_lines_add(&h->out.own, "Date", hub_date(h->conn->hub));
    if (!h->keep_alive) {
        bytes_add_str(&h->out.own, "Connection: close\r\n");
    } else if (h->old) {
        bytes_add_str(&h->out.own, "Connection: keep-alive\r\n");
    }
    if (h->chunked) {
        bytes_add_str(&h->out.own, "Transfer-Encoding: chunked\r\n");
    } else if (head->has_body && !open_ended) {
        bytes_printf(&h->out.own, "Content-Length: %" PRIu64 "\r\n", head->length);
    }
    bytes_add_str(&h->out.own, "\r\n");
    conn_mark_dirty(h->conn);
}

static void put_piece(struct http_exchange *x, const struct http_piece *pieces, size_t n_pieces,
                      size_t bytes)
{
    struct h1 *h = x->carrier;
    if (send_queue_bytes(&h->out) > H1_QUEUED_BYTES_MAX) {
        conn_kill(h->conn);
        return;
    }
    if (h->chunked) {
        bytes_printf(&h->out.own, "%zx\r\n", bytes);
    }
    send_queue_add(&h->out, pieces, n_pieces);
    if (h->chunked) {
        bytes_add_str(&h->out.own, "\r\n");
    }
    account(h);
    conn_mark_dirty(h->conn);
}

static void put_end(struct http_exchange *x, bool complete)
{
    struct h1 *h = x->carrier;
    h->exchange = NULL;
    if (!complete) {
        h->state = H1_DONE;
        conn_kill(h->conn);
        return;
    }
    if (h->chunked && !x->omit_body) {
        bytes_add_str(&h->out.own, "0\r\n\r\n");
    }
    account(h);
    conn_mark_dirty(h->conn);
    if (!h->complete || h->state == H1_UPGRADED) {
        if (h->state == H1_UPGRADED && !h->eof) {
            conn_reading(h->conn, true); /* a client may read only once its write has returned */
        }
        h->state = H1_DONE;
        conn_finish(h->conn);
    }
}

static void put_upgrade(struct http_exchange *x, const char *lines)
{
    struct h1 *h = x->carrier;
    ASSERT(h->state == H1_WAIT);
    h->state = H1_UPGRADED;
    h->chunked = false;
    bytes_printf(&h->out.own, "HTTP/1.1 101 %s\r\n%s\r\n", http_reason_phrase(101), lines);
    conn_timer_in(h->conn, CONN_IDLE_MS);
    conn_mark_dirty(h->conn);
}

static size_t queued(const struct http_exchange *x)
{
    const struct h1 *h = x->carrier;
    return send_queue_bytes(&h->out);
}

static void pause_body(struct http_exchange *x, bool pause)
{
    struct h1 *h = x->carrier;
    if (h->complete && h->state != H1_UPGRADED) {
        return;
    }
    conn_reading(h->conn, !pause && !h->eof);
    if (!h->complete) {
        conn_timer_in(h->conn, pause ? 0 : CONN_STALL_MS); /* a pause of ours does not count */
    }
}

static void holds_changed(struct http_exchange *x)
{
    account(x->carrier);
}

static void send_away(struct http_exchange *x)
{
    ((struct h1 *)x->carrier)->keep_alive = false;
}

static const struct carrier_ops ops = {
    .head = put_head,
    .send = put_piece,
    .end = put_end,
    .queued = queued,
    .holds_changed = holds_changed,
    .pause = pause_body,
    .upgrade = put_upgrade,
    .send_away = send_away,
    .owns_connection = true,
};

/* --- the parser's callbacks: a negative answer stops it, and `fault` says why ------------------------------------ */

static int stop_with(struct h1 *h, int status)
{
    h->fault = status;
    return -1; /* not 1, which on_headers_complete takes for "no body" */
}

static int add_head(struct h1 *h, enum piece piece, const char *at, size_t len)
{
    if (h->state != H1_HEAD) {
        return 0; /* fields behind a chunked body */
    }
    if (piece != h->piece) {
        bytes_add(&h->head, "", 1);
        h->piece = piece;
        if (piece == PIECE_NAME && ++h->n_headers > hub_fields_max(h->conn->hub)) {
            return stop_with(h, 431);
        }
    }
    if (h->head.len + len > hub_head_bytes_max(h->conn->hub)) {
        return stop_with(h, 431);
    }
    /* The parser lets a value begin with a NUL, and takes spaces for a part of a name: "Content-Length : 1" means another thing elsewhere. */
    if (memchr(at, '\0', len) != NULL || (piece == PIECE_NAME && memchr(at, ' ', len) != NULL)) {
        return stop_with(h, 400);
    }
    bytes_add(&h->head, at, len);
    return 0;
}

static int on_url(llhttp_t *p, const char *at, size_t len)
{
    return add_head(p->data, PIECE_TARGET, at, len);
}

static int on_name(llhttp_t *p, const char *at, size_t len)
{
    return add_head(p->data, PIECE_NAME, at, len);
}

static int on_value(llhttp_t *p, const char *at, size_t len)
{
    return add_head(p->data, PIECE_VALUE, at, len);
}

static struct slice fields_of(const struct h1 *h)
{
    return slice_of(h->head.data + h->fields_at, h->head.len - h->fields_at);
}

static unsigned count_fields(struct slice fields, const char *name)
{
    unsigned n = 0;
    for (struct http_field field; http_fields_next(&fields, &field);) {
        n += strcasecmp(field.name, name) == 0 ? 1u : 0u;
    }
    return n;
}

/* Cut the target, as it stands in the head, into path and query. */
static void split_target(struct h1 *h)
{
    char *p = (char *)h->head.data;
    if (p[0] != '/') {
        char *scheme = strstr(p, "://");
        char *slash = scheme == NULL ? NULL : strchr(scheme + 3, '/');
        p = slash != NULL ? slash : p;
    }
    p[strcspn(p, "#")] = '\0';
    char *mark = strchr(p, '?');
    h->query = "";
    if (mark != NULL) {
        *mark = '\0';
        h->query = mark + 1;
    }
    h->path = p;
}

static struct http_request request_of(const struct h1 *h)
{
    bool any_method = h->conn->hub->cfg->any_method;
    bool upgrade = h->parser.upgrade != 0 && h->parser.method != HTTP_CONNECT;
    struct http_request r = {
        .method = any_method ? h->method : llhttp_method_name(h->parser.method),
        .path = h->path,
        .query = h->query,
        .body = bytes_slice(&h->body),
        .upgrade = upgrade && !h->old && !h->too_large,
        .too_large = h->too_large,
        .fields = fields_of(h),
    };
    exchange_read_fields(&r);
    return r;
}

static void choose_intake(struct h1 *h)
{
    const struct http_config *cfg = h->conn->hub->cfg;
    struct http_intake in = {.bytes_max = hub_body_bytes_max(h->conn->hub)};
    if (cfg->begin != NULL) {
        struct http_request r = request_of(h);
        cfg->begin(cfg->http.arg, &r, &in);
    }
    h->streamed = in.streamed;
    h->body_max = in.bytes_max;
}

static void dispatch(struct h1 *h)
{
    struct http_request r = request_of(h);
    h->exchange = exchange_create(&ops, h, h->conn, h->conn->hub->loop, r.method);
    const struct http_handler *handler = &h->conn->hub->cfg->http;
    handler->handle(handler->arg, h->exchange, &r);
}

/* The body has at least `bytes`, which is too much. Returns false when the refusal is ours.
 * A huge body counts as streamed, so that the handler answers without waiting for its end. */
static bool discard_body(struct h1 *h, uint64_t bytes)
{
    h->too_large = true;
    h->streamed = bytes > H1_DISCARD_BYTES_MAX;
    bytes_deinit(&h->body);
    return h->conn->hub->cfg->body_bytes_max != 0;
}

static void wait_for_answer(struct h1 *h)
{
    h->state = H1_WAIT;
    conn_timer_in(h->conn, 0);
}

static int on_head_complete(llhttp_t *p)
{
    struct h1 *h = p->data;
    bytes_add(&h->head, "", 1);
    h->fields_at = strlen((const char *)h->head.data) + 1;
    split_target(h);
    h->old = p->http_major == 1 && p->http_minor == 0;
    if (p->http_major != 1) {
        return stop_with(h, p->http_major == 0 ? 400 : 505); /* a line without a version is no request */
    }
    unsigned n = count_fields(fields_of(h), "host");
    if (n > 1 || (n == 0 && !h->old)) {
        return stop_with(h, 400);
    }
    unsigned n_codings = count_fields(fields_of(h), "transfer-encoding");
    bool chunked = (p->flags & F_CHUNKED) != 0;
    if (n_codings > 0 && (h->old || !chunked)) {
        return stop_with(h, 400);
    }
    if (n_codings > 1 || strchr(http_fields_get(fields_of(h), "transfer-encoding"), ',') != NULL) {
        return stop_with(h, 501);
    }
    h1_syntax_begin_body(&h->syntax, chunked);
    choose_intake(h);
    if (!h->streamed && p->content_length != UINT64_MAX && p->content_length > h->body_max &&
        !discard_body(h, p->content_length)) {
        return stop_with(h, 413);
    }
    h->state = H1_BODY;
    h->body_step = CONN_BODY_STEP_BYTES;
    h->keep_alive = llhttp_should_keep_alive(p) != 0 && !h->conn->hub->draining;
    conn_timer_in(h->conn, CONN_STALL_MS);
    if (h->streamed) {
        dispatch(h);
    }
    if (h->state == H1_BODY && !h->old &&
        strcasecmp(http_fields_get(fields_of(h), "expect"), "100-continue") == 0) {
        bytes_add_str(&h->out.own, "HTTP/1.1 100 Continue\r\n\r\n");
        conn_mark_dirty(h->conn);
    }
    return 0;
}

static int on_body(llhttp_t *p, const char *at, size_t len)
{
    struct h1 *h = p->data;
    h->framing_bytes = 0;
    if (h->streamed) {
        struct http_exchange *x = h->exchange;
        if (x != NULL && x->body_piece != NULL) {
            x->body_piece(x->body_end.arg, slice_of(at, len));
        }
        return 0;
    }
    if (!h->too_large && h->body.len + len <= h->body_max &&
        conn_may_gather(h->conn, fields_of(h), h->body.len + len, &h->vouched)) {
        bytes_add(&h->body, at, len);
        return 0;
    }
    h->discarded_bytes += h->body.len + len;
    if (!discard_body(h, h->discarded_bytes)) {
        return stop_with(h, 413);
    }
    if (h->streamed) {
        dispatch(h);
    }
    return 0;
}

static int on_complete(llhttp_t *p)
{
    struct h1 *h = p->data;
    h->complete = true;
    if (h->streamed && h->state == H1_BODY) {
        wait_for_answer(h);
        conn_reading(h->conn, true);
        if (h->exchange != NULL) {
            exchange_notify(h->exchange->body_end);
        }
    }
    return h1_parser_pause(p);
}

static const llhttp_settings_t callbacks = {
    .on_url = on_url,
    .on_header_field = on_name,
    .on_header_value = on_value,
    .on_headers_complete = on_head_complete,
    .on_body = on_body,
    .on_message_complete = on_complete,
};

/* --- requests ---------------------------------------------------------------------------------------------------- */

static void next_request(struct h1 *h)
{
    h->state = H1_IDLE;
    h->piece = PIECE_TARGET;
    h->complete = false;
    h->streamed = false;
    h->too_large = false;
    h->vouched = false;
    h->discarded_bytes = 0;
    h->in_method = h->conn->hub->cfg->any_method;
    memset(h->method, 0, sizeof(h->method));
    h->n_headers = 0;
    h->framing_bytes = 0;
    h->fault = 0;
    bytes_deinit(&h->head);
    bytes_deinit(&h->body);
    h->syntax = (struct h1_syntax){0};
    h1_parser_init(&h->parser, &callbacks);
    h->parser.data = h;
}

static int status_of_fault(const struct h1 *h)
{
    if (h1_parser_lacks_method(&h->parser)) {
        return 405; /* a word of capital letters, but no method that anything here serves */
    }
    if (h->fault != 0) {
        return h->fault;
    }
    return llhttp_get_errno(&h->parser) == HPE_INVALID_VERSION ? 505 : 400;
}

/* The parser knows a fixed list of methods. So the method is read here, and the parser is given
 * POST in its place. Returns how much of `in` was taken. */
static size_t read_method(struct h1 *h, struct slice in)
{
    size_t len = strlen(h->method);
    for (size_t i = 0; i < in.len; i++) {
        if (len > 0 && in.data[i] == ' ') {
            h->in_method = false;
            (void)h1_parser_feed(&h->parser, &callbacks, slice_str("POST"));
            return i;
        }
        if (len < H1_METHOD_BYTES_MAX && nghttp2_check_method(in.data + i, 1) != 0) {
            h->method[len++] = (char)in.data[i];
        } else if (len > 0 || (in.data[i] != '\r' && in.data[i] != '\n')) {
            refuse(h, 400);
            break;
        }
    }
    return in.len;
}

/* Checks and parses the front of `in`, and returns its length. In the request line, llhttp refuses
 * two things that Go takes: bytes above 127, and LF without CR. They are handled one at a time. */
static size_t feed(struct h1 *h, struct slice in)
{
    const struct h1_syntax before = h->syntax;
    size_t plain = before.part > H1_PART_VERSION ? in.len : 0;
    while (plain < in.len && in.data[plain] < 0x80 && in.data[plain] != '\n') {
        plain++;
    }
    in.len = h1_syntax_scan(&h->syntax, slice_of(in.data, plain > 0 ? plain : 1));
    h->framing_bytes += in.len;
    if (in.len == 0) {
        h->fault = 400;
    } else if (plain == 0 && before.part == H1_PART_TARGET && h->head.len > 0) {
        (void)add_head(h, PIECE_TARGET, (const char *)in.data, 1);
    } else if (plain == 0 && in.data[0] == '\n' && !before.after_cr) {
        (void)h1_parser_feed(&h->parser, &callbacks, slice_str("\r\n"));
    } else {
        return h1_parser_feed(&h->parser, &callbacks, in);
    }
    return in.len;
}

/* Returns how much of `in` belongs to the current request. */
static size_t parse(struct h1 *h, struct slice in)
{
    if (h->state == H1_IDLE) {
        /* A line break between requests is allowed and means nothing. */
        h->state = H1_HEAD;
        conn_timer_in(h->conn, CONN_HEAD_MS);
    }
    size_t n = h->in_method ? read_method(h, in) : 0;
    if (h->in_method) {
        return n;
    }
    while (n < in.len && h->state != H1_DONE) {
        n += feed(h, slice_of(in.data + n, in.len - n));
        if (h->complete) {
            return n;
        }
        if (h->fault != 0 || llhttp_get_errno(&h->parser) != HPE_OK) {
            refuse(h, status_of_fault(h));
        } else if (h->framing_bytes > 2 * (size_t)hub_head_bytes_max(h->conn->hub)) {
            refuse(h, 431);
        }
    }
    return in.len;
}

static void hold(struct h1 *h, struct slice in)
{
    bytes_add(&h->held, in.data, in.len);
    if (h->held.len > H1_HEAD_BYTES_MAX) {
        conn_reading(h->conn, false);
    }
}

static void upgraded_input(struct h1 *h, struct slice in)
{
    conn_timer_in(h->conn, h->conn->output == CONN_OUTPUT_OPEN ? 0 : CONN_STALL_MS);
    h->exchange->body_piece(h->exchange->body_end.arg, in);
}

/* What came before an upgrade was answered belongs to the new protocol. */
static void release_held(struct h1 *h)
{
    if (h->state == H1_UPGRADED && h->held.len > 0) {
        struct bytes held = h->held;
        h->held = (struct bytes){0};
        conn_reading(h->conn, true);
        upgraded_input(h, bytes_slice(&held));
        bytes_deinit(&held);
    }
}

/* A streamed body moves its deadline with each byte (its handler looks at the pace), one that is
 * gathered with each step. */
static bool body_moved(struct h1 *h)
{
    if (h->streamed) {
        return !h->conn->read_off;
    }
    bool moved = h->body.len >= h->body_step;
    h->body_step += moved ? CONN_BODY_STEP_BYTES : 0;
    return moved;
}

static void take_input(struct h1 *h, struct slice in)
{
    struct conn *c = h->conn;
    release_held(h);
    if (h->state == H1_DONE) {
        return;
    }
    if (h->state == H1_UPGRADED) {
        upgraded_input(h, in);
        return;
    }
    if (h->state == H1_WAIT) {
        hold(h, in);
        return;
    }
    size_t n = parse(h, in);
    if (h->state == H1_DONE || !h->complete) {
        if (h->state == H1_BODY && body_moved(h)) {
            conn_timer_in(c, CONN_STALL_MS);
        }
        return;
    }
    if (n < in.len) {
        hold(h, slice_of(in.data + n, in.len - n));
    }
    if (!h->streamed) {
        wait_for_answer(h);
        dispatch(h);
    }
    release_held(h);
}

void h1_input(struct conn *c, struct slice in)
{
    take_input(c->h1, in);
    account(c->h1);
}

bool h1_gathers_body(const struct conn *c)
{
    const struct h1 *h = c->h1;
    return (h->state == H1_BODY && h->body.len >= HOLDER_STEP_BYTES) || (h->exchange != NULL && h->exchange->gathers);
}

bool h1_expects_input(const struct conn *c)
{
    return c->h1->state == H1_UPGRADED && !c->h1->eof;
}

/* Returns whether the other direction goes on. */
static bool end_upgraded_input(struct h1 *h)
{
    struct conn *c = h->conn;
    if (h->exchange->body_end.run == NULL || c->output == CONN_OUTPUT_BROKEN) {
        return false;
    }
    h->eof = true;
    conn_reading(c, false);
    conn_timer_in(c, CONN_STALL_MS);
    exchange_notify(h->exchange->body_end);
    return true;
}

bool h1_eof(struct conn *c)
{
    struct h1 *h = c->h1;
    release_held(h);
    if (h->exchange != NULL) {
        return h->state == H1_UPGRADED && end_upgraded_input(h);
    }
    if (h->state == H1_WAIT) {
        h->eof = true; /* what it sent before is still served */
        conn_mark_dirty(c);
    } else if (h->state == H1_DONE || c->writing) {
        conn_finish(c);
    } else {
        return false;
    }
    conn_reading(c, false);
    return true;
}

/* The answer is with the socket: go on with what was held, or wait, or end. */
static void answered(struct h1 *h)
{
    struct conn *c = h->conn;
    if (!h->keep_alive || c->hub->draining || (h->eof && h->held.len == 0)) {
        h->state = H1_DONE;
        c->finish = true;
        return;
    }
    next_request(h);
    conn_timer_in(c, CONN_IDLE_MS);
    conn_reading(c, !h->eof);
    if (h->held.len > 0) {
        struct bytes held = h->held;
        h->held = (struct bytes){0};
        h1_input(c, bytes_slice(&held));
        bytes_deinit(&held);
    }
}

bool h1_gather(struct conn *c, struct bytes *out, size_t bytes_max)
{
    struct h1 *h = c->h1;
    release_held(h);
    size_t n = send_queue_bytes(&h->out);
    n = n < bytes_max ? n : bytes_max;
    if (n > 0) {
        send_queue_take(&h->out, bytes_reserve(out, n), n);
        out->len += n;
    }
    if (send_queue_bytes(&h->out) > 0) {
        account(h);
        return true;
    }
    if (h->state == H1_WAIT && h->exchange == NULL) {
        answered(h);
    }
    account(h);
    return false;
}

/* --- life -------------------------------------------------------------------------------------------------------- */

void h1_start(struct conn *c)
{
    struct h1 *h = xcalloc(1, sizeof(*h));
    h->conn = c;
    h->out.conn = c;
    c->h1 = h;
    next_request(h);
    h->state = H1_HEAD; /* the timer set at accept runs on */
}

void h1_stop(struct conn *c)
{
    struct h1 *h = c->h1;
    exchange_lost(&h->exchange);
    conn_hold(c, h->accounted, 0);
    bytes_deinit(&h->head);
    bytes_deinit(&h->body);
    bytes_deinit(&h->held);
    send_queue_clear(&h->out);
    free(h);
    c->h1 = NULL;
}

void h1_written(struct conn *c)
{
    struct http_exchange *x = c->h1->exchange;
    if (c->h1->state == H1_UPGRADED && c->h1->eof) {
        conn_timer_in(c, CONN_STALL_MS);
    }
    if (x != NULL) {
        exchange_notify(x->written);
    }
}

void h1_drain(struct conn *c)
{
    struct h1 *h = c->h1;
    if (h->state == H1_WAIT || h->state == H1_UPGRADED) {
        h->keep_alive = false;
        if (h->exchange != NULL) {
            exchange_notify(h->exchange->drain);
        }
    } else {
        h->state = H1_DONE;
        conn_finish(c);
    }
}

/* Too slow with a head or body, or idle for too long: Go closes without a word as well. Once it is over, what is left to send has its own time. */
void h1_timer(struct conn *c)
{
    if (c->h1->state != H1_DONE) {
        conn_kill(c);
    }
}

/* sock.c - see sock.h.
 *
 *   listener ──► plain ──► protocols                 (no TLS, or a first letter where both are spoken)
 *          └───► shaking ──► up ──► protocols        (TLS)
 *                   │ ├────► asking ──► up           (the certificate's names have to be looked up)
 *                   │ └────► waiting ──► shaking     (the server is not ready for this client)
 *                   └──────► rejected, with one line in the log
 *
 * Sealed bytes are written at once; what the kernel does not take waits in `next` while `sending` is on its way, so that they stay in order.
 */
#include "api/http/sock.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include "api/http/tls_internal.h"
#include "api/http/tls_names.h"
#include "api/tls/issue.h"
#include "base/assert.h"
#include "base/mem.h"

#define PACED_UNSENT_BYTES (16u * 1024u) /* a paced write ends when the kernel has less left to send */

/* The part of a connection that TLS needs. */
struct seal {
    struct tls_session *session; /* owned */
    struct bytes sending;        /* owned; libuv has it */
    struct bytes next;           /* owned; behind it */
    bool in_flight;
    bool paced;    /* the socket has the limit PACED_UNSENT_BYTES */
    bool shut_due; /* once all is on the wire */
    bool told;     /* why it was turned away, or nobody wants to know */
    struct tls_ask *ask; /* name servers are being asked; nothing is read meanwhile */
    struct bytes held;   /* owned; came before that */
    struct sock *waiting;    /* the owner while its handshake waits for the server, and otherwise NULL */
    struct loop_timer retry; /* set while it waits */
};

struct sock {
    struct conn conn;
    uv_write_t write;
    bool closing;
    bool is_unix;
    bool plain_too;
    char ip[INET6_ADDRSTRLEN]; /* of the peer; "" on a unix socket */
    struct tls *tls;   /* borrowed; NULL: no TLS, or no longer to be decided */
    struct seal *seal; /* owned; NULL: plain */
    union {
        uv_handle_t handle;
        uv_stream_t stream;
        uv_tcp_t tcp;
        uv_pipe_t pipe;
    } u;
};

static struct sock *sock_of(struct conn *c)
{
    return CONTAINER_OF(c, struct sock, conn);
}

/* --- plain ---------------------------------------------------------------------------------------------------- */

static ssize_t sock_try_write(struct conn *c, const uint8_t *p, size_t n)
{
    uv_buf_t b = uv_buf_init((char *)(uintptr_t)p, (unsigned)n);
    int rc = uv_try_write(&sock_of(c)->u.stream, &b, 1);
    return rc == UV_EAGAIN ? 0 : rc;
}

/* libuv reports a write that completed at once just before it polls, which is after the turn's flush. */
static void flush_before_sleep(struct sock *s)
{
    loop_again(s->conn.hub->loop);
}

static void on_written(uv_write_t *w, int status)
{
    struct sock *s = w->data;
    if (!s->closing) {
        flush_before_sleep(s);
        conn_written(&s->conn, status == 0);
    }
}

static void sock_write_rest(struct conn *c)
{
    struct sock *s = sock_of(c);
    s->write.data = s;
    uv_buf_t b = uv_buf_init((char *)c->rest.data, (unsigned)c->rest.len);
    if (uv_write(&s->write, &s->u.stream, &b, 1, on_written) != 0) {
        conn_written(c, false);
    }
}

static bool is_shaking(const struct sock *s)
{
    return s->seal != NULL ? !tls_session_is_up(s->seal->session) : s->tls != NULL;
}

/* No room: not in this turn (see on_read). */
static void on_alloc(uv_handle_t *h, size_t suggested, uv_buf_t *out)
{
    (void)suggested;
    struct sock *s = h->data;
    bool now = !is_shaking(s) || conn_may_shake(&s->conn);
    *out = uv_buf_init((char *)s->conn.hub->in, now ? conn_share(&s->conn) : 0);
}

static void on_read(uv_stream_t *h, ssize_t n, const uv_buf_t *b);

static void sock_read_on(struct conn *c, bool on)
{
    struct sock *s = sock_of(c);
    if (on) {
        (void)uv_read_start(&s->u.stream, on_alloc, on_read);
    } else {
        (void)uv_read_stop(&s->u.stream);
    }
}

static void shut_now(struct sock *s)
{
    int fd;
    if (uv_fileno(&s->u.handle, &fd) == 0) {
        (void)shutdown(fd, SHUT_WR); /* fails when the peer is gone, which the read side tells */
    }
}

static void sock_shut(struct conn *c)
{
    shut_now(sock_of(c));
}

static void on_sock_closed(uv_handle_t *h)
{
    struct sock *s = h->data;
    bytes_deinit(&s->conn.rest);
    if (s->seal != NULL) {
        bytes_deinit(&s->seal->sending);
        bytes_deinit(&s->seal->next);
        bytes_deinit(&s->seal->held);
        free(s->seal);
    }
    free(s);
}

static void sock_close(struct conn *c)
{
    struct sock *s = sock_of(c);
    s->closing = true;
    uv_close(&s->u.handle, on_sock_closed);
}

static void record_address(struct sock *s, const struct sock_origin *o)
{
    char *address = s->conn.origin->address;
    if (o->is_unix) {
        struct ucred process = {0};
        (void)getsockopt(o->fd, SOL_SOCKET, SO_PEERCRED, &process, &(socklen_t){sizeof(process)}); /* pid 0: not known */
        (void)snprintf(address, HTTP_REMOTE_BYTES, "unix:pid=%d", (int)process.pid);
        return;
    }
    const struct sockaddr_in *in = (const void *)&o->peer;
    const struct sockaddr_in6 *in6 = (const void *)&o->peer;
    bool is_ipv4 = o->peer.ss_family == AF_INET;
    if (is_ipv4) {
        (void)inet_ntop(AF_INET, &in->sin_addr, s->ip, sizeof(s->ip));
    } else if (IN6_IS_ADDR_V4MAPPED(&in6->sin6_addr)) {
        (void)inet_ntop(AF_INET, in6->sin6_addr.s6_addr + 12, s->ip, sizeof(s->ip));
    } else {
        (void)inet_ntop(AF_INET6, &in6->sin6_addr, s->ip, sizeof(s->ip));
    }
    unsigned port = ntohs(is_ipv4 ? in->sin_port : in6->sin6_port);
    (void)snprintf(address, HTTP_REMOTE_BYTES, strchr(s->ip, ':') != NULL ? "[%s]:%u" : "%s:%u", s->ip, port);
}

static void sock_limit_unsent(struct conn *c, uint32_t bytes)
{
    struct sock *s = sock_of(c);
    int fd;
    if (!s->is_unix && uv_fileno(&s->u.handle, &fd) == 0) {
        (void)setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof(bytes)); /* only saves work */
    }
}

static uint64_t sock_unsent_ms(struct conn *c)
{
    struct tcp_info info;
    socklen_t len = sizeof(info);
    int fd;
    bool is_known = uv_fileno(&sock_of(c)->u.handle, &fd) == 0 && getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0;
    return is_known ? info.tcpi_last_data_sent : UINT64_MAX;
}

static const struct conn_io plain_io = {
    .limit_unsent = sock_limit_unsent,
    .unsent_ms = sock_unsent_ms,
    .try_write = sock_try_write,
    .write_rest = sock_write_rest,
    .read_on = sock_read_on,
    .shut = sock_shut,
    .close = sock_close,
};

/* --- sealed bytes go out ---------------------------------------------------------------------------------------- */

static void on_sealed_written(uv_write_t *w, int status);

static void set_paced(struct sock *s, bool paced)
{
    if (s->seal->paced != paced) {
        s->seal->paced = paced;
        sock_limit_unsent(&s->conn, paced ? PACED_UNSENT_BYTES : 0);
    }
}

/* Hand `next` to libuv. */
static void push(struct sock *s)
{
    struct seal *t = s->seal;
    if (t->in_flight || t->next.len == 0) {
        return;
    }
    bytes_deinit(&t->sending);
    t->sending = t->next;
    t->next = (struct bytes){0};
    t->in_flight = true;
    s->write.data = s;
    uv_buf_t b = uv_buf_init((char *)t->sending.data, (unsigned)t->sending.len);
    if (uv_write(&s->write, &s->u.stream, &b, 1, on_sealed_written) != 0) {
        t->in_flight = false;
        conn_written(&s->conn, false);
    }
}

static void on_sealed_written(uv_write_t *w, int status)
{
    struct sock *s = w->data;
    if (s->closing) {
        return;
    }
    struct seal *t = s->seal;
    flush_before_sleep(s);
    set_paced(s, false);
    t->in_flight = false;
    bytes_deinit(&t->sending);
    if (status != 0) {
        bytes_deinit(&t->next);
        conn_written(&s->conn, false);
        return;
    }
    push(s);
    if (!t->in_flight && t->shut_due) {
        shut_now(s);
    }
    if (!t->in_flight && s->conn.writing) {
        conn_written(&s->conn, true);
    }
}

/* What stands in the hub's scratch. */
static void send_sealed(struct sock *s)
{
    struct bytes *out = &s->conn.hub->sealed;
    struct seal *t = s->seal;
    size_t sent = 0;
    if (out->len == 0) {
        return;
    }
    if (!t->in_flight) {
        uv_buf_t b = uv_buf_init((char *)out->data, (unsigned)out->len);
        int rc = uv_try_write(&s->u.stream, &b, 1);
        if (rc < 0 && rc != UV_EAGAIN) {
            conn_write_failed(&s->conn);
            bytes_reset(out);
            return;
        }
        sent = rc > 0 ? (size_t)rc : 0;
    }
    if (sent < out->len) {
        bytes_add(&t->next, out->data + sent, out->len - sent);
        push(s);
    }
    if (t->next.len > TLS_UNSENT_BYTES_MAX) {
        conn_kill(&s->conn);
    }
    bytes_reset(out);
}

static ssize_t seal_try_write(struct conn *c, const uint8_t *p, size_t n)
{
    struct sock *s = sock_of(c);
    bytes_reset(&c->hub->sealed);
    if (!tls_session_write(s->seal->session, p, n, &c->hub->sealed)) {
        return -1;
    }
    send_sealed(s);
    return c->state == CONN_DEAD ? -1 : s->seal->in_flight ? CONN_HELD : (ssize_t)n;
}

/* libuv waits for a socket only while it has a byte to write. So the last byte is written alone, under a limit that
 * makes the kernel refuse it while the peer is behind. Without MSG_EOR it would join the last segment despite the limit. */
static ssize_t seal_write_paced(struct conn *c, const uint8_t *p, size_t n)
{
    struct sock *s = sock_of(c);
    struct seal *t = s->seal;
    struct bytes *out = &c->hub->sealed;
    bytes_reset(out);
    if (!tls_session_write(t->session, p, n, out)) {
        return -1;
    }
    ssize_t sent = t->in_flight ? 0 : send(tls_session_socket(t->session), out->data, out->len - 1, MSG_EOR | MSG_NOSIGNAL);
    if (sent > 0) { /* after a failure, the next write fails too */
        out->len -= (size_t)sent;
        memmove(out->data, out->data + sent, out->len);
    }
    set_paced(s, out->len == 1);
    send_sealed(s);
    if (!t->in_flight) {
        set_paced(s, false);
    }
    return c->state == CONN_DEAD ? -1 : t->in_flight ? (ssize_t)(t->sending.len + t->next.len) : 0;
}

/* Everything is held already; on_sealed_written tells when it has gone. */
static void seal_write_rest(struct conn *c)
{
    ASSERT(c->rest.len == 0);
}

static void seal_shut(struct conn *c)
{
    struct sock *s = sock_of(c);
    bytes_reset(&c->hub->sealed);
    tls_session_shut(s->seal->session, &c->hub->sealed);
    send_sealed(s);
    if (s->seal->in_flight) {
        s->seal->shut_due = true;
    } else {
        shut_now(s);
    }
}

/* --- who is there, and why not ------------------------------------------------------------------------------------- */

static void tell_rejected(struct sock *s, const char *reason)
{
    struct seal *t = s->seal;
    const struct tls_config *cfg = tls_session_config(t->session);
    if (t->told) {
        return;
    }
    t->told = true;
    struct tls_sans sans = {0};
    if (tls_session_peer(t->session) != NULL) {
        tls_sans_read(tls_session_peer(t->session), &sans);
    }
    log_warn(cfg->log, cfg->rejected, F_STR("remote-addr", s->conn.origin->address), F_STR("server-name", tls_session_server_name(t->session)),
             F_STRS("ip-addresses", (const char *const *)sans.addresses), F_STRS("dns-names", (const char *const *)sans.names),
             F_STR("error", reason));
    tls_sans_deinit(&sans);
}

static void reject(struct sock *s, const char *reason)
{
    tell_rejected(s, reason);
    conn_kill(&s->conn);
}

static void unseal(struct sock *s, struct slice in);

static void on_answered(void *owner, bool right, const char *reason)
{
    struct sock *s = owner;
    s->seal->ask = NULL;
    if (!right) {
        reject(s, reason);
        return;
    }
    struct bytes held = s->seal->held;
    s->seal->held = (struct bytes){0};
    unseal(s, bytes_slice(&held));
    bytes_deinit(&held);
    if (s->conn.state != CONN_DEAD && !s->conn.read_off) {
        sock_read_on(&s->conn, true);
    }
}

/* false: it is not decided yet, or decided against; `left` came behind the handshake. */
static bool check_place(struct sock *s, struct slice left)
{
    struct seal *t = s->seal;
    const char *address = s->ip;
    char reason[TLS_REASON_BYTES];
    X509 *peer = tls_session_peer(t->session);
    if (!tls_session_config(t->session)->check_address || s->is_unix || peer == NULL) {
        return true;
    }
    struct tls_sans sans;
    tls_sans_read(peer, &sans);
    enum tls_place place = tls_place_of(&sans, address, reason);
    if (place == TLS_PLACE_ASK && s->conn.hub->n_asks < TLS_ASKS_MAX) {
        bytes_add(&t->held, left.data, left.len);
        sock_read_on(&s->conn, false);
        t->ask = tls_ask_start(s->conn.hub->loop, &s->conn.hub->n_asks, address, &sans, on_answered, s);
        return false;
    }
    if (place == TLS_PLACE_ASK) {
        tls_place_reason(&sans, address, "too many certificates are being looked up", reason);
        place = TLS_PLACE_WRONG;
    }
    tls_sans_deinit(&sans);
    if (place == TLS_PLACE_WRONG) {
        reject(s, reason);
    }
    return place == TLS_PLACE_RIGHT;
}

/* --- a handshake waits until the server is ready (http_config.is_ready) ------------------------------------------------------ */

static void stop_waiting(struct sock *s)
{
    s->seal->waiting = NULL;
    s->conn.hub->n_held_shakes--;
    loop_timer_clear(s->conn.hub->loop, &s->seal->retry);
}

static void on_retry(struct loop *l, struct loop_timer *timer)
{
    struct sock *s = CONTAINER_OF(timer, struct seal, retry)->waiting;
    struct hub *h = s->conn.hub;
    bool is_ready = hub_is_ready(h);
    if (!is_ready || !loop_quota_take(l, &h->shakes, SHAKES_PER_TURN)) {
        loop_timer_set(l, timer, loop_now_ms(l) + (is_ready ? 1 : H2_SILENT_POLL_MS));
        return;
    }
    stop_waiting(s);
    tls_session_hold_h2(s->seal->session, false);
    conn_timer_in(&s->conn, CONN_SETUP_MS);
    unseal(s, slice_str(""));
}

/* It waits without a deadline, because tonic fails a call for each connection that is closed. The socket is still read, to notice
 * a client that leaves. All that a client can send before it has an answer is an alert, by which it leaves too. */
static void start_waiting(struct sock *s, struct slice left)
{
    struct hub *h = s->conn.hub;
    if (s->seal->waiting == NULL) {
        s->seal->waiting = s;
        s->seal->retry.fire = on_retry;
        loop_timer_set(h->loop, &s->seal->retry, loop_now_ms(h->loop) + H2_SILENT_POLL_MS);
        if (h->n_held_shakes++ < TLS_HELD_SHAKES_MAX) {
            conn_timer_in(&s->conn, 0);
        }
    }
    if (left.len > 0) {
        conn_kill(&s->conn);
    }
}

/* --- sealed bytes come in ---------------------------------------------------------------------------------------------- */

/* false: nothing more is read now. */
static bool unseal_step(struct sock *s, struct slice *in)
{
    struct hub *h = s->conn.hub;
    size_t n;
    switch (tls_session_read(s->seal->session, in, h->plain, TLS_RECORD_BYTES, &n, &h->sealed)) {
    case TLS_HUNGRY:
        return false;
    case TLS_HELD:
        start_waiting(s, *in);
        return false;
    case TLS_UP:
        s->conn.is_own_client = tls_session_is_own_client(s->seal->session);
        s->conn.common_name = tls_session_common_name(s->seal->session);
        s->conn.tls = s->seal->session;
        const X509 *peer = tls_session_peer(s->conn.tls);
        s->conn.origin->certificate_end_s = peer != NULL ? tls_seconds_of(X509_get0_notAfter(peer)) : 0;
        return check_place(s, *in);
    case TLS_DATA:
        conn_input(&s->conn, slice_of(h->plain, n));
        return true;
    case TLS_END:
        (void)uv_read_stop(&s->u.stream);
        conn_eof(&s->conn);
        return false;
    case TLS_BROKEN:
        if (!tls_session_is_up(s->seal->session)) {
            tell_rejected(s, tls_session_reason(s->seal->session));
        }
        conn_kill(&s->conn);
        return false;
    }
    UNREACHABLE();
}

static void unseal(struct sock *s, struct slice in)
{
    struct hub *h = s->conn.hub;
    bytes_reset(&h->sealed);
    while (s->conn.state != CONN_DEAD && unseal_step(s, &in)) {
    }
    send_sealed(s);
}

static void seal_close(struct conn *c)
{
    struct sock *s = sock_of(c);
    struct seal *t = s->seal;
    if (t->waiting != NULL) {
        stop_waiting(s);
    } else if (!tls_session_is_up(t->session) && !c->hub->draining) {
        tell_rejected(s, "tls: handshake not completed in time");
    }
    if (t->ask != NULL) {
        tls_ask_forget(t->ask);
        t->ask = NULL;
    }
    c->common_name = "";
    c->tls = NULL;
    tls_session_close(&t->session);
    sock_close(c);
}

static const struct conn_io seal_io = {
    .limit_unsent = sock_limit_unsent,
    .unsent_ms = sock_unsent_ms,
    .try_write = seal_try_write,
    .write_paced = seal_write_paced,
    .write_rest = seal_write_rest,
    .read_on = sock_read_on,
    .shut = seal_shut,
    .close = seal_close,
};

static void start_tls(struct sock *s)
{
    struct hub *h = s->conn.hub;
    if (h->plain == NULL) {
        h->plain = xalloc(TLS_RECORD_BYTES);
    }
    s->seal = xcalloc(1, sizeof(*s->seal));
    s->seal->session = tls_session_open(s->tls, h->cfg->http.handle != NULL, hub_speaks_h2(h));
    uv_os_fd_t fd = -1;
    if (uv_fileno(&s->u.handle, &fd) == 0) {
        tls_session_set_socket(s->seal->session, fd);
    }
    if (h->cfg->prefer_h2) {
        tls_session_prefer_h2(s->seal->session);
    }
    tls_session_hold_h2(s->seal->session, !hub_is_ready(h));
    s->tls = NULL;
    s->conn.io = &seal_io;
    s->conn.secure = true;
}

static void pause_reading(struct sock *s)
{
    (void)uv_read_stop(&s->u.stream);
    bool asking = s->seal != NULL && s->seal->ask != NULL; /* its answer reads on */
    if (!asking) {
        conn_pause(&s->conn);
    }
}

static void on_read(uv_stream_t *h, ssize_t n, const uv_buf_t *b)
{
    struct sock *s = h->data;
    if (n == UV_ENOBUFS) {
        (void)uv_read_stop(h); /* it stands in line */
        return;
    }
    if (n < 0) {
        (void)uv_read_stop(h);
        if (s->seal != NULL && !tls_session_is_up(s->seal->session)) {
            s->seal->told = true; /* who leaves is not turned away */
        }
        conn_eof(&s->conn);
        return;
    }
    if (n == 0) {
        return;
    }
    struct slice in = slice_of(b->base, (size_t)n);
    if (s->tls != NULL) {
        if (s->plain_too && in.data[0] >= 'A' && in.data[0] <= 'Z') {
            s->tls = NULL; /* both plain protocols begin with a letter, and no TLS does */
        } else {
            start_tls(s);
        }
    }
    if (s->seal != NULL) {
        unseal(s, in);
    } else {
        conn_input(&s->conn, in);
    }
    conn_push_many(&s->conn);
    if ((size_t)n == b->len) {
        pause_reading(s); /* libuv would read on up to 32 times */
    }
}

/* --- open ------------------------------------------------------------------------------------------------------------------- */

void sock_tune_tcp(int fd)
{
    /* Best effort: a connection without these still works. */
    int on = 1;
    int seconds = (int)TCP_KEEPALIVE_S;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &seconds, sizeof(seconds));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &seconds, sizeof(seconds));
}

size_t sock_undelivered(int fd)
{
    int n = 0;
    return ioctl(fd, SIOCOUTQ, &n) == 0 && n > 0 ? (size_t)n : 0;
}

static int open_handle(struct sock *s, struct loop *l, int fd, bool is_unix)
{
    if (is_unix) {
        ASSERT(uv_pipe_init(loop_uv(l), &s->u.pipe, 0) == 0);
        return uv_pipe_open(&s->u.pipe, fd);
    }
    ASSERT(uv_tcp_init(loop_uv(l), &s->u.tcp) == 0);
    return uv_tcp_open(&s->u.tcp, fd);
}

static void free_unopened(uv_handle_t *h)
{
    free(h->data);
}

bool sock_open(struct hub *h, const struct sock_origin *o)
{
    if (!o->is_unix) {
        sock_tune_tcp(o->fd);
    }
    struct sock *s = xcalloc(1, sizeof(*s));
    int rc = open_handle(s, h->loop, o->fd, o->is_unix);
    s->u.handle.data = s;
    if (rc != 0) {
        uv_close(&s->u.handle, free_unopened);
        return false;
    }
    conn_init(&s->conn, h, &plain_io);
    record_address(s, o);
    s->is_unix = o->is_unix;
    s->tls = o->tls;
    s->plain_too = o->plain;
    sock_read_on(&s->conn, true);
    return true;
}

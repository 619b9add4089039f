/* dial.c - a non-blocking socket under uv_poll, with OpenSSL on its descriptor.
 *
 *     RESOLVING ──► CONNECTING ──► SHAKING ──► TUNNELING ──► SHAKING ──► OPEN      any ──► FAILED
 *                                  └─── with a proxy ───┘
 *
 * Failures are worded as Go's, because they reach users in Kubernetes' messages.
 */
#include "api/fetch/dial.h"

#include <ctype.h>
#include <openssl/err.h>
#include <stdlib.h>
#include <unistd.h>
#include <uv.h>

#include "api/fetch/answer.h"
#include "api/fetch/fetch.h"
#include "api/http/limits.h"
#include "api/http/sock.h"
#include "api/srv/resolve.h"
#include "api/tls/context.h"
#include "api/tls/expect.h"
#include "api/tls/flaw.h"
#include "base/assert.h"
#include "base/connect.h"
#include "base/mem.h"
#include "base/tcp_peer.h"

#define ATTEMPT_MS 5000u       /* connect timeout for each address but the last */
#define FIRST_ATTEMPT_MS 1000u /* the same for the first address, if the other IP family is next */

enum dial_state { RESOLVING, CONNECTING, TUNNELING, SHAKING, OPEN, FAILED };

struct dial {
    struct loop *loop;
    struct dial_target target;
    void (*ready)(void *arg);
    void *arg;
    enum dial_state state;
    struct loop_timer timer;
    uint64_t deadline_ms;
    struct lookup *lookup;          /* owned */
    struct host_address *addresses; /* owned */
    size_t n_addresses, n_tried;
    bool both_families;
    char peer[HTTP_REMOTE_BYTES]; /* the address being tried */
    int fd;                       /* valid while `poll` is not NULL */
    uv_poll_t *poll;              /* owned */
    int events;                   /* that `poll` waits for */
    struct fetch_answer grant;    /* the proxy's answer to CONNECT */
    /* The TLS session with the proxy, if `ssl` runs inside it. Owned. */
    SSL *outer;
    const char *verified_name; /* the name that the certificate of `ssl` must have */
    SSL *ssl;                  /* owned */
    bool output_ended;         /* our sending side is shut down, or a write has failed */
    enum err err;
    struct err_ctx ec;
};

static void on_poll(uv_poll_t *poll, int status, int events);

/* Whether the current step concerns the proxy, and not the server. If the target has an `allows`
 * check, the server's name is resolved and checked first. pin_address then clears `allows`, and the
 * proxy is dialed. */
static bool talks_to_proxy(const struct dial *d)
{
    return fetch_proxy_is_set(&d->target.proxy) && d->target.allows == NULL && d->grant.status == 0;
}

static const struct fetch_address *first_hop(const struct dial *d)
{
    return talks_to_proxy(d) ? &d->target.proxy.address : &d->target.address;
}

static void watch(struct dial *d, int events)
{
    if (events != d->events) {
        d->events = events;
        /* With no events, this stops polling. */
        ASSERT(uv_poll_start(d->poll, events, on_poll) == 0);
    }
}

static void free_handle(uv_handle_t *handle)
{
    free(handle);
}

static void release(struct dial *d)
{
    resolve_cancel(&d->lookup);
    SSL_free(d->ssl);
    SSL_free(d->outer);
    d->ssl = d->outer = NULL;
    if (d->poll != NULL) {
        uv_close((uv_handle_t *)d->poll, free_handle);
        (void)close(d->fd);
        d->poll = NULL;
        d->events = 0;
    }
}

static void fail(struct dial *d, enum err e)
{
    release(d);
    if (d->target.proxy.open != NULL && d->state == SHAKING) {
        e = err_wrap(&d->ec, e, "through the tunnel of %s", d->target.proxy.address.host);
    }
    d->err = talks_to_proxy(d) ? err_wrap(&d->ec, e, "proxyconnect tcp") : e;
    d->state = FAILED;
    loop_timer_set(d->loop, &d->timer, loop_now_ms(d->loop));
}

static enum err system_failure(const struct dial *d, const char *action, const char *call, int code,
                               struct err_ctx *ec)
{
    char room[ERR_TEXT_MAX];
    const char *text = strerror_r(code, room, sizeof(room));
    enum err e = code == ECONNRESET ? ERR_CLOSED : code == ECONNREFUSED ? ERR_STOPPED : ERR_IO;
    return err_set(ec, e, "%s tcp %s: %s: %c%s", action, d->peer, call, tolower(text[0]), text + 1);
}

static enum err tls_failure(const struct dial *d, struct err_ctx *ec)
{
    char reason[ERR_TEXT_MAX];
    int code = d->state == SHAKING ? ERR_GET_REASON(ERR_peek_error()) : 0;
    bool is_plain = code == SSL_R_WRONG_VERSION_NUMBER || code == SSL_R_PACKET_LENGTH_TOO_LONG;
    tls_reason(reason, sizeof(reason));
    ERR_clear_error();
    long error = SSL_get_verify_result(d->ssl);
    if (error == X509_V_OK || SSL_get_verify_mode(d->ssl) == SSL_VERIFY_NONE) {
        return err_set(ec, is_plain ? ERR_CORRUPT : ERR_AUTH_FAILED, "%s", reason);
    }
    if (error == X509_V_ERR_HOSTNAME_MISMATCH || error == X509_V_ERR_IP_ADDRESS_MISMATCH) {
        (void)err_set(ec, ERR_IO, "certificate is not valid for %s", d->verified_name);
    } else if (error == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY) {
        (void)err_set(ec, ERR_IO, "certificate signed by unknown authority");
    } else {
        (void)err_set(ec, ERR_IO, "%s", tls_refusal_text(error));
    }
    return err_wrap(ec, ERR_AUTH_FAILED, "tls: failed to verify certificate: x509");
}

static enum err receive(struct dial *d, uint8_t out[DIAL_READ_BYTES], size_t *n, struct err_ctx *ec)
{
    if (d->ssl == NULL) {
        ssize_t got = read(d->fd, out, DIAL_READ_BYTES);
        if (got < 0) {
            return errno == EAGAIN ? OK : system_failure(d, "read", "read", errno, ec);
        }
        *n = (size_t)got;
        return got > 0 ? OK : ERR_END;
    }
    ERR_clear_error();
    errno = 0;
    switch (SSL_get_error(d->ssl, SSL_read_ex(d->ssl, out, DIAL_READ_BYTES, n))) {
    case SSL_ERROR_NONE:
    case SSL_ERROR_WANT_READ:
    case SSL_ERROR_WANT_WRITE:
        return OK;
    case SSL_ERROR_ZERO_RETURN:
        return ERR_END;
    case SSL_ERROR_SYSCALL:
        return errno == 0 ? ERR_END : system_failure(d, "read", "read", errno, ec);
    default:
        return tls_failure(d, ec);
    }
}

static size_t transmit(struct dial *d, struct slice data)
{
    if (d->output_ended) {
        return data.len;
    }
    if (d->ssl == NULL) {
        ssize_t sent = send(d->fd, data.data, data.len, MSG_NOSIGNAL);
        d->output_ended = sent < 0 && errno != EAGAIN;
        return d->output_ended ? data.len : sent < 0 ? 0 : (size_t)sent;
    }
    size_t n = 0;
    ERR_clear_error();
    int need = SSL_get_error(d->ssl, SSL_write_ex(d->ssl, data.data, data.len, &n));
    ERR_clear_error();
    if (need == SSL_ERROR_WANT_READ || need == SSL_ERROR_WANT_WRITE) {
        return 0;
    }
    d->output_ended = need != SSL_ERROR_NONE;
    return d->output_ended ? data.len : n;
}

/* --- opening --- */

static void poll_socket(struct dial *d)
{
    d->poll = xalloc(sizeof(*d->poll));
    ASSERT(uv_poll_init(loop_uv(d->loop), d->poll, d->fd) == 0);
    d->poll->data = d;
}

static enum err take_socket(struct dial *d)
{
    const struct fetch_proxy *proxy = &d->target.proxy;
    (void)snprintf(d->peer, sizeof(d->peer), "%.*s", (int)sizeof(d->peer) - 1, proxy->address.host);
    d->fd = proxy->open(proxy->open_arg, proxy->address.host);
    if (d->fd < 0) {
        return system_failure(d, "dial", "tunnel", -d->fd, &d->ec);
    }
    poll_socket(d);
    return OK;
}

static enum err take_attempt(struct dial *d, struct connect_attempt attempt)
{
    if (attempt.fd < 0) {
        return system_failure(d, "dial", attempt.call, attempt.error, &d->ec);
    }
    d->fd = attempt.fd;
    sock_tune_tcp(d->fd);
    poll_socket(d);
    return OK;
}

static enum err check_address(struct dial *d, const struct host_address *address)
{
    return d->target.allows == NULL || d->target.allows(&address->any)
               ? OK
               : err_set(&d->ec, ERR_PERM, "address not allowed");
}

static enum err connect_to(struct dial *d, const struct host_address *address)
{
    bool v6 = address->any.sa_family == AF_INET6;
    (void)snprintf(d->peer, sizeof(d->peer), v6 ? "[%s]:%u" : "%s:%u", address->ip,
                   (unsigned)first_hop(d)->port);
    enum err e = check_address(d, address);
    return e != OK ? e : take_attempt(d, connect_begin(&address->any, address->len));
}

static enum err dial_path(struct dial *d, const char *path)
{
    memcpy(d->peer, path, strnlen(path, sizeof(d->peer) - 1));
    return take_attempt(d, connect_to_path(path));
}

/* Connects to the next address that is left. `e` is the error of the previous attempt, and is
 * reported if none is left. With OK, a connection is already under way, and is only waited for. */
static void try_next_address(struct dial *d, enum err e)
{
    while (d->n_tried < d->n_addresses && e != OK && e != ERR_PERM) {
        release(d);
        e = connect_to(d, &d->addresses[d->n_tried++]);
    }
    if (e != OK) {
        fail(d, e);
        return;
    }
    d->state = CONNECTING;
    watch(d, UV_WRITABLE);
    uint64_t soon_ms = loop_now_ms(d->loop) +
                       (d->both_families && d->n_tried == 1 ? FIRST_ATTEMPT_MS : ATTEMPT_MS);
    bool hurry = d->n_tried < d->n_addresses && soon_ms < d->deadline_ms;
    loop_timer_set(d->loop, &d->timer, hurry ? soon_ms : d->deadline_ms);
}

static void resolve(struct dial *d);

/* Checks the server's address, and then asks the proxy for that address instead of the name. The
 * proxy might otherwise resolve the name to an address that is not allowed. */
static void pin_address(struct dial *d, const struct host_address *address)
{
    enum err e = check_address(d, address);
    if (e != OK) {
        fail(d, e);
        return;
    }
    memcpy(d->target.address.host, address->ip, sizeof(address->ip));
    d->target.allows = NULL;
    resolve(d);
}

static void try_addresses(struct dial *d, const struct host_address *addresses, size_t n)
{
    if (fetch_proxy_is_set(&d->target.proxy) && !talks_to_proxy(d)) {
        pin_address(d, &addresses[0]);
        return;
    }
    d->addresses = xcalloc(n + 1, sizeof(*addresses));
    memcpy(d->addresses, addresses, n * sizeof(*addresses));
    /* Many hosts have an IPv6 route that leads nowhere. So if there are addresses of both families,
     * the first gets only a short attempt, and one of the other family is tried second. The first
     * address is appended again, to get its full time at the end. */
    for (size_t i = 1; i < n && !d->both_families; i++) {
        if (addresses[i].any.sa_family != addresses[0].any.sa_family) {
            d->addresses[i] = addresses[1];
            d->addresses[1] = addresses[i];
            d->addresses[n] = addresses[0];
            d->both_families = true;
        }
    }
    d->n_addresses = n + d->both_families;
    try_next_address(d, ERR_IO);
}

static void on_resolved(void *arg, const struct resolved *result)
{
    struct dial *d = arg;
    d->lookup = NULL;
    if (result->err != OK) {
        enum err e = result->err == ERR_NOT_FOUND ? ERR_NOT_FOUND : ERR_IO;
        fail(d, err_set(&d->ec, e, "dial tcp: %s", result->ec.text));
    } else {
        try_addresses(d, result->addresses, result->n);
    }
}

static void resolve(struct dial *d)
{
    const char *host = first_hop(d)->host;
    uint16_t port = first_hop(d)->port;
    struct host_address literal;
    if (d->target.proxy.open != NULL) {
        try_next_address(d, take_socket(d));
    } else if (talks_to_proxy(d) && d->target.proxy.socket_path != NULL) {
        try_next_address(d, dial_path(d, d->target.proxy.socket_path));
    } else if (resolve_literal(host, port, &literal)) {
        try_addresses(d, &literal, 1);
    } else {
        d->lookup = resolve_host(loop_uv(d->loop), host, port, on_resolved, d);
    }
}

static void shake(struct dial *d);

/* Starts a TLS handshake. If there is already a TLS session with the proxy, the new session runs
 * inside it. */
static void start_tls(struct dial *d, SSL_CTX *context, const char *name)
{
    d->state = SHAKING;
    d->outer = d->ssl;
    d->ssl = SSL_new(context);
    d->verified_name = name;
    ASSERT(d->ssl != NULL);
    if (d->outer != NULL) {
        BIO *tunnel = BIO_new(BIO_f_ssl());
        ASSERT(tunnel != NULL && BIO_set_ssl(tunnel, d->outer, BIO_NOCLOSE) == 1);
        SSL_set_bio(d->ssl, tunnel, tunnel);
    } else {
        ASSERT(SSL_set_fd(d->ssl, d->fd) == 1);
    }
    tls_expect_host(d->ssl, name);
    shake(d);
}

static void ask_for_tunnel(struct dial *d)
{
    const struct fetch_address *to = &d->target.address;
    char *server =
        xasprintf(strchr(to->host, ':') != NULL ? "[%s]:%u" : "%s:%u", to->host, to->port);
    char *head = xasprintf("CONNECT %s HTTP/1.1\r\nHost: %s\r\n%s\r\n", server, server,
                           d->target.proxy.lines);
    /* The request fits into the empty socket buffer. If the write fails, the next read reports
     * that. */
    (void)transmit(d, slice_str(head));
    free(head);
    free(server);
    d->state = TUNNELING;
    d->grant.to_head = true;
    watch(d, UV_READABLE);
}

/* Starts the next step of opening the stream, after the current one has succeeded. */
static void advance(struct dial *d)
{
    const struct fetch_proxy *proxy = &d->target.proxy;
    if (d->state == CONNECTING && proxy->tls != NULL) {
        bool is_named = proxy->server_name != NULL && proxy->server_name[0] != '\0';
        start_tls(d, proxy->tls, is_named ? proxy->server_name : proxy->address.host);
    } else if (talks_to_proxy(d) && (d->target.tls != NULL || proxy->always_tunnels)) {
        ask_for_tunnel(d);
    } else if (d->state != SHAKING && d->target.tls != NULL) {
        start_tls(d, d->target.tls, d->target.server_name);
    } else {
        d->state = OPEN;
        loop_timer_clear(d->loop, &d->timer);
    }
}

static void shake(struct dial *d)
{
    if (!loop_quota_take(d->loop, d->target.shakes, SHAKES_PER_TURN)) {
        /* The quota for this iteration is used up. Make the next poll report the socket again. */
        watch(d, UV_READABLE | UV_WRITABLE);
        return;
    }
    ERR_clear_error();
    int need = SSL_get_error(d->ssl, SSL_connect(d->ssl));
    if (need == SSL_ERROR_NONE) {
        advance(d);
    } else if (need == SSL_ERROR_WANT_READ || need == SSL_ERROR_WANT_WRITE) {
        watch(d, need == SSL_ERROR_WANT_READ ? UV_READABLE : UV_WRITABLE);
    } else {
        fail(d, tls_failure(d, &d->ec));
    }
}

/* Reads the proxy's response to CONNECT. This cannot consume bytes of the tunnel by mistake,
 * because in both TLS and HTTP the client speaks first. */
static void read_grant(struct dial *d)
{
    uint8_t in[DIAL_READ_BYTES];
    size_t n = 0;
    enum err e = receive(d, in, &n, &d->ec);
    if (e == ERR_END || n > 0) {
        e = fetch_answer_feed(&d->grant, slice_of(in, n), &d->ec);
    }
    if (e == OK && d->grant.status != 0 && d->grant.status != 200) {
        e = err_set(&d->ec, ERR_IO, "the proxy answered with the status %d", d->grant.status);
    }
    if (e != OK) {
        d->grant.status = 0;
        fail(d, e);
    } else if (d->grant.status != 0) {
        advance(d);
    } else {
        watch(d, UV_READABLE);
    }
}

static void connected(struct dial *d)
{
    int code = connect_error(d->fd);
    if (code != 0) {
        try_next_address(d, system_failure(d, "dial", "connect", code, &d->ec));
    } else {
        loop_timer_set(d->loop, &d->timer, d->deadline_ms);
        advance(d);
    }
}

static void on_poll(uv_poll_t *poll, int status, int events)
{
    (void)events;
    struct dial *d = poll->data;
    if (status != 0) {
        d->events = 0; /* libuv has stopped the handle */
    }
    if (d->state == CONNECTING) {
        connected(d);
    } else if (d->state == TUNNELING) {
        read_grant(d);
    } else if (d->state == SHAKING) {
        shake(d);
    }
    if (d->state == OPEN) {
        d->ready(d->arg);
    }
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    (void)loop;
    struct dial *d = CONTAINER_OF(timer, struct dial, timer);
    switch (d->state) {
    case RESOLVING:
        fail(d,
             err_set(&d->ec, ERR_DEADLINE, "dial tcp: lookup %s: i/o timeout", first_hop(d)->host));
        break;
    case CONNECTING:
        try_next_address(d, err_set(&d->ec, ERR_DEADLINE, "dial tcp %s: i/o timeout", d->peer));
        break;
    case TUNNELING:
        fail(d, err_set(&d->ec, ERR_DEADLINE, "read tcp %s: i/o timeout", d->peer));
        break;
    case SHAKING:
        fail(d, err_set(&d->ec, ERR_DEADLINE, "net/http: TLS handshake timeout"));
        break;
    case OPEN:
    case FAILED:
        d->ready(d->arg);
        break;
    }
}

/* --- public --- */

struct dial *dial_open(struct loop *loop, const struct dial_target *target,
                       void (*ready)(void *arg), void *arg)
{
    struct dial *d = xalloc(sizeof(*d));
    *d = (struct dial){.loop = loop, .target = *target, .ready = ready, .arg = arg};
    d->timer.fire = on_timer;
    d->deadline_ms = loop_now_ms(loop) + FETCH_CONNECT_MS;
    loop_timer_set(loop, &d->timer, d->deadline_ms);
    resolve(d);
    return d;
}

void dial_close(struct dial **dial)
{
    struct dial *d = *dial;
    *dial = NULL;
    if (d != NULL) {
        release(d);
        loop_timer_clear(d->loop, &d->timer);
        fetch_answer_deinit(&d->grant);
        free(d->addresses);
        free(d);
    }
}

void dial_watch(struct dial *dial, bool readable, bool writable)
{
    if (dial->state == OPEN) {
        watch(dial, (readable ? UV_READABLE : 0) | (writable ? UV_WRITABLE : 0));
    }
    if (dial->state == OPEN && readable && dial->outer != NULL && SSL_pending(dial->outer) > 0) {
        /* Decrypted data is waiting inside the proxy's TLS session. Polling the socket would not
         * report it, so the timer calls `ready`. */
        loop_timer_set(dial->loop, &dial->timer, loop_now_ms(dial->loop));
    }
}

enum err dial_read(struct dial *dial, uint8_t out[DIAL_READ_BYTES], size_t *n, struct err_ctx *ec)
{
    *n = 0;
    return dial->state == OPEN ? receive(dial, out, n, ec)
                               : err_set(ec, dial->err, "%s", dial->ec.text);
}

size_t dial_write(struct dial *dial, struct slice data)
{
    return dial->state == OPEN ? transmit(dial, data) : 0;
}

/* Sends TLS's close_notify alert first. Without it, a server may treat the end of the stream as an
 * error, and stop answering. */
void dial_shut(struct dial *dial)
{
    if (dial->state != OPEN || dial->output_ended) {
        return;
    }
    ERR_clear_error();
    int result = dial->ssl != NULL ? SSL_shutdown(dial->ssl) : 0;
    dial->output_ended = result >= 0 || SSL_get_error(dial->ssl, result) != SSL_ERROR_WANT_WRITE;
    ERR_clear_error();
    if (dial->output_ended) {
        (void)shutdown(dial->fd, SHUT_WR); /* if the peer is gone, dial_read reports that */
    }
}

bool dial_is_writable(const struct dial *dial)
{
    return !dial->output_ended;
}

size_t dial_undelivered(const struct dial *dial)
{
    return dial->state == OPEN ? sock_undelivered(dial->fd) : 0;
}

bool dial_peer_is_closing(const struct dial *dial)
{
    return dial->state == OPEN && tcp_peer_is_closing(dial->fd);
}

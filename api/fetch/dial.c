/* dial.c - a non-blocking socket under uv_poll, with OpenSSL on its descriptor.
 *
 *     RESOLVING ──► CONNECTING ──► SHAKING ──► OPEN        any ──► FAILED
 *
 * Failures are worded as Go's, because they reach users in Kubernetes' messages.
 */
#include "api/fetch/dial.h"

#include <ctype.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <unistd.h>
#include <uv.h>

#include "api/fetch/fetch.h"
#include "api/http/sock.h"
#include "api/srv/resolve.h"
#include "api/tls/context.h"
#include "base/assert.h"
#include "base/mem.h"

#define ATTEMPT_MS 5000u /* for an address that is not the last one */

enum dial_state { RESOLVING, CONNECTING, SHAKING, OPEN, FAILED };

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
    char peer[HTTP_REMOTE_BYTES]; /* the address being tried */
    int fd;                       /* valid with `poll` */
    uv_poll_t *poll;              /* owned */
    int events;                   /* that `poll` waits for */
    SSL *ssl;                     /* owned */
    enum err err;
    struct err_ctx ec;
};

static void on_poll(uv_poll_t *poll, int status, int events);

static void watch(struct dial *d, int events)
{
    if (events != d->events) {
        d->events = events;
        ASSERT(uv_poll_start(d->poll, events, on_poll) == 0); /* no events: it stops */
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
    d->ssl = NULL;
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
    d->state = FAILED;
    d->err = e;
    loop_timer_set(d->loop, &d->timer, loop_now_ms(d->loop));
}

static enum err system_failure(const struct dial *d, const char *action, const char *call, int code,
                               struct err_ctx *ec)
{
    char room[ERR_TEXT_MAX];
    const char *text = strerror_r(code, room, sizeof(room));
    return err_set(ec, ERR_IO, "%s tcp %s: %s: %c%s", action, d->peer, call, tolower(text[0]),
                   text + 1);
}

static enum err tls_failure(const struct dial *d, struct err_ctx *ec)
{
    char reason[ERR_TEXT_MAX];
    int code = d->state == SHAKING ? ERR_GET_REASON(ERR_peek_error()) : 0;
    bool is_plain = code == SSL_R_WRONG_VERSION_NUMBER || code == SSL_R_PACKET_LENGTH_TOO_LONG;
    tls_reason(reason, sizeof(reason));
    ERR_clear_error();
    long fault = SSL_get_verify_result(d->ssl);
    if (fault == X509_V_OK || SSL_get_verify_mode(d->ssl) == SSL_VERIFY_NONE) {
        return err_set(ec, is_plain ? ERR_CORRUPT : ERR_IO, "%s", reason);
    }
    if (fault == X509_V_ERR_HOSTNAME_MISMATCH || fault == X509_V_ERR_IP_ADDRESS_MISMATCH) {
        (void)err_set(ec, ERR_IO, "certificate is not valid for %s", d->target.server_name);
    } else if (fault >= X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT &&
               fault <= X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE) {
        (void)err_set(ec, ERR_IO, "certificate signed by unknown authority");
    } else {
        (void)err_set(ec, ERR_IO, "%s", X509_verify_cert_error_string(fault));
    }
    return err_wrap(ec, ERR_IO, "tls: failed to verify certificate: x509");
}

/* --- opening --- */

static enum err connect_to(struct dial *d, const struct host_address *address)
{
    bool v6 = address->any.sa_family == AF_INET6;
    (void)snprintf(d->peer, sizeof(d->peer), v6 ? "[%s]:%u" : "%s:%u", address->ip,
                   (unsigned)d->target.address.port);
    if (d->target.allows != NULL && !d->target.allows(&address->any)) {
        return err_set(&d->ec, ERR_PERM, "address not allowed");
    }
    d->fd = socket(address->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (d->fd < 0) {
        return system_failure(d, "dial", "socket", errno, &d->ec);
    }
    sock_tune_tcp(d->fd);
    d->poll = xalloc(sizeof(*d->poll));
    ASSERT(uv_poll_init(loop_uv(d->loop), d->poll, d->fd) == 0);
    d->poll->data = d;
    if (connect(d->fd, &address->any, address->len) != 0 && errno != EINPROGRESS) {
        return system_failure(d, "dial", "connect", errno, &d->ec);
    }
    return OK;
}

/* `e` is the failure of the previous address. */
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
    uint64_t soon_ms = loop_now_ms(d->loop) + ATTEMPT_MS;
    bool hurry = d->n_tried < d->n_addresses && soon_ms < d->deadline_ms;
    loop_timer_set(d->loop, &d->timer, hurry ? soon_ms : d->deadline_ms);
}

static void try_addresses(struct dial *d, const struct host_address *addresses, size_t n)
{
    d->addresses = xcalloc(n, sizeof(*addresses));
    memcpy(d->addresses, addresses, n * sizeof(*addresses));
    d->n_addresses = n;
    try_next_address(d, ERR_IO);
}

static void on_resolved(void *arg, const struct resolved *result)
{
    struct dial *d = arg;
    d->lookup = NULL;
    if (result->err != OK) {
        fail(d, err_set(&d->ec, ERR_IO, "dial tcp: %s", result->ec.text));
    } else {
        try_addresses(d, result->addresses, result->n);
    }
}

static void resolve(struct dial *d)
{
    const char *host = d->target.address.host;
    uint16_t port = d->target.address.port;
    struct host_address literal;
    if (resolve_literal(host, port, &literal)) {
        try_addresses(d, &literal, 1);
    } else {
        d->lookup = resolve_host(loop_uv(d->loop), host, port, on_resolved, d);
    }
}

static void opened(struct dial *d)
{
    d->state = OPEN;
    loop_timer_clear(d->loop, &d->timer);
}

static void shake(struct dial *d)
{
    ERR_clear_error();
    int need = SSL_get_error(d->ssl, SSL_connect(d->ssl));
    if (need == SSL_ERROR_NONE) {
        opened(d);
    } else if (need == SSL_ERROR_WANT_READ || need == SSL_ERROR_WANT_WRITE) {
        watch(d, need == SSL_ERROR_WANT_READ ? UV_READABLE : UV_WRITABLE);
    } else {
        fail(d, tls_failure(d, &d->ec));
    }
}

static void start_tls(struct dial *d)
{
    char *name = d->target.server_name;
    d->state = SHAKING;
    d->ssl = SSL_new(d->target.tls);
    ASSERT(d->ssl != NULL && SSL_set_fd(d->ssl, d->fd) == 1);
    X509_VERIFY_PARAM *rules = SSL_get0_param(d->ssl);
    X509_VERIFY_PARAM_set_hostflags(rules, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT |
                                               X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    if (X509_VERIFY_PARAM_set1_ip_asc(rules, name) != 1) {
        ASSERT(X509_VERIFY_PARAM_set1_host(rules, name, 0) == 1);
        ASSERT(SSL_set_tlsext_host_name(d->ssl, name) == 1);
    }
    loop_timer_set(d->loop, &d->timer, d->deadline_ms);
    shake(d);
}

static void connected(struct dial *d)
{
    int code = 0;
    socklen_t len = sizeof(code);
    (void)getsockopt(d->fd, SOL_SOCKET, SO_ERROR, &code, &len); /* the next call fails too */
    if (code != 0) {
        try_next_address(d, system_failure(d, "dial", "connect", code, &d->ec));
    } else if (d->target.tls != NULL) {
        start_tls(d);
    } else {
        opened(d);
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
        fail(d, err_set(&d->ec, ERR_DEADLINE, "dial tcp: lookup %s: i/o timeout",
                        d->target.address.host));
        break;
    case CONNECTING:
        try_next_address(d, err_set(&d->ec, ERR_DEADLINE, "dial tcp %s: i/o timeout", d->peer));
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
        free(d->addresses);
        free(d);
    }
}

void dial_watch(struct dial *dial, bool readable, bool writable)
{
    if (dial->state == OPEN) {
        watch(dial, (readable ? UV_READABLE : 0) | (writable ? UV_WRITABLE : 0));
    }
}

enum err dial_read(struct dial *dial, uint8_t out[DIAL_READ_BYTES], size_t *n, struct err_ctx *ec)
{
    *n = 0;
    if (dial->state != OPEN) {
        return err_set(ec, dial->err, "%s", dial->ec.text);
    }
    if (dial->ssl == NULL) {
        ssize_t got = read(dial->fd, out, DIAL_READ_BYTES);
        if (got < 0) {
            return errno == EAGAIN ? OK : system_failure(dial, "read", "read", errno, ec);
        }
        *n = (size_t)got;
        return got > 0 ? OK : ERR_END;
    }
    ERR_clear_error();
    errno = 0;
    switch (SSL_get_error(dial->ssl, SSL_read_ex(dial->ssl, out, DIAL_READ_BYTES, n))) {
    case SSL_ERROR_NONE:
    case SSL_ERROR_WANT_READ:
    case SSL_ERROR_WANT_WRITE:
        return OK;
    case SSL_ERROR_ZERO_RETURN:
        return ERR_END;
    case SSL_ERROR_SYSCALL:
        return errno == 0 ? ERR_END : system_failure(dial, "read", "read", errno, ec);
    default:
        return tls_failure(dial, ec);
    }
}

size_t dial_write(struct dial *dial, struct slice data)
{
    if (dial->state != OPEN) {
        return 0;
    }
    if (dial->ssl == NULL) {
        ssize_t sent = send(dial->fd, data.data, data.len, MSG_NOSIGNAL);
        if (sent < 0) {
            return errno == EAGAIN ? 0 : data.len;
        }
        return (size_t)sent;
    }
    size_t n = 0;
    ERR_clear_error();
    int need = SSL_get_error(dial->ssl, SSL_write_ex(dial->ssl, data.data, data.len, &n));
    ERR_clear_error();
    if (need == SSL_ERROR_WANT_READ || need == SSL_ERROR_WANT_WRITE) {
        return 0;
    }
    return need == SSL_ERROR_NONE ? n : data.len;
}

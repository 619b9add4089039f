/* socket.c - sockets as tasks use them, and the exchange with an upstream.
 *
 * Each exchange has a new socket and a random id, so a forger has to guess both port and id.
 */
#include <errno.h>
#include <net/if.h>
#include <openssl/err.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/random.h>
#include <unistd.h>

#include "api/tls/expect.h"
#include "api/tls/flaw.h"
#include "base/mem.h"
#include "controllers/client/interfaces.h"
#include "node/dns/internal.h"

#define STRAY_REPLIES_MAX 16u /* that do not match the question; over: the exchange fails */

struct sleeper {
    uv_poll_t poll; /* first: the handle's address is freed */
    struct task *task;
    bool woken;
};

static void on_ready(uv_poll_t *poll, int status, int events)
{
    (void)status; /* the next call on the socket reports an error */
    (void)events;
    struct sleeper *sleeper = (struct sleeper *)poll;
    sleeper->woken = true;
    task_wake(sleeper->task);
}

static void on_closed(uv_handle_t *handle)
{
    free(handle);
}

static bool wait_for(const struct dns_socket *s, int events)
{
    uint64_t now_ms = loop_now_ms(s->server->loop);
    struct sleeper *sleeper = xcalloc(1, sizeof(*sleeper));
    if (s->server->stopping || now_ms >= s->deadline_ms ||
        uv_poll_init(loop_uv(s->server->loop), &sleeper->poll, s->fd) != 0) {
        free(sleeper);
        errno = ETIMEDOUT;
        return false;
    }
    sleeper->task = s->task;
    struct slice key = slice_of(&s->fd, sizeof(s->fd));
    dict_put(&s->server->sleepers, key, sleeper);
    ASSERT(uv_poll_start(&sleeper->poll, events, on_ready) == 0);
    bool woken = task_await_for(s->task, &sleeper->woken, s->deadline_ms - now_ms);
    dict_remove(&s->server->sleepers, key);
    uv_close((uv_handle_t *)&sleeper->poll, on_closed);
    errno = ETIMEDOUT;
    return woken;
}

/* The first call also makes the handshake. */
static bool transfer_tls(const struct dns_socket *s, uint8_t *data, size_t len, int direction)
{
    while (len > 0) {
        ERR_clear_error();
        errno = 0;
        int n = direction == UV_READABLE ? SSL_read(s->ssl, data, (int)len)
                                         : SSL_write(s->ssl, data, (int)len);
        int reason = errno != 0 ? errno : ECONNRESET;
        int need = SSL_get_error(s->ssl, n);
        ERR_clear_error(); /* the thread's other connections read the same queue */
        if (n > 0) {
            data += n;
            len -= (size_t)n;
        } else if (need != SSL_ERROR_WANT_READ && need != SSL_ERROR_WANT_WRITE) {
            errno = need == SSL_ERROR_SSL ? EPROTO : reason;
            return false;
        } else if (!wait_for(s, need == SSL_ERROR_WANT_READ ? UV_READABLE : UV_WRITABLE)) {
            return false;
        }
    }
    return true;
}

static SSL *start_tls(const struct dns_peer *peer, struct arena *a, int fd)
{
    const char *name = peer->tls_name != NULL ? peer->tls_name : ip_text(a, &peer->ip);
    SSL *ssl = SSL_new(peer->tls);
    ASSERT(ssl != NULL && SSL_set_fd(ssl, fd) == 1);
    tls_expect_host(ssl, name);
    SSL_set_verify(ssl, SSL_VERIFY_PEER, NULL);
    SSL_set_connect_state(ssl);
    return ssl;
}

static bool transfer(const struct dns_socket *s, uint8_t *data, size_t len, int direction)
{
    if (s->ssl != NULL) {
        return transfer_tls(s, data, len, direction);
    }
    while (len > 0) {
        ssize_t n = direction == UV_READABLE ? recv(s->fd, data, len, 0)
                                             : send(s->fd, data, len, MSG_NOSIGNAL);
        if (n > 0) {
            data += n;
            len -= (size_t)n;
        } else if (n == 0) {
            errno = ECONNRESET;
            return false;
        } else if (errno != EAGAIN || !wait_for(s, direction)) {
            return false;
        }
    }
    return true;
}

static bool read_datagram(const struct dns_socket *s, struct arena *a, struct slice *out)
{
    while (wait_for(s, UV_READABLE)) {
        ssize_t len = recv(s->fd, NULL, 0, MSG_PEEK | MSG_TRUNC); /* of the next datagram */
        if (len >= 0) {
            uint8_t *wire = xarena_alloc(a, (size_t)len);
            *out = slice_of(wire, (size_t)len);
            return recv(s->fd, wire, out->len, 0) == len;
        }
        if (errno != EAGAIN) {
            break;
        }
    }
    return false;
}

/* A refusal may come without the question. */
static bool is_reply_to(const struct dns_message *reply, const struct dns_message *request)
{
    if (reply->id != request->id || (reply->flags & DNS_QR) == 0) {
        return false;
    }
    if (reply->name == NULL) {
        return reply->code != DNS_NOERROR && reply->code != DNS_NXDOMAIN;
    }
    return reply->type == request->type && reply->class == request->class &&
           strcasecmp(reply->name, request->name) == 0;
}

static struct dns_message *converse(const struct dns_socket *s, const struct dns_query *q, bool tcp)
{
    struct dns_message request = q->request;
    memset(request.sections, 0, sizeof(request.sections));
    request.edns.options = (struct slice){0}; /* the cache shares the reply among clients */
    ASSERT(getrandom(&request.id, sizeof(request.id), 0) == sizeof(request.id));
    uint8_t question[DNS_UDP_BYTES];
    size_t len = dns_message_write(&request, question, sizeof(question));
    if (!(tcp ? dns_stream_write(s, q->arena, slice_of(question, len))
              : transfer(s, question, len, UV_WRITABLE))) {
        return NULL;
    }
    struct dns_message *reply = xarena_alloc(q->arena, sizeof(*reply));
    for (size_t i = 0; i < STRAY_REPLIES_MAX; i++) {
        struct slice wire = {0};
        if (!(tcp ? dns_stream_read : read_datagram)(s, q->arena, &wire)) {
            return NULL;
        }
        if (dns_message_read(q->arena, wire, reply) && is_reply_to(reply, &request)) {
            return reply;
        }
    }
    errno = EBADMSG;
    return NULL;
}

union dns_socket_address dns_address_of_peer(const struct dns_peer *peer)
{
    union dns_socket_address address = {
        .six = {.sin6_family = AF_INET6, .sin6_port = htons(peer->port)}};
    if (peer->ip.len == 4) {
        address.four.sin_family = AF_INET;
        memcpy(&address.four.sin_addr, peer->ip.bytes, 4);
    } else {
        memcpy(&address.six.sin6_addr, peer->ip.bytes, 16);
        address.six.sin6_scope_id = peer->interface != NULL ? if_nametoindex(peer->interface) : 0;
    }
    return address;
}

struct dns_peer dns_peer_of_address(const union dns_socket_address *address)
{
    return (struct dns_peer){.ip = ip_of_socket_address(&address->any),
                             .port = ntohs(address->four.sin_port)};
}

bool dns_stream_read(const struct dns_socket *s, struct arena *a, struct slice *out)
{
    uint8_t head[2];
    if (!transfer(s, head, sizeof(head), UV_READABLE)) {
        return false;
    }
    uint8_t *data = xarena_alloc(a, dns_get16(head));
    *out = slice_of(data, dns_get16(head));
    return transfer(s, data, out->len, UV_READABLE);
}

bool dns_stream_write(const struct dns_socket *s, struct arena *a, struct slice message)
{
    uint8_t *data = xarena_alloc(a, 2 + message.len);
    dns_put16(data, message.len);
    memcpy(data + 2, message.data, message.len);
    return transfer(s, data, 2 + message.len, UV_WRITABLE);
}

void dns_sockets_interrupt(struct dns_server *server)
{
    DICT_EACH (entry, &server->sleepers) {
        on_ready(entry->value, 0, 0);
    }
}

struct dns_message *dns_exchange(struct dns_host *host, const struct dns_query *query,
                                 const struct dns_peer *peer, bool tcp, uint64_t timeout_ms)
{
    struct dns_server *server = CONTAINER_OF(host, struct dns_server, host);
    union dns_socket_address address = dns_address_of_peer(peer);
    int fd = socket(address.any.sa_family,
                    (tcp ? SOCK_STREAM : SOCK_DGRAM) | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return NULL;
    }
    const struct dns_socket s = {server, query->call->task, fd,
                                 loop_now_ms(server->loop) + timeout_ms,
                                 peer->tls != NULL ? start_tls(peer, query->arena, fd) : NULL};
    bool connecting = connect(fd, &address.any, sizeof(address)) == 0 || errno == EINPROGRESS;
    struct dns_message *reply = connecting ? converse(&s, query, tcp) : NULL;
    int reason = errno;
    if (s.ssl != NULL && SSL_get_verify_result(s.ssl) != X509_V_OK) {
        query->call->tls_error = tls_refusal_text(SSL_get_verify_result(s.ssl));
    }
    SSL_free(s.ssl);
    ERR_clear_error();
    (void)close(fd);
    errno = reason;
    return reply;
}

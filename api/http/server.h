/* server.h - listeners, and connections dealt out to loops.
 *
 * What        A server owns listening sockets, polled by the first loop, and one hub per loop with
 *             that loop's connections. The first bytes decide between HTTP/2 and HTTP/1.x.
 * Callers     api/grpc (which tools see as grpc_server_*), api/peer, api/kube.
 * Thread      bind before serving, on any thread; serve and shutdown on the first loop's.
 * Lifetime    Destroyed after its loops are.
 */
#ifndef API_HTTP_SERVER_H
#define API_HTTP_SERVER_H

#include "api/http/exchange.h"
#include "api/http/h2.h"
#include "api/http/loop.h"
#include "api/http/tls.h"
#include "base/err.h"

#define STRANGER_HELD_BYTES (8u * 1024u * 1024u) /* see http_server_vouch */
#define STRANGER_BODY_BYTES (64u * 1024u)

struct http_config {
    /* The gRPC route; borrowed until destroy, may be NULL. As in etcd it gets all of HTTP/2 without
     * TLS. With TLS it gets a connection from that connection's first gRPC call on. */
    const struct h2_handler *h2;
    void *h2_arg;
    struct http_handler http; /* handle NULL: HTTP/2 alone is spoken */
    bool prefer_h2;           /* `http` serves HTTP/2 even without `h2`, and ALPN picks it first */
    bool any_method;          /* unknown methods reach `http`; otherwise HTTP/1.x answers 405 */
    uint32_t head_bytes_max;  /* of target and header fields; 0: H1_HEAD_BYTES_MAX */
    /* `http` gets a request with a longer body as `too_large`. With 0 the transport itself answers
     * 413, beyond H1_BODY_BYTES_MAX. */
    uint64_t body_bytes_max;
    /* How an HTTP/1.x body is taken; called with http.arg when the head is complete. *in is
     * what holds without an answer: gathered, H1_BODY_BYTES_MAX. NULL: that holds for all. */
    void (*begin)(void *arg, const struct http_request *r, struct http_intake *in);
    /* Whether a request's head has credentials that `http` accepts; called with http.arg, and with
     * an exchange that serves only http_exchange_identity. NULL: all are known. See
     * http_server_vouch. */
    bool (*vouches)(void *arg, const struct http_exchange *x, struct slice fields);
    /* While this returns false, new HTTP/2 clients get no answer, so that they use their other
     * addresses. With TLS, that is all but Pintle's own: their TLS handshake is held, or their
     * SETTINGS if ALPN has not chosen h2. Without TLS, gRPC's C core and gRPC for Java get no
     * SETTINGS. Called on any loop. NULL: always ready. */
    bool (*is_ready)(void *arg);
    void *ready_arg;
    unsigned connections_max; /* 0: no bound; at it the listeners rest */
    struct logger *log;       /* is told when file descriptors run short; may be NULL */
    uint32_t streams_max;     /* per connection, SETTINGS_MAX_CONCURRENT_STREAMS */
    uint64_t keepalive_min_ms;
    bool any_pings_over_tls;
    uint64_t keepalive_interval_ms; /* 0: no pings of ours */
    uint64_t keepalive_timeout_ms;
};

struct http_server; /* opaque */

struct http_server *http_server_create(const struct http_config *cfg);
void http_server_destroy(struct http_server **s);
/* Set http_config.vouches, before the first connection. While a loop holds more than
 * STRANGER_HELD_BYTES, a body beyond STRANGER_BODY_BYTES for which it does not vouch is dropped, and
 * its request comes as `too_large`. */
void http_server_vouch(struct http_server *s,
                       bool (*vouches)(void *arg, const struct http_exchange *x, struct slice fields));

/* As grpc_server_bind and grpc_server_bind_unix. */
MUST_CHECK enum err http_server_bind(struct http_server *s, const char *host, const char *port,
                                     struct err_ctx *ec);
MUST_CHECK enum err http_server_bind_unix(struct http_server *s, const char *path,
                                          struct err_ctx *ec);
/* What listeners speak that are bound from now on: TLS, or plain HTTP, or both, as each connection's first byte says. At first plain alone.
 * `tls` is borrowed until http_server_destroy. */
void http_server_secure(struct http_server *s, struct tls *tls, bool plain);
/* The port that the kernel chose for the i-th listener when asked for "0"; 0 for a unix socket. */
uint16_t http_server_port(const struct http_server *s, unsigned i);
void http_server_serve(struct http_server *s, struct loop *const *loops, unsigned n_loops);
/* The same with a handler for each loop, in place of http_config.http. A new connection goes to the
 * loop that has the fewest, since long-lived ones may all be every second or third. */
struct http_share {
    struct loop *loop;
    struct http_handler handler;
};
void http_server_serve_shares(struct http_server *s, const struct http_share *shares, unsigned n);
void http_server_shutdown(struct http_server *s, uint64_t grace_ms, void (*done)(void *arg),
                          void *arg);

/* Take a server off its only loop, so that it can be destroyed while the loop runs on.
 * A whole turn must have passed since `done`. */
void http_server_detach(struct http_server *s);

#endif

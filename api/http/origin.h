/* origin.h - who is at the other end of a connection.
 *
 * What        The client's address and the expiry of its certificate. They come from the socket and
 *             the TLS handshake, never from a request. The record is reference-counted, so it can
 *             outlive the connection.
 * Callers     api/http fills it; api/grpc and api/gateway hand it on; api/etcd reads it.
 * Thread      the connection's loop. The count of references is not atomic.
 */
#ifndef API_HTTP_ORIGIN_H
#define API_HTTP_ORIGIN_H

#include "api/http/exchange.h"

struct client_origin {
    uint32_t refs;
    bool is_open; /* it has a connection, which has not ended */
    uint64_t accepted_ms;
    char address[HTTP_REMOTE_BYTES]; /* "host:port", "unix:pid=N" or "in-process" */
    int64_t certificate_end_s;       /* Unix time of the client certificate's expiry; 0: none */
    uint64_t watch_paid_us;          /* see api/grpc/watch_pace.c */
    void *state;                     /* for the service; `release` frees it with the origin */
    void (*release)(void *state);
};

/* The result has one reference, and the address "in-process". */
struct client_origin *origin_create(void);
void origin_unref(struct client_origin **origin);
/* The address without its port or pid. */
struct slice origin_host(const struct client_origin *origin);

static inline struct client_origin *origin_ref(struct client_origin *origin)
{
    origin->refs++;
    return origin;
}

/* The origin of the exchange's connection, borrowed while that is open. NULL: the client has gone,
 * or the exchange was made in this process. */
struct client_origin *http_exchange_origin(const struct http_exchange *x);

#endif

/* carrier.h - between an exchange and the protocol that carries it. Internal to api/http.
 *
 * What        exchange.c keeps the handler's callbacks and the rules common to all versions.
 *             A carrier encodes the answer.
 * Callers     h1.c, h2_exchange.c, local.c.
 * Thread      the exchange's loop.
 * Invariants  No operation is called after `end` or after exchange_lost.
 */
#ifndef API_HTTP_CARRIER_H
#define API_HTTP_CARRIER_H

#include "api/http/share.h"

#define ANSWER_LENGTH_UNKNOWN UINT64_MAX

struct answer_head {
    int status;
    const char *content_type; /* may be NULL */
    const char *lines[2];     /* of http_exchange_headers and of the answer; each may be NULL */
    bool has_body;            /* the status allows one; the answer to HEAD still omits it */
    uint64_t length;
};

struct carrier_ops {
    void (*head)(struct http_exchange *x, const struct answer_head *head);
    void (*send)(struct http_exchange *x, const struct http_piece *pieces, size_t n_pieces,
                 size_t bytes); /* of all pieces; not 0 */
    void (*end)(struct http_exchange *x, bool complete);
    size_t (*queued)(const struct http_exchange *x);
    /* These may be NULL. */
    void (*holds_changed)(struct http_exchange *x);
    void (*pause)(struct http_exchange *x, bool pause);
    void (*upgrade)(struct http_exchange *x, const char *lines);
    void (*send_away)(struct http_exchange *x);
    bool owns_connection; /* all that the connection writes belongs to this exchange */
    bool local;
};

struct exchange_callback {
    void (*run)(void *arg); /* may be NULL */
    void *arg;
};

struct http_exchange {
    const struct carrier_ops *ops;
    void *carrier;     /* NULL: the client is gone */
    struct conn *conn; /* NULL: the client is gone or local */
    struct loop *loop;
    bool streaming;
    bool omit_body;
    char *headers; /* owned; go out with the answer */
    struct exchange_callback gone, written, drain, body_end;
    void (*body_piece)(void *arg, struct slice piece); /* gets body_end.arg */
    size_t holds;
    bool gathers; /* http_upgrade_gathers */
};

static inline void exchange_notify(struct exchange_callback callback)
{
    if (callback.run != NULL) {
        callback.run(callback.arg);
    }
}

/* The handler frees the exchange by answering. */
struct http_exchange *exchange_create(const struct carrier_ops *ops, void *carrier,
                                      struct conn *conn, struct loop *loop, const char *method);
/* The client has left: tell the handler. Accepts NULL and leaves NULL. */
void exchange_lost(struct http_exchange **x);
/* Set the members of `r` that repeat one of r->fields. */
void exchange_read_fields(struct http_request *r);
/* Append the head's lines and content type as fields. */
void exchange_answer_fields(const struct answer_head *head, struct bytes *fields);

#endif

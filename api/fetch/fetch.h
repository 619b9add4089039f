/* fetch.h - a non-blocking HTTP client.
 *
 * What        HTTP/1.1 with kept-alive connections to any number of servers, or calls of an
 *             http_handler in this process. Redirects are not followed.
 * Callers     api/kube (kubelets, webhooks, aggregated servers), controllers.
 * Thread      the client's loop.
 * Invariants  Callbacks run straight from the loop, never inside a function of this header. They
 *             may call any of its functions. Before the loop stops, every call has ended or has
 *             been canceled, and every client has been destroyed.
 */
#ifndef API_FETCH_FETCH_H
#define API_FETCH_FETCH_H

#include "api/http/exchange.h"
#include "api/task/task.h"
#include "base/arena.h"

#define FETCH_BODY_BYTES_DEFAULT ((size_t)16 << 20) /* of a gathered answer; over: ERR_LIMIT */
#define FETCH_HEAD_BYTES_DEFAULT ((size_t)64 << 10) /* of an answer's head; over: ERR_LIMIT */
#define FETCH_WINDOW_BYTES ((size_t)256 << 10)      /* read ahead of a paused stream */
#define FETCH_CONNECT_MS 30000u                     /* name, TCP and TLS; over: ERR_DEADLINE */
#define FETCH_IDLE_MS 90000u                        /* then an unused connection is closed */
#define FETCH_IDLE_MAX 128u                         /* of one client; over: the oldest is closed */
#define FETCH_WIND_UP_MS 120000u /* without progress; then the tunnel is closed */

struct fetch_client;
struct fetch_call;
struct fetch_proxy;
struct sockaddr;

/* How https servers are checked. Copied. */
struct fetch_config {
    struct slice ca_pem;            /* empty: the authorities that the system trusts */
    struct slice cert_pem, key_pem; /* empty: no client certificate */
    const char *server_name;        /* to verify; NULL or "": the URL's host */
    const char *alternative_name;   /* a DNS name that is accepted too; may be NULL */
    bool insecure;                  /* do not verify the server */
};

/* Copied. */
struct fetch_request {
    const char *method;  /* NULL: GET */
    const char *url;     /* http(s)://host[:port]/path?query; a local client also takes /path */
    const char *headers; /* NULL or "Name: value\r\n" lines without Content-Length */
    struct slice body;
    const char *host;         /* the Host field for a remote server; NULL: the URL's */
    const char *address;      /* "host:port" to connect to; NULL: the URL's */
    uint64_t timeout_ms;      /* for the whole call; 0: none */
    uint64_t head_timeout_ms; /* until the answer's head has come; 0: none */
    size_t body_bytes_max;    /* of a gathered answer; 0: FETCH_BODY_BYTES_DEFAULT */
    size_t head_bytes_max;    /* of a remote answer; 0: FETCH_HEAD_BYTES_DEFAULT */
    /* It may be sent again if a kept connection turns out to be closed, as GET and HEAD are. */
    bool repeatable;
    const struct fetch_proxy *proxy; /* may be NULL; see proxy.h */
    bool may_use_proxy; /* with neither `proxy` nor `address`: the one of the environment */
    /* Asked about each resolved address; may be NULL. A refusal ends the call with ERR_PERM. */
    bool (*allows)(const struct sockaddr *address);
};

struct fetch_result {
    /* OK for a complete answer of any status. Otherwise ERR_DEADLINE, ERR_LIMIT, ERR_PERM, ERR_IO,
     * ERR_INVALID (the URL), ERR_CORRUPT (https meets no TLS), ERR_CLOSED (a reset), ERR_STOPPED
     * (nothing listens), ERR_NOT_FOUND (no such host) or ERR_AUTH_FAILED (TLS has failed). */
    enum err err;
    const char *error;   /* in Go's words: "dial tcp 10.0.0.1:443: connect: connection refused" */
    int status;          /* 0 when no head has come */
    struct slice fields; /* see api/http/fields.h */
    struct slice body;   /* when gathered; followed by a NUL */
};

/* Only `done` is required. What a callback gets is borrowed. */
struct fetch_callbacks {
    void (*head)(void *arg, int status, struct slice fields);
    void (*data)(void *arg, struct slice piece); /* NULL: gather the body for `done` */
    void (*sent)(void *arg);                     /* of a tunnel: fetch_unsent has fallen */
    /* Called once unless the call is canceled. The call is gone afterwards. */
    void (*done)(void *arg, const struct fetch_result *result);
};

/* Errors: ERR_INVALID, unusable certificates or key. */
MUST_CHECK enum err fetch_client_create(struct loop *loop, const struct fetch_config *config,
                                        struct fetch_client **out, struct err_ctx *ec);
/* A client whose requests go to `handler`, on the same loop. It makes no tunnels. */
struct fetch_client *fetch_client_create_local(struct loop *loop, struct http_handler handler);
/* Close the unused connections, for example because they may be dead. Accepts NULL. */
void fetch_client_close_idle(struct fetch_client *client);
/* Close the unused connections. Running calls go on to their end. */
void fetch_client_destroy(struct fetch_client **client);

/* Start a call. Every failure is reported to `done`. `callbacks` is borrowed until the end. */
struct fetch_call *fetch_start(struct fetch_client *client, const struct fetch_request *request,
                               const struct fetch_callbacks *callbacks, void *arg);
/* End a call without any further callback. Accepts NULL and leaves NULL. */
void fetch_cancel(struct fetch_call **call);
/* Hold `data` and `done` back, or let them come again. */
void fetch_pause(struct fetch_call *call, bool pause);
/* Send the rest of the answer to other callbacks, and end a pause. From `head`, this can gather
 * the body of a refusal. */
void fetch_follow(struct fetch_call *call, const struct fetch_callbacks *callbacks, void *arg);

/* After status 101 a call is a tunnel: `data` gets raw bytes, and these go the other way. */
void fetch_send(struct fetch_call *call, struct slice piece);
size_t fetch_unsent(const struct fetch_call *call);
/* End a call without losing what fetch_send has taken: suspend until the server closes the tunnel,
 * and discard what it sends. With `shuts`, the server reads the end of the stream after the last
 * byte. Any other call is canceled at once. Accepts NULL and leaves NULL. */
void fetch_wind_up(struct task *task, struct fetch_call **call, bool shuts);

/* Suspend the task until the whole answer has come. The result is copied into the arena, which
 * must have no cap. */
struct fetch_result fetch_wait(struct task *task, struct fetch_client *client,
                               const struct fetch_request *request, struct arena *a);

#endif

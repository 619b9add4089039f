/* client.h - the controllers' way to an API server.
 *
 * What        Requests with credentials, over HTTPS to any server or as calls within this process.
 * Callers     controllers/client, tools/pintle-kube.
 * Thread      the loop's.
 */
#ifndef CONTROLLERS_CLIENT_CLIENT_H
#define CONTROLLERS_CLIENT_CLIENT_H

#include "api/fetch/fetch.h"
#include "api/kube/kubeconfig/kubeconfig.h"
#include "base/log.h"
#include "base/metrics.h"
#include "controllers/client/servers.h"

/* The timeout of a call that sets none. It is longer than the API server's own limit. */
#define KUBE_CLIENT_TIMEOUT_MS 70000u
#define KUBE_CLIENT_CALL_MS 10000u
/* The limit on one reply, which leaves room for a list page of the largest objects. */
#define KUBE_CLIENT_REPLY_BYTES_MAX ((size_t)1 << 30)

/* If all three paths are set, a client reads its TLS files again within a second of a change. Calls
 * that are running finish with the old credentials. */
struct kube_client_files {
    const char *ca, *certificate, *key; /* borrowed paths */
    uint64_t read_at_ms;                /* private */
    /* `contents` is private and owned. After a reload it holds the data that config.tls points
     * to. */
    struct arena *contents;
};

struct kube_client {
    struct loop *loop;
    struct logger *log;
    struct metrics *metrics; /* optional: receives the rest_client_* metrics */
    const char *agent;       /* the User-Agent; the server uses it as the field manager */
    const char *headers;     /* optional, borrowed: "Name: value\r\n" lines for each call */
    struct kubeconfig config;
    /* Optional and borrowed: a list of API servers, which is used in place of config.server. */
    struct kube_servers *servers;
    struct fetch_client *own; /* owned: the HTTP client with this client's credentials */
    /* `bare` is an owned HTTP client that presents no client certificate. It is NULL if the API
     * server runs in this process. */
    struct fetch_client *bare;
    char *token; /* owned; may be NULL */
    uint64_t token_read_at_ms;
    struct kube_client_files files; /* optional */
    struct dict series;             /* private: the metrics of each method and status */
};

/* Only `path` is required. */
struct kube_call {
    const char *method;
    const char *path;
    const char *accept, *content_type; /* JSON by default */
    struct slice body;
    const char *token; /* instead of the client's own credentials */
    const char *user;  /* the user to impersonate */
    const char *agent;
    /* A server to call instead of the client's current one. A failure of such a call does not make
     * any client switch servers. */
    const char *server;
    uint64_t timeout_ms, head_timeout_ms;
    /* If `answer_fields` is set, kube_client_wait stores the reply's HTTP header fields there. See
     * api/http/fields.h. */
    struct slice *answer_fields;
};

/* The values of api_reply.reason for calls that got no answer. A call that got none for another
 * cause has no reason. */
#define KUBE_REASON_REFUSED "ConnectionRefused"
#define KUBE_REASON_UNRESOLVED "NoSuchHost"
#define KUBE_REASON_TLS "TLSFailure"

struct api_reply {
    struct val *object; /* in the arena; NULL on failure */
    const char *error;  /* NULL on success: `configmap "x" not found` */
    int code;           /* 404: it does not exist; 0: no answer */
    const char *reason; /* the Status object's reason, or a KUBE_REASON_*; may be NULL */
};

/* The caller zeroes the client and sets `loop`, `log` and `agent` first. `config` is borrowed. */
MUST_CHECK enum err kube_client_connect(struct kube_client *client, const struct kubeconfig *config,
                                        struct err_ctx *ec);
/* Read the client's TLS files again now. If they are unusable, the old credentials stay. */
void kube_client_reload(struct kube_client *client);
void kube_client_connect_local(struct kube_client *client, struct http_handler handler);
/* `transport` is taken, and leads to a handler in this process. */
void kube_client_connect_through(struct kube_client *client, struct fetch_client *transport);
void kube_client_deinit(struct kube_client *client);

struct fetch_call *kube_client_start(struct kube_client *client, const struct kube_call *call,
                                     const struct fetch_callbacks *callbacks, void *arg);
/* Suspend until the answer has come. Returns its status code, or 0 without an answer.
 * *reply is its JSON; a failure always has a "message" and a "reason", which may be "". */
int kube_client_wait(struct kube_client *client, struct task *task, const struct kube_call *call,
                     struct arena *a, struct val **reply);
/* Like kube_client_wait, for a request and a reply that are one small object. `body` may be NULL. A
 * PATCH is a strategic merge. */
struct api_reply kube_client_call(struct kube_client *client, struct task *task, struct arena *a,
                                  const char *method, const char *path, const struct val *body);
/* Both count a finished call in the metrics, where a status of 0 means no answer.
 * kube_client_measure also records its duration, and switches to the next server if this one has
 * failed. */
void kube_client_count(struct kube_client *client, const char *method, int status);
void kube_client_measure(struct kube_client *client, const char *method,
                         const struct fetch_result *result, uint64_t started_ms);
/* Returns NULL if the call has succeeded, and otherwise the error message. */
MUST_CHECK const char *kube_client_error(struct arena *a, const struct fetch_result *result);

#endif

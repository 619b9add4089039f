/* serve.h - a whole API server behind one HTTP handler.
 *
 * What        Creates the components and takes each request through them:
 *
 *               URL ─► authenticate ─► impersonate ─► take a seat ─► authorize ─► handler
 *                                                                                   │
 *                                                        audit log, metrics ◄───────┘
 * Callers     tools/pintle-kube.
 * Thread      Each loop of a server has a kube_serve, and calls these functions with it. The filters
 *             are called on all of them.
 */
#ifndef API_KUBE_SERVE_SERVE_H
#define API_KUBE_SERVE_SERVE_H

#include "api/kube/admit/admit.h"
#include "api/kube/aggregate/aggregate.h"
#include "api/kube/auth/authn.h"
#include "api/kube/auth/authz.h"
#include "api/kube/connect/connect.h"
#include "api/kube/housekeeping/housekeeping.h"
#include "api/kube/serve/audit.h"
#include "api/kube/storage/encryption.h"
#include "api/kube/webhook/webhook.h"

/* The most requests in progress, including those that wait. Further ones get 429. Established
 * watches do not count. The controllers in this process are never refused, because they have a
 * limit of their own and would lose their Lease. */
#define KUBE_REQUESTS_MAX 8192u
#define KUBE_PARAMETERS_MAX 10000u /* a request with more query parameters gets 400 */

/* Hooks that the embedding program adds to the handling of each request, before and after
 * authentication. Each may fail the request, answer it, or let it pass. */
struct kube_filters {
    struct kube_status *(*unauthenticated)(void *arg, struct kube_request *r); /* may be NULL */
    struct kube_status *(*authenticated)(void *arg, struct kube_request *r);   /* may be NULL */
    void *arg;
    /* Checks that the credential of r->user is still valid, and returns NULL, a 401 or a 503. It is
     * called for open watches and streams, and must not reply. r->exchange is valid until it
     * suspends. The pointer may be NULL. */
    struct kube_status *(*verify)(void *arg, struct kube_request *r);
    const char *keys; /* the prefix of the store's keys that `verify` reads; ends with a slash */
};

/* kube_serve_create copies this struct. What it points to is borrowed until kube_serve_destroy. */
struct kube_serve_config {
    struct kube_serve *primary;   /* the kube_serve of loop 0; NULL if this is loop 0 */
    uint32_t loop_index, n_loops; /* n_loops: 0 stands for 1 */
    struct loop *loop;
    struct task_pool *tasks;
    struct store *store;
    const struct storage_overrides *overrides; /* --etcd-servers-overrides; may be NULL */
    struct store *const *further_stores; /* this loop's clients of the stores in `overrides` */
    struct logger *log;
    struct metrics *metrics;
    const struct val *flags; /* for /flagz */
    /* For the health checks: returns why the store refuses writes, or NULL if it accepts them. The
     * pointer may be NULL. */
    const char *(*store_refusal)(struct store *store);
    /* The pulse of the controllers' thread, which a health check examines. Set it together with
     * `store_refusal`. */
    const struct thread_pulse *controllers;
    /* If `render` is set, it writes the text of /metrics in place of the registry `metrics`. It may
     * suspend. */
    struct {
        void (*render)(void *arg, struct task *task, struct bytes *out);
        void *arg;
    } all_metrics;
    /* For /metrics/store. `render` is NULL unless the store runs in this process. */
    struct {
        void (*render)(void *arg, struct bytes *out);
        void *arg;
    } store_metrics;
    struct kube_filters filters;

    struct kube_settings settings;
    const char *prefix; /* --etcd-prefix */
    /* The key that authorizes the writes of `undelete` (write/whole.h). It may be NULL. */
    const char *whole_key_file;
    int64_t event_ttl_s;             /* --event-ttl */
    uint32_t seats;                  /* the sum of the two --max-*-inflight flags; 0: no limit */
    bool rechecks;                   /* --recheck-long-requests */
    bool names_loop;                 /* for tests: each reply has the header Pintle-Loop */
    const char *const *cors_origins; /* --cors-allowed-origins: regular expressions */
    const char *transport_security;  /* the Strict-Transport-Security header, or "" */
    const char *const *api_switches; /* --runtime-config: "batch/v1=false" */
    struct kube_encryption_config encryption;
    struct kube_authn_config authn;
    struct kube_authz_config authz;
    struct kube_admit_config admit;
    struct kube_connect_config connect;
    struct kube_webhooks_config webhooks;
    struct kube_aggregate_config aggregate;
    struct kube_housekeeping_config housekeeping;
    struct kube_audit_config audit;
};

struct kube_serve; /* opaque */

/* Errors: ERR_INVALID, ERR_NOT_FOUND or ERR_IO for a setting or file that cannot be used. */
MUST_CHECK enum err kube_serve_create(const struct kube_serve_config *config,
                                      struct kube_serve **out, struct err_ctx *ec);
/* Call it after every task has returned and every connection is closed, while the loop still
 * runs. */
void kube_serve_destroy(struct kube_serve **serve);

/* Returns the HTTP handler, for a listener and for clients in this process. */
struct http_handler kube_serve_handler(struct kube_serve *serve);
/* The callback for http_server_vouch. It tells from a request's head whether the client has
 * credentials that this server recognizes. */
bool kube_serve_vouches(void *serve, const struct http_exchange *exchange, struct slice fields);
/* Checks `config` for the errors that kube_serve_create would report, without a store and without
 * writing a file. It frees nothing, so the process has to end without running the loop. */
MUST_CHECK enum err kube_serve_check(const struct kube_serve_config *config, struct err_ctx *ec);
/* Returns the authentication component, so that the program can call kube_authn_await_signer. */
struct kube_authn *kube_serve_authn(struct kube_serve *serve);
/* Whether all loops have loaded their state, and the bootstrap objects exist. */
bool kube_serve_is_ready(struct kube_serve *serve);

/* These return the components that a program needs to change the encryption keys. The second
 * returns NULL if encryption is not configured. */
struct kube_storage *kube_serve_storage(struct kube_serve *serve);
struct kube_encryption *kube_serve_encryption(struct kube_serve *serve);

/* Returns the housekeeping component, so that the program can take a dead server out of the
 * endpoints with kube_housekeeping_drop_server. */
struct kube_housekeeping *kube_serve_housekeeping(struct kube_serve *serve);

/* First step of a shutdown, on the primary: fail /readyz and leave the `kubernetes` service, but go on serving. */
void kube_serve_withdraw(struct kube_serve *serve);
/* Second step of a shutdown: end the watches. Their clients resume on another server. */
void kube_serve_end_watches(struct kube_serve *serve);

#endif

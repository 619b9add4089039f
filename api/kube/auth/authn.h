/* authn.h - find the identity behind a request.
 *
 * What        Tries, in this order: the in-process exchange, an authenticating proxy, a client
 *             certificate, a bearer token (static, bootstrap, OpenID Connect, service account,
 *             webhook), anonymous access.
 *             It also issues service account tokens and publishes their keys.
 * Callers     api/kube/serve.
 * Thread      the server's loop. Functions that take a request may suspend its task.
 * Invariants  Wrong credentials give 401, even when anonymous access is on.
 */
#ifndef API_KUBE_AUTH_AUTHN_H
#define API_KUBE_AUTH_AUTHN_H

#include "api/kube/request/request.h"

/* Unset strings are NULL or "". Lists end with NULL, or are NULL. */
struct kube_authn_config {
    bool anonymous;             /* --anonymous-auth */
    bool bootstrap_tokens;      /* --enable-bootstrap-token-auth */
    const char *token_file;     /* --token-auth-file */
    const char *client_ca_file; /* --client-ca-file */

    const char *proxy_ca_file;               /* --requestheader-client-ca-file */
    const char *const *proxy_names;          /* --requestheader-allowed-names */
    const char *const *proxy_user_headers;   /* --requestheader-username-headers */
    const char *const *proxy_uid_headers;    /* --requestheader-uid-headers */
    const char *const *proxy_group_headers;  /* --requestheader-group-headers */
    const char *const *proxy_extra_prefixes; /* --requestheader-extra-headers-prefix */

    const char *const *issuers;   /* --service-account-issuer; new tokens name the first one */
    const char *const *audiences; /* --api-audiences; the issuers when unset */
    const char *const *key_files; /* --service-account-key-file */
    const char *signing_key_file; /* --service-account-signing-key-file */
    /* --service-account-signing-endpoint. It replaces `key_files` and `signing_key_file`. */
    const char *signing_endpoint;
    const char *jwks_uri;         /* --service-account-jwks-uri */
    const char *external_host;    /* --external-hostname, with or without a port */
    int64_t token_lifetime_max_s; /* --service-account-max-token-expiration; 0: no limit */
    bool extend_tokens;           /* --service-account-extend-token-expiration */
    bool lookup_legacy_tokens;    /* --service-account-lookup */
    /* Whether to reload `signing_key_file` when it changes, and also `key_files` if that is a
     * single file. */
    bool reloads_keys;

    const char *config_file; /* --authentication-config; NULL when unset */
    /* Whether --anonymous-auth was given. If so, `config_file` must not configure anonymous
     * access. */
    bool anonymous_given;
    /* The --oidc-* flags, converted to the list `jwt` of an AuthenticationConfiguration. */
    const struct val *jwt;
    const char *const *jwt_algorithms; /* --oidc-signing-algs */

    const char *webhook_file;    /* --authentication-token-webhook-config-file; NULL when unset */
    const char *webhook_version; /* "v1" or "v1beta1" */
    uint64_t webhook_ttl_ms;
};

/* Read the files. `config` is copied; its strings and lists are borrowed until destroy. */
MUST_CHECK enum err kube_authn_create(struct kube_server *server,
                                      const struct kube_authn_config *config,
                                      struct kube_authn **out, struct err_ctx *ec);
void kube_authn_destroy(struct kube_authn **authn);
/* Waits until the external token signer answers, if one is configured, or until *stopping is set.
 * Call it on the primary loop before any request is served. Returns NULL, or an error text in
 * `a`. */
MUST_CHECK const char *kube_authn_await_signer(struct kube_authn *authn, struct task *task,
                                               struct arena *a, const bool *stopping);

/* Sets r->user, or fails with 401. It removes the credentials and the authenticating proxy's
 * headers from r->headers. */
struct kube_status *kube_authenticate(struct kube_request *r);
/* Whether a request has a trusted certificate, a static token, a token that this cluster has
 * signed, or one that was valid a short while ago. It does not suspend, so it cannot tell a revoked
 * token. */
bool kube_authn_recognizes(const struct kube_server *server, const struct http_exchange *exchange,
                           const char *authorization);
/* If a file of client CAs or token keys has changed since the last call, announces that
 * (request/deps.h), so that open watches and streams are authenticated again. */
void kube_authn_announce_authorities(struct kube_server *server);
/* The SHA-256 of the key in the request's trusted client certificate; NULL without one. */
const char *kube_authn_client_key(const struct kube_request *r);
/* Authorizes the Impersonate-* headers, removes them and replaces r->user. r->target must be set.
 * Without such headers the pointer r->user.name stays the same, so a caller can compare it to
 * detect impersonation. */
struct kube_status *kube_impersonate(struct kube_request *r);

/* Handlers of GET /.well-known/openid-configuration and GET /openid/v1/jwks. */
struct kube_status *kube_openid_configuration(struct kube_request *r);
struct kube_status *kube_openid_keys(struct kube_request *r);

#endif

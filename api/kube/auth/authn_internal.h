/* authn_internal.h - the state of authentication, and its methods.
 *
 * What        What authn.c shares with the file of each method.
 * Callers     the files of api/kube/auth.
 * Thread      the server's loop. Functions that take a request may suspend its task.
 */
#ifndef API_KUBE_AUTH_AUTHN_INTERNAL_H
#define API_KUBE_AUTH_AUTHN_INTERNAL_H

#include "api/kube/auth/authn.h"
#include "api/kube/auth/reload.h"
#include "api/kube/auth/signer.h"
#include "api/kube/identity/cache.h"
#include "api/kube/jws/jws.h"
#include "api/kube/oidc/oidc.h"
#include "api/kube/request/deps.h"
#include "api/kube/webhook/hook.h"

struct account_key_file {
    struct reload reload;
    struct jws_keys *keys;
    bool signs;
    struct arena *ids; /* owned; holds the key IDs of `keys` */
};

#define AUTHN_SHARED_SLOTS 4096u

struct kube_authn {
    struct kube_authn_config config;
    struct arena *arena;         /* owned; holds what does not change after create */
    struct dict static_tokens;   /* the users of --token-auth-file; see token_file.h */
    const struct val *audiences; /* the token audiences that this server accepts */
    struct account_key_file public_file, signing_file;
    struct signer *signer; /* owned; NULL without --service-account-signing-endpoint */
    /* The keys that verify service account tokens. With an external signer, they are borrowed from
     * it. */
    struct jws_keys public_keys;
    struct jws_keys signing_keys;     /* the private keys; account_keys_signer chooses one */
    struct client_authority *clients; /* owned; NULL without --client-ca-file */
    struct client_authority *proxies; /* owned; NULL without --requestheader-client-ca-file */
    struct credential_cache tokens;   /* maps a recently checked token to its UserInfo */
    /* Maps a token to its "user", and to "deps", which holds the bytes of a struct kube_deps. */
    struct credential_cache tokens_with_deps;
    uint64_t authorities_sum; /* a checksum that changes with the client CAs and the token keys */
    /* Each slot has a caller's hash, with the mode of impersonation that last succeeded for it and
     * is tried first. All loops use the primary loop's table, which is indexed by the hash and so
     * needs no lock. */
    _Atomic uint64_t impersonators[AUTHN_SHARED_SLOTS];
    /* When any loop last refused a token, indexed by the token's hash. Cached results for that
     * token from before then are not used. All loops use the primary loop's table, without a
     * lock. */
    _Atomic uint64_t refused_ms[AUTHN_SHARED_SLOTS];
    struct reload file;          /* --authentication-config */
    const struct val *anonymous; /* the AnonymousAuthConfig in `file`; may be NULL */
    struct oidc *oidc;           /* owned; may have no issuers */
    /* The owned issuers of a changed `file`. They replace `oidc` once their new providers have
     * answered. */
    struct oidc *candidate;
    struct kube_hook *webhook; /* owned; may be NULL */
    /* To limit the rate of log lines, no invalid token is logged before this time. */
    uint64_t log_ms;
};

/* account_keys.c: the keys of service account tokens. Call account_keys_reload before each use.
 * Keep no pointer to a key while the task is suspended, because a reload may free it. */
MUST_CHECK enum err account_keys_load(struct kube_authn *authn, struct kube_server *server,
                                      struct err_ctx *ec);
void account_keys_reload(struct kube_authn *authn);
/* Returns the key that signs a new token, normally the first one. A token `for_others` is verified
 * outside this server, and RS256 is the one algorithm that all OpenID verifiers know. So it gets
 * the first RSA signing key that is published, if there is one. */
const struct jws_key *account_keys_signer(const struct kube_authn *authn, bool for_others);
void account_keys_deinit(struct kube_authn *authn);

/* Set `file`, `anonymous`, `oidc` and `webhook`. After a failure the caller destroys `authn`. */
MUST_CHECK enum err authn_open_outside(struct kube_authn *authn, struct kube_server *server,
                                       struct err_ctx *ec);
void authn_close_outside(struct kube_authn *authn);
bool authn_allows_anonymous(const struct kube_authn *authn, const char *path);

/* The input and result of checking one bearer token. An authentication method that does not
 * recognize the token leaves this struct unchanged. */
struct token_check {
    const char *token;
    const struct val *wanted; /* the accepted audiences; the token needs one of them */

    const struct val *user;      /* UserInfo; set when the token is valid */
    struct val *audiences;       /* the audiences in `wanted` that the token has */
    const char *error;           /* why a known token is invalid; may be NULL */
    struct kube_status *failure; /* set if the store did not answer */
};

/* Try every method, without the cache. */
void token_check_all(struct kube_request *r, struct token_check *check);
/* Try a service account token of either form. */
void token_check_account(struct kube_request *r, struct token_check *check);
/* Try a bootstrap token. */
void token_check_bootstrap(struct kube_request *r, struct token_check *check);
/* Try the OpenID providers. */
void token_check_oidc(struct kube_request *r, struct token_check *check);
/* Try the token webhook. Call it only if one is configured. */
void token_check_webhook(struct kube_request *r, struct token_check *check);
/* Sets check->audiences to those of the token's audiences, `own`, that are in check->wanted.
 * Returns false if there are none. */
bool token_match_audiences(struct arena *a, struct token_check *check, const struct val *own);
/* Read an object on which the token depends. Returns NULL when it is absent, and also sets
 * check->failure when the store fails. */
struct val *token_lookup(struct kube_request *r, struct token_check *check,
                         const struct kube_resource *resource, const char *namespace,
                         const char *name);
/* The decoded value under a key of a Secret; "" when absent. */
const char *token_secret_value(struct arena *a, const struct val *secret, const char *key);
/* Compares two secrets in a time that does not depend on their content. */
bool token_equal(const char *x, const char *y);

/* kube_review_prepare and kube_review_answer (review.h) for a TokenRequest. */
struct kube_status *token_request_prepare(struct kube_request *r, struct val *request);
struct kube_status *token_request_answer(struct kube_request *r, struct val *request);

#endif

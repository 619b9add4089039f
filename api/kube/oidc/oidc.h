/* oidc.h - tokens of OpenID providers and of other issuers of JWTs.
 *
 * What        The `jwt` list of an AuthenticationConfiguration, with the keys of each issuer.
 * Callers     api/kube/auth.
 * Thread      the server's loop.
 * Lifetime    If the configuration is replaced while a token's check waits, that check keeps the
 *             rules with which it began.
 */
#ifndef API_KUBE_OIDC_OIDC_H
#define API_KUBE_OIDC_OIDC_H

#include "api/kube/request/request.h"

struct oidc;

struct oidc_config {
    const struct val *jwt; /* the normalized list of issuers, which is copied; may be NULL */
    /* The accepted signature algorithms, borrowed until oidc_close. NULL accepts all that jws.h
     * knows. */
    const char *const *algorithms;
    const char *const *taken; /* the issuers of service account tokens */
    /* Earlier configurations, each of which may be NULL. Their fetched keys are reused for issuers
     * that have not changed. */
    const struct oidc *previous[2];
};

/* Compiles the issuers and starts to fetch their keys, without waiting for any provider. Errors:
 * ERR_INVALID. */
MUST_CHECK enum err oidc_open(struct kube_server *server, const struct oidc_config *config,
                              struct oidc **out, struct err_ctx *ec);
void oidc_close(struct oidc **oidc);
/* OK once each provider that `current` lacks has given its keys.
 * Errors: ERR_BUSY, one has not answered yet; ERR_IO, with the reason why one has failed. */
MUST_CHECK enum err oidc_check_new(const struct oidc *oidc, const struct oidc *current,
                                   struct err_ctx *ec);
/* Remove the metrics of the issuers that none of `kept` has. Accepts NULL for each. */
void oidc_unset_metrics(const struct oidc *oidc, const struct oidc *const *kept, size_t n_kept);

/* The UserInfo of a valid token, else NULL. *error is set if the token is of one of the issuers.
 * It may suspend the request's task. */
struct val *oidc_authenticate(struct oidc *oidc, struct kube_request *r, const char *token,
                              const char **error);

#endif

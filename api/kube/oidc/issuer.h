/* issuer.h - the rules for the tokens of one issuer: a JWTAuthenticator.
 *
 * What        issuer.c checks and compiles them; claims.c applies them. Nothing here does I/O.
 * Callers     oidc.c.
 * Thread      any; an issuer is read only.
 */
#ifndef API_KUBE_OIDC_ISSUER_H
#define API_KUBE_OIDC_ISSUER_H

#include "api/kube/cel/cel.h"

#define OIDC_ISSUERS_MAX 64u
#define OIDC_EARLY_S 60 /* a token is accepted up to so many seconds before its `nbf` claim */

struct oidc_rule {
    const struct oidc_rule *next;
    const struct val *entry; /* a claim validation rule, user validation rule or ExtraMapping */
    const struct cel_program *program; /* NULL if the rule only requires a claim's value */
};

struct oidc_issuer {
    const struct val *config;
    const struct cel_program *username, *groups, *uid; /* each NULL without an expression */
    const struct oidc_rule *claim_rules, *extras, *user_rules;
    const struct cel_type *user_type;
};

/* Compile a normalized list of JWTAuthenticator, which is borrowed, into an array of its length.
 * `taken` has the issuers of service account tokens. Returns NULL, or the first error. */
MUST_CHECK const char *oidc_compile(struct arena *a, const struct val *list,
                                    const char *const *taken, struct oidc_issuer **out);

/* These return NULL, or why the token is refused. */

/* Checks the token's audience and its times of validity. */
MUST_CHECK const char *oidc_check_validity(struct arena *a, const struct oidc_issuer *issuer,
                                           const struct val *claims, int64_t now_s);
/* Returns the token's expiry as Unix time. The claims must have passed oidc_check_validity. */
int64_t oidc_expiry_s(struct arena *a, const struct val *claims);
/* Map verified claims to a UserInfo in the run's arena, and apply the validation rules. */
MUST_CHECK const char *oidc_user_of(struct cel_run *run, const struct oidc_issuer *issuer,
                                    const struct val *claims, struct val **user);

#endif

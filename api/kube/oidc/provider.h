/* provider.h - the public keys of an OpenID provider.
 *
 * What        Fetches its discovery document and then its key set, in the background. The keys of
 *             the last success stay in use while the provider is away.
 * Callers     oidc.c.
 * Thread      the server's loop.
 * Invariants  Only a token that no known key has signed waits for the provider.
 */
#ifndef API_KUBE_OIDC_PROVIDER_H
#define API_KUBE_OIDC_PROVIDER_H

#include "api/kube/jws/jws.h"
#include "api/kube/request/server.h"

/* After a success, the keys are fetched again this much later, so that a withdrawn key stops being
 * accepted. */
#define OIDC_REFRESH_MS 600000u
#define OIDC_RETRY_MS 10000u /* the pause after a failed fetch */
#define OIDC_PAUSE_MS 1000u  /* the shortest time between the starts of two fetches */
#define OIDC_FETCH_MS 30000u /* the time limit for fetching one document */
#define OIDC_DOCUMENT_BYTES_MAX ((size_t)1 << 20)
#define OIDC_REDIRECTS_MAX 10u
/* A token that no known key has signed waits so long for new keys, and is then refused. */
#define OIDC_WAIT_MS 10000u
/* The most tokens that wait for new keys. Further ones are refused at once. */
#define OIDC_WAITERS_MAX 256u

struct oidc_provider;

/* `issuer` is the Issuer of a JWTAuthenticator, and is copied. Errors: ERR_INVALID if its
 * certificateAuthority holds no certificate. */
MUST_CHECK enum err oidc_provider_open(struct kube_server *server, const struct val *issuer,
                                       struct oidc_provider **out, struct err_ctx *ec);
/* Returns a new reference to `provider` if the Issuer `issuer` would fetch the same keys. Otherwise
 * returns NULL. */
struct oidc_provider *oidc_provider_share(struct oidc_provider *provider, const struct val *issuer);
void oidc_provider_unref(struct oidc_provider **provider);

/* OK once keys have come. Errors: ERR_BUSY during the first try; ERR_IO after a failed one. */
MUST_CHECK enum err oidc_provider_check(const struct oidc_provider *provider, struct err_ctx *ec);
void oidc_provider_unset_metrics(const struct oidc_provider *provider);

/* Returns NULL if one of its keys has signed the token, else a constant reason. It may suspend. */
MUST_CHECK const char *oidc_provider_verify(struct oidc_provider *provider, struct task *task,
                                            const struct jws *token);

#endif

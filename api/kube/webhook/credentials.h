/* credentials.h - what the API server presents to admission webhooks.
 *
 * What        The users of a kubeConfigFile, each named after the webhooks that it is for. A call
 *             takes the first user that exists among these names: "HOST:PORT", wildcards such as
 *             "*.svc:PORT", the same without ":443", and "*".
 * Callers     webhook.c.
 * Thread      the server's loop.
 * Invariants  The file is read again from time to time. One that is unusable by then changes nothing.
 */
#ifndef API_KUBE_WEBHOOK_CREDENTIALS_H
#define API_KUBE_WEBHOOK_CREDENTIALS_H

#include "api/kube/request/server.h"
#include "api/kube/webhook/clients.h"

struct kube_credentials; /* opaque */

struct kube_credential {
    const char *header; /* the Authorization header line, or "" if there is none */
    struct kube_clients clients;
};

/* Errors name the file. */
MUST_CHECK enum err kube_credentials_open(struct kube_server *server, const char *path,
                                          struct kube_credentials **out, struct err_ctx *ec);
void kube_credentials_close(struct kube_credentials **credentials);
/* Returns the credential for a webhook at `url`, which must be valid. Returns NULL if no user fits,
 * or if `credentials` is NULL. The result is valid until the next call. */
struct kube_credential *kube_credentials_find(struct kube_credentials *credentials, struct arena *a,
                                              const char *url);

#endif

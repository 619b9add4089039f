/* credentials.h - what the API server presents to admission webhooks.
 *
 * What        The users of a kubeConfigFile. A call takes the first of "HOST:PORT", the wildcards
 *             such as "*.svc:PORT", the same without ":443", and "*".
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
    const char *header; /* "" or the line with Authorization */
    struct kube_clients clients;
};

/* Errors name the file. */
MUST_CHECK enum err kube_credentials_open(struct kube_server *server, const char *path,
                                          struct kube_credentials **out, struct err_ctx *ec);
void kube_credentials_close(struct kube_credentials **credentials);
/* For a valid URL. NULL when no user fits, and for NULL. Borrowed until the next call. */
struct kube_credential *kube_credentials_find(struct kube_credentials *credentials, struct arena *a,
                                              const char *url);

#endif

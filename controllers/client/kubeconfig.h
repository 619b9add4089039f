/* kubeconfig.h - the server and the credentials of a kubeconfig's current context.
 *
 * What        Certificates and tokens, inline or as files. Credential plugins, proxies and
 *             impersonation are refused.
 * Callers     tools/pintle-kube.
 * Thread      any.
 */
#ifndef CONTROLLERS_CLIENT_KUBECONFIG_H
#define CONTROLLERS_CLIENT_KUBECONFIG_H

#include "api/fetch/fetch.h"
#include "api/kube/object/val.h"

struct kubeconfig {
    const char *server;             /* a URL without a final slash */
    const char *token, *token_file; /* may be NULL */
    struct fetch_config tls;
};

/* `server` replaces the file's, unless it is NULL. With neither a path nor a server, the service
 * account of the pod that this program runs in is used. The result lives in the arena. */
MUST_CHECK enum err kubeconfig_load(struct arena *a, const char *path, const char *server,
                                    struct kubeconfig *out, struct err_ctx *ec);

#endif

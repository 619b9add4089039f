/* kubeconfig.h - the server and the credentials of a kubeconfig's current context.
 *
 * What        Certificates and tokens, inline, as files or from a credential plugin; passwords,
 *             impersonation and HTTP proxies. `auth-provider` is refused.
 * Callers     controllers/client, api/kube/webhook, tools/pintle-kube.
 * Thread      any.
 */
#ifndef API_KUBE_KUBECONFIG_KUBECONFIG_H
#define API_KUBE_KUBECONFIG_KUBECONFIG_H

#include "api/fetch/fetch.h"
#include "api/kube/object/val.h"

struct kubeconfig {
    const char *server;             /* a URL without a final slash */
    const char *token, *token_file; /* may be NULL */
    /* HTTP header lines for a password and for impersonation, or NULL if there are none. */
    const char *headers;
    const char *proxy_url;           /* may be NULL */
    const struct fetch_proxy *proxy; /* the parsed form of `proxy_url` */
    struct fetch_config tls;
    const struct val *plugin; /* an ExecConfig; NULL if there are other credentials */
    /* The cluster's extension that is passed to the credential plugin. It may be NULL. */
    const struct val *plugin_settings;
};

/* `server` replaces the file's, unless it is NULL. With neither a path nor a server, the service
 * account of the pod that this program runs in is used. The result lives in the arena. */
MUST_CHECK enum err kubeconfig_load(struct arena *a, const char *path, const char *server,
                                    struct kubeconfig *out, struct err_ctx *ec);
/* Creates an HTTP client that presents the kubeconfig's certificate, or the credentials that its
 * plugin gives. The caller adds the file's token, headers and proxy to each request. `config` is
 * copied. */
MUST_CHECK enum err kubeconfig_connect(struct loop *loop, const struct kubeconfig *config,
                                       struct fetch_client **out, struct err_ctx *ec);

struct kubeconfig_content {
    const char *name; /* the name of both the context and the cluster */
    const char *server, *user;
    const char *namespace, *proxy_url; /* may be NULL */
    struct fetch_config tls;
    const char
        *credentials_file; /* with certificate and key, in place of those of `tls`; may be NULL */
};

const char *kubeconfig_text(struct arena *a, const struct kubeconfig_content *content);

#endif

/* connect.h - subresources that lead to a kubelet, a pod or a service.
 *
 * What        pods/log, exec, attach and portforward; the proxy of pods, services and nodes.
 * Callers     api/kube/serve.
 * Thread      the server's loop.
 * Invariants  An open stream keeps its request alive, but occupies no task. It ends when the HTTP
 *             server drains.
 */
#ifndef API_KUBE_CONNECT_CONNECT_H
#define API_KUBE_CONNECT_CONNECT_H

#include "api/kube/request/request.h"

/* Upstream's --kubelet-* flags. Borrowed until destroy; NULL, "" and 0 give the defaults. */
struct kube_connect_config {
    /* --kubelet-certificate-authority. Without it, kubelets are not verified. */
    const char *ca_file;
    const char *cert_file, *key_file; /* --kubelet-client-certificate, --kubelet-client-key */
    const char *const *address_types; /* --kubelet-preferred-address-types */
    uint16_t port;                    /* the kubelet's port, if its Node reports none */
};

/* Errors: a file cannot be read or used. */
MUST_CHECK enum err kube_connect_create(struct kube_server *server,
                                        const struct kube_connect_config *config,
                                        struct kube_connect **out, struct err_ctx *ec);
void kube_connect_destroy(struct kube_connect **connect);

/* The handler of all these subresources. The caller has checked the method. */
struct kube_status *kube_connect_handle(struct kube_request *r);
/* Checks that the user also has the verb `create` for exec, attach or portforward. A WebSocket
 * begins with GET, but the right to read must not be enough to run commands. Other requests
 * pass. */
struct kube_status *kube_connect_authorize(struct kube_request *r);

#endif

/* forward.h - pass a request on to another server, as a reverse proxy.
 *
 * What        Method, headers and body go there, and the answer is streamed back. A switch of
 *             protocols makes a tunnel.
 * Callers     api/kube/connect, api/kube/aggregate.
 * Thread      the server's loop. Nothing here suspends.
 * Invariants  The client's credentials and identity headers are never passed on. The client gets
 *             raw access to the connection only after the server has answered 101.
 */
#ifndef API_KUBE_CONNECT_FORWARD_H
#define API_KUBE_CONNECT_FORWARD_H

#include "api/fetch/fetch.h"
#include "api/kube/connect/rewrite.h"
#include "api/kube/request/request.h"

/* Where and how to forward a request. Its strings must live as long as the request. */
struct kube_forward {
    struct fetch_client *client;
    /* The outgoing call. Its method and body are taken from the client's request, and its `headers`
     * are added to the client's. */
    struct fetch_request call;
    /* How links and redirects in the answer are rewritten. Without a prefix they stay as they
     * are. */
    struct rewrite_rule rewrite;
    /* If set, Accept-Encoding is not passed on, because the links in a compressed answer could not
     * be rewritten. */
    bool uncompressed;
    bool refuse_redirects;
    /* Set for exec and attach, so that the client notices a session that breaks off. See
     * status_guard.h. */
    bool guards_status;
};

/* Forwards the request and streams the answer back. A handler calls it last, and returns its
 * result. */
struct kube_status *kube_forward(struct kube_request *r, const struct kube_forward *to);

#endif

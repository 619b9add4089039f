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

/* Strings live as long as the request. */
struct kube_forward {
    struct fetch_client *client;
    struct fetch_request call;   /* without method and body; `headers` are added to the client's */
    struct rewrite_rule rewrite; /* for links and redirects; without a prefix nothing changes */
    bool uncompressed;           /* do not pass Accept-Encoding on: links could not be rewritten */
    bool refuse_redirects;
    bool guards_status; /* of a container's command; see status_guard.h */
};

/* A handler's last step. */
struct kube_status *kube_forward(struct kube_request *r, const struct kube_forward *to);

#endif

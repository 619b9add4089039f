/* kubelet.h - the server's own calls of a kubelet.
 *
 * What        They use the addresses and certificates that logs and exec use.
 * Callers     api/kube/usage.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_CONNECT_KUBELET_H
#define API_KUBE_CONNECT_KUBELET_H

#include "api/fetch/fetch.h"
#include "api/kube/request/request.h"

/* Set the URL and the proxy of a call of `path` at a Node's kubelet. The client is borrowed until
 * the next suspension. Fails with 500 for a Node without a usable address. */
struct kube_status *kube_kubelet_route(struct kube_request *r, const struct val *node,
                                       const char *path, struct fetch_request *call,
                                       struct fetch_client **client);

#endif

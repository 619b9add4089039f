/* kubelet.h - the server's own calls of a kubelet.
 *
 * What        They use the addresses and certificates that logs and exec use.
 * Callers     api/kube/usage.
 * Thread      the server's loop, in the request's task.
 */
#ifndef API_KUBE_CONNECT_KUBELET_H
#define API_KUBE_CONNECT_KUBELET_H

#include "api/fetch/fetch.h"
#include "api/kube/request/request.h"

/* Suspend until the kubelet of the Node has answered. call.url is a path with its query. */
struct fetch_result kube_kubelet_call(struct kube_request *r, const struct val *node,
                                      struct fetch_request call);

#endif

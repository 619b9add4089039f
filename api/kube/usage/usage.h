/* usage.h - the API group metrics.k8s.io, served from the kubelets' statistics.
 *
 * What        NodeMetrics and PodMetrics. A kubelet is asked only when a request needs its node.
 *             The group is in the registry unless an APIService gives it to another server.
 * Callers     api/kube/serve.
 * Thread      each loop has the component; the collector is the primary's.
 */
#ifndef API_KUBE_USAGE_USAGE_H
#define API_KUBE_USAGE_USAGE_H

#include "api/kube/request/request.h"

struct kube_usage; /* opaque */

/* `primary` is the component of the primary loop, or NULL on that loop. */
struct kube_usage *kube_usage_create(struct kube_server *server, const struct kube_usage *primary);
/* Call it after every task has returned. Accepts NULL. */
void kube_usage_destroy(struct kube_usage **usage);

bool kube_usage_serves(const struct kube_resource *resource);
/* Handles get and list for a resource for which kube_usage_serves is true. */
struct kube_status *kube_usage_handle(struct kube_usage *usage, struct kube_request *r);

#endif

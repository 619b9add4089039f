/* target.h - what a request's method and path ask for.
 *
 * What        Splits /apis/GROUP/VERSION/namespaces/NAMESPACE/PLURAL/NAME/SUBRESOURCE/REST and its
 *             shorter forms, and derives the verb.
 * Callers     chain.c.
 * Thread      the arena's owner.
 * Invariants  Authorization and dispatch both use this one result, so they cannot disagree.
 */
#ifndef API_KUBE_SERVE_TARGET_H
#define API_KUBE_SERVE_TARGET_H

#include "api/kube/request/request.h"

/* Set r->target, r->name, r->namespace and r->rest from r->method, r->path and r->query. */
void kube_target_parse(struct kube_request *r);
/* Whether the request is a watch, a log, a tunnel or a proxied request. These have no deadline. */
bool kube_target_is_long_running(const struct kube_target *target);
/* Whether the request is passed on to a kubelet, a pod or a service. */
bool kube_target_is_connect(const struct kube_target *target);

#endif

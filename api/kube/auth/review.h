/* review.h - kinds that are answered and never stored.
 *
 * What        TokenReview, SelfSubjectReview, the access and rules reviews, and the TokenRequest
 *             behind serviceaccounts/token. These functions validate the object and fill in its
 *             status.
 * Callers     kube_review_create in api/kube/admit/admit.h, which adds decoding and admission.
 * Thread      the server's loop. These functions may suspend the request's task.
 */
#ifndef API_KUBE_AUTH_REVIEW_H
#define API_KUBE_AUTH_REVIEW_H

#include "api/kube/request/request.h"

/* Is the request for one of these kinds? */
bool kube_is_review(const struct kube_request *r);
/* Complete and validate the object that the client sent. */
struct kube_status *kube_review_prepare(struct kube_request *r, struct val *object);
/* Turn a prepared object into the answer. */
struct kube_status *kube_review_answer(struct kube_request *r, struct val *object);
/* A kubelet cannot tell that a credential was revoked. So when a node sends a review about a user,
 * that user also has to pass `verify`. This is the function kube_filters.verify, and it gets a
 * request without an HTTP exchange. It may be NULL. */
void kube_review_verify_with(struct kube_authz *authz,
                             struct kube_status *(*verify)(void *arg, struct kube_request *r),
                             void *arg);

#endif

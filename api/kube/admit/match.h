/* match.h - whether a webhook or a policy applies to a request.
 *
 * What        Rules, namespaceSelector, objectSelector and matchPolicy of admissionregistration/v1.
 * Callers     admission webhooks and policies.
 * Thread      the server's loop. admit_match may suspend the task, so its criteria must not point
 *             into a view (storage/view.h), whose objects can be freed meanwhile.
 */
#ifndef API_KUBE_ADMIT_MATCH_H
#define API_KUBE_ADMIT_MATCH_H

#include "api/kube/admit/admit.h"

struct kube_view;

struct admit_criteria {
    const struct val *rules;    /* list of RuleWithOperations; they may have resourceNames */
    const struct val *excluded; /* excludeResourceRules, in the form of `rules`; may be NULL */
    bool any_resource;          /* every resource matches, and `rules` is ignored */
    const struct val *namespace_selector, *object_selector; /* NULL selects everything */
    bool equivalent; /* matchPolicy is Equivalent, not Exact */
};

/* Whether the request is for a webhook configuration, a policy or a binding. Only webhooks from
 * manifests see these, so that a mistake in the others can always be repaired. */
bool admit_is_exempt(const struct kube_admission *ad);
/* Whether the request is for a review, such as a TokenReview, on which authentication or
 * authorization depends. */
bool admit_is_review(const struct kube_admission *ad);

/* Waits until a view of webhook configurations, policies or bindings is loaded. It also fails if
 * one of these objects cannot be read, because that object might have refused the request. Exempt
 * requests, reviews and the server's own writes pass even so, so that the server can start and be
 * repaired. */
struct kube_status *admit_await_rules(const struct kube_admission *ad, struct kube_view *view);

/* *out is the version of the request's resource that the criteria ask for, or NULL when they do
 * not apply. It is valid until the next suspension. Fails when the namespace cannot be read. */
struct kube_status *admit_match(struct kube_admission *ad, const struct admit_criteria *criteria,
                                const struct kube_resource **out);

/* "CREATE", "UPDATE", "DELETE" or "CONNECT". */
const char *admit_operation_name(enum admit_operation operation);

#endif

/* authz_internal.h - the state of authorization.
 *
 * What        The authorizers in their order and the indexes behind them.
 * Callers     the files of api/kube/auth.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_AUTH_AUTHZ_INTERNAL_H
#define API_KUBE_AUTH_AUTHZ_INTERNAL_H

#include "api/kube/auth/authorizers.h"
#include "api/kube/auth/node_graph.h"
#include "api/kube/auth/rbac.h"
#include "api/kube/auth/reload.h"

struct kube_authz {
    struct authorizers *authorizers; /* ref */
    struct reload file;              /* --authorization-config */
    /* Set on the primary loop, which owns `rbac` and `graph`. The other loops borrow them. */
    bool is_primary;
    /* The RBAC index exists even without the RBAC mode, because the escalation check needs it. */
    struct rbac *rbac;
    struct node_graph *graph;
    /* Checks that a user's credential is not revoked. See kube_review_verify_with. */
    struct kube_status *(*verify)(void *arg, struct kube_request *r);
    void *verify_arg;
};

/* Upstream's 403 for `access`. `reason` may be "". */
struct kube_status *authz_refusal(struct arena *a, const struct kube_access *access,
                                  const char *reason);
/* Returns the access that the request needs: its own user, target and selectors. */
struct kube_access authz_access_of(const struct kube_request *r);
/* Asks the Node authorizer. No string in `access` may be NULL. */
struct kube_decision authz_decide_node(struct kube_request *r, const struct kube_access *access);

/* Validate an access review of any of the three kinds. */
struct kube_status *access_review_prepare(struct kube_request *r, struct val *review);
/* Fill in the status of an access review. */
struct kube_status *access_review_answer(struct kube_request *r, struct val *review);
/* Fill in the status of a SelfSubjectRulesReview. */
struct kube_status *rules_review_answer(struct kube_request *r, struct val *review);

#endif

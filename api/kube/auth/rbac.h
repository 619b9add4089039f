/* rbac.h - roles and bindings, indexed by subject.
 *
 * What        A decision looks only at the bindings that name the user or one of its groups.
 * Callers     authz.c, escalation.c and access_review.c.
 * Thread      the primary loop creates it, and all loops ask it. Only rbac_await suspends; call
 *             it before the functions below it.
 */
#ifndef API_KUBE_AUTH_RBAC_H
#define API_KUBE_AUTH_RBAC_H

#include "api/kube/auth/authz.h"

#define RBAC_GROUP "rbac.authorization.k8s.io"

struct rbac; /* opaque */

/* Starts to watch Roles, ClusterRoles, RoleBindings and ClusterRoleBindings. */
struct rbac *rbac_create(struct kube_server *server);
void rbac_destroy(struct rbac **rbac);
/* Waits until the roles and bindings are first loaded, or fails with 503. */
struct kube_status *rbac_await(struct rbac *rbac, struct kube_request *r);

/* Decides by RBAC. No string in `access` may be NULL. The binding and role that allow the access
 * are recorded in r->deps, so that a long request is checked again when they change. */
struct kube_decision rbac_decide(const struct rbac *rbac, struct kube_request *r,
                                 const struct kube_access *access);
/* Copies of all rules of a user in a namespace ("": cluster-wide only).
 * A message for each missing role is appended to the list `errors`. */
struct val *rbac_rules_of(const struct rbac *rbac, struct arena *a, const struct kube_user *user,
                          const char *namespace, struct val *errors);

#endif

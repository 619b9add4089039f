/* escalation.c - users grant only the rights that they hold.
 *
 * The verbs `escalate` on a role and `bind` on the role of a binding lift this rule.
 */
#include "api/kube/auth/authz_internal.h"
#include "api/kube/auth/lookup.h"
#include "api/kube/auth/rbac_rule.h"
#include "api/kube/identity/identity.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/words.h"

static struct val *without_collector_fields(struct arena *a, const struct val *object)
{
    static const char *const paths[] = {"metadata.ownerReferences", "metadata.finalizers",
                                        "metadata.managedFields", "metadata.selfLink"};
    struct val *copy = val_clone(a, object);
    for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
        val_unset(copy, paths[i]);
    }
    return copy;
}

static struct kube_status *require_held(struct kube_request *r, const struct val *object,
                                        const struct val *wanted)
{
    struct arena *a = r->arena;
    struct rbac *rbac = r->server->authz->rbac;
    struct kube_status *failure = rbac_await(rbac, r);
    if (failure != NULL) {
        return failure;
    }
    struct val *errors = val_new_list(a);
    const char *missing =
        rbac_rules_missing(a, rbac_rules_of(rbac, a, &r->user, r->namespace, errors), wanted);
    if (*missing == '\0') {
        return NULL;
    }
    return kube_forbidden(
        a, RBAC_GROUP, r->target.plural, meta_name(object),
        "user %s (groups=%s) is attempting to grant RBAC permissions not currently held:\n%s%s",
        str_quote(a, r->user.name), words_quoted(a, r->user.groups), missing,
        errors->len == 0 ? ""
                         : str_printf(a, "; resolution errors: [%s]", words_aggregate(a, errors)));
}

static struct kube_status *check_role(struct kube_request *r, const struct val *role,
                                      const struct val *old)
{
    struct kube_target escalate = r->target;
    escalate.verb = "escalate";
    escalate.version = "*";
    if (kube_authz_allows(r, escalate)) {
        return NULL;
    }
    struct kube_status *failure = require_held(r, role, val_at(role, "rules"));
    const char *selectors = "aggregationRule.clusterRoleSelectors";
    if (failure != NULL || val_count(role, selectors) + val_count(old, selectors) == 0) {
        return failure;
    }
    /* A selector can gather any rule. */
    if (require_held(r, role, rbac_rules_everything(r->arena)) == NULL) {
        return NULL;
    }
    return kube_forbidden(r->arena, RBAC_GROUP, r->target.plural, meta_name(role),
                          "must have cluster-admin privileges to use the aggregationRule");
}

static struct kube_status *check_binding(struct kube_request *r, const struct val *binding)
{
    const char *kind = val_str(binding, "roleRef.kind");
    if (!str_in(kind, STRINGS("Role", "ClusterRole"))) {
        return kube_fail(r->arena, 500, "", "unsupported role reference kind: %s",
                         str_quote(r->arena, kind));
    }
    const struct kube_resource *roles =
        str_eq(kind, "Role") ? KUBE_RESOURCE(roles) : KUBE_RESOURCE(clusterroles);
    struct kube_target bind = {.verb = "bind",
                               .group = val_str(binding, "roleRef.apiGroup"),
                               .plural = roles->plural,
                               .namespace = r->namespace,
                               .name = val_str(binding, "roleRef.name")};
    if (kube_authz_allows(r, bind)) {
        return NULL;
    }
    struct val *role = NULL;
    struct kube_status *failure = kube_lookup(r, roles, r->namespace, bind.name, &role);
    if (kube_status_is(failure, "NotFound")) {
        return kube_not_found(r->arena, RBAC_GROUP, r->target.plural, bind.name); /* as upstream */
    }
    return failure != NULL ? failure : require_held(r, binding, val_at(role, "rules"));
}

struct kube_status *kube_check_escalation(struct kube_request *r, const struct val *object,
                                          const struct val *old)
{
    if (val_contains(r->user.groups, KUBE_MASTERS) || !str_eq(r->target.group, RBAC_GROUP)) {
        return NULL;
    }
    /* The garbage collector edits owners and finalizers of roles whose rights it lacks. */
    if (old != NULL && val_equivalent(without_collector_fields(r->arena, object),
                                      without_collector_fields(r->arena, old))) {
        return NULL;
    }
    return str_ends(r->target.plural, "bindings") ? check_binding(r, object)
                                                  : check_role(r, object, old);
}

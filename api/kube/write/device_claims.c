/* device_claims.c - the rights that parts of a ResourceClaim need beyond the write itself.
 *
 * Admin access to devices needs a label on the namespace. Allocating or reserving a claim needs
 * the subresource `binding`, and reporting on a driver's devices the subresource `driver`.
 */
#include "api/kube/auth/authz.h"
#include "api/kube/object/json.h"
#include "api/kube/rules/check.h"
#include "api/kube/write/write_internal.h"

#define ADMIN_LABEL "resource.kubernetes.io/admin-access"
#define NODE_NAME_EXTRA "authentication.kubernetes.io/node-name"

/* `flag` is the path of the adminAccess field in each element of `list`. */
static void check_admin_access(struct write *w, const struct check *list, const char *flag)
{
    VAL_EACH (granted, list->old) {
        if (val_bool(granted, flag)) {
            return;
        }
    }
    CHECK_EACH (element, list, "") {
        if (!val_bool(element->v, flag)) {
            continue;
        }
        struct val *namespace = NULL;
        const struct kube_status *failure =
            storage_get_tree(STORAGE_CALL(w->request), KUBE_RESOURCE(namespaces), "",
                             w->request->namespace, &namespace);
        if (failure != NULL) {
            cause_add(element, "adminAccess", CAUSE_INTERNAL, NULL, failure->message);
        } else if (!val_str_is(val_get(val_at(namespace, "metadata.labels"), ADMIN_LABEL), "",
                               "true")) {
            cause_forbidden(element, "adminAccess",
                            "admin access to devices requires the `" ADMIN_LABEL
                            ": true` label on the containing namespace");
        }
        return;
    }
}

static void check_binding_right(struct kube_request *r, const struct check *status)
{
    if (!check_changed(status, "allocation") && !check_changed(status, "reservedFor")) {
        return;
    }
    struct kube_access access = {.user = &r->user, .target = r->target};
    access.target.subresource = "binding";
    access.target.namespace = access.target.name = "";
    const struct kube_status *refusal = kube_authz_require(r, &access);
    if (refusal != NULL) {
        cause_forbidden(status, "allocation",
                        "changing status.allocation or status.reservedFor requires "
                        "resource=\"resourceclaims/binding\", verb=\"%s\" permission: %s",
                        r->target.verb, refusal->message);
    }
}

static const struct val *only_element(const struct val *list)
{
    return val_count(list, "") == 1 ? val_first(list) : NULL;
}

/* Whether the user is a service account on the one node that the allocation selects. */
static bool runs_on_allocated_node(const struct kube_user *user, const struct val *status)
{
    const struct val *term =
        only_element(val_at(status, "allocation.nodeSelector.nodeSelectorTerms"));
    const struct val *match = only_element(val_get(term, "matchFields"));
    const struct val *node = only_element(val_get(match, "values"));
    return node != NULL && val_count(term, "matchExpressions") == 0 &&
           val_str_is(match, "key", "metadata.name") && val_str_is(match, "operator", "In") &&
           str_starts(user->name, "system:serviceaccount:") &&
           val_equal(node, only_element(val_get(user->extra, NODE_NAME_EXTRA)));
}

static void check_driver_right(struct kube_request *r, const struct check *status,
                               const char *driver)
{
    struct kube_access access = {.user = &r->user, .target = r->target};
    const char *verbs = str_printf(r->arena, "arbitrary-node:%s", r->target.verb);
    access.target.subresource = "driver";
    access.target.name = driver;
    access.target.verb = verbs;
    const struct kube_status *refusal = kube_authz_require(r, &access);
    if (refusal != NULL && runs_on_allocated_node(&r->user, status->v)) {
        access.target.verb = str_printf(r->arena, "associated-node:%s", r->target.verb);
        verbs = str_printf(r->arena, "%s %s", access.target.verb, verbs);
        refusal = kube_authz_require(r, &access);
    }
    if (refusal != NULL) {
        cause_forbidden(status, "devices",
                        "changing status.devices requires resource=\"resourceclaims/driver\", "
                        "verb=\"[%s]\" permission: %s",
                        verbs, refusal->message);
    }
}

/* Add the drivers of the devices in `status` that `other` lacks or describes differently. */
static void add_changed_drivers(struct dict *drivers, const struct val *status,
                                const struct val *other)
{
    struct arena *a = drivers->arena;
    const struct kube_type *type = KUBE_TYPE(resource_v1_AllocatedDeviceStatus);
    struct dict same = {.arena = a};
    VAL_EACH (device, val_get(other, "devices")) {
        dict_add(&same, kube_json_encode(a, device, type));
    }
    VAL_EACH (device, val_get(status, "devices")) {
        if (dict_get(&same, kube_json_encode(a, device, type)) == NULL) {
            dict_put(drivers, val_slice(device, "driver"), device);
        }
    }
}

void write_check_device_claim(struct write *w, struct kube_change *change)
{
    struct check root = check_root(change);
    if (w->resource == KUBE_RESOURCE(resourceclaimtemplates)) {
        check_admin_access(w,
                           CHECK_AS(&root, "spec.spec.devices.requests", "spec.devices.requests"),
                           "exactly.adminAccess");
    }
    if (w->resource != KUBE_RESOURCE(resourceclaims)) {
        return;
    }
    const struct check *status = CHECK_AT(&root, "status");
    check_admin_access(w, CHECK_AT(&root, "spec.devices.requests"), "exactly.adminAccess");
    check_admin_access(w, CHECK_AT(status, "allocation.devices.results"), "adminAccess");
    if (w->trusted) {
        return;
    }
    check_binding_right(w->request, status);
    struct dict drivers = {.arena = w->arena};
    if (val_has(status->v, "allocation")) {
        add_changed_drivers(&drivers, status->v, status->old);
        add_changed_drivers(&drivers, status->old, status->v);
    }
    DICT_EACH (entry, &drivers) {
        if (!kube_causes_full(&change->causes)) {
            check_driver_right(w->request, status, val_str(entry->value, "driver"));
        }
    }
}

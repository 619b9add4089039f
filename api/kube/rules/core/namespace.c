/* namespace.c - Namespaces, with the subresources status and finalize. */
#include "api/kube/object/meta.h"
#include "api/kube/object/words.h"
#include "api/kube/rules/core/core.h"

void core_prepare_namespace(struct kube_change *change)
{
    struct arena *a = change->arena;
    if (change->old != NULL) {
        kube_change_keep(change, "spec");
        return;
    }
    struct val *finalizers = val_ensure(a, change->object, "spec.finalizers", VAL_LIST);
    if (!val_contains(finalizers, "kubernetes")) {
        words_add(a, finalizers, "kubernetes");
    }
    /* The status has been reset, and a generated name was unknown when the label was set. */
    if (name_is_valid(NAME_DNS_LABEL, meta_name(change->object))) {
        kube_apply_defaults(a, change->resource->type, change->object);
    }
}

void core_prepare_namespace_subresource(struct kube_change *change)
{
    if (str_eq(change->subresource, "finalize")) {
        kube_change_keep(change, "status");
    }
}

static void check_finalizer(const struct check *c)
{
    check_name(c, "", NAME_QUALIFIED);
    check_finalizer_domain(c);
}

void core_validate_namespace(const struct check *c)
{
    VAL_EACH (finalizer, val_at(c->v, "spec.finalizers")) {
        check_finalizer(CHECK_VALUE(c, "spec.finalizers", finalizer));
    }
}

void core_validate_namespace_subresource(const struct check *c)
{
    bool deleted = meta_is_deleting(c->v);
    const char *phase = deleted ? "Terminating" : "Active";
    if (str_eq(c->change->subresource, "finalize")) {
        check_all(c, "spec.finalizers", check_finalizer);
    } else if (!val_str_is(c->v, "status.phase", phase)) {
        cause_invalid(CHECK_AS(c, "status.phase", "status.Phase"), "",
                      "may only be '%s' if `deletionTimestamp` is %s", phase,
                      deleted ? "not empty" : "empty");
    }
}

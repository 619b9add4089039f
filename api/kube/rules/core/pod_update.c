/* pod_update.c - what an update may change in a pod's spec.
 *
 * Each permitted change is checked and copied into the stored spec. The result has to equal the
 * new spec, so a field is immutable unless this file names it. */
#include "api/kube/object/selector.h"
#include "api/kube/rules/core/core.h"

/* Returns false when the two lists cannot be compared. */
static bool allow_images(const struct check *spec, const char *list, struct val *allowed)
{
    if (val_count(spec->v, list) != val_count(allowed, list)) {
        cause_forbidden(spec, list, "pod updates may not add or remove containers");
        return false;
    }
    struct val *stored = val_first(val_get(allowed, list));
    CHECK_EACH (container, spec, list) {
        check_required(container, "image");
        core_check_image_padding(container);
        val_carry(spec->arena, stored, container->v, "image");
        stored = stored != NULL ? stored->next : NULL;
    }
    return true;
}

static bool check_deadline(const struct check *c)
{
    check_that(c, "", c->v != NULL || c->old == NULL,
               "must not update from a positive integer to nil value");
    return check_range(c, "", 0, INT32_MAX) &&
           check_that(c, "", val_int(c->v, "") <= val_int_or(c->old, "", INT32_MAX),
                      "must be less than or equal to previous value");
}

static void check_tolerations_kept(const struct check *c)
{
    static const char *const identity[] = {"key", "operator", "value", "effect", NULL};
    struct dict present = {.arena = c->arena};
    VAL_EACH (toleration, c->v) {
        dict_add(&present, core_key_of(c->arena, toleration, identity));
    }
    VAL_EACH (toleration, c->old) {
        if (dict_get(&present, core_key_of(c->arena, toleration, identity)) == NULL) {
            cause_forbidden(c, "",
                            "existing toleration can not be modified except its tolerationSeconds");
            return;
        }
    }
    check_new_faults(c, check_tolerations);
}

static void check_no_new_gates(const struct check *c)
{
    struct dict known = dict_of_elements(c->arena, c->old, "name");
    CHECK_EACH (gate, c, "") {
        if (dict_add(&known, val_slice(gate->v, "name"))) {
            cause_forbidden(gate, "name",
                            "only deletion is allowed, but found new scheduling gate '%s'",
                            val_str(gate->v, "name"));
        }
    }
}

static bool is_narrowed(const struct check *term)
{
    size_t n_old = 0;
    bool kept = true;
    STRINGS_EACH (list, STRINGS("matchExpressions", "matchFields")) {
        n_old += val_count(term->old, *list);
        kept &= val_count(term->v, *list) >= val_count(term->old, *list);
        CHECK_EACH (requirement, term, *list) {
            kept &= requirement->old == NULL || !check_changed(requirement, "");
        }
    }
    /* An empty term matches no node, so any addition would widen it. */
    return n_old > 0 ? kept : !check_changed(term, "");
}

/* While a pod waits at a scheduling gate, its choice of nodes may shrink. */
static void allow_fewer_nodes(const struct check *spec, struct val *allowed)
{
    const struct check *selector = CHECK_AT(spec, "nodeSelector");
    const struct check *terms =
        CHECK_AT(spec, "affinity.nodeAffinity." REQUIRED_TERMS ".nodeSelectorTerms");
    check_that(selector, "", selector_map_matches(selector->old, selector->v),
               "only additions to spec.nodeSelector are allowed (no mutations or deletions)");
    if (val_first(terms->old) != NULL &&
        check_that(terms, "", val_count(terms->v, "") == terms->old->len,
                   "no additions/deletions to non-empty NodeSelectorTerms list are allowed")) {
        CHECK_EACH (term, terms, "") {
            check_that(term, "", is_narrowed(term),
                       "only additions are allowed (no mutations or deletions)");
        }
    }
    val_carry(spec->arena, allowed, spec->v, "nodeSelector");
    val_carry(spec->arena, allowed, spec->v, "affinity.nodeAffinity");
    if (val_count(allowed, "affinity") == 0 && !val_has(spec->v, "affinity")) {
        val_remove(allowed, "affinity");
    }
}

void core_check_pod_update(const struct check *pod)
{
    const struct check *spec = CHECK_AT(pod, "spec");
    core_check_pod_annotation_update(pod);
    if (val_equal(spec->v, spec->old)) {
        return;
    }
    struct val *allowed =
        spec->old != NULL ? val_clone(pod->arena, spec->old) : val_new_map(pod->arena);
    if (!allow_images(spec, "containers", allowed) ||
        !allow_images(spec, "initContainers", allowed) ||
        !check_deadline(CHECK_AT(spec, "activeDeadlineSeconds"))) {
        return;
    }
    check_tolerations_kept(CHECK_AT(spec, "tolerations"));
    check_optional(spec, "schedulingGates", check_no_new_gates);
    val_carry_all(pod->arena, allowed, spec->v,
                  STRINGS("activeDeadlineSeconds", "tolerations", "schedulingGates"));
    if (val_int(allowed, "terminationGracePeriodSeconds") < 0) {
        val_set_int(pod->arena, allowed, "terminationGracePeriodSeconds", 1);
    }
    if (val_count(spec->old, "schedulingGates") > 0) {
        allow_fewer_nodes(spec, allowed);
    }
    const char *difference = check_difference(spec, allowed, spec->v);
    if (difference != NULL) {
        cause_forbidden(spec, "",
                        "pod updates may not change fields other than "
                        "`spec.containers[*].image`,`spec.initContainers[*].image`,`spec."
                        "activeDeadlineSeconds`,`spec.tolerations` (only additions to existing "
                        "tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to "
                        "1 if it was previously negative)\n%s",
                        difference);
    }
}

void core_check_ephemeral_update(const struct check *pod)
{
    if (pod_is_mirror(pod->old)) {
        cause_forbidden(pod, "[]", "static pods do not support ephemeral containers");
        return;
    }
    core_check_pod(pod);
    const struct check *list = CHECK_AT(pod, "spec.ephemeralContainers");
    struct dict present = {.arena = pod->arena};
    VAL_EACH (container, list->v) {
        dict_put(&present, val_slice(container, "name"), container);
    }
    CHECK_EACH (stored, CHECK_VALUE(list, "", list->old), "") {
        const char *name = val_str(stored->v, "name");
        const struct val *container = dict_get(&present, slice_str(name));
        const char *difference =
            container != NULL ? check_difference(stored, stored->v, container) : "";
        if (difference != NULL) {
            cause_forbidden(list, "", "existing ephemeral containers \"%s\" may not be %s\n%s",
                            name, container != NULL ? "changed" : "removed", difference);
        }
    }
}

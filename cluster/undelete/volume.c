/* volume.c - whether a volume still has its data. See plan.h. */
#include "api/http/fields.h"
#include "api/kube/object/built_ins.h"
#include "api/kube/object/well_known.h"
#include "cluster/undelete/plan.h"

#define POLICY "spec.persistentVolumeReclaimPolicy"
#define CLAIM_UID "spec.claimRef.uid"

static bool node_lists(const struct val *node, const char *annotation, const char *word)
{
    return http_list_has(str_or(meta_annotation(node, annotation), ""), word);
}

static bool node_has_data(const struct val *node, const struct undelete_step *step)
{
    const char *directory = meta_annotation(node, LOCAL_DIRECTORY_ANNOTATION);
    if (directory == NULL || !str_starts(val_str(step->body, "spec.local.path"), directory)) {
        return false;
    }
    return node_lists(node, LOCAL_KEPT_ANNOTATION, step->name.name) ||
           (step->live != NULL &&
            !node_lists(node, LOCAL_REMOVED_ANNOTATION, meta_uid(step->live)) &&
            !node_lists(node, LOCAL_MISSING_ANNOTATION, meta_uid(step->live)));
}

/* Whether a volume's data is known to still exist. For the built-in local storage, the Node's
 * annotations tell. Another provisioner may be erasing the data at this moment. So such a volume
 * counts only if its policy is Retain, or if its deletion has failed, as when the binder finds no
 * provisioner. */
static bool has_data(struct arena *a, const struct undelete_step *step,
                     const struct undelete_view *view)
{
    const char *node = undelete_node_path(a, step->body);
    if (node != NULL) {
        return node_has_data(view->get(view->arg, node), step);
    }
    return val_str_is(step->live != NULL ? step->live : step->body, POLICY, "Retain") ||
           (val_str_is(step->live, POLICY, "Delete") &&
            val_str_is(step->live, "status.phase", "Failed"));
}

/* Judges a volume whose claim is not in the plan. Unless its policy is Retain, a volume that came
 * back without its claim would be released and erased at once. */
static void judge_alone(struct undelete_plan *plan, struct undelete_step *step,
                        const struct undelete_view *view)
{
    struct arena *a = plan->arena;
    const struct val *reference = val_at(step->body, "spec.claimRef");
    if (step->verdict != STEP_CREATE || !val_has(reference, "uid")) {
        return;
    }
    const struct undelete_name name =
        undelete_name_of(KUBE_RESOURCE(persistentvolumeclaims), val_str(reference, "namespace"),
                         val_str(reference, "name"));
    const struct val *claim = view->get(view->arg, undelete_path(a, name, NULL));
    if (!val_str_is(step->body, POLICY, "Retain") &&
        !val_str_is(reference, "uid", meta_uid(claim))) {
        undelete_decide(plan, step, STEP_BLOCKED, "it returns only with its claim: undelete %s",
                        undelete_name_text(a, name));
    } else if (val_str_is(claim, "spec.volumeName", step->name.name)) {
        step->body = undelete_bind(a, step->body, claim);
    }
}

static void give_up(struct undelete_plan *plan, struct undelete_step *step, const char *why)
{
    undelete_decide(plan, step, STEP_ERASED,
                    "%s, so %s stays Pending; delete that claim to start empty", why,
                    undelete_name_text(plan->arena, step->claim->name));
}

static void judge_with_claim(struct undelete_plan *plan, struct undelete_step *step,
                             const struct undelete_view *view)
{
    struct arena *a = plan->arena;
    struct undelete_step *claim = step->claim;
    val_set_str(a, claim->body, "spec.volumeName", step->name.name);
    if (step->verdict != STEP_CREATE) {
        return;
    }
    const struct val *live = step->live;
    if (!undelete_is_due(claim) && !undelete_is_back(claim)) {
        undelete_decide(plan, step, STEP_LEFT, "its claim does not return");
    } else if (claim->live != NULL && val_str_is(live, CLAIM_UID, meta_uid(claim->live))) {
        step->verdict = STEP_DONE;
        /* The volume is being wiped, and a claim that named it would then bind to the empty volume.
     * Give the claim a volume name that does not exist, so that it stays Pending. */
    } else if (val_str_is(live, POLICY, "Recycle")) {
        val_set_str(a, claim->body, "spec.volumeName", str_printf(a, "%s-erased", step->name.name));
        give_up(plan, step, "it is recycled");
    } else if (live != NULL && !val_has(live, "spec.claimRef")) {
        undelete_decide(plan, step, STEP_LEFT,
                        "somebody has made it available, and its claim gets what it holds now");
        if (undelete_is_due(claim) && !claim->is_accepted) {
            undelete_decide(plan, claim, STEP_UNSAFE,
                            "its volume may have been wiped: check the data, and --accept it");
        }
    } else if (live != NULL && !val_str_is(live, CLAIM_UID, meta_uid(claim->item->was.object))) {
        give_up(plan, step, "it has another claim now");
    } else if (step->body == NULL) {
        undelete_decide(plan, step, STEP_BLOCKED,
                        "it was deleted separately, so its claim stays Pending: undelete %s next",
                        undelete_name_text(a, step->name));
    } else if (!has_data(a, step, view)) {
        give_up(plan, step, "its data is gone");
    } else if (live != NULL) {
        step->verdict = STEP_REBIND;
    }
}

struct val *undelete_bind(struct arena *a, const struct val *volume, const struct val *claim)
{
    struct val *bound = val_clone(a, volume);
    val_set_str(a, bound, CLAIM_UID, meta_uid(claim));
    val_unset(bound, "spec.claimRef.resourceVersion");
    if (undelete_node_path(a, volume) != NULL) {
        meta_set_annotation(a, bound, LOCAL_ORDER_ANNOTATION, NULL);
        meta_set_annotation(a, bound, LOCAL_UNDELETE_ANNOTATION, meta_uid(claim));
    }
    return bound;
}

const char *undelete_node_path(struct arena *a, const struct val *volume)
{
    const char *node = meta_label(volume, LOCAL_NODE_LABEL);
    if (node == NULL ||
        !str_eq(str_or(meta_annotation(volume, ANNOTATION_PROVISIONED_BY), ""), LOCAL_STORAGE)) {
        return NULL;
    }
    return undelete_path(a, undelete_name_of(KUBE_RESOURCE(nodes), "", node), NULL);
}

bool undelete_take_answer(struct undelete_plan *plan, struct undelete_step *step,
                          const struct val *node)
{
    const char *claim = meta_annotation(step->live, LOCAL_UNDELETE_ANNOTATION);
    if (claim != NULL && node_lists(node, LOCAL_GONE_ANNOTATION, claim)) {
        undelete_decide(plan, step, STEP_ERASED,
                        "its data is gone, so its pods cannot start; "
                        "delete its claim to start empty");
        return true;
    }
    return claim == NULL || node_lists(node, LOCAL_BACK_ANNOTATION, claim);
}

void undelete_judge_volume(struct undelete_plan *plan, struct undelete_step *step,
                           const struct undelete_view *view)
{
    if (step->claim == NULL) {
        judge_alone(plan, step, view);
    } else {
        judge_with_claim(plan, step, view);
    }
    /* The plan shows no risk for the volume of a withheld claim, so accepting the claim covers it. */
    if (step->verdict == STEP_CREATE && step->may_be_stale &&
        (step->claim == NULL || !step->claim->is_accepted)) {
        undelete_decide(plan, step, STEP_UNSAFE, UNDELETE_UNPROVEN_NOTE);
    }
    const char *node = undelete_node_path(plan->arena, step->live);
    if (node != NULL && step->verdict == STEP_DONE) {
        /* Use the answer if there is one. Only undelete_apply waits for it. */
        (void)undelete_take_answer(plan, step, view->get(view->arg, node));
    }
}

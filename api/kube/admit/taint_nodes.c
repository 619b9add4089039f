/* taint_nodes.c - TaintNodesByCondition: a new node takes no pods until it has reported ready. */
#include "api/kube/admit/plugin.h"
#include "api/kube/object/well_known.h"

static struct kube_status *add_taint(struct kube_admission *ad)
{
    struct val *taints = val_ensure(ad->arena, ad->object, "spec.taints", VAL_LIST);
    VAL_EACH (taint, taints) {
        if (val_str_is(taint, "key", TAINT_NOT_READY) &&
            val_str_is(taint, "effect", "NoSchedule")) {
            return NULL;
        }
    }
    struct val *taint = val_push(taints, val_new_map(ad->arena));
    val_set_str(ad->arena, taint, "key", TAINT_NOT_READY);
    val_set_str(ad->arena, taint, "effect", "NoSchedule");
    return NULL;
}

const struct admit_plugin admit_taint_nodes = {
    .name = "TaintNodesByCondition",
    .operations = ADMIT_CREATE,
    .resource = KUBE_RESOURCE(nodes),
    .subresource = "",
    .mutate = add_taint,
};

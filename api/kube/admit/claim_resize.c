/* claim_resize.c - PersistentVolumeClaimResize: a claim grows only if its class allows that. */
#include "api/kube/admit/plugin.h"
#include "api/kube/object/quantity.h"
#include "api/kube/object/quota.h"

#define SIZE "spec.resources.requests.storage"

static struct kube_status *check(struct kube_admission *ad)
{
    if (quantity_cmp(quantity_of(val_at(ad->object, SIZE)), quantity_of(val_at(ad->old, SIZE))) <=
        0) {
        return NULL;
    }
    if (!val_str_is(ad->old, "status.phase", "Bound")) {
        return admit_forbid(ad, "Only bound persistent volume claims can be expanded");
    }
    const char *name = quota_claim_class(ad->object);
    const char *old_name = quota_claim_class(ad->old);
    const struct val *class = NULL;
    if (name != NULL && old_name != NULL && str_eq(name, old_name)) {
        struct kube_status *failure = admit_find(ad, KUBE_RESOURCE(storageclasses), name, &class);
        if (failure != NULL && !kube_status_is(failure, "NotFound")) {
            return failure;
        }
    }
    return val_bool(class, "allowVolumeExpansion")
               ? NULL
               : admit_forbid(ad, "only dynamically provisioned pvc can be resized and the "
                                  "storageclass that provisions the pvc must support resize");
}

const struct admit_plugin admit_claim_resize = {
    .name = "PersistentVolumeClaimResize",
    .operations = ADMIT_UPDATE,
    .resource = KUBE_RESOURCE(persistentvolumeclaims),
    .subresource = "",
    .validate = check,
};

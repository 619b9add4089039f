/* default_storage_class.c - DefaultStorageClass: a claim without a class gets the default one. */
#include "api/kube/admit/plugin.h"
#include "api/kube/object/quota.h"
#include "api/kube/object/well_known.h"

static struct kube_status *set_class(struct kube_admission *ad)
{
    if (quota_claim_class(ad->object) != NULL) {
        return NULL;
    }
    return admit_set_default_class(ad, KUBE_RESOURCE(storageclasses),
                                   STRINGS(ANNOTATION_DEFAULT_CLASS, ANNOTATION_BETA_DEFAULT_CLASS),
                                   "spec.storageClassName");
}

const struct admit_plugin admit_default_storage_class = {
    .name = "DefaultStorageClass",
    .operations = ADMIT_CREATE,
    .resource = KUBE_RESOURCE(persistentvolumeclaims),
    .subresource = "",
    .mutate = set_class,
};

/* default_ingress_class.c - DefaultIngressClass: an ingress without a class gets the default. */
#include "api/kube/admit/plugin.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/well_known.h"

static struct kube_status *set_class(struct kube_admission *ad)
{
    if (val_has(ad->object, "spec.ingressClassName") ||
        meta_annotation(ad->object, ANNOTATION_INGRESS_CLASS) != NULL) {
        return NULL;
    }
    return admit_set_default_class(ad, KUBE_RESOURCE(ingressclasses),
                                   STRINGS(ANNOTATION_DEFAULT_INGRESS_CLASS),
                                   "spec.ingressClassName");
}

const struct admit_plugin admit_default_ingress_class = {
    .name = "DefaultIngressClass",
    .operations = ADMIT_CREATE,
    .resource = KUBE_RESOURCE(ingresses),
    .subresource = "",
    .mutate = set_class,
};

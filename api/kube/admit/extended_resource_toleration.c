/* extended_resource_toleration.c - ExtendedResourceToleration: a pod that asks for a device
 * tolerates the taint with the device's name. */
#include "api/kube/admit/plugin.h"
#include "api/kube/object/pod.h"
#include "base/dict.h"

static struct kube_status *add_tolerations(struct kube_admission *ad)
{
    struct arena *a = ad->arena;
    struct dict tolerated = {.arena = a};
    VAL_EACH (toleration, val_at(ad->object, "spec.tolerations")) {
        if (val_str_is(toleration, "operator", "Exists") &&
            val_str_is(toleration, "effect", "NoSchedule")) {
            dict_add(&tolerated, val_slice(toleration, "key"));
        }
    }
    struct val *requests = pod_requests(a, ad->object, POD_CONTAINERS_ONLY);
    val_sort_keys(requests);
    VAL_EACH (request, requests) {
        if (resource_is_extended(request->key) && dict_add(&tolerated, val_key(request))) {
            val_append(a, ad->object, "spec.tolerations",
                       admit_toleration(a, request->key, "NoSchedule"));
        }
    }
    return NULL;
}

const struct admit_plugin admit_extended_resource_toleration = {
    .name = "ExtendedResourceToleration",
    .operations = ADMIT_CREATE | ADMIT_UPDATE,
    .resource = KUBE_RESOURCE(pods),
    .subresource = "",
    .mutate = add_tolerations,
};

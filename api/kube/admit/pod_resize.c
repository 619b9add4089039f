/* pod_resize.c - the two plugins that compare a resize with the pod's node.
 *
 * NodeDeclaredFeatureValidator needs a kubelet that supports this kind of resize.
 * PodResizeValidator needs a Linux node that is large enough.
 */
#include <inttypes.h>

#include "api/kube/admit/plugin.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/pod.h"
#include "api/kube/object/quantity.h"
#include "api/kube/object/well_known.h"

/* *node stays NULL when the pod has no node or does not change. */
static struct kube_status *find_node(struct kube_admission *ad, struct val **node)
{
    const char *name = val_str(ad->object, "spec.nodeName");
    if (*name == '\0' || !admit_changes(ad, "metadata.generation")) {
        return NULL;
    }
    struct kube_status *failure = kube_lookup(ad->request, KUBE_RESOURCE(nodes), "", name, node);
    return kube_status_is(failure, "NotFound") ? admit_forbid(ad, "node \"%s\" not found", name)
                                               : failure;
}

static struct val *needed_features(struct kube_admission *ad)
{
    struct val *features = val_new_list(ad->arena);
    if (admit_changes(ad, "spec.resources")) {
        words_add(ad->arena, features, "InPlacePodLevelResourcesVerticalScaling");
    }
    const struct val *before = val_first(val_at(ad->old, "spec.initContainers"));
    const struct val *after = val_first(val_at(ad->object, "spec.initContainers"));
    for (; before != NULL && after != NULL; before = before->next, after = after->next) {
        if (!pod_is_sidecar(before) &&
            !val_equivalent(val_at(before, "resources"), val_at(after, "resources"))) {
            words_add(ad->arena, features, "InPlacePodVerticalScalingInitContainers");
            break;
        }
    }
    return features;
}

static struct kube_status *check_features(struct kube_admission *ad)
{
    struct val *missing = needed_features(ad);
    struct val *node = NULL;
    struct kube_status *failure = missing->len > 0 ? find_node(ad, &node) : NULL;
    VAL_EACH (feature, missing) {
        if (val_contains(val_at(node, "status.declaredFeatures"), feature->string)) {
            val_detach(missing, feature);
        }
    }
    if (node == NULL || missing->len == 0) {
        return failure;
    }
    return admit_forbid(ad,
                        "pod update requires features %s which are not available on node \"%s\"",
                        words_join(ad->arena, missing, ", "), meta_name(node));
}

static struct kube_status *check_node(struct kube_admission *ad)
{
    struct arena *a = ad->arena;
    struct val *node = NULL;
    struct kube_status *failure = find_node(ad, &node);
    if (node == NULL) {
        return failure;
    }
    const char *system = val_get_str(val_at(node, "metadata.labels"), LABEL_OS);
    if (system != NULL && !str_eq(system, "linux")) {
        failure =
            admit_forbid(ad, "pod resize is only supported on linux nodes, node \"%s\" is \"%s\"",
                         meta_name(node), system);
        kube_causes_add(a, &failure->causes, "UnsupportedPlatform", "", "");
        return failure;
    }
    const struct val *requests = pod_requests(a, ad->object, 0);
    struct val *shortages = val_new_list(a);
    for (const char *const *name = STRINGS("cpu", "memory"); *name != NULL; name++) {
        int64_t (*in_units)(struct quantity) =
            str_eq(*name, "cpu") ? quantity_milli : quantity_value;
        int64_t requested = in_units(quantities_get(requests, *name));
        int64_t allocatable = in_units(quantities_get(val_at(node, "status.allocatable"), *name));
        if (requested > allocatable) {
            words_addf(a, shortages, "%s, requested: %" PRId64 ", allocatable: %" PRId64, *name,
                       requested, allocatable);
        }
    }
    if (shortages->len > 0) {
        failure = admit_forbid(ad, "node didn't have enough allocatable resources: %s",
                               words_join(a, shortages, "; "));
        kube_causes_add(a, &failure->causes, "NodeCapacity", "", "");
    }
    return failure;
}

const struct admit_plugin admit_node_features = {
    .name = "NodeDeclaredFeatureValidator",
    .operations = ADMIT_UPDATE,
    .resource = KUBE_RESOURCE(pods),
    .subresource = "resize",
    .validate = check_features,
};

const struct admit_plugin admit_pod_resize = {
    .name = "PodResizeValidator",
    .operations = ADMIT_UPDATE,
    .resource = KUBE_RESOURCE(pods),
    .subresource = "resize",
    .validate = check_node,
};

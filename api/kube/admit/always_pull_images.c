/* always_pull_images.c - AlwaysPullImages: no pod uses a cached image without credentials. */
#include "api/kube/admit/plugin.h"
#include "api/kube/object/pod.h"
#include "base/dict.h"

static const struct {
    const char *list, *image, *policy;
} places[] = {
    {"spec.initContainers", "image", "imagePullPolicy"},
    {"spec.containers", "image", "imagePullPolicy"},
    {"spec.ephemeralContainers", "image", "imagePullPolicy"},
    {"spec.volumes", "image.reference", "image.pullPolicy"},
};

/* The policy cannot change, so older pods stay writable while they keep their images. */
static bool has_new_image(struct kube_admission *ad)
{
    struct dict known = {.arena = ad->arena};
    POD_EACH_CONTAINER (container, ad->old) {
        dict_add(&known, val_slice(container, "image"));
    }
    POD_EACH_CONTAINER (container, ad->object) {
        if (dict_get(&known, val_slice(container, "image")) == NULL) {
            return true;
        }
    }
    return false;
}

static struct kube_status *set_policy(struct kube_admission *ad)
{
    if (!has_new_image(ad)) {
        return NULL;
    }
    for (size_t i = 0; i < ARRAY_LEN(places); i++) {
        VAL_EACH (element, val_at(ad->object, places[i].list)) {
            if (val_has(element, places[i].image)) {
                val_set_str(ad->arena, element, places[i].policy, "Always");
            }
        }
    }
    return NULL;
}

static struct kube_status *check(struct kube_admission *ad)
{
    if (!has_new_image(ad)) {
        return NULL;
    }
    for (size_t i = 0; i < ARRAY_LEN(places); i++) {
        size_t index = 0;
        VAL_EACH (element, val_at(ad->object, places[i].list)) {
            const char *policy = val_str(element, places[i].policy);
            if (val_has(element, places[i].image) && !str_eq(policy, "Always")) {
                return admit_forbid(
                    ad, "%s[%zu].%s: Unsupported value: \"%s\": supported values: \"Always\"",
                    places[i].list, index, places[i].policy, policy);
            }
            index++;
        }
    }
    return NULL;
}

const struct admit_plugin admit_always_pull_images = {
    .name = "AlwaysPullImages",
    .operations = ADMIT_CREATE | ADMIT_UPDATE,
    .resource = KUBE_RESOURCE(pods),
    .subresource = "",
    .mutate = set_policy,
    .validate = check,
};

/* default_tolerations.c - DefaultTolerationSeconds: pods stay on a failed node for some minutes. */
#include "api/kube/admit/plugin.h"
#include "api/kube/object/well_known.h"

static void tolerate(struct arena *a, struct val *tolerations, const char *key, int64_t seconds)
{
    VAL_EACH (toleration, tolerations) {
        if (str_in(val_str(toleration, "key"), STRINGS(key, "")) &&
            str_in(val_str(toleration, "effect"), STRINGS("NoExecute", ""))) {
            return;
        }
    }
    val_set_int(a, val_push(tolerations, admit_toleration(a, key, "NoExecute")),
                "tolerationSeconds", seconds);
}

static struct kube_status *add_tolerations(struct kube_admission *ad)
{
    const struct kube_admit_config *flags = admit_flags(ad);
    struct val *tolerations = val_ensure(ad->arena, ad->object, "spec.tolerations", VAL_LIST);
    tolerate(ad->arena, tolerations, TAINT_NOT_READY, flags->not_ready_toleration_s);
    tolerate(ad->arena, tolerations, TAINT_UNREACHABLE, flags->unreachable_toleration_s);
    return NULL;
}

const struct admit_plugin admit_default_tolerations = {
    .name = "DefaultTolerationSeconds",
    .operations = ADMIT_CREATE | ADMIT_UPDATE,
    .resource = KUBE_RESOURCE(pods),
    .subresource = "",
    .mutate = add_tolerations,
};

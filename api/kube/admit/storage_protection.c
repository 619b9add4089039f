/* storage_protection.c - StorageObjectInUseProtection: a finalizer keeps storage that is in use. */
#include "api/kube/admit/plugin.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/well_known.h"

static const struct {
    const struct kube_resource *resource;
    const char *finalizer;
} kinds[] = {
    {KUBE_RESOURCE(persistentvolumes), FINALIZER_VOLUME},
    {KUBE_RESOURCE(persistentvolumeclaims), FINALIZER_CLAIM},
    {KUBE_RESOURCE(volumeattributesclasses), FINALIZER_ATTRIBUTES_CLASS},
};

static struct kube_status *add_finalizer(struct kube_admission *ad)
{
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        if (admit_is(ad, kinds[i].resource, "") &&
            !meta_has_finalizer(ad->object, kinds[i].finalizer)) {
            words_add(ad->arena, val_ensure(ad->arena, ad->object, "metadata.finalizers", VAL_LIST),
                      kinds[i].finalizer);
        }
    }
    return NULL;
}

const struct admit_plugin admit_storage_protection = {
    .name = "StorageObjectInUseProtection",
    .operations = ADMIT_CREATE,
    .mutate = add_finalizer,
};

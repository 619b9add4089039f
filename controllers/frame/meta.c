/* meta.c - references to objects. */
#include "controllers/frame/meta.h"

bool meta_is_kind_of(const struct kube_resource *resource, const char *api_version,
                     const char *kind)
{
    const char *slash = strchr(api_version, '/');
    struct slice group = slice_of(api_version, slash != NULL ? (size_t)(slash - api_version) : 0);
    return str_eq(resource->kind, kind) && slice_eq(slice_str(resource->group), group);
}

static struct val *reference_to(struct arena *a, const struct val *object)
{
    struct val *reference = val_new_map(a);
    val_carry(a, reference, object, "apiVersion");
    val_carry(a, reference, object, "kind");
    val_add_nonempty(a, reference, "name", meta_name(object));
    val_add_nonempty(a, reference, "uid", meta_uid(object));
    return reference;
}

struct val *meta_controller_reference(struct arena *a, const struct val *owner)
{
    struct val *reference = reference_to(a, owner);
    val_set_bool(a, reference, "controller", true);
    val_set_bool(a, reference, "blockOwnerDeletion", true);
    return reference;
}

struct val *meta_object_reference(struct arena *a, const struct val *object)
{
    struct val *reference = reference_to(a, object);
    val_add_nonempty(a, reference, "namespace", meta_namespace(object));
    val_add_nonempty(a, reference, "resourceVersion", val_str(object, "metadata.resourceVersion"));
    return reference;
}

/* meta.c - references to objects, and the order of objects. */
#include "controllers/frame/meta.h"

#include <stdlib.h>

#include "base/mem.h"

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

/* Finding a field costs more than comparing it, so a sort finds each only once. */
struct sort_item {
    const char *created, *name;
    const struct val *object;
};

static int compare_items(const void *left, const void *right)
{
    const struct sort_item *x = left;
    const struct sort_item *y = right;
    int order = strcmp(x->created, y->created); /* canonical times sort as text */
    return order != 0 ? order : strcmp(x->name, y->name);
}

static void sort_objects(struct objects objects, bool by_age)
{
    if (objects.n < 2) {
        return;
    }
    struct sort_item *items = xcalloc(objects.n, sizeof(*items));
    for (size_t i = 0; i < objects.n; i++) {
        const struct val *object = objects.items[i];
        items[i] = (struct sort_item){by_age ? val_str(object, "metadata.creationTimestamp") : "",
                                      meta_name(object), object};
    }
    qsort(items, objects.n, sizeof(*items), compare_items);
    for (size_t i = 0; i < objects.n; i++) {
        objects.items[i] = items[i].object;
    }
    free(items);
}

void objects_sort_by_name(struct objects objects)
{
    sort_objects(objects, false);
}

void objects_sort_by_age(struct objects objects)
{
    sort_objects(objects, true);
}

/* meta.c - metadata, references and conditions. */
#include "controllers/frame/meta.h"

#include <stdlib.h>

#include "base/mem.h"

const char *meta_name(const struct val *object)
{
    return val_str(object, "metadata.name");
}

const char *meta_namespace(const struct val *object)
{
    return val_str(object, "metadata.namespace");
}

const char *meta_uid(const struct val *object)
{
    return val_str(object, "metadata.uid");
}

int64_t meta_revision(const struct val *object)
{
    int64_t revision = 0;
    return str_to_int(val_str(object, "metadata.resourceVersion"), &revision) ? revision : 0;
}

int64_t meta_created_us(const struct val *object)
{
    return timestamp_at(object, "metadata.creationTimestamp");
}

const struct val *meta_labels(const struct val *object)
{
    return val_at(object, "metadata.labels");
}

const char *meta_label(const struct val *object, const char *key)
{
    return val_get_str(meta_labels(object), key);
}

const char *meta_annotation(const struct val *object, const char *key)
{
    return val_get_str(val_at(object, "metadata.annotations"), key);
}

bool meta_is_deleting(const struct val *object)
{
    return val_has(object, "metadata.deletionTimestamp");
}

bool meta_has_finalizer(const struct val *object, const char *finalizer)
{
    return val_contains(val_at(object, "metadata.finalizers"), finalizer);
}

const char *meta_key(struct arena *a, const struct val *object)
{
    const char *namespace = meta_namespace(object);
    return str_join(a, STRINGS(namespace, meta_name(object)), namespace[0] != '\0' ? "/" : "");
}

const struct val *meta_controller(const struct val *object)
{
    VAL_EACH (owner, val_at(object, "metadata.ownerReferences")) {
        if (val_bool(owner, "controller")) {
            return owner;
        }
    }
    return NULL;
}

bool meta_is_controlled_by(const struct val *object, const struct val *owner)
{
    return owner != NULL && val_str_is(meta_controller(object), "uid", meta_uid(owner));
}

bool meta_is_kind_of(const struct kube_resource *resource, const char *api_version,
                     const char *kind)
{
    const char *slash = strchr(api_version, '/');
    struct slice group = slice_of(api_version, slash != NULL ? (size_t)(slash - api_version) : 0);
    return str_eq(resource->kind, kind) && slice_eq(slice_str(resource->group), group);
}

static void set_entry(struct arena *a, struct val *object, const char *path, const char *key,
                      const char *value)
{
    if (value != NULL) {
        val_put(a, val_ensure(a, object, path, VAL_MAP), key, val_new_str(a, value));
    } else {
        val_remove(val_at(object, path), key);
    }
}

void meta_set_label(struct arena *a, struct val *object, const char *key, const char *value)
{
    set_entry(a, object, "metadata.labels", key, value);
}

void meta_set_annotation(struct arena *a, struct val *object, const char *key, const char *value)
{
    set_entry(a, object, "metadata.annotations", key, value);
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

struct val *meta_condition(const struct val *object, const char *type)
{
    return val_find(val_at(object, "status.conditions"), "type", type);
}

bool meta_condition_is(const struct val *object, const char *type, const char *status)
{
    return val_str_is(meta_condition(object, type), "status", status);
}

struct val *meta_set_condition(struct arena *a, struct val *object, int64_t now_us,
                               const char *type, const char *status, const char *reason,
                               const char *message)
{
    struct val *condition = meta_condition(object, type);
    if (condition == NULL) {
        condition = val_append_map(a, object, "status.conditions");
        val_set_str(a, condition, "type", type);
    }
    if (!val_str_is(condition, "status", status)) {
        val_set_str(a, condition, "status", status);
        timestamp_set(a, condition, "lastTransitionTime", now_us, TIMESTAMP_SECONDS);
    }
    val_remove(condition, "reason");
    val_remove(condition, "message");
    val_add_nonempty(a, condition, "reason", reason);
    val_add_nonempty(a, condition, "message", message);
    return condition;
}

void meta_remove_condition(struct val *object, const char *type)
{
    val_detach(val_at(object, "status.conditions"), meta_condition(object, type));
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

/* meta.c - metadata and conditions. */
#include "api/kube/object/meta.h"

#include "api/kube/object/val_check.h"
#include "api/kube/object/val_member.h"

/* As val_at of "metadata.KEY". A pod's start reads these fields hundreds of times. */
#define METADATA(object, key)                                                                      \
    (val_check_path(object, "metadata." key),                                                      \
     unless_null(VAL_MEMBER(VAL_MEMBER(object, "metadata"), key)))

static inline const struct val *unless_null(const struct val *v)
{
    return val_is(v, VAL_NULL) ? NULL : v;
}

const char *meta_name(const struct val *object)
{
    return val_string_of(METADATA(object, "name"));
}

const char *meta_namespace(const struct val *object)
{
    return val_string_of(METADATA(object, "namespace"));
}

const char *meta_uid(const struct val *object)
{
    return val_string_of(METADATA(object, "uid"));
}

int64_t meta_revision(const struct val *object)
{
    int64_t revision = 0;
    return str_to_int(val_string_of(METADATA(object, "resourceVersion")), &revision) ? revision : 0;
}

int64_t meta_created_us(const struct val *object)
{
    return timestamp_at(object, "metadata.creationTimestamp");
}

const struct val *meta_labels(const struct val *object)
{
    return METADATA(object, "labels");
}

const char *meta_label(const struct val *object, const char *key)
{
    return val_get_str(meta_labels(object), key);
}

const char *meta_annotation(const struct val *object, const char *key)
{
    return val_get_str(METADATA(object, "annotations"), key);
}

bool meta_is_deleting(const struct val *object)
{
    return METADATA(object, "deletionTimestamp") != NULL;
}

bool meta_has_finalizer(const struct val *object, const char *finalizer)
{
    return val_contains(METADATA(object, "finalizers"), finalizer);
}

const char *meta_key(struct arena *a, const struct val *object)
{
    const char *namespace = meta_namespace(object);
    return str_join(a, STRINGS(namespace, meta_name(object)), namespace[0] != '\0' ? "/" : "");
}

const struct val *meta_controller(const struct val *object)
{
    VAL_EACH (owner, METADATA(object, "ownerReferences")) {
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

struct val *meta_condition(const struct val *object, const char *type)
{
    val_check_path(object, "status.conditions");
    VAL_EACH (condition, VAL_MEMBER(VAL_MEMBER(object, "status"), "conditions")) {
        if (str_eq(val_string_of(VAL_MEMBER(condition, "type")), type)) {
            return condition;
        }
    }
    return NULL;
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

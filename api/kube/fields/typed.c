/* typed.c - how a type divides its values into fields that can be owned. */
#include "api/kube/fields/fields_internal.h"
#include "api/kube/object/json.h"

static enum fields_grain grain_of_type(const struct kube_type *type)
{
    if (type == NULL) {
        return GRAIN_MEMBERS;
    }
    if (type->shape == KUBE_LIST) {
        return type->list_type == KUBE_LIST_ATOMIC ? GRAIN_WHOLE : GRAIN_ELEMENTS;
    }
    bool has_members =
        type->shape == KUBE_STRUCT || type->shape == KUBE_MAP || type->shape == KUBE_RAW;
    return has_members && !type->atomic ? GRAIN_MEMBERS : GRAIN_WHOLE;
}

enum fields_grain fields_grain_of(const struct kube_type *type, const struct val *v)
{
    if (val_first(v) == NULL) {
        return GRAIN_WHOLE;
    }
    enum fields_grain grain = v->type == VAL_MAP ? GRAIN_MEMBERS : GRAIN_ELEMENTS;
    return grain == grain_of_type(type) ? grain : GRAIN_WHOLE;
}

/* What an element that lacks this key is known by; NULL when the key has no default. */
static const struct val *key_default(struct arena *a, const struct kube_type *element,
                                     const char *key)
{
    const struct kube_field *field = kube_field_find(element, slice_str(key));
    if (field != NULL && field->default_json != NULL) {
        return kube_json_parse(a, slice_str(field->default_json), NULL);
    }
    if (field == NULL || field->pointer || element->id == KUBE_TYPE_COUNT) {
        return NULL;
    }
    return field->type->shape == KUBE_STRING ? val_new_str(a, "") : val_new_int(a, 0);
}

struct slice fields_element_step(struct arena *a, const struct kube_type *list,
                                 const struct val *element)
{
    struct bytes step = {0};
    if (list->list_type == KUBE_LIST_MAP) {
        struct val *keys = val_new_map(a);
        for (const char *const *key = list->list_keys; key != NULL && *key != NULL; key++) {
            const struct val *value = val_get(element, *key);
            value = value != NULL ? value : key_default(a, list->element, *key);
            if (value != NULL) {
                val_add(keys, *key, val_clone(a, value));
            }
        }
        element = keys;
    }
    bytes_add_str(&step, list->list_type == KUBE_LIST_MAP ? "k:" : "v:");
    kube_json_write_typed(&step, element, NULL);
    return slice_str(str_take_bytes(a, &step));
}

struct dict fields_index_elements(struct arena *a, const struct kube_type *type,
                                  const struct val *list)
{
    struct dict index = {.arena = a};
    struct dict groups = {.arena = a};
    VAL_EACH (element, list) {
        struct slice step = fields_element_step(a, type, element);
        const struct val *earlier = dict_put(&index, step, element);
        if (earlier == NULL) {
            continue;
        }
        struct val *group = dict_get(&groups, step);
        if (group == NULL) {
            group = val_new_list(a);
            val_push(group, val_clone(a, earlier));
            dict_put(&groups, step, group);
        }
        val_push(group, val_clone(a, element));
        dict_put(&index, step, group);
    }
    return index;
}

/* A declared field with content is not named itself. Keys of maps and elements always are. */
static const struct val *named(struct arena *a, const struct kube_type *type, const struct val *v,
                               bool is_declared)
{
    enum fields_grain grain = fields_grain_of(type, v);
    struct val *set = NULL;
    if (grain == GRAIN_MEMBERS) {
        VAL_EACH (member, v) {
            struct slice name = val_key(member);
            bool declared = kube_field_find(type, name) != NULL;
            fieldset_add_field(a, &set, name,
                               named(a, kube_member_type(type, name), member, declared));
        }
    } else if (grain == GRAIN_ELEMENTS) {
        struct dict elements = fields_index_elements(a, type, v);
        DICT_EACH (entry, &elements) {
            fieldset_add(a, &set, entry->key, named(a, type->element, entry->value, false));
        }
    }
    bool merges_elements = v->type == VAL_LIST && grain_of_type(type) == GRAIN_ELEMENTS;
    return fieldset_finish(a, set, !is_declared || (grain == GRAIN_WHOLE && !merges_elements));
}

const struct val *fields_named_by(struct arena *a, const struct kube_type *type,
                                  const struct val *config)
{
    return val_first(config) != NULL ? named(a, type, config, true) : NULL;
}

const struct val *fields_fit_to_type(struct arena *a, const struct kube_type *type,
                                     const struct val *set)
{
    if (type == NULL || fieldset_first(set) == NULL) {
        return set;
    }
    if (grain_of_type(type) == GRAIN_WHOLE) {
        return fieldset_finish(a, NULL, true);
    }
    struct val *fitted = NULL;
    FIELDSET_EACH (step, set) {
        const struct kube_type *below =
            type->shape == KUBE_LIST ? type->element : kube_member_type(type, fieldset_name(step));
        fieldset_add(a, &fitted, val_key(step), fields_fit_to_type(a, below, step));
    }
    return fieldset_finish(a, fitted, fieldset_has_self(set));
}

/* type_schema.c - the types of OpenAPI schemas and of built-in kinds.
 *
 * The sizes are upstream's, because they decide which rules are too costly to be accepted.
 */
#include <sys/param.h>

#include "api/kube/cel/cel.h"

#define CONTENT_BYTES (CEL_REQUEST_BYTES - 2) /* within quotes or brackets */
#define CHARACTER_BYTES_MAX 4u
#define NAME_LENGTH_MAX 253u
#define DATE_BYTES 12u /* "2006-01-02" with its quotes */

static const struct cel_type *recall(const struct dict *known, const void *source)
{
    return dict_get(known, slice_of(&source, sizeof source));
}

static void remember(struct dict *known, const void *source, const struct cel_type *type)
{
    const char *key = str_of_slice(known->arena, slice_of(&source, sizeof source));
    dict_put(known, slice_of(key, sizeof source), type);
}

static uint64_t limit_or(const struct val *schema, const char *keyword, uint64_t fallback)
{
    int64_t limit = val_int_or(schema, keyword, (int64_t)fallback);
    return limit > 0 ? (uint64_t)limit : 0;
}

static const struct cel_type *text_type(struct arena *a, const struct val *schema,
                                        enum cel_kind kind)
{
    struct cel_type *type = cel_type_new(a, kind, NULL);
    type->size_max = limit_or(schema, "maxLength", CONTENT_BYTES);
    if (kind != CEL_BYTES && val_has(schema, "maxLength")) {
        type->size_max = cel_cost_multiply(type->size_max, CHARACTER_BYTES_MAX);
    } else if (kind == CEL_STRING && val_count(schema, "enum") > 0) {
        type->size_max = 0;
        VAL_EACH (value, val_at(schema, "enum")) {
            size_t len = val_slice(value, "").len;
            type->size_max = len > type->size_max ? len : type->size_max;
        }
    }
    return type;
}

static const struct cel_type *string_type(struct arena *a, const struct val *schema)
{
    const char *format = val_str(schema, "format");
    if (str_eq(format, "date")) {
        struct cel_type *date = cel_type_new(a, CEL_TIMESTAMP, NULL);
        date->size_max = date->json_bytes_min = DATE_BYTES;
        return date;
    }
    if (str_eq(format, "date-time")) {
        return CEL_TYPE_OF(TIMESTAMP);
    }
    if (str_eq(format, "duration")) {
        return CEL_TYPE_OF(DURATION);
    }
    return text_type(a, schema, str_eq(format, "byte") ? CEL_BYTES : CEL_STRING);
}

static const struct cel_type *list_type(struct dict *known, const struct val *schema)
{
    const struct cel_type *element = cel_type_of_schema(known, val_at(schema, "items"), false);
    if (element == NULL) {
        return NULL;
    }
    struct cel_type *list = cel_type_new(known->arena, CEL_LIST, element);
    list->size_max = limit_or(schema, "maxItems", CONTENT_BYTES / (element->json_bytes_min + 1));
    if (val_str_is(schema, "x-kubernetes-list-type", "set")) {
        list->list_type = KUBE_LIST_SET;
    } else if (val_str_is(schema, "x-kubernetes-list-type", "map")) {
        list->list_type = KUBE_LIST_MAP;
        list->list_keys = val_at(schema, "x-kubernetes-list-map-keys");
    }
    return list;
}

static const struct cel_type *map_type(struct dict *known, const struct val *schema)
{
    const struct cel_type *element =
        cel_type_of_schema(known, val_at(schema, "additionalProperties"), false);
    if (element == NULL) {
        return NULL;
    }
    struct cel_type *map = cel_type_new(known->arena, CEL_MAP, element);
    uint64_t entry_bytes = element->json_bytes_min + strlen("\"ab\":,");
    map->key = CEL_TYPE_OF(STRING);
    map->size_max = limit_or(schema, "maxProperties", CONTENT_BYTES / entry_bytes);
    return map;
}

/* A declared format keeps its type, because stored rules may rely on it. */
static void add_string(struct cel_type *object, const char *name, uint64_t size_max)
{
    const struct cel_type *declared = cel_type_field(object, slice_str(name));
    if (declared == NULL || declared->kind == CEL_STRING || declared->size_max > size_max) {
        struct cel_type *type = cel_type_new(object->fields.arena, CEL_STRING, NULL);
        type->size_max = size_max;
        cel_type_add_field(object, name, type);
    }
}

static uint64_t name_size(const struct val *schema, uint64_t length_max)
{
    return MIN(limit_or(schema, "maxLength", length_max), length_max) * CHARACTER_BYTES_MAX;
}

/* Rules always see the kind and the name of a resource. Unless the schema declares all four fields,
 * upstream puts its own declarations in their place. */
static void add_standard_fields(struct cel_type *object, const struct val *properties)
{
    const struct val *names = val_get(val_get(properties, "metadata"), "properties");
    struct cel_type *metadata = cel_type_new(object->fields.arena, CEL_OBJECT, NULL);
    const struct cel_type *declared = cel_type_field(object, slice_str("metadata"));
    if (declared != NULL) {
        DICT_EACH (field, &declared->fields) {
            dict_put(&metadata->fields, field->key, field->value);
        }
    }
    cel_type_add_field(object, "metadata", metadata);
    if (val_has(properties, "apiVersion") && val_has(properties, "kind") &&
        val_str_is(val_get(names, "name"), "type", "string") &&
        val_str_is(val_get(names, "generateName"), "type", "string")) {
        return;
    }
    metadata->shows_only_names = true;
    add_string(metadata, "name", name_size(val_get(names, "name"), NAME_LENGTH_MAX));
    add_string(metadata, "generateName",
               name_size(val_get(names, "generateName"), NAME_LENGTH_MAX - 1));
    add_string(object, "apiVersion", CONTENT_BYTES);
    add_string(object, "kind", CONTENT_BYTES);
}

static const struct cel_type *object_type(struct dict *known, const struct val *schema,
                                          bool is_resource)
{
    struct cel_type *object = cel_type_new(known->arena, CEL_OBJECT, NULL);
    struct dict required = dict_of_elements(known->arena, val_at(schema, "required"), "");
    struct dict defaulted = {.arena = known->arena};
    VAL_EACH (property, val_at(schema, "properties")) {
        const struct cel_type *type = cel_type_of_schema(known, property, false);
        if (type != NULL) {
            dict_put(&object->fields, val_key(property), type);
        }
        if (val_has(property, "default")) {
            dict_put(&defaulted, val_key(property), property);
        }
    }
    if (is_resource || val_bool(schema, "x-kubernetes-embedded-resource")) {
        add_standard_fields(object, val_at(schema, "properties"));
    }
    DICT_EACH (name, &required) {
        const struct cel_type *type = cel_type_field(object, name->key);
        if (type != NULL && dict_get(&defaulted, name->key) == NULL) {
            object->json_bytes_min += name->key.len + type->json_bytes_min + strlen("\"\":,");
        }
    }
    object->has_escapes = true;
    object->name = str_printf(known->arena, "selfType%u", known->n);
    return object;
}

const struct cel_type *cel_type_of_schema(struct dict *known, const struct val *schema,
                                          bool is_resource)
{
    const struct cel_type *type = recall(known, schema);
    const char *name = val_str(schema, "type");
    if (type != NULL) {
        return type;
    }
    if (val_bool(schema, "x-kubernetes-int-or-string")) {
        type = text_type(known->arena, schema, CEL_DYN);
    } else if (str_eq(name, "object")) {
        type = val_is(val_at(schema, "additionalProperties"), VAL_MAP)
                   ? map_type(known, schema)
                   : object_type(known, schema, is_resource);
    } else if (str_eq(name, "array")) {
        type = list_type(known, schema);
    } else if (str_eq(name, "string")) {
        type = string_type(known->arena, schema);
    } else if (str_eq(name, "boolean")) {
        return CEL_TYPE_OF(BOOL);
    } else if (str_eq(name, "integer")) {
        return CEL_TYPE_OF(INT);
    } else if (str_eq(name, "number")) {
        return CEL_TYPE_OF(DOUBLE);
    }
    if (type != NULL) {
        remember(known, schema, type);
    }
    return type;
}

const struct cel_type *cel_type_of_builtin(struct dict *known, const struct kube_type *type)
{
    static const enum cel_kind kinds[] = {
        [KUBE_STRING] = CEL_STRING,  [KUBE_INT32] = CEL_INT,
        [KUBE_INT64] = CEL_INT,      [KUBE_BOOL] = CEL_BOOL,
        [KUBE_DOUBLE] = CEL_DOUBLE,  [KUBE_BYTES] = CEL_BYTES,
        [KUBE_QUANTITY] = CEL_DYN,   [KUBE_INT_OR_STRING] = CEL_DYN,
        [KUBE_TIME] = CEL_TIMESTAMP, [KUBE_MICRO_TIME] = CEL_TIMESTAMP,
        [KUBE_RAW] = CEL_DYN,        [KUBE_LIST] = CEL_LIST,
        [KUBE_MAP] = CEL_MAP,        [KUBE_STRUCT] = CEL_OBJECT,
        [KUBE_UNION] = CEL_DYN,
    };
    enum cel_kind kind = kinds[type->shape];
    const struct cel_type *found =
        cel_kind_in(kind, CEL_COLLECTIONS) ? recall(known, type) : &cel_types[kind];
    if (found != NULL) {
        return found;
    }
    struct cel_type *made = cel_type_new(known->arena, kind, NULL);
    remember(known, type, made); /* first, because a type may contain itself */
    if (kind != CEL_OBJECT) {
        made->key = kind == CEL_MAP ? CEL_TYPE_OF(STRING) : NULL;
        made->element = cel_type_of_builtin(known, type->element);
        return made;
    }
    made->name = type->name;
    for (uint32_t i = 0; i < type->n_fields; i++) {
        const struct kube_field *field = &type->fields[i];
        cel_type_add_field(made, field->name, cel_type_of_builtin(known, field->type));
    }
    return made;
}

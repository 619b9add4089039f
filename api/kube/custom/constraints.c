/* constraints.c - compiling a schema. */
#include "api/kube/custom/constraints.h"

#include "api/kube/custom/validations.h"
#include "api/kube/object/json.h"

#define STANDARD_FIELDS 3u

const char *const custom_junctor_names[] = {"anyOf", "oneOf", "allOf", "not"};

struct compiler {
    struct arena *arena;
    size_t arena_limit;
    struct dict patterns; /* the first node with each pattern */
    struct dict types;    /* of CEL */
};

static struct kube_constraints *compile(struct compiler *c, const struct val *source, bool root);

static const struct kube_constraints *
compile_child(struct compiler *c, struct kube_constraints *parent, const struct val *source)
{
    if (!val_is(source, VAL_MAP)) {
        return NULL;
    }
    const struct kube_constraints *child = compile(c, source, false);
    parent->has_defaults |= child->has_defaults;
    parent->has_lists |= child->has_lists;
    parent->has_embedded |= child->has_embedded;
    parent->has_validations |= child->has_validations;
    return child;
}

static void compile_properties(struct compiler *c, struct kube_constraints *s)
{
    const struct val *declared = val_at(s->source, "properties");
    const struct kube_type *standard =
        s->is_resource ? KUBE_TYPE(meta_v1_PartialObjectMetadata) : NULL;
    uint32_t n = s->is_resource ? STANDARD_FIELDS : 0;
    size_t capacity = n + val_count(declared, "");
    struct kube_field *fields = xarena_calloc(c->arena, capacity, sizeof(*fields));
    uint32_t *defaulted = xarena_calloc(c->arena, capacity, sizeof(*defaulted));
    s->properties = xarena_calloc(c->arena, capacity, sizeof(void *));
    if (standard != NULL) {
        memcpy(fields, standard->fields, n * sizeof(*fields));
    }
    VAL_EACH (property, declared) {
        const struct kube_constraints *child = compile_child(c, s, property);
        if (child == NULL) {
            continue;
        }
        const struct kube_field *known =
            standard == NULL ? NULL : kube_field_find(standard, val_key(property));
        uint32_t i = known == NULL ? n++ : (uint32_t)(known - standard->fields);
        s->properties[i] = child;
        if (known == NULL) {
            fields[i] = (struct kube_field){.name = (const char *)val_key(property).data,
                                            .name_len = property->key_len,
                                            .type = &child->type,
                                            .pointer = true};
        }
        if (child->default_value != NULL) {
            fields[i].default_json = kube_json_text(c->arena, child->default_value);
            defaulted[s->n_defaulted++] = i;
        }
    }
    s->defaulted = defaulted;
    s->type.shape = KUBE_STRUCT;
    s->type.fields = fields;
    s->type.n_fields = n;
    kube_type_index(&s->type, xarena_calloc(c->arena, kube_type_slot_count(n), sizeof(uint32_t)));
}

static void compile_list_type(struct arena *a, struct kube_constraints *s)
{
    if (val_str_is(s->source, X_LIST_TYPE, "map")) {
        const char **keys = xarena_calloc(a, val_count(s->source, X_LIST_KEYS) + 1, sizeof(*keys));
        s->type.list_keys = keys;
        s->type.list_type = KUBE_LIST_MAP;
        VAL_EACH (key, val_at(s->source, X_LIST_KEYS)) {
            *keys++ = val_str(key, "");
        }
    } else if (val_str_is(s->source, X_LIST_TYPE, "set")) {
        s->type.list_type = KUBE_LIST_SET;
    }
    s->has_lists |= s->type.list_type != KUBE_LIST_ATOMIC;
}

static void compile_type(struct compiler *c, struct kube_constraints *s)
{
    static const struct {
        const char *name;
        enum kube_shape shape;
    } shapes[] = {{"string", KUBE_STRING},
                  {"integer", KUBE_INT64},
                  {"number", KUBE_DOUBLE},
                  {"boolean", KUBE_BOOL},
                  {"array", KUBE_LIST},
                  {"object", KUBE_MAP},
                  {"integer,string", KUBE_INT_OR_STRING}};
    struct kube_type *type = &s->type;
    *type = (struct kube_type){.shape = KUBE_RAW,
                               .id = KUBE_TYPE_COUNT,
                               .name = "",
                               .custom = s,
                               .atomic = val_str_is(s->source, X_MAP_TYPE, "atomic")};
    for (size_t i = 0; i < ARRAY_LEN(shapes); i++) {
        type->shape = str_eq(s->json_type, shapes[i].name) ? shapes[i].shape : type->shape;
    }
    if (s->is_resource || val_count(s->source, "properties") > 0) {
        compile_properties(c, s);
    }
    const struct kube_constraints *element = type->shape == KUBE_LIST ? s->items : s->additional;
    bool open = s->preserves || val_bool(s->source, "additionalProperties");
    if (type->shape == KUBE_LIST || type->shape == KUBE_MAP ||
        (type->shape == KUBE_STRUCT && open)) {
        type->element = element != NULL ? &element->type : &kube_scalar_types[KUBE_RAW];
    }
    compile_list_type(c->arena, s);
}

bool custom_format_is_known(const char *json_type, const char *format)
{
    if (str_in(json_type, STRINGS("", "string"))) {
        return kube_format_find(format) != NULL;
    }
    return (str_eq(json_type, "integer") && str_in(format, STRINGS("int32", "int64"))) ||
           (str_eq(json_type, "number") && str_in(format, STRINGS("float", "double")));
}

static void compile_format(struct kube_constraints *s)
{
    const char *format = val_str(s->source, "format");
    bool known = *format != '\0' && custom_format_is_known(val_str(s->source, "type"), format);
    s->format = known ? format : "";
    s->format_test = known ? kube_format_find(format) : NULL;
}

static void compile_pattern(struct compiler *c, struct kube_constraints *s, struct slice pattern)
{
    const struct kube_constraints *same = dict_get(&c->patterns, pattern);
    if (same != NULL) {
        s->pattern = same->pattern;
        s->pattern_error = same->pattern_error;
    } else if (arena_used(c->arena) > c->arena_limit) {
        s->pattern_error = "the patterns of this schema are too large in total";
    } else {
        s->pattern_error = kube_regex_compile(c->arena, pattern, &s->pattern);
        dict_put(&c->patterns, pattern, s);
    }
}

static void compile_junctors(struct compiler *c, struct kube_constraints *s)
{
    for (size_t i = 0; i < JUNCTOR_NOT; i++) {
        const struct kube_constraints **link = &s->junctors[i];
        VAL_EACH (source, val_at(s->source, custom_junctor_names[i])) {
            struct kube_constraints *alternative = compile(c, source, false);
            *link = alternative;
            link = &alternative->next;
        }
    }
    if (val_has(s->source, "not")) {
        s->junctors[JUNCTOR_NOT] = compile(c, val_at(s->source, "not"), false);
    }
}

static struct kube_constraints *compile(struct compiler *c, const struct val *source, bool root)
{
    struct kube_constraints *s = xarena_calloc(c->arena, 1, sizeof(*s));
    s->source = source;
    s->json_type = val_bool(source, X_INT_OR_STRING) ? "integer,string" : val_str(source, "type");
    s->nullable = val_bool(source, "nullable");
    s->preserves = val_bool(source, X_PRESERVE);
    s->has_embedded = val_bool(source, X_EMBEDDED);
    s->is_resource = root || s->has_embedded;
    s->has_additional = val_has(source, "additionalProperties");
    s->default_value = val_at(source, "default");
    s->has_defaults = s->default_value != NULL;
    if (s->has_defaults) {
        s->default_bytes = source->key_len + strlen(kube_json_text(c->arena, s->default_value));
    }
    s->string_choices.arena = c->arena;
    VAL_EACH (choice, val_at(source, "enum")) {
        if (choice->type == VAL_STRING) {
            dict_add(&s->string_choices, val_slice(choice, ""));
        }
    }
    VAL_EACH (keyword, source) {
        s->has_keywords |=
            !str_in(keyword->key, STRINGS("type", "description", "properties", "items", "default"));
    }
    s->items = compile_child(c, s, val_at(source, "items"));
    s->additional = compile_child(c, s, val_at(source, "additionalProperties"));
    compile_type(c, s);
    compile_format(s);
    compile_junctors(c, s);
    s->validations = custom_compile_validations(&c->types, s);
    s->has_validations |= s->validations != NULL;
    if (val_has(source, "pattern")) {
        compile_pattern(c, s, val_slice(source, "pattern"));
    }
    return s;
}

const struct kube_constraints *custom_compile(struct arena *a, const struct val *schema)
{
    struct compiler c = {
        .arena = a, .arena_limit = arena_used(a) + CUSTOM_SCHEMA_BYTES_MAX, .types.arena = a};
    const struct kube_constraints *s = compile(&c, schema, true);
    dict_deinit(&c.patterns);
    return s;
}

const struct kube_constraints *custom_property(const struct kube_constraints *s, struct slice key)
{
    const struct kube_field *field = s == NULL ? NULL : kube_field_find(&s->type, key);
    return field == NULL ? NULL : s->properties[field - s->type.fields];
}

const struct kube_constraints *custom_child(const struct kube_constraints *s,
                                            const struct val *parent, const struct val *child)
{
    if (s == NULL || parent->type == VAL_LIST) {
        return s == NULL ? NULL : s->items;
    }
    const struct kube_constraints *property = custom_property(s, val_key(child));
    return property != NULL ? property : s->additional;
}

bool custom_is_standard_field(const char *key)
{
    return str_in(key, STRINGS("apiVersion", "kind", "metadata"));
}

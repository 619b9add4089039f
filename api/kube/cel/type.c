/* type.c - making, comparing and naming types. */
#include "api/kube/cel/type.h"

#define NAMED(k, text, ...) [CEL_##k] = {.kind = CEL_##k, .name = text, __VA_ARGS__}

const struct cel_type cel_types[CEL_PARAMETER + 1] = {
    NAMED(NULL, "null_type", ),
    NAMED(BOOL, "bool", .json_bytes_min = 4),
    NAMED(INT, "int", .json_bytes_min = 1),
    NAMED(UINT, "uint", ),
    NAMED(DOUBLE, "double", .json_bytes_min = 1),
    NAMED(STRING, "string", .json_bytes_min = 2),
    NAMED(BYTES, "bytes", .json_bytes_min = 2),
    NAMED(DURATION, "google.protobuf.Duration", .json_bytes_min = 3, .size_max = 32),
    NAMED(TIMESTAMP, "google.protobuf.Timestamp", .json_bytes_min = 21, .size_max = 32),
    NAMED(LIST, "list", .json_bytes_min = 2, .element = CEL_TYPE_OF(DYN)),
    NAMED(MAP, "map", .json_bytes_min = 2, .element = CEL_TYPE_OF(DYN), .key = CEL_TYPE_OF(DYN)),
    NAMED(OPTIONAL, "optional_type", .element = CEL_TYPE_OF(DYN)),
    NAMED(TYPE, "type", ),
    NAMED(OBJECT, "object", .json_bytes_min = 2),
    NAMED(URL, "kubernetes.URL", ),
    NAMED(IP, "net.IP", ),
    NAMED(CIDR, "net.CIDR", ),
    NAMED(QUANTITY, "kubernetes.Quantity", ),
    NAMED(SEMVER, "kubernetes.Semver", ),
    NAMED(FORMAT, "kubernetes.NamedFormat", ),
    NAMED(AUTHORIZER, "kubernetes.authorization.Authorizer", ),
    NAMED(PATH_CHECK, "kubernetes.authorization.PathCheck", ),
    NAMED(GROUP_CHECK, "kubernetes.authorization.GroupCheck", ),
    NAMED(RESOURCE_CHECK, "kubernetes.authorization.ResourceCheck", ),
    NAMED(DECISION, "kubernetes.authorization.Decision", ),
    NAMED(ERROR, "!error!", ),
    NAMED(DYN, "dyn", .json_bytes_min = 1),
    NAMED(PARAMETER, "dyn", ),
};

const uint32_t cel_parameter_kinds[sizeof CEL_PARAMETERS] = {
    0, 0, CEL_ORDERED, CEL_NUMBERS | CEL_SET(CEL_DURATION), CEL_NUMBERS, CEL_NUMBERS, CEL_TEXTS};

struct cel_type *cel_type_new(struct arena *a, enum cel_kind kind, const struct cel_type *element)
{
    struct cel_type *type = xarena_alloc(a, sizeof *type);
    *type = cel_types[kind];
    type->element = element;
    type->fields.arena = a;
    return type;
}

struct cel_type *cel_type_object(struct arena *a, const char *name, const char *const *fields)
{
    struct cel_type *object = cel_type_new(a, CEL_OBJECT, NULL);
    object->name = name;
    for (; fields != NULL && *fields != NULL; fields += 2) {
        const char *text = fields[1];
        cel_type_add_field(object, fields[0], cel_type_read(a, &text, NULL));
    }
    return object;
}

void cel_type_add_field(struct cel_type *object, const char *name, const struct cel_type *type)
{
    dict_put(&object->fields, slice_str(name), type);
}

const struct cel_type *cel_type_field(const struct cel_type *object, struct slice name)
{
    return object->open ? CEL_TYPE_OF(DYN) : dict_get(&object->fields, name);
}

bool cel_type_equal(const struct cel_type *x, const struct cel_type *y)
{
    if (x == y || x == NULL || y == NULL || x->kind == CEL_PARAMETER) {
        return x == y;
    }
    return x->kind == y->kind && str_eq(x->name, y->name) && cel_type_equal(x->key, y->key) &&
           cel_type_equal(x->element, y->element);
}

const char *cel_type_text(struct arena *a, const struct cel_type *type)
{
    static const char *const short_names[ARRAY_LEN(cel_types)] = {
        [CEL_NULL] = "null", [CEL_DURATION] = "duration", [CEL_TIMESTAMP] = "timestamp"};
    if (type->element == NULL) {
        return short_names[type->kind] != NULL ? short_names[type->kind] : type->name;
    }
    const char *element = cel_type_text(a, type->element);
    return type->key != NULL ? str_printf(a, "map(%s, %s)", cel_type_text(a, type->key), element)
                             : str_printf(a, "%s(%s)", type->name, element);
}

static enum cel_kind kind_named(struct slice name)
{
    for (enum cel_kind kind = CEL_NULL;; kind++) {
        ASSERT(kind < CEL_PARAMETER);
        const char *dot = strrchr(cel_types[kind].name, '.');
        if (slice_eq(name, slice_str(dot != NULL ? dot + 1 : cel_types[kind].name))) {
            return kind;
        }
    }
}

static const struct cel_type *parameter(struct arena *a, char letter, struct cel_type **parameters)
{
    size_t i = strcspn(CEL_PARAMETERS, (const char[]){letter, '\0'});
    ASSERT(parameters != NULL);
    if (parameters[i] == NULL) {
        parameters[i] = cel_type_new(a, CEL_PARAMETER, NULL);
        parameters[i]->accepts = cel_parameter_kinds[i];
    }
    return parameters[i];
}

const struct cel_type *cel_type_read(struct arena *a, const char **text,
                                     struct cel_type **parameters)
{
    struct slice name = slice_of(*text, strcspn(*text, "(),. "));
    *text += name.len;
    if (name.len == 1) {
        return parameter(a, (char)name.data[0], parameters);
    }
    enum cel_kind kind = kind_named(name);
    if (**text != '(') {
        return &cel_types[kind];
    }
    struct cel_type *type = cel_type_new(a, kind, NULL);
    if (kind == CEL_MAP) {
        ++*text;
        type->key = cel_type_read(a, text, parameters);
    }
    ++*text;
    type->element = cel_type_read(a, text, parameters);
    ++*text;
    return type;
}

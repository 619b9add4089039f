/* type.h - the static types of CEL.
 *
 * What        Types, their names, and the types that OpenAPI schemas and built-in kinds have.
 * Callers     code that declares the variables of an expression; the files of this folder.
 * Thread      any; a finished type is read only.
 */
#ifndef API_KUBE_CEL_TYPE_H
#define API_KUBE_CEL_TYPE_H

#include "api/kube/object/val.h"
#include "api/kube/schema/schema.h"

/* The size of the largest request. Cost estimates derive a size from it where a schema sets no
 * maximum. */
#define CEL_REQUEST_BYTES (UINT64_C(3) << 20)

enum cel_kind {
    CEL_NULL,
    CEL_BOOL,
    CEL_INT,
    CEL_UINT,
    CEL_DOUBLE,
    CEL_STRING,
    CEL_BYTES,
    CEL_DURATION,
    CEL_TIMESTAMP,
    CEL_LIST,
    CEL_MAP,
    CEL_OPTIONAL,
    CEL_TYPE,
    CEL_OBJECT,
    CEL_URL, /* the first type of Kubernetes' libraries */
    CEL_IP,
    CEL_CIDR,
    CEL_QUANTITY,
    CEL_SEMVER,
    CEL_FORMAT,
    CEL_AUTHORIZER,
    CEL_PATH_CHECK,
    CEL_GROUP_CHECK,
    CEL_RESOURCE_CHECK,
    CEL_DECISION, /* the last type of Kubernetes' libraries */
    CEL_ERROR,
    CEL_DYN,       /* only in types, never in values: any value is allowed */
    CEL_PARAMETER, /* only in types: a type parameter, which the checker has yet to infer */
};

/* Sets of kinds. */
#define CEL_SET(kind) (UINT32_C(1) << (kind))
#define CEL_RANGE(first, last) (CEL_SET((last) + 1) - CEL_SET(first))
#define CEL_NUMBERS CEL_RANGE(CEL_INT, CEL_DOUBLE)
#define CEL_TEXTS CEL_RANGE(CEL_STRING, CEL_BYTES)
#define CEL_TIMES CEL_RANGE(CEL_DURATION, CEL_TIMESTAMP)
#define CEL_ORDERED CEL_RANGE(CEL_BOOL, CEL_TIMESTAMP)
#define CEL_KEYED (CEL_SET(CEL_MAP) | CEL_SET(CEL_OBJECT))
#define CEL_COLLECTIONS (CEL_SET(CEL_LIST) | CEL_KEYED)
#define CEL_OPAQUE CEL_RANGE(CEL_URL, CEL_DECISION)

static inline bool cel_kind_in(enum cel_kind kind, uint32_t set)
{
    return (CEL_SET(kind) & set) != 0;
}

struct cel_type {
    enum cel_kind kind;
    const char *name;
    /* The type inside a LIST, MAP, OPTIONAL or TYPE. For a PARAMETER, the type that has been
     * inferred for it. */
    const struct cel_type *element;
    const struct cel_type *key; /* MAP: the type of its keys */
    struct dict fields;         /* OBJECT: types by the field's name in JSON */
    bool open;                  /* OBJECT: any field name is accepted, and has the type dyn */
    /* For an OBJECT: in a strict compilation, a field such as a-b can be named only in its escaped
     * form, a__dash__b. */
    bool has_escapes;
    /* For the OBJECT of a resource's metadata: in a strict compilation, only its fields name and
     * generateName are visible. */
    bool shows_only_names;
    uint32_t accepts; /* PARAMETER: the kinds that it may become, as a CEL_SET; 0: all */
    enum kube_list_type list_type;
    const struct val *list_keys;
    uint64_t size_max;       /* the most characters or elements, for cost estimates */
    uint64_t json_bytes_min; /* the length of the type's shortest value in JSON */
};

extern const struct cel_type cel_types[CEL_PARAMETER + 1];
#define CEL_TYPE_OF(kind) (&cel_types[CEL_##kind])

/* The name of the type of a device's attributes. It is like dyn, but upstream allows it in fewer
 * places. */
#define CEL_ANY_NAME "google.protobuf.Any"
static inline bool cel_is_any(const struct cel_type *type)
{
    return str_eq(type->name, CEL_ANY_NAME);
}

/* Allocates a type whose other fields the caller fills in. `element` may be NULL. */
struct cel_type *cel_type_new(struct arena *a, enum cel_kind kind, const struct cel_type *element);
/* An object type. `fields` has a name and a type for each field: "groups", "list(string)". */
struct cel_type *cel_type_object(struct arena *a, const char *name, const char *const *fields);
/* Adds a field to an object type. `name` is borrowed for the life of the type. */
void cel_type_add_field(struct cel_type *object, const char *name, const struct cel_type *type);
/* The type of a field; NULL when the object lacks it. */
const struct cel_type *cel_type_field(const struct cel_type *object, struct slice name);
bool cel_type_equal(const struct cel_type *x, const struct cel_type *y);
/* Returns the type as CEL writes it, such as "map(string, int)". */
const char *cel_type_text(struct arena *a, const struct cel_type *type);

/* cel_type_read parses a type in a signature from our own tables, and advances *text past it.
 * Dotted names are written as their last part. A letter of CEL_PARAMETERS is a type parameter, kept
 * at its index in `parameters`: A and B are any type, C is ordered, S can be summed, M and N are
 * numbers, T is text. */
#define CEL_PARAMETERS "ABCSMNT"
extern const uint32_t cel_parameter_kinds[sizeof CEL_PARAMETERS];
const struct cel_type *cel_type_read(struct arena *a, const char **text,
                                     struct cel_type **parameters);

/* The type of a JSONSchemaProps; NULL when expressions cannot see such values. `known` starts as
 * an empty table in an arena, and keeps the types made so far. They borrow the schema. */
const struct cel_type *cel_type_of_schema(struct dict *known, const struct val *schema,
                                          bool is_resource);
const struct cel_type *cel_type_of_builtin(struct dict *known, const struct kube_type *type);

#endif

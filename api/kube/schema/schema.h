/* schema.h - the shape of every API object.
 *
 * What        Types and their fields. Codecs, defaulting, patches and OpenAPI all interpret this
 *             one description. Built-in types are generated from the tables in types/; the types
 *             of custom resources are made at run time.
 * Callers     everything in api/kube and controllers.
 * Thread      any: types are immutable.
 * Invariants  A list or map is a type of its own, which says how it is merged.
 *             The fields of an embedded struct (VolumeSource in Volume) are fields of the outer
 *             type, as in JSON. Lists of strings end with NULL; an absent list is NULL.
 */
#ifndef API_KUBE_SCHEMA_SCHEMA_H
#define API_KUBE_SCHEMA_SCHEMA_H

#include <stdbool.h>
#include <stdint.h>

#include "api/kube/schema/ids.h" /* generated: enum kube_type_id, enum kube_resource_id */
#include "base/slice.h"

#define KUBE_FIELDS_MAX 64u /* the most fields of a built-in struct; the generator checks it */
/* The most protobuf numbers that lead to a field: its own, and those of up to two embedded structs
 * around it. */
#define KUBE_WIRE_PATH_MAX 3u

enum kube_shape {
    KUBE_STRING,
    KUBE_INT32,
    KUBE_INT64,
    KUBE_BOOL,
    KUBE_DOUBLE,
    KUBE_BYTES, /* base64 text in the tree */
    KUBE_QUANTITY,
    KUBE_INT_OR_STRING,
    KUBE_TIME,
    KUBE_MICRO_TIME,
    KUBE_RAW, /* any JSON */
    KUBE_LIST,
    KUBE_MAP,
    KUBE_STRUCT,
    KUBE_UNION, /* the value is one of `fields`, told apart by its JSON type */
};

/* How server-side apply merges a list. */
enum kube_list_type { KUBE_LIST_ATOMIC, KUBE_LIST_SET, KUBE_LIST_MAP };

struct kube_field {
    const char *name;
    const struct kube_type *type;
    const char *default_json;       /* a default other than the zero value; else NULL */
    const char *const *enum_values; /* the allowed values of the field, or of its elements */
    const char *merge_key;          /* strategic merge: the key of the list's elements, or NULL */
    const char *description;        /* may be NULL */
    /* The embedded struct that the field comes from, as Go's error messages name it:
     * "ProbeHandler.". It is NULL for other fields. */
    const char *embedded_in;
    uint32_t name_len;
    /* The protobuf field numbers that lead to this field through embedded structs, outermost first,
     * and padded with 0. */
    uint8_t wire[KUBE_WIRE_PATH_MAX];
    bool pointer;           /* a pointer in Go, so its zero value differs from its absence */
    bool always;            /* JSON prints it even when absent, as null or as the zero value */
    bool keep_empty;        /* an empty list is printed as [], not as null */
    bool required;          /* OpenAPI lists it as required; validation ignores this flag */
    bool gated;             /* its feature gate is off: requests cannot set it */
    bool patch_merge;       /* strategic merge: merge this list, do not replace it */
    bool patch_retain_keys; /* strategic merge: clients send $retainKeys */
    bool patch_replace;     /* strategic merge: replace this struct, do not merge it */
};

struct kube_type {
    enum kube_shape shape;
    enum kube_type_id id;    /* KUBE_TYPE_COUNT unless it is an element of kube_types */
    const char *name;        /* "core.v1.Pod"; "" for scalars, lists and maps */
    const char *api_version; /* of a named built-in type; else NULL */
    const char *description; /* may be NULL */

    /* The following members describe a KUBE_STRUCT or KUBE_UNION. */
    const struct kube_field *fields; /* in the order in which JSON prints them */
    uint32_t n_fields;
    uint32_t slot_mask;        /* the size of `slots`, minus one */
    const uint32_t *slots;     /* a hash table by name: 1 + the index of a field, or 0 if empty */
    const uint8_t *wire_order; /* indexes of `fields`, sorted by `wire`; built-in types only */
    uint64_t always_mask;      /* bit i is set if fields[i].always is */

    /* The type of the elements of a KUBE_LIST or KUBE_MAP. For a custom resource's struct that
     * preserves unknown fields, it is the type of those fields. */
    const struct kube_type *element;
    enum kube_list_type list_type;
    const char *const *list_keys; /* the fields that identify an element of a KUBE_LIST_MAP */
    bool wrapped;                 /* LIST: in protobuf it is field 1 of a message of its own */
    bool atomic;                  /* STRUCT, MAP, RAW: server-side apply replaces it as a whole */

    const struct kube_constraints *custom; /* a custom resource's schema; NULL when built in */
};

extern const struct kube_type kube_types[KUBE_TYPE_COUNT]; /* sorted by name */
extern const struct kube_type kube_scalar_types[KUBE_RAW + 1];
extern const uint32_t kube_schema_checksum; /* changes with the tables */

/* A built-in type by its name: KUBE_TYPE(core_v1_Pod). Its id is KUBE_TYPE_core_v1_Pod. */
#define KUBE_TYPE(name) (&kube_types[KUBE_TYPE_##name])

/* The built-in type "core.v1.Pod"; NULL when there is none. */
const struct kube_type *kube_type_named(const char *name);
/* The built-in type of ("apps/v1", "Deployment"). Kinds of meta/v1, such as Status and
 * DeleteOptions, are found under every version. NULL when there is none. */
const struct kube_type *kube_type_of_kind(const char *api_version, const char *kind);
/* Returns the last part of the type's name, such as "Pod" for "core.v1.Pod". */
const char *kube_type_short_name(const struct kube_type *type);

/* Finds a struct's field by name, in constant time. Returns NULL when `type` is NULL, is no struct,
 * or lacks the field. */
const struct kube_field *kube_field_find(const struct kube_type *type, struct slice name);
/* The type of a struct's field or of a map's value. NULL when it is unknown or `type` is NULL. */
const struct kube_type *kube_member_type(const struct kube_type *type, struct slice name);

/* These build the hash table of fields for a type that is made at run time. The first returns how
 * many slots `n_fields` need. The second fills that many zeroed slots, which the type then
 * borrows. */
uint32_t kube_type_slot_count(uint32_t n_fields);
void kube_type_index(struct kube_type *type, uint32_t *slots);

#endif

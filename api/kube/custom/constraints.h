/* constraints.h - the compiled schema of a custom resource, and what it does to objects.
 *
 * What        One node for each node of an openAPIV3Schema. A node is also the kube_type that
 *             server-side apply reads. Pruning, defaulting and validation walk these nodes.
 * Callers     the files of this folder.
 * Thread      any; a compiled schema is read only.
 * Lifetime    Nodes point into the tree that they were compiled from.
 */
#ifndef API_KUBE_CUSTOM_CONSTRAINTS_H
#define API_KUBE_CUSTOM_CONSTRAINTS_H

#include "api/kube/object/formats.h"
#include "api/kube/object/regex.h"
#include "api/kube/rules/check.h"

#define X_PRESERVE "x-kubernetes-preserve-unknown-fields"
#define X_EMBEDDED "x-kubernetes-embedded-resource"
#define X_INT_OR_STRING "x-kubernetes-int-or-string"
#define X_LIST_TYPE "x-kubernetes-list-type"
#define X_LIST_KEYS "x-kubernetes-list-map-keys"
#define X_MAP_TYPE "x-kubernetes-map-type"
#define X_VALIDATIONS "x-kubernetes-validations"

/* The most bytes of JSON that defaults may add to one object. An object that needs more is too
 * large to store. */
#define CUSTOM_DEFAULT_BYTES_MAX (3 << 20)
/* The limits for the work and the memory of validating one object. An object that exceeds one is
 * refused. */
#define CUSTOM_STEPS_MAX REGEX_STEPS_MAX
#define CUSTOM_SCRATCH_BYTES_MAX ((size_t)64 << 20)
/* The most memory for one compiled schema. A definition that needs more is refused. */
#define CUSTOM_SCHEMA_BYTES_MAX ((size_t)64 << 20)

enum junctor { JUNCTOR_ANY_OF, JUNCTOR_ONE_OF, JUNCTOR_ALL_OF, JUNCTOR_NOT, JUNCTOR_COUNT };
extern const char *const custom_junctor_names[JUNCTOR_COUNT];

struct kube_constraints {
    struct kube_type type;
    const struct val *source; /* the JSONSchemaProps */
    const char *json_type;    /* "object", "integer,string", or "" for any */
    const char *format;       /* the schema's `format`; "" if Kubernetes ignores it for this type */
    kube_format_fn *format_test;
    const struct kube_regex *pattern;
    const char *pattern_error;
    struct dict string_choices; /* the strings of `enum` */
    const struct val *default_value;
    size_t default_bytes;
    const struct custom_validations *validations; /* may be NULL */

    /* The schema of each property, in the order of type.fields. The entries for apiVersion, kind
     * and metadata are NULL unless the schema declares them. */
    const struct kube_constraints **properties;
    const struct kube_constraints *items, *additional;
    /* The schemas under anyOf, oneOf, allOf and not. Each array element starts a list that is
     * linked by `next`. */
    const struct kube_constraints *junctors[JUNCTOR_COUNT];
    const struct kube_constraints *next;
    const uint32_t *defaulted; /* indexes of the properties that have a default */
    uint32_t n_defaulted;

    bool nullable, preserves;
    bool is_resource;     /* this node is the root or an embedded resource */
    bool has_additional;  /* additionalProperties is given, perhaps as a boolean */
    bool has_keywords;    /* the schema has keywords beyond type and structure, such as `enum` */
    bool has_defaults;    /* this node or one below it has a default */
    bool has_lists;       /* this node or one below it is a list of the type set or map */
    bool has_embedded;    /* this node or one below it is an embedded resource */
    bool has_validations; /* this node or one below it has x-kubernetes-validations */
};

/* Compile a normalized JSONSchemaProps as the root of an object. Any schema compiles. */
const struct kube_constraints *custom_compile(struct arena *a, const struct val *schema);
/* The declared property `key`, or NULL. */
const struct kube_constraints *custom_property(const struct kube_constraints *s, struct slice key);
/* The schema of a child of the list or map `parent`, or NULL. */
const struct kube_constraints *custom_child(const struct kube_constraints *s,
                                            const struct val *parent, const struct val *child);
/* Whether Kubernetes validates `format` for this JSON type. An unknown format is no error, and is
 * ignored. */
bool custom_format_is_known(const char *json_type, const char *format);
/* Is it apiVersion, kind or metadata? */
bool custom_is_standard_field(const char *key);

/* Remove unknown fields. `findings` is as for kube_normalize. */
void custom_prune(struct arena *a, const struct kube_constraints *s, struct val *v,
                  struct val *findings);
/* Remove members that are null, where the schema neither allows that nor has a default. */
void custom_drop_nulls(const struct kube_constraints *s, struct val *v);
/* Normalize the metadata of the resources at and below `v`. Returns NULL, or the error. */
MUST_CHECK const char *custom_normalize_metadata(struct arena *a, const struct kube_constraints *s,
                                                 struct val *v, struct val *findings);
/* As custom_normalize_metadata, but for a stored object: malformed metadata is dropped, and is no
 * error. */
void custom_repair_metadata(struct arena *a, const struct kube_constraints *s, struct val *v);
void custom_apply_defaults(struct arena *a, const struct kube_constraints *s, struct val *v);

/* A walk over the children of a value:
 *     for (struct custom_walk w = custom_walk_start(c, s); custom_walk_next(&w);)
 * `at.old` is the stored member with the same name, or the element with the same list keys. */
struct custom_walk {
    struct check at;
    const struct kube_constraints *schema; /* of the child; may be NULL */
    const struct kube_constraints *parent; /* private */
    struct dict old;                       /* private */
};
struct custom_walk custom_walk_start(const struct check *c, const struct kube_constraints *s);
bool custom_walk_next(struct custom_walk *w);
/* Whether the errors of the value at the cursor are tolerated, because an update leaves it as it
 * was. The order in a list of the type map does not count. The whole object, its apiVersion and its
 * kind are never tolerated: the stored object was converted, so they would always seem unchanged. */
bool custom_is_unchanged(const struct check *c, const struct kube_constraints *s);

/* Check the value at the cursor against the schema's keywords. Errors of an unchanged value are
 * not reported. `budget` starts at CUSTOM_STEPS_MAX. */
void custom_check_value(const struct check *c, const struct kube_constraints *s, int64_t *budget);
/* Check that lists of the type set or map have no duplicates, unless the stored value has some. */
void custom_check_lists(const struct check *c, const struct kube_constraints *s);
/* These check apiVersion, kind and metadata. The first does so for the resource at the cursor, and
 * the second for all resources that are embedded below it. */
void custom_check_resource(const struct check *c);
void custom_check_embedded(const struct check *c, const struct kube_constraints *s);
/* Checks the name at `path`, and reports all its errors as one cause. With `mixed_case` the name is
 * converted to lower case first. */
bool custom_check_name(const struct check *c, const char *path, enum name_format format,
                       bool mixed_case);
/* Drops the validation errors that were added since the caller saved c->change->causes as
 * `before`. */
void custom_forget_causes(const struct check *c, struct kube_causes before);

#endif

/* definition.h - a custom resource definition as the server uses it.
 *
 * What        The rules for CustomResourceDefinition objects, and the resources made from one.
 * Callers     the files of this folder.
 * Thread      the primary loop makes a definition, and all loops use it.
 * Lifetime    A definition does not change. A new spec makes a new one, and the old one lives
 *             until its last request or watch has dropped its reference.
 */
#ifndef API_KUBE_CUSTOM_DEFINITION_H
#define API_KUBE_CUSTOM_DEFINITION_H

#include "api/kube/custom/constraints.h"
#include "api/kube/request/custom.h"

#define APPROVAL_ANNOTATION "api-approved.kubernetes.io"

struct custom_version {
    /* This must be the first member, because custom_version_of casts a resource to its version. */
    struct kube_resource resource;
    const struct kube_constraints *schema;
    /* The subresources status and scale, in this order, as far as the version has them. */
    struct kube_subresource subresources[2];
    bool is_served;
};

/* The condition NonStructuralSchema that a definition should have. All members are NULL if it needs
 * none. */
struct custom_structure {
    const char *status, *reason, *message;
};

/* The kube_server of each event loop, by the loop's index. An entry is NULL while that server does
 * not exist. */
struct custom_servers {
    struct kube_server *_Atomic of_loop[KUBE_LOOPS_MAX];
};

struct custom_definition {
    /* This must be the first member, because custom_definition_of casts it to the definition. */
    struct kube_custom shared;
    struct arena *arena; /* owned; holds this struct too */
    const struct custom_servers *servers;
    const char *name;
    const struct val *spec;
    struct custom_version *versions; /* all versions of the spec, also those that are not served */
    size_t n_versions;
    const struct kube_resource *stored;
    bool prunes; /* false only for definitions from before apiextensions.k8s.io/v1 */
    struct custom_structure structure;
    /* Whether `structure` has been written to the definition's status. That is done once for each
     * spec, because two servers that word the condition differently would otherwise overwrite each
     * other forever. Only the primary loop uses this field. */
    bool is_structure_reported;
    /* When the deletion of the definition's objects began, or 0. Only the primary loop uses this
     * field. */
    uint64_t cleanup_since_ms;
};

static inline const struct custom_version *custom_version_of(const struct kube_resource *resource)
{
    return (const struct custom_version *)resource;
}

static inline const struct custom_definition *
custom_definition_of(const struct kube_resource *resource)
{
    return (const struct custom_definition *)resource->custom;
}

/* A definition with one reference, from the JSON of a spec and the accepted names. `revision` is
 * that of the CustomResourceDefinition. NULL when the spec has no storage version. */
struct custom_definition *custom_definition_create(const struct custom_servers *servers,
                                                   struct slice spec, const struct val *names,
                                                   int64_t revision);
/* Set `structure`, and loosen the types and published schemas of a definition that does not prune. */
void custom_judge_structure(struct custom_definition *d);
/* NULL when the definition has no such version. */
const struct custom_version *custom_version_find(const struct custom_definition *d,
                                                 const char *api_version);
/* These two implement kube_custom.as_read and kube_custom.convert (schema/resource.h). */
void custom_as_read(struct arena *a, const struct kube_resource *resource, struct val *object);
struct kube_status *custom_convert(struct task *task, struct arena *a,
                                   const struct kube_resource *to, struct val *objects);

/* A quick test on an object's stored JSON. It returns false only if defaulting would not change the
 * object, and may return true needlessly. */
bool custom_may_lack_default(const struct kube_resource *resource, const void *json, size_t len);
/* A similar test, which returns false only if pruning would remove no unknown field and no null
 * outside of metadata. */
bool custom_may_be_pruned(const struct kube_resource *resource, const void *json, size_t len);
/* A similar test, which returns false only if neither defaulting, pruning nor the repair of
 * metadata would change the object. */
bool custom_may_change_on_read(const struct kube_resource *resource, const void *json, size_t len);

extern const struct kube_custom_hooks custom_hooks;

/* --- CustomResourceDefinition objects --- */

extern const struct kube_rules custom_definition_rules;
/* Is the condition of this type true? */
bool custom_condition_holds(const struct val *object, const char *type);
/* What is wrong with the caBundle of the conversion webhook, or NULL. */
MUST_CHECK const char *custom_ca_bundle_error(struct arena *a, const struct val *object);

/* The verdict on a definition's APPROVAL_ANNOTATION, which groups below k8s.io and kubernetes.io
 * need. For other groups `reason` is NULL. */
struct custom_approval {
    const char *reason, *message;
    bool approved, accepted;
};
struct custom_approval custom_approval_of(struct arena *a, const struct val *object);

/* These two validate a definition. Their cursor (rules/check.h) points to its spec. */
void custom_check_versions(const struct check *spec);
void custom_check_common_parts(const struct check *spec);

/* Call `visit` for a JSONSchemaProps and for each one below it. */
typedef void custom_source_fn(struct val *schema, void *arg);
void custom_each_schema(const struct val *schema, custom_source_fn *visit, void *arg);
/* Whether any schema of the spec has one of the keywords. */
bool custom_spec_uses(const struct val *spec, const char *const *keywords);

/* Validation rules that an update of a definition may break, if the stored definition breaks them
 * already. */
enum custom_waiver {
    WAIVE_STRUCTURE = 1 << 0,
    WAIVE_TYPE_NAMES = 1 << 1,
    WAIVE_ATOMIC_SETS = 1 << 2,
    WAIVE_LIST_KEYS = 1 << 3,
    WAIVE_PRUNED_DEFAULTS = 1 << 4,
    WAIVE_ALL = (1 << 5) - 1,
};

/* In the following functions, the cursor (rules/check.h) points to an openAPIV3Schema.
 * custom_check_schema takes a set of enum custom_waiver, and returns those that the schema needed.
 * It passes `excused` to custom_check_validations. */
unsigned custom_check_schema(const struct check *c, bool has_status, unsigned waivers,
                             struct dict *excused);
/* If the schema has a keyword that is not supported, so that it cannot be tested for being
 * structural, returns a message that names it. Otherwise returns NULL. */
const char *custom_unsupported_keyword(const struct check *c, const struct kube_constraints *s);
void custom_check_structural(const struct check *c, const struct kube_constraints *s);
/* Call `visit` for items, additionalProperties and each property, with a cursor at its source. */
typedef void custom_schema_fn(const struct check *c, const struct kube_constraints *s, void *arg);
void custom_visit_children(const struct check *c, const struct kube_constraints *s,
                           custom_schema_fn *visit, void *arg);
/* The same for the schemas in anyOf, oneOf, allOf and not. */
void custom_visit_junctors(const struct check *c, const struct kube_constraints *s,
                           custom_schema_fn *visit, void *arg);
/* Is the keyword given, and neither false nor an empty list? */
bool custom_keyword_is_set(const struct check *c, const char *keyword);
/* Reports the error Required if `keyword` is absent from the schema, and Invalid if its value is
 * not `expected`. */
void custom_expect_keyword(const struct check *c, const char *keyword, const char *expected,
                           const char *detail);

#endif

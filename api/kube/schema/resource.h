/* resource.h - the resources that a server serves.
 *
 * What        One struct for each group, version and plural, and the registry that finds them.
 *             Built-in resources are generated from resources.txt.
 * Callers     everything in api/kube and controllers.
 * Thread      any for resources, which all loops of a server share. Each loop has a registry.
 * Invariants  Lists of strings end with NULL and are never NULL themselves.
 * Lifetime    A custom resource is replaced when its definition changes. Code that keeps a
 *             resource or its types across a suspension holds a reference.
 */
#ifndef API_KUBE_SCHEMA_RESOURCE_H
#define API_KUBE_SCHEMA_RESOURCE_H

#include "api/kube/schema/schema.h"

enum kube_verb {
    KUBE_VERB_CREATE = 1 << 0,
    KUBE_VERB_DELETE = 1 << 1,
    KUBE_VERB_DELETECOLLECTION = 1 << 2,
    KUBE_VERB_GET = 1 << 3,
    KUBE_VERB_LIST = 1 << 4,
    KUBE_VERB_PATCH = 1 << 5,
    KUBE_VERB_UPDATE = 1 << 6,
    KUBE_VERB_WATCH = 1 << 7,
};

/* What raises metadata.generation. Without any bit the kind has none. */
enum kube_generation {
    KUBE_GENERATION_CONTENT = 1 << 0, /* a change outside metadata and status */
    KUBE_GENERATION_ANNOTATIONS = 1 << 1,
    KUBE_GENERATION_LABELS = 1 << 2,
    KUBE_GENERATION_LATE = 1 << 3,  /* the generation is absent until the first change */
    KUBE_GENERATION_FIXED = 1 << 4, /* the generation always stays 1 */
};

/* The metadata that a write to /status may change. */
enum kube_status_metadata {
    KUBE_STATUS_METADATA_ALL,
    KUBE_STATUS_METADATA_NOT_LABELS,
    KUBE_STATUS_METADATA_NONE,
};

struct kube_column {
    const char *name, *type, *format, *description;
    int priority;
    const char *json_path; /* custom resources only; else NULL */
};

struct kube_subresource {
    const char *name;
    /* The group, version and kind of the object that the subresource takes and returns. */
    const char *group, *version, *api_version, *kind;
    const struct kube_type *type;
    unsigned verbs;
    const struct kube_column *columns; /* its Table's columns; only scale has any */
    size_t n_columns;
};

struct arena;
struct kube_resource;
struct task;
struct val;

/* What the versions of one custom resource definition share. */
struct kube_custom {
    _Atomic unsigned refs;
    _Atomic bool retired;     /* no longer in the registry, or about to leave it */
    _Atomic bool terminating; /* the definition is being deleted */
    void (*destroy)(struct kube_custom *custom);
    /* The revision of the definition. An object that was written after it needs neither `as_read`
     * nor `convert`, if it has the wanted version and all its defaults. */
    int64_t as_stored_after;
    /* A quick test that returns false only if the stored JSON has all its defaults and well-formed
     * metadata. If the pointer is NULL, that is assumed of every object. */
    bool (*may_lack_default)(const struct kube_resource *resource, const void *json, size_t len);
    bool calls_webhook; /* `convert` suspends for objects of another version */
    /* Does to an object what a read from the store must do: it repairs the metadata, and prunes and
     * defaults the object in its own version. That may be any version of the definition of
     * `resource`. */
    void (*as_read)(struct arena *a, const struct kube_resource *resource, struct val *object);
    /* Convert each object of the list in place to the version of `to`, and prune it. No defaults
     * are applied. `task` may be NULL when no webhook has to be called. */
    struct kube_status *(*convert)(struct task *task, struct arena *a,
                                   const struct kube_resource *to, struct val *objects);
};

struct kube_resource {
    enum kube_resource_id id; /* KUBE_RESOURCE_COUNT for a custom resource */
    const char *group;        /* "" for the core group */
    const char *version;
    const char *api_version; /* "v1", "apps/v1" */
    const char *plural, *singular, *kind;
    const char *list_kind; /* NULL when it cannot be listed */
    const struct kube_type *type;
    const struct kube_type *list_type; /* NULL without list_kind, and for custom resources */
    bool namespaced;
    unsigned verbs; /* the supported verbs, as bits of enum kube_verb */
    const char *const *short_names;
    const char *const *categories;
    const char *const *field_selectors;
    const struct kube_subresource *subresources;
    size_t n_subresources;
    const struct kube_column *columns;
    size_t n_columns;

    unsigned generation; /* bits of enum kube_generation */
    bool has_status;     /* it has the subresource status */
    enum kube_status_metadata status_metadata;
    bool graceful;              /* a delete honours gracePeriodSeconds */
    bool delete_answers_object; /* a delete answers with the object, not with a Status */
    bool delete_orphans;        /* the default propagation policy is Orphan */
    bool put_creates;
    bool put_without_version;

    /* The prefix of its keys in the store, after /registry, such as "/services/specs". It is NULL
     * if the resource is not stored. */
    const char *key;
    /* The resource in whose version the objects are stored. For most resources that is the resource
     * itself. */
    const struct kube_resource *stored;
    const char *stored_as; /* the apiVersion from which discovery computes storageVersionHash */
    const char *warning;   /* a deprecation warning for every request, or NULL */

    struct kube_custom *custom; /* NULL when built in */
    /* For a custom resource, its element of the definition's spec.versions. Otherwise NULL. */
    const struct val *definition;
    uint64_t definition_hash; /* the val_hash of `definition` */
};

extern const struct kube_resource kube_resources[KUBE_RESOURCE_COUNT]; /* in discovery order */

/* A built-in resource by its plural: KUBE_RESOURCE(pods). Its id is KUBE_RESOURCE_pods. The two
 * that are stored as another one are events_v1_events and autoscaling_v1_horizontalpodautoscalers.
 */
#define KUBE_RESOURCE(plural) (&kube_resources[KUBE_RESOURCE_##plural])

extern const char *const kube_verb_names[]; /* indexed by the verb's bit number; ends with NULL */
/* Returns the enum kube_verb bit for a verb's name, such as "get". Returns 0 for an unknown
 * verb. */
unsigned kube_verb_of(const char *name);
/* NULL when the resource has no such subresource. */
const struct kube_subresource *kube_subresource_find(const struct kube_resource *resource,
                                                     const char *name);
/* Both accept NULL, and cost nothing for a built-in resource. */
const struct kube_resource *kube_resource_ref(const struct kube_resource *resource);
void kube_resource_unref(const struct kube_resource **resource);

/* Negative when version `x` is preferred: v2, v1, v1beta2, v1alpha1, then others by name. */
int kube_version_compare(const char *x, const char *y);

struct kube_registry; /* opaque */

/* A registry of all built-in resources. */
struct kube_registry *kube_registry_create(void);
void kube_registry_destroy(struct kube_registry **registry);

/* In these three a NULL `version` means any version, the preferred one first. */
const struct kube_resource *kube_registry_find(const struct kube_registry *registry,
                                               const char *group, const char *version,
                                               const char *plural);
const struct kube_resource *kube_registry_find_kind(const struct kube_registry *registry,
                                                    const char *group, const char *version,
                                                    const char *kind);
bool kube_registry_serves(const struct kube_registry *registry, const char *group,
                          const char *version);

/* Iteration in discovery order: by group, then by version, then by plural. */
size_t kube_registry_count(const struct kube_registry *registry);
const struct kube_resource *kube_registry_at(const struct kube_registry *registry, size_t index);

/* Add a resource and hold a reference. Returns false when its path is taken. */
bool kube_registry_add(struct kube_registry *registry, const struct kube_resource *resource);
/* Remove a resource, if it is there, and drop its reference. */
void kube_registry_remove(struct kube_registry *registry, const struct kube_resource *resource);
/* Returns a counter that grows whenever a resource is added or removed. It is never 0. */
uint64_t kube_registry_generation(const struct kube_registry *registry);

#endif

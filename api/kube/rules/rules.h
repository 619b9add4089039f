/* rules.h - what each kind asks of a write: defaults, preparation, validation and warnings.
 *
 * What        Pure functions of normalized trees. A kind is one row of optional hooks.
 *             A write calls kube_apply_defaults, mutating admission, kube_prepare, kube_validate.
 * Callers     api/kube/write; storage and admission apply defaults too.
 * Thread      any; nothing here reads a clock or keeps state.
 * Invariants  A normalized tree stays normalized. The stored object is never changed.
 */
#ifndef API_KUBE_RULES_RULES_H
#define API_KUBE_RULES_RULES_H

#include "api/kube/object/names.h"
#include "api/kube/object/status.h"
#include "api/kube/schema/resource.h"

#define KUBE_WARNINGS_MAX 256u         /* warnings of one write; further ones are dropped */
#define KUBE_WARNINGS_BYTES_MAX 65536u /* their total size; further ones are dropped */

struct check;

/* One create or update. Zero-initialise, then fill the inputs. */
struct kube_change {
    struct arena *arena;
    const struct kube_resource *resource; /* the one in the URL; `object` and `old` have its type */
    const struct kube_rules *rules;       /* NULL: kube_rules_find(resource) */
    /* NULL or "" for a write to the object itself, and also for a write to its scale. */
    const char *subresource;
    struct val *object;
    const struct val *old;  /* the stored object, with resourceVersion; NULL for a create */
    const struct val *user; /* UserInfo: username, uid, groups, extra; may be NULL */
    int64_t now_s;          /* Unix time */
    bool allow_privileged;  /* --allow-privileged */
    /* If set, the object's CEL expressions are treated as already stored, so they only have to
     * compile under the lenient rules. */
    bool has_stored_expressions;
    const struct kube_gates *gates; /* see schema/gates.h; may be NULL */
    /* Called now and then in a long validation, to let other tasks run. It may be NULL. */
    void (*pause)(void *arg);
    void *pause_arg;
    /* Outputs. */
    struct kube_causes causes;
    struct val *warnings; /* list of strings, or NULL */
    size_t warning_bytes;
};

/* The rules of one kind. Every hook is optional and serves creates and updates: `old` is NULL for
 * a create. A cursor stands at the root of the object, and its metadata is checked beforehand. */
struct kube_rules {
    const char *group;
    const char *plural;
    enum name_format name; /* the format of metadata.name; NAME_DNS_SUBDOMAIN unless given */
    /* Runs after the common preparation and before the generation is counted. */
    void (*prepare)(struct kube_change *change);
    void (*validate)(const struct check *c);
    /* Runs only for a valid object. */
    void (*warn)(const struct check *c);
    /* For a write to any subresource, these two are called instead of `prepare`, `validate` and
     * `warn`. validate_subresource may add warnings. */
    void (*prepare_subresource)(struct kube_change *change);
    void (*validate_subresource)(const struct check *c);
    /* In an update, upstream runs some checks of the metadata a second time in the kind's own
     * validation, and reports their errors twice. This says which, so that the errors here are the
     * same. */
    enum {
        META_BOTH_AGAIN,   /* it repeats the checks for an update and those for a create */
        META_UPDATE_AGAIN, /* it repeats only the checks for an update */
        META_CREATE_AGAIN, /* it repeats only the checks for a create */
        META_ONCE,         /* it repeats none, and the name may be any path segment */
    } metadata;
    const void *context; /* data for hooks that are made at run time */
};

/* One default of a type, wherever the type occurs. The rows of a type apply in order, before those
 * of its members. A struct without a pointer gets its defaults even when it is absent. */
struct kube_default {
    const char *field; /* the field that gets `value` if it is absent; NULL if `apply` is set */
    const char *value; /* "true", "false", "{}", a whole number, or else the string itself */
    void (*apply)(struct arena *a, struct val *v);
};

/* Declares the defaults of one type, as in KUBE_DEFAULTS(core_v1_Secret, DEFAULT("type", "Opaque"),
 * DEFAULT_BY(merge_string_data)). */
#define KUBE_DEFAULTS(type, ...)                                                                   \
    [KUBE_TYPE_##type] = (const struct kube_default[])                                             \
    {                                                                                              \
        __VA_ARGS__,                                                                               \
        {                                                                                          \
            0                                                                                      \
        }                                                                                          \
    }
#define DEFAULT(field, value)                                                                      \
    {                                                                                              \
        field, value, NULL                                                                         \
    }
#define DEFAULT_BY(function)                                                                       \
    {                                                                                              \
        NULL, NULL, function                                                                       \
    }

/* The tables of rules/core and rules/groups. Lists of rows end with a row of zeros. */
extern const struct kube_rules kube_core_rules[], kube_group_rules[];
extern const struct kube_default *const kube_core_defaults[KUBE_TYPE_COUNT];
extern const struct kube_default *const kube_group_defaults[KUBE_TYPE_COUNT];

/* The row of a built-in resource, or a row without hooks. */
const struct kube_rules *kube_rules_find(const struct kube_resource *resource);

/* Fill in the defaults of a built-in type. Applying them twice changes nothing. */
void kube_apply_defaults(struct arena *a, const struct kube_type *type, struct val *object);

/* Restore or reset what the client may not choose: the status, everything outside a subresource,
 * and metadata.generation.
 * Before a create, the caller sets name, namespace, uid and creationTimestamp.
 * An update gets uid (if absent), creationTimestamp and the deletion fields from `old`. */
void kube_prepare(struct kube_change *change);

/* Validate metadata and content. Returns the 422, or NULL with change->warnings filled.
 * An update must have a resourceVersion by now. */
struct kube_status *kube_validate(struct kube_change *change);

/* For hooks: put the stored value back at `path`. It shares its strings with `old`. */
void kube_change_keep(struct kube_change *change, const char *path);
/* For hooks: undo the client's changes to labels, annotations, finalizers and owners. */
void kube_change_keep_metadata(struct kube_change *change);
/* The first tells whether the limits leave room for another warning. The second adds one if they
 * do. */
bool kube_change_can_warn(const struct kube_change *change);
void kube_change_warn(struct kube_change *change, const char *fmt, ...) PRINTF_LIKE(2, 3);

#endif

/* check.h - the vocabulary of validation.
 *
 * What        A cursor holds a value, its stored counterpart and the way to it. Cursors live on
 *             the stack, and a field's path is put into words only for a failure.
 *                 const struct check *spec = CHECK_AT(c, "spec");
 *                 check_nonnegative(spec, "replicas");
 *                 CHECK_EACH (port, spec, "ports") { check_port(port, "port"); }
 * Callers     the hooks in rules/core and rules/groups; validation of custom resources.
 * Thread      the arena's owner.
 * Paths       Each function takes a cursor and a dotted path below it; "" is the cursor itself.
 *             An absent value counts as its zero value. A `detail` may be NULL.
 * Results     cause_* always report. check_* report an error, and return true when there is none.
 */
#ifndef API_KUBE_RULES_CHECK_H
#define API_KUBE_RULES_CHECK_H

#include "api/kube/rules/rules.h"
#include "base/dict.h"

struct check {
    struct kube_change *change; /* collects causes and warnings */
    struct arena *arena;
    const struct val *v; /* the value that is being checked; NULL if it is absent */
    /* The stored object's value at the same path and list index. It is NULL for a map's member that
     * CHECK_EACH or CHECK_KEY has led to. */
    const struct val *old;
    const struct check *parent;
    const void *context; /* for a hook's own use; cursors below inherit it */
    enum { STEP_FIELD, STEP_INDEX, STEP_KEY } step;
    const char *name; /* the field's name for STEP_FIELD, or the map's key for STEP_KEY */
    size_t index;     /* the position of the child that CHECK_EACH is visiting */
};

/* --- cursors; those from macros live until the end of the enclosing block --- */

/* Returns a cursor at change->object. Only `arena` and `object` of the change have to be set. */
struct check check_root(struct kube_change *change);
#define CHECK_AT(c, path) CHECK_AS(c, path, path)
/* A cursor at the value at `path`, whose errors are reported under the name `shown`. */
#define CHECK_AS(c, path, shown) check_step(&(struct check){0}, c, path, shown)
/* A cursor at any `value`, whose errors are reported as if it were the field `shown` of `c`. */
#define CHECK_VALUE(c, shown, value) check_step_value(&(struct check){0}, c, shown, value)
/* A cursor at the member `key` of a map, whose errors are reported under the path [key]. */
#define CHECK_KEY(c, key) check_step_key(&(struct check){0}, c, key)
/* Visit the elements of a list as [index], or the members of a map as [key]. */
#define CHECK_EACH(item, c, path)                                                                  \
    for (struct check *item = check_first(&(struct check){0}, CHECK_AT(c, path));                  \
         (item)->v != NULL; check_next(item))

const struct check *check_step(struct check *out, const struct check *c, const char *path,
                               const char *shown);
const struct check *check_step_value(struct check *out, const struct check *c, const char *shown,
                                     const struct val *value);
const struct check *check_step_key(struct check *out, const struct check *c, const char *key);
struct check *check_first(struct check *out, const struct check *c);
void check_next(struct check *item);

typedef void check_fn(const struct check *c);
/* Run `fn` on the value at `path` if there is one; or on each child of it. */
void check_optional(const struct check *c, const char *path, check_fn *fn);
void check_all(const struct check *c, const char *path, check_fn *fn);

/* Run `fn`, but in an update report only the errors that the stored value does not have too.
 * This keeps objects changeable that were stored under older, looser rules. */
void check_new_faults(const struct check *c, check_fn *fn);

/* Returns the full field path of `path` below the cursor, such as "spec.containers[0].name". */
const char *check_path(const struct check *c, const char *path);
bool check_is_update(const struct check *c);
/* Whether this is an update that changes the value. */
bool check_changed(const struct check *c, const char *path);
/* Whether two values of a built-in type mean the same: 1Gi equals 1024Mi, and an empty list or
 * map equals none. With a NULL or custom `type` this is val_equal. */
bool check_same(struct arena *a, const struct kube_type *type, const struct val *x,
                const struct val *y);
/* The first difference between `old` and `v`, both of the cursor's type; NULL for none. */
const char *check_difference(const struct check *c, const struct val *old, const struct val *v);
/* The type at `path`; NULL when the path is not in a built-in schema. */
const struct kube_type *check_type(const struct check *c, const char *path);
/* The value at `path` as upstream shows it: a struct has all its fields, under their Go names. */
const char *check_show_at(const struct check *c, const char *path);
const char *check_show_typed(struct arena *a, const struct kube_type *type, const struct val *v);
/* A value as causes show it: a quoted string, or JSON. NULL is shown as "". */
const char *check_show(struct arena *a, const struct val *v);

/* --- reporting --- */

enum cause_type {
    CAUSE_REQUIRED,
    CAUSE_INVALID,
    CAUSE_FORBIDDEN,
    CAUSE_UNSUPPORTED,
    CAUSE_DUPLICATE,
    CAUSE_NOT_FOUND,
    CAUSE_TOO_LONG,
    CAUSE_TOO_MANY,
    CAUSE_WRONG_TYPE,
    CAUSE_INTERNAL,
};

/* Reports an error of any type. `shown` is the bad value as it is to be printed, or NULL. */
void cause_add(const struct check *c, const char *path, enum cause_type type, const char *shown,
               const char *detail);
void cause_required(const struct check *c, const char *path, const char *detail);
void cause_forbidden(const struct check *c, const char *path, const char *fmt, ...)
    PRINTF_LIKE(3, 4);
/* These report "Invalid value: ". The first shows the value at `path`, and the others show the
 * given `value`. */
void cause_invalid(const struct check *c, const char *path, const char *fmt, ...) PRINTF_LIKE(3, 4);
void cause_invalid_str(const struct check *c, const char *path, const char *value, const char *fmt,
                       ...) PRINTF_LIKE(4, 5);
void cause_invalid_int(const struct check *c, const char *path, int64_t value, const char *fmt, ...)
    PRINTF_LIKE(4, 5);
/* As cause_invalid, showing `value`. A NULL value is shown as null. */
void cause_invalid_val(const struct check *c, const char *path, const struct val *value,
                       const char *fmt, ...) PRINTF_LIKE(4, 5);
void cause_unsupported(const struct check *c, const char *path, const char *const *supported);
void cause_duplicate(const struct check *c, const char *path);
void cause_not_found(const struct check *c, const char *path);
void cause_too_long(const struct check *c, const char *path, size_t bytes_max);
/* Adds a warning for the client, in the form "path: text". */
void check_warn(const struct check *c, const char *path, const char *fmt, ...) PRINTF_LIKE(3, 4);

/* --- single values --- */

/* Reports Required unless the value is present, and is neither an empty string nor an empty
 * list. */
bool check_required(const struct check *c, const char *path);
/* Reports Forbidden with `detail`, unless the value is absent or an empty list. */
bool check_absent(const struct check *c, const char *path, const char *detail);

/* The _optional forms accept an absent value. The _required forms start with check_required. */
bool check_enum(const struct check *c, const char *path, const char *const *supported);
bool check_enum_optional(const struct check *c, const char *path, const char *const *supported);
bool check_enum_required(const struct check *c, const char *path, const char *const *supported);
bool check_name(const struct check *c, const char *path, enum name_format format);
bool check_name_optional(const struct check *c, const char *path, enum name_format format);
bool check_name_required(const struct check *c, const char *path, enum name_format format);
/* Check `text`, such as a map's key, and report at `path`. */
bool check_text(const struct check *c, const char *path, struct slice text,
                enum name_format format);

bool check_text_caseless(const struct check *c, const char *path, struct slice text,
                         enum name_format format);
bool check_faults(const struct check *c, const char *path, struct slice text,
                  struct name_faults faults);

/* Reports Invalid with `detail`, unless `holds` is true. */
bool check_that(const struct check *c, const char *path, bool holds, const char *detail);
bool check_nonnegative(const struct check *c, const char *path); /* an integer or a quantity */
bool check_positive(const struct check *c, const char *path);
/* Checks that an integer is within the bounds. The error reads "must be between 1 and 5,
 * inclusive". */
bool check_range(const struct check *c, const char *path, int64_t min, int64_t max);
bool check_port(const struct check *c, const char *path); /* a number, or the name of a port */
bool check_max_bytes(const struct check *c, const char *path, size_t max);
bool check_max_items(const struct check *c, const char *path, size_t max);
/* Reports "field is immutable" if an update changes the value. A create always passes. */
bool check_immutable(const struct check *c, const char *path);
/* Add the string to `seen`, which starts as {.arena = c->arena}; a second one is a Duplicate. */
bool check_unique(const struct check *c, const char *path, struct dict *seen);
/* How many of the members are present. */
size_t check_count_set(const struct check *c, const char *const *members);

/* How an IP address may be spelled. Older API fields accept any unambiguous spelling, and also the
 * value that is already stored. Newer fields demand the canonical form. */
enum ip_spelling { IP_UNAMBIGUOUS, IP_CANONICAL };
bool check_ip(const struct check *c, const char *path, enum ip_spelling spelling);
bool check_cidr(const struct check *c, const char *path, enum ip_spelling spelling);
/* Checks that an endpoint's address is not unspecified, loopback or link-local. */
bool check_endpoint_ip(const struct check *c, const char *path);
/* Warn about an address or a range that is not spelled canonically. */
void check_warn_ip(const struct check *c, const char *path);
void check_warn_cidr(const struct check *c, const char *path);

/* --- types of meta/v1; the cursor stands at the value, which may be absent --- */

void check_labels(const struct check *c);
void check_annotations(const struct check *c);
void check_label_selector(const struct check *c);
/* Operator and key of a selector's requirement. Node selectors also allow Gt and Lt. */
void check_requirement(const struct check *c, bool of_nodes);
void check_label_value(const struct check *c);
/* A finalizer of a built-in kind has a domain, or is one of the standard ones. */
void check_finalizer_domain(const struct check *c);
void check_field_manager(const struct check *c, const char *path);
void check_conditions(const struct check *c);
/* These validate ObjectMeta. The first has the checks for a create, and the second those for an
 * update. */
void check_metadata(const struct check *c, bool namespaced, enum name_format name);
void check_metadata_update(const struct check *c);
/* Validates the metadata of a claim's template, which may have only labels and annotations. */
void check_template_metadata(const struct check *c);

/* The clientConfig of an admission or conversion webhook. */
void check_webhook_client(const struct check *c);

/* --- types of core/v1 that other groups embed --- */

void check_pod_template(const struct check *c);
void check_warn_pod_template(const struct check *c);
void check_tolerations(const struct check *c);
void check_node_selector(const struct check *c);
void check_container_resources(const struct check *c);     /* ResourceRequirements */
void check_container_resource_name(const struct check *c); /* the cursor is at the name */
void check_claim_spec(const struct check *c);
void check_warn_claim_spec(const struct check *c);
void check_inline_volume_spec(const struct check *c); /* a PersistentVolumeSpec */
void check_csi_driver_name(const struct check *c);
void check_event(const struct check *c);             /* a whole Event in its core/v1 form */
void check_service_addresses(const struct check *c); /* cluster IPs and families of a Service */
/* What to use instead of a deprecated node label; NULL for any other key. */
const char *check_deprecated_node_label(const char *key);

#endif

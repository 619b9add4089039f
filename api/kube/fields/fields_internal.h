/* fields_internal.h - the walks over typed trees, and the list of owners.
 *
 * What        A value is taken apart by field, by element, or not at all, as its type says.
 * Callers     api/kube/fields.
 * Thread      the arena's owner.
 * Invariants  A NULL value is absent, which differs from a JSON null. A NULL type is any JSON.
 */
#ifndef API_KUBE_FIELDS_FIELDS_INTERNAL_H
#define API_KUBE_FIELDS_FIELDS_INTERNAL_H

#include "api/kube/fields/fields.h"
#include "api/kube/fields/fieldset.h"
#include "base/dict.h"

#define MANAGED_FIELDS "metadata.managedFields"

/* --- typed.c --- */

enum fields_grain { GRAIN_WHOLE, GRAIN_MEMBERS, GRAIN_ELEMENTS };

/* Whether `v` is owned as a whole, member by member, or element by element. Empty and absent values
 * count as a whole. */
enum fields_grain fields_grain_of(const struct kube_type *type, const struct val *v);
/* Returns the FieldsV1 key, such as k:{"name":"web"}, that names `element` in a list of the type
 * `list`. Such a key is called a step (fieldset.h). */
struct slice fields_element_step(struct arena *a, const struct kube_type *list,
                                 const struct val *element);
/* Indexes a list's elements by their FieldsV1 keys. Elements with the same key are gathered into
 * one list, which is owned as a whole. */
struct dict fields_index_elements(struct arena *a, const struct kube_type *type,
                                  const struct val *list);
/* Returns the set of the fields that an applied configuration sets. */
const struct val *fields_named_by(struct arena *a, const struct kube_type *type,
                                  const struct val *config);
/* Returns `set` without the paths that lead into values which the schema has made atomic since the
 * set was recorded. */
const struct val *fields_fit_to_type(struct arena *a, const struct kube_type *type,
                                     const struct val *set);

/* --- config.c --- */

/* How `config` fails to fit `type`; NULL when it fits. */
MUST_CHECK const char *fields_config_error(struct arena *a, const struct kube_type *type,
                                           const struct val *config);

/* --- compare.c --- */

struct fields_delta {
    const struct val *changed; /* added or modified */
    const struct val *removed;
};

/* Returns the fields that differ between two objects. If `normalized` is set, an absent field
 * counts as the zero value or null that JSON would print for it. */
struct fields_delta fields_compare(struct arena *a, const struct kube_type *type,
                                   const struct val *before, const struct val *after,
                                   bool normalized);

/* --- merge.c --- */

void fields_merge(struct arena *a, const struct kube_type *type, struct val *live,
                  const struct val *config);
/* What becomes of a map or list that is still owned, and has lost its last member. */
enum fields_emptied { EMPTIED_BECOMES_NULL, EMPTIED_STAYS };
/* Remove the fields of `earlier` that are not in `owned`. */
void fields_prune(struct arena *a, const struct kube_type *type, struct val *v,
                  const struct val *earlier, const struct val *owned, enum fields_emptied emptied);

/* --- owners.c --- */

/* One entry of managedFields. */
struct owner {
    const char *manager, *api_version, *subresource;
    const char *time; /* may be "" */
    bool applies;
    const struct val *fields;
    const struct val *lost; /* the fields that this write took from it */
};

struct owners {
    struct owner *all;
    size_t n, capacity;
};

/* Parses the managedFields of `object`. If any entry is malformed, the result is empty. */
struct owners owners_read(struct arena *a, const struct val *object);
/* Writes `owners` as the managedFields of `object`, in upstream's order. Entries that own no field
 * are left out. */
void owners_write(struct arena *a, struct owners *owners, struct val *object);
struct owner *owners_append(struct arena *a, struct owners *owners, struct owner owner);
/* Returns the entry with the manager, operation and subresource of `wanted`, and for an Update also
 * its API version. If there is none, it adds one without fields. */
struct owner *owners_ensure(struct arena *a, struct owners *owners, struct owner wanted);
/* Merge the oldest updaters until FIELDS_UPDATERS_MAX are left. */
void owners_cap(struct arena *a, struct owners *owners);
/* The union of the fields of `n` owners. */
const struct val *owners_union(struct arena *a, const struct owner *all, size_t n);
/* The 413 when a write raises the number of owners past FIELDS_OWNERS_MAX; else NULL. */
struct kube_status *owners_check_count(struct arena *a, size_t n_before, size_t n_after);

/* --- prune.c --- */

/* Remove from `object` the fields of the `earlier` apply that are neither `named` now nor owned. */
struct kube_status *fields_prune_applied(const struct fields_writer *writer,
                                         const struct owners *owners, const struct owner *earlier,
                                         const struct val *named, struct val *object);

/* --- update.c --- */

/* Returns a managedFields entry for the writer, with no fields and no time yet. */
struct owner fields_owner_of(const struct fields_writer *writer, bool applies);
/* The part of `set` that a write to the writer's subresource can own. */
const struct val *fields_ownable(const struct fields_writer *writer, const struct val *set);
/* Returns the resource's type in `api_version`. Returns NULL if no conversion to that version is
 * needed or possible. */
const struct kube_type *fields_other_type(const struct fields_writer *writer,
                                          const char *api_version);
/* Forget the owners of built-in versions that are not served, and fit those of a custom resource
 * to its present schema. */
void fields_reconcile(const struct fields_writer *writer, struct owners *owners);
/* Normalize `object`, which has `type`, and convert it in place. */
struct kube_status *fields_convert(const struct fields_writer *writer, struct val *object,
                                   const struct kube_type *type, const char *from, const char *to);
/* Take the fields that differ between the objects from all owners, and set their `lost`.
 * *changed receives the ownable fields that were added or modified. */
struct kube_status *fields_take(const struct fields_writer *writer, struct owners *owners,
                                const struct val *before, const struct val *after, bool normalized,
                                const struct val **changed);

#endif

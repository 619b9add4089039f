/* patch_internal.h - what the files of api/kube/patch share.
 *
 * What        Editing a map through an index, and the two halves of the strategic merge.
 * Callers     api/kube/patch.
 * Thread      the arena's owner.
 * Invariants  Indexes are on the heap and freed at once, because a patch can visit one large
 *             value many times.
 */
#ifndef API_KUBE_PATCH_PATCH_INTERNAL_H
#define API_KUBE_PATCH_PATCH_INTERNAL_H

#include "api/kube/patch/patch.h"
#include "api/kube/schema/schema.h"
#include "base/dict.h"

/* Returns an index of the members of `map` by key. The caller edits the index, and then passes it
 * to patch_members_close. */
struct dict patch_members_open(const struct val *map);
/* Make the entries of `members` the members of `map`, and free the index. */
void patch_members_close(struct arena *a, struct dict *members, struct val *map);
/* Remove the null members of `v` and of every map in it. Returns `v`. */
struct val *patch_drop_nulls(struct val *v);
/* The 413 for KUBE_PATCH_STEPS_MAX. */
struct kube_status *patch_too_costly(struct arena *a);

/* One strategic merge patch in progress. */
struct strategic {
    struct arena *arena;
    size_t steps;
};

/* Count the work of indexing `v` by `key`, which may be NULL. Fails past the limit. */
struct kube_status *strategic_charge(struct strategic *s, const struct val *v, const char *key);
struct kube_status *strategic_unknown_directive(struct strategic *s, const struct val *patch);
/* `type` may be NULL. */
struct kube_status *strategic_merge_map(struct strategic *s, const struct kube_type *type,
                                        struct val *map, const struct val *patch);
/* `field`, `patch` and `order` may be NULL. `order` is the list of $setElementOrder. */
struct kube_status *strategic_merge_list(struct strategic *s, const struct kube_field *field,
                                         struct val *list, const struct val *patch,
                                         const struct val *order);
/* Removes the `unwanted` values from `list`, as the directive $deleteFromPrimitiveList asks. */
struct kube_status *strategic_delete_scalars(struct strategic *s, struct val *list,
                                             const struct val *unwanted);

#endif

/* fieldset.h - sets of field paths.
 *
 * What        A set is a tree in the wire format FieldsV1, so it needs no decoding. A key is one
 *             step: "f:name", "k:{...}" for the element with these keys, or "v:..." for the
 *             element with this value. A path belongs to the set when its node is empty or has
 *             the member ".".
 * Callers     api/kube/fields.
 * Thread      the arena's owner.
 * Invariants  NULL is the empty set. Keys are sorted, so operations take linear time.
 *             Finished sets are never changed, and share subtrees with each other.
 */
#ifndef API_KUBE_FIELDS_FIELDSET_H
#define API_KUBE_FIELDS_FIELDSET_H

#include "api/kube/object/val.h"

/* Visit the steps below a node. */
#define FIELDSET_EACH(step, set)                                                                   \
    for (const struct val *step = fieldset_first(set); (step) != NULL; (step) = (step)->next)

const struct val *fieldset_first(const struct val *set);
/* Whether the path that leads to this node is in the set. */
bool fieldset_has_self(const struct val *set);
/* The field that an "f:" step names. */
struct slice fieldset_name(const struct val *step);
/* Sort a FieldsV1 from outside, and drop steps of unknown sorts. False when it is malformed. */
bool fieldset_accept(struct val *set);

/* To build a set, start with *set as NULL, add each step once, and call fieldset_finish. `below` is
 * the set under the step, and if it is NULL nothing is added. `step` ends with a NUL and is
 * borrowed. */
void fieldset_add(struct arena *a, struct val **set, struct slice step, const struct val *below);
void fieldset_add_field(struct arena *a, struct val **set, struct slice name,
                        const struct val *below);
const struct val *fieldset_finish(struct arena *a, struct val *set, bool has_self);

const struct val *fieldset_union(struct arena *a, const struct val *x, const struct val *y);
const struct val *fieldset_intersect(struct arena *a, const struct val *x, const struct val *y);
const struct val *fieldset_subtract(struct arena *a, const struct val *x, const struct val *y);

/* The set of one path of field names joined by dots. */
const struct val *fieldset_of_path(struct arena *a, const char *path);
/* The paths of `set` that start with `pattern`, in which "*" stands for any step. */
const struct val *fieldset_select(struct arena *a, const struct val *set, const char *pattern);

/* A walk over two chains of members with sorted keys. Set `next_x` and `next_y` to begin. */
struct fieldset_join {
    const struct val *next_x, *next_y;
    struct slice key;
    const struct val *x, *y; /* the members with this key; one may be NULL */
};

/* Go to the next key. Returns false at the end. */
bool fieldset_join_next(struct fieldset_join *join);

/* A step as messages show it: .name, [name="web"] or [="value"]. */
const char *fieldset_step_text(struct arena *a, const char *step);

#endif

/* child_index.h - find a child of a large list or map without a walk, while it changes.
 *
 * What        An index for each container that was asked about. Children are a linked list, so an
 *             answer is the child *before* the wanted one, and NULL stands for the front.
 * Callers     json_patch.c.
 * Thread      the arena's owner.
 * Invariants  All changes of an indexed container go through the last three functions.
 */
#ifndef API_KUBE_PATCH_CHILD_INDEX_H
#define API_KUBE_PATCH_CHILD_INDEX_H

#include "api/kube/object/val.h"

/* Set the arena of `containers`, and zero the rest. */
struct child_indexes {
    struct dict containers;
    size_t n_shifted; /* elements that insertions and removals have moved in the indexes */
};

/* The last member if the key is absent. */
struct val *child_before_key(struct child_indexes *x, struct val *map, struct slice key);
/* `position` is at most the list's length. */
struct val *child_before_position(struct child_indexes *x, struct val *list, size_t position);

/* As val_insert, val_detach_after and val_assign. A map grows only at its end, and ignores
 * `position`. */
void child_insert(struct child_indexes *x, struct val *parent, struct val *previous,
                  size_t position, struct val *child);
struct val *child_detach(struct child_indexes *x, struct val *parent, struct val *previous,
                         size_t position);
void child_assign(struct child_indexes *x, struct val *v, const struct val *from);

#endif

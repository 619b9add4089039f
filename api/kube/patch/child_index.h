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
    /* How many index entries insertions and removals have shifted. It counts towards a patch's
     * limit on work. */
    size_t n_shifted;
};

/* Returns the member before the one with `key`, or the map's last member if the key is absent. */
struct val *child_before_key(struct child_indexes *x, struct val *map, struct slice key);
/* Returns the element before the one at `position`, which is at most the list's length. */
struct val *child_before_position(struct child_indexes *x, struct val *list, size_t position);

/* As val_insert, val_detach_after and val_assign, but they keep the indexes up to date. For a map,
 * `position` is ignored, and a new member must go at the end. */
void child_insert(struct child_indexes *x, struct val *parent, struct val *previous,
                  size_t position, struct val *child);
struct val *child_detach(struct child_indexes *x, struct val *parent, struct val *previous,
                         size_t position);
void child_assign(struct child_indexes *x, struct val *v, const struct val *from);

#endif

/* val_pool.h - read-only trees that share what they have in common.
 *
 * What        A *layout* names the members in which similar objects differ. All other members of a
 *             map are stored once for all maps that have the same ones.
 *             `struct val_pool pool = {0};` is empty, and an empty pool holds no memory.
 * Callers     the controllers' cache.
 * Thread      its owner's.
 * Invariants  A tree is val_equal to its source. In a map, the members that the layout names come
 *             first. Only these, and the root, have an address that no other tree has.
 */
#ifndef API_KUBE_OBJECT_VAL_POOL_H
#define API_KUBE_OBJECT_VAL_POOL_H

#include "api/kube/object/val.h"

/* A layout is an array of these, one for each member that differs between objects, and ends with a
 * zeroed row. The layout of a list applies to each of its elements. */
struct val_layout {
    const char *key;
    const struct val_layout *inner; /* NULL: nothing below this member is shared */
};

struct val_pool {
    struct dict pieces; /* private */
};

/* Returns a read-only deep copy of `v`, which shares equal parts with the pool's other trees. It
 * borrows `layout`, which may be NULL to share nothing. */
struct val *val_pool_freeze(struct val_pool *pool, const struct val *v,
                            const struct val_layout *layout);
/* Free a tree of this pool. Accepts NULL. */
void val_pool_release(struct val_pool *pool, struct val *tree);

#endif

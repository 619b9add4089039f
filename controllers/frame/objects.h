/* objects.h - lists of cached objects.
 *
 * What        An array in the caller's arena, which the caller may filter and sort.
 * Callers     controllers and their framework.
 * Thread      the arena's owner.
 */
#ifndef CONTROLLERS_FRAME_OBJECTS_H
#define CONTROLLERS_FRAME_OBJECTS_H

#include "api/kube/object/val.h"

struct objects {
    const struct val **items;
    size_t n;
};

/* Visit each object. `list` is evaluated once. */
#define OBJECTS_EACH(object, list)                                                                 \
    for (struct objects object##_rest = (list); object##_rest.n > 0; object##_rest.n = 0)          \
        for (const struct val *object = NULL; objects_take(&object##_rest, &(object));)

/* Take the first object off the list; false when it is empty. */
static inline bool objects_take(struct objects *list, const struct val **first)
{
    if (list->n == 0) {
        return false;
    }
    list->n--;
    *first = *list->items++;
    return true;
}

/* An empty list that can take `capacity` objects. */
struct objects objects_with_room(struct arena *a, size_t capacity);
/* A new list of the objects that pass `test`. */
struct objects objects_where(struct arena *a, struct objects all, bool (*test)(const struct val *));

/* Objects that `compare` finds equal are sorted by name. */
void objects_sort(struct objects objects, val_order_fn *compare);
void objects_sort_by_name(struct objects objects);
/* Oldest first, and by name within a second. */
void objects_sort_by_age(struct objects objects);

#endif

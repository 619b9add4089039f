/* objects.c - filter and sort lists of objects. */
#include "controllers/frame/objects.h"

#include <stdlib.h>

#include "api/kube/object/meta.h"
#include "base/mem.h"

struct objects objects_with_room(struct arena *a, size_t capacity)
{
    return (struct objects){.items = xarena_calloc(a, capacity + 1, sizeof(const struct val *))};
}

struct objects objects_where(struct arena *a, struct objects all, bool (*test)(const struct val *))
{
    struct objects passed = objects_with_room(a, all.n);
    for (size_t i = 0; i < all.n; i++) {
        if (test(all.items[i])) {
            passed.items[passed.n++] = all.items[i];
        }
    }
    return passed;
}

static int compare_objects(const void *left, const void *right, void *compare)
{
    const struct val *x = *(const struct val *const *)left;
    const struct val *y = *(const struct val *const *)right;
    int order = (*(val_order_fn **)compare)(x, y);
    return order != 0 ? order : strcmp(meta_name(x), meta_name(y));
}

void objects_sort(struct objects objects, val_order_fn *compare)
{
    if (objects.n > 1) {
        qsort_r(objects.items, objects.n, sizeof(*objects.items), compare_objects, &compare);
    }
}

/* Finding a field costs more than comparing it, so a sort finds each only once. */
struct sort_item {
    const char *created, *name;
    const struct val *object;
};

static int compare_items(const void *left, const void *right)
{
    const struct sort_item *x = left;
    const struct sort_item *y = right;
    int order = strcmp(x->created, y->created); /* canonical times sort as text */
    return order != 0 ? order : strcmp(x->name, y->name);
}

static void sort_objects(struct objects objects, bool by_age)
{
    if (objects.n < 2) {
        return;
    }
    struct sort_item *items = xcalloc(objects.n, sizeof(*items));
    for (size_t i = 0; i < objects.n; i++) {
        const struct val *object = objects.items[i];
        items[i] = (struct sort_item){by_age ? val_str(object, "metadata.creationTimestamp") : "",
                                      meta_name(object), object};
    }
    qsort(items, objects.n, sizeof(*items), compare_items);
    for (size_t i = 0; i < objects.n; i++) {
        objects.items[i] = items[i].object;
    }
    free(items);
}

void objects_sort_by_name(struct objects objects)
{
    sort_objects(objects, false);
}

void objects_sort_by_age(struct objects objects)
{
    sort_objects(objects, true);
}

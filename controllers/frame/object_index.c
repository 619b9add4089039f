/* object_index.c - a dict of small arrays. */
#include "controllers/frame/object_index.h"

#include <stdlib.h>

#include "base/mem.h"

struct bucket {
    struct objects objects;
    uint8_t key[];
};

void object_index_deinit(struct object_index *index)
{
    DICT_EACH (entry, &index->buckets) {
        struct bucket *bucket = entry->value;
        free(bucket->objects.items);
        free(bucket);
    }
    dict_deinit(&index->buckets);
}

void object_index_set(struct object_index *index, struct slice key, const struct val *object,
                      bool present)
{
    struct bucket *bucket = dict_get(&index->buckets, key);
    if (bucket == NULL) {
        bucket = xcalloc(1, sizeof(*bucket) + key.len);
        dict_put(&index->buckets, slice_of(memcpy(bucket->key, key.data, key.len), key.len),
                 bucket);
    }
    struct objects *list = &bucket->objects;
    size_t i = 0;
    while (i < list->n && list->items[i] != object) {
        i++;
    }
    if (present && i == list->n) {
        list->items = xrealloc(list->items, (list->n + 1) * sizeof(*list->items));
        list->items[list->n++] = object;
    } else if (!present && i < list->n) {
        list->items[i] = list->items[--list->n];
    }
    if (list->n == 0) {
        dict_remove(&index->buckets, key);
        free(list->items);
        free(bucket);
    }
}

struct objects object_index_get(const struct object_index *index, struct slice key)
{
    const struct bucket *bucket = dict_get(&index->buckets, key);
    return bucket != NULL ? bucket->objects : (struct objects){0};
}

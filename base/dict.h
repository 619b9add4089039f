/* dict.h - a hash table from byte strings to pointers.
 *
 * What        Sets and indexes, in an arena for one request or on the heap for a long life.
 *             `struct dict d = {.arena = a};` and `struct dict d = {0};` are empty tables.
 * Callers     everything.
 * Thread      its owner's.
 * Invariants  Keys are borrowed while they are in the table. Values are never NULL.
 *             `entries` is in insertion order, except that a removal moves the last entry into
 *             the gap. Hash values therefore never influence a result.
 */
#ifndef BASE_DICT_H
#define BASE_DICT_H

#include "base/text.h"

struct dict_entry {
    struct slice key;
    void *value;
    uint32_t hash;  /* private */
    uint32_t chain; /* private: 1 + the index of the bucket's next entry */
};

struct dict {
    struct arena *arena; /* NULL: the heap, and dict_deinit frees it */
    struct dict_entry *entries;
    uint32_t n;
    uint32_t capacity; /* private */
};

/* Visit each entry. The body must not change the table. */
#define DICT_EACH(entry, dict)                                                                     \
    for (struct dict_entry *entry = (dict)->entries;                                               \
         (entry) != NULL && (entry) < (dict)->entries + (dict)->n; (entry)++)

/* The same for each value, as a pointer to `type`. */
#define DICT_EACH_VALUE(type, value, dict)                                                         \
    for (uint32_t value##_at = 0; value##_at == 0; value##_at = 1)                                 \
        for (type * value; ((value) = dict_value_at(dict, value##_at++)) != NULL;)

/* NULL behind the last entry. */
static inline void *dict_value_at(const struct dict *d, uint32_t index)
{
    return index < d->n ? d->entries[index].value : NULL;
}

void dict_deinit(struct dict *d);
/* Pass each value to `release`, such as free, and leave the table empty. */
void dict_clear(struct dict *d, void (*release)(void *value));
void *dict_get(const struct dict *d, struct slice key);
/* Insert, or replace both key and value. Returns the previous value or NULL. */
void *dict_put(struct dict *d, struct slice key, const void *value);
/* Insert and return true, or return false and change nothing when the key is already there. */
bool dict_put_new(struct dict *d, struct slice key, const void *value);
/* For sets: insert the key and return true, or return false when it is already there. */
bool dict_add(struct dict *d, struct slice key);
/* The key's value. A missing one is allocated where the table is: `size` zero bytes, followed by
 * a copy of the key and a NUL. For a struct that ends with `char key[]`, `size` is its offset. */
void *dict_ensure(struct dict *d, struct slice key, size_t size);
/* Returns the removed value or NULL. */
void *dict_remove(struct dict *d, struct slice key);

#endif

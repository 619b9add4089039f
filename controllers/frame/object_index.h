/* object_index.h - cached objects by a key of the caller's choice.
 *
 * What        A key leads to a few objects. `struct object_index index = {0};` is empty.
 * Callers     controllers, node/proxy and node/dns, from the cache's `changed` callback.
 * Thread      the cache's.
 */
#ifndef CONTROLLERS_FRAME_OBJECT_INDEX_H
#define CONTROLLERS_FRAME_OBJECT_INDEX_H

#include "base/dict.h"
#include "controllers/frame/cache.h"

struct object_index {
    struct dict buckets; /* private */
};

void object_index_deinit(struct object_index *index);
/* Add the object under the key, or remove it. The key is copied. Repeating a call is harmless. */
void object_index_set(struct object_index *index, struct slice key, const struct val *object,
                      bool present);
/* Read only, and valid until the next change. */
struct objects object_index_get(const struct object_index *index, struct slice key);
/* Returns the objects of the key at `position`, for a walk over all keys from 0. The list is empty
 * past the last key. */
struct objects object_index_at(const struct object_index *index, size_t position);
/* Remove the objects of a key that fail the test. */
void object_index_filter(struct object_index *index, struct slice key,
                         bool (*test)(const struct val *object));

#endif

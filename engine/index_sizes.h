/* index_sizes.h - what each key of the index takes in the store, with its history.
 *
 * What        A walk in key order that may stop anywhere, also within the history of one key.
 * Callers     engine/usage.c.
 * Thread      as engine/index.h says.
 */
#ifndef ENGINE_INDEX_SIZES_H
#define ENGINE_INDEX_SIZES_H

#include "engine/index.h"

/* Bytes are those of encoded KeyValues. A deletion is an old version. */
struct key_sizes {
    uint64_t keys, live_bytes, old_versions, history_bytes;
};

struct size_walk {
    struct slice prefix; /* borrowed */
    /* A key with a long history comes in several calls, one behind the other. */
    void (*visit)(void *arg, struct slice key, const struct key_sizes *sizes);
    void *arg;
    /* Private; zero at first. */
    struct bytes key;   /* the last one that was visited */
    struct rev counted; /* of that key, up to here */
    bool is_partial;    /* more of its changes follow */
};

/* Returns false at the end. */
bool index_sizes_step(const struct index *index, struct size_walk *walk, size_t work);
void size_walk_deinit(struct size_walk *walk);

#endif

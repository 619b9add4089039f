/* index_walk.h - every version in the index, and the compaction that would remove it.
 *
 * What        A walk in the order of keys, and then of revisions. It may stop anywhere, also within
 *             the history of one key, and the index may change before it goes on.
 * Callers     engine/removals.c, saved_index_write.c and scrub.c.
 * Thread      as engine/index.h says.
 * Invariants  A version that is in the index during the whole walk is visited exactly once.
 */
#ifndef ENGINE_INDEX_WALK_H
#define ENGINE_INDEX_WALK_H

#include "engine/index.h"

struct index_walk {
    /* A compaction to `removed_at` or later removes the version. INT64_MAX: none does, as yet. */
    void (*visit)(void *arg, struct slice key, const struct key_version *v, int64_t removed_at);
    void *arg;
    bool only_history; /* keys that have one version and no deletion may be left out */
    /* Private; zero at first. */
    bool has_begun;
    bool is_partial;    /* more versions of `key` follow */
    struct bytes key;   /* the last one that was visited */
    struct rev visited; /* of that key, up to here */
};

/* Visits about `n_versions`, or passes as many leaves. Returns false at the end. */
bool index_walk_step(const struct index *index, struct index_walk *walk, size_t n_versions);
void index_walk_deinit(struct index_walk *walk);

/* Whether the key has a version that equals `v` in every field. */
bool index_has_version(const struct index *index, struct slice key, const struct key_version *v);

#endif

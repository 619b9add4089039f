/* removals.h - the records that a compaction deletes, taken from the index.
 *
 * What        The index is ordered by key, and the store by revision. So a walk of the index gathers
 *             the revisions, and sorts them. If they exceed the list's bound, it keeps the lowest
 *             ones, and the caller gathers the next ones with another walk.
 * Callers     engine/store_compact.c.
 * Thread      the store's.
 * Invariants  A complete list has all records of its compaction between `after` and its last one.
 */
#ifndef ENGINE_REMOVALS_H
#define ENGINE_REMOVALS_H

#include "engine/index_walk.h"

struct removal {
    int64_t main;
    uint32_t sub;
    bool tombstone;
    bool stays; /* a tombstone at the target stays in the store, but is taken out of the digest */
};

static inline struct rev removal_rev(const struct removal *r)
{
    return (struct rev){r->main, r->sub};
}

/* To begin a list, set the first four fields and leave the others zero. */
struct removals {
    int64_t done;     /* the records that a compaction to this revision removes are gone */
    int64_t target;   /* of this compaction */
    struct rev after; /* and so are its own records up to here */
    size_t n_max;     /* a list that reaches twice this is cut to it */

    struct removal *v; /* owned; ascending, once it is complete */
    size_t n, cap;
    bool is_complete;
    bool is_cut; /* revisions above `highest` are left to the next list */
    struct rev highest;
    struct index_walk walk;
};

/* One bounded piece of the walk. The caller holds the index's lock. Returns false at its end. */
bool removals_walk(struct removals *list, const struct index *index);
/* After each piece, without the lock, because it may sort. */
void removals_settle(struct removals *list, bool is_at_end);
void removals_deinit(struct removals *list);

#endif

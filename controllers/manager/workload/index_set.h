/* index_set.h - sets of a Job's completion indexes.
 *
 * What        Sorted ranges, and their text in a Job: "0-2,5". `{0}` is the empty set.
 * Callers     the Job controller.
 * Thread      the arena's owner.
 * Invariants  Ranges neither overlap nor touch. A set never changes.
 */
#ifndef CONTROLLERS_MANAGER_WORKLOAD_INDEX_SET_H
#define CONTROLLERS_MANAGER_WORKLOAD_INDEX_SET_H

#include "base/text.h"

struct index_range {
    int64_t first, last;
};

struct index_set {
    struct index_range *ranges;
    size_t n;
};

/* Malformed parts and indexes from `end` on are left out. */
struct index_set index_set_parse(struct arena *a, const char *text, int64_t end);
/* The ranges of the arguments may be in any order and may overlap. */
struct index_set index_set_union(struct arena *a, struct index_set x, struct index_set y);
const char *index_set_text(struct arena *a, struct index_set set);
int64_t index_set_count(struct index_set set);
/* The lowest index from `index` on that the set lacks. */
int64_t index_set_next_free(struct index_set set, int64_t index);
bool index_set_has(struct index_set set, int64_t index);

#endif

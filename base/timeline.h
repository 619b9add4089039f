/* timeline.h - when a growing number, such as a store's revision, had which value.
 *
 * What        Recent points are exact to a millisecond. When there are too many, neighbours merge if
 *             they lie within 1/256 of their age, and within TIMELINE_MERGE_MS. Only if that makes
 *             too little room does the oldest quarter merge further. A zeroed struct is empty.
 * Callers     api/etcd records; recovery/changes asks.
 * Thread      its owner's.
 * Invariants  Times and values ascend. The values above one point's, up to the next point's, were
 *             reached no later than that next point. Nothing is known before the first point.
 */
#ifndef BASE_TIMELINE_H
#define BASE_TIMELINE_H

#include <stddef.h>
#include <stdint.h>

#define TIMELINE_POINTS_MAX 32768u /* if merging makes too little room, the oldest are dropped */
#define TIMELINE_PRECISION 256u
#define TIMELINE_MERGE_MS 1500u

struct timeline_point {
    uint64_t time_ms;
    int64_t value;
    uint64_t confirmed_ms; /* the number had nowhere been higher before this time; 0: unknown */
};

struct timeline {
    struct timeline_point *points; /* owned */
    size_t n;
};

/* A value that has not grown is ignored. */
void timeline_add(struct timeline *t, uint64_t time_ms, int64_t value);
/* Sets `confirmed_ms` of the last point, if there is one. */
void timeline_confirm(struct timeline *t, uint64_t time_ms);
/* The time by which `value` had been reached; 0: unknown. */
uint64_t timeline_time_of(const struct timeline *t, int64_t value);
void timeline_deinit(struct timeline *t);

#endif

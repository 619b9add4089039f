/* fetch_time.h - which entries were written by a given time, although clocks may have jumped.
 *
 * What        An object has its member's time, and the time at which the bucket stored it. Where both
 *             are early enough, so is every entry up to that object. Beyond that the members' times
 *             count, with allowance for as much as they were seen to go back. The bucket's time alone
 *             excludes nothing, because an upload may be late, and a bucket may be a copy.
 * Callers     fetch.c, fetch_history.c.
 * Thread      any: the functions are pure.
 */
#ifndef RECOVERY_OFFSITE_FETCH_TIME_H
#define RECOVERY_OFFSITE_FETCH_TIME_H

#include "base/timestamp.h"
#include "recovery/offsite/object.h"

/* The members' clocks, up to some place in the log. */
struct fetch_clocks {
    uint64_t latest_ms;  /* that they have shown */
    uint64_t setback_ms; /* how slow they may be */
};

struct fetch_cutoff {
    uint64_t time_ms;           /* UINT64_MAX: every entry is in time */
    uint64_t confirmed;         /* the last index that is in time by both clocks */
    uint64_t index;             /* the last index that the listing shows to be in time */
    struct fetch_clocks clocks; /* at that index, or at the last frame after it */
};

/* The earlier of an object's two times, so that one clock cannot put it into the future. */
uint64_t fetch_time_of(const struct offsite_object *object);
/* Of a set of snapshots: the index after which fetch_cutoff_find needs the pieces. */
uint64_t fetch_cutoff_anchor(struct offsite_set snapshots, uint64_t time_ms);
struct fetch_cutoff fetch_cutoff_find(struct offsite_set set, uint64_t time_ms);
/* Whether a frame of `piece` that ends with entry `last` is in time. Ask in the order of the log. */
bool fetch_cutoff_admits(struct fetch_cutoff *cutoff, const struct offsite_object *piece,
                         uint64_t last, uint64_t time_ms);

struct fetch_time_text {
    char text[TIMESTAMP_BYTES];
};

struct fetch_time_text fetch_time_text(uint64_t ms);

#endif

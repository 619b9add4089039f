/* fetch_time.h - decides which entries were written by a given time, even if clocks jumped.
 *
 * What        An entry is "in time" if it was written by the time that a restore asks for. Each
 *             object has two times: that of the member's clock, in its name, and that at which the
 *             bucket stored it. If both are early enough, the object is "confirmed", and every
 *             entry up to its last one is in time.
 *
 *             Beyond the last confirmed object, the members' times decide. If they were seen to go
 *             backwards, they are taken to be slow by that much. A late time of the bucket alone
 *             excludes nothing, because an upload may be delayed, and a bucket may be a later copy.
 * Callers     fetch.c, fetch_history.c.
 * Thread      any: the functions are pure.
 */
#ifndef RECOVERY_OFFSITE_FETCH_TIME_H
#define RECOVERY_OFFSITE_FETCH_TIME_H

#include "recovery/backup/time_proof.h"
#include "recovery/offsite/object.h"

/* What the log has shown of the members' clocks, up to some entry. */
struct fetch_clocks {
    uint64_t latest_ms;  /* the latest time seen so far */
    uint64_t setback_ms; /* by how much the clocks may be slow, since they went back */
};

struct fetch_cutoff {
    uint64_t time_ms; /* UINT64_MAX: every entry is in time */
    /* The last index that is in time by both the member's and the bucket's clock. */
    uint64_t confirmed;
    uint64_t index;             /* the last index that the listing shows to be in time */
    struct fetch_clocks clocks; /* as of `index`, and then advanced by fetch_cutoff_admits */
};

/* The earlier of an object's two times, so that one fast clock cannot date it in the future. */
uint64_t fetch_time_of(const struct offsite_object *object);
/* The index of the last confirmed snapshot, or else of the first one. fetch_cutoff_find needs the
 * pieces after that index. */
uint64_t fetch_cutoff_anchor(struct offsite_set snapshots, uint64_t time_ms);
struct fetch_cutoff fetch_cutoff_find(struct offsite_set set, uint64_t time_ms);
/* Whether a frame of `piece` is in time, given its last index and its member's time. Ask in the
 * order of the log. */
bool fetch_cutoff_admits(struct fetch_cutoff *cutoff, const struct offsite_object *piece,
                         uint64_t last, uint64_t time_ms);

#endif

/* duty.h - which member uploads what, and when.
 *
 * What        Members agree on nothing. Each uploads what the bucket still lacks when its patience
 *             ends, and the leader has the least. So one uploads, and another does when it fails to.
 * Callers     the uploader.
 * Thread      any: the functions are pure.
 */
#ifndef TOOLS_LIB_OFFSITE_DUTY_H
#define TOOLS_LIB_OFFSITE_DUTY_H

#include "tools/lib/offsite/chain.h"

#define DUTY_LEADER_MS 2000u
#define DUTY_FOLLOWER_MS 6000u
#define DUTY_SPREAD_MS 2000u    /* by the member's id, so that followers do not all begin at once */
#define DUTY_GAP_MS 10000u      /* before leaving a gap that another member may still fill */
#define DUTY_SNAPSHOT_MS 15000u /* a follower allows the leader this long for a snapshot, */
#define DUTY_SNAPSHOT_BYTES_PER_MS 1000u /* and the time that its upload takes at this rate */
#define DUTY_LAG_MARKS 64u

struct duty_role {
    uint64_t member;
    bool leads, is_alone;
};

/* Whether a piece that begins at `first` would follow nothing in a bucket that is not empty. */
bool duty_leaves_gap(struct chain_progress progress, uint64_t first);
/* How long a frame of the archive waits before this member uploads it. */
uint64_t duty_piece_patience_ms(struct duty_role role, bool leaves_gap);
uint64_t duty_snapshot_patience_ms(struct duty_role role, uint64_t bytes);

struct duty_view {
    struct chain_progress progress;
    int64_t bucket_due_s; /* the latest due time in the bucket, but none after `due_s` */
    uint64_t index;       /* of this member's newest snapshot; 0: it has none */
    int64_t due_s;        /* of the same */
    uint64_t first;       /* of its first frame with entries beyond the tail; 0: it has none */
    uint64_t other_keys;  /* chain_other_keys of the bucket */
};

enum duty_snapshot {
    DUTY_NONE,
    DUTY_UPLOAD,
    DUTY_SAVE, /* the bucket needs a snapshot, and this member's is too old to close the gap */
};

enum duty_snapshot duty_snapshot(const struct duty_view *view);

/* When the entries that are not yet safe were applied. Zeroed: there are none. */
struct duty_lag {
    struct {
        uint64_t index, since_ms;
    } marks[DUTY_LAG_MARKS]; /* when full, the last one grows, which overstates later ages */
    size_t n;
    uint64_t noted_ms;
};

/* Call it regularly. Returns the age of the oldest entry beyond `safe`, rounded up to the call
 * before it was applied; 0: there is none. */
uint64_t duty_lag_ms(struct duty_lag *lag, uint64_t applied, uint64_t safe, uint64_t now_ms);

#endif

/* quota.h - the alarm for --quota-backend-bytes: raising it, explaining it and ending it.
 *
 * What        When a NOSPACE alarm begins, each member logs the largest prefixes. With
 *             --quota-alarm-clears a member withdraws the alarm that it raised itself, once its
 *             store has stayed below QUOTA_ROOM_PERCENT of the quota for QUOTA_CALM_MS.
 * Callers     loop.c, rewrite.c, recover.c.
 * Thread      the member loop; the rules are pure.
 * Invariants  Only the member's own alarm is withdrawn (engine/own_alarm.h).
 */
#ifndef RAFT_MEMBER_QUOTA_H
#define RAFT_MEMBER_QUOTA_H

#include "raft/member/member.h"

#define QUOTA_ROOM_PERCENT 80
#define QUOTA_CALM_MS 5000u
#define QUOTA_PREFIXES_LOGGED 3u

struct member_quota {
    bool is_proposing;
    bool is_alarmed;        /* as of the last turn */
    uint64_t room_since_ms; /* 0: there is no room, or no alarm to end */
    struct usage *survey;   /* owned; NULL: none is under way */
};

bool quota_has_room(int64_t used_bytes, int64_t quota_bytes);
/* Whether to defragment for a gain that would be too small far from the quota. */
bool quota_wants_rewrite(int64_t file_bytes, int64_t gain_bytes, int64_t quota_bytes,
                         bool is_alarmed);

/* Once a turn. true: there is more to do at once. */
bool quota_turn(struct member *m);
void quota_deinit(struct member_quota *quota);

#endif

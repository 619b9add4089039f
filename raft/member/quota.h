/* quota.h - raising, explaining and clearing the alarm for --quota-backend-bytes.
 *
 * What        When a NOSPACE alarm begins, each member logs the largest prefixes. With
 *             --quota-alarm-clears a member withdraws the alarm that it raised itself, once its
 *             store has stayed below QUOTA_ROOM_PERCENT of the quota for QUOTA_CALM_MS.
 *             While the cluster has a member of etcd, whose file is smaller for the same data,
 *             the quota is extended (recovery/README.md, "The quota").
 * Callers     loop.c, rewrite.c, recover.c, duties_version.c.
 * Thread      the member loop; the rules are pure.
 * Invariants  Only the member's own alarm is withdrawn (engine/own_alarm.h).
 */
#ifndef RAFT_MEMBER_QUOTA_H
#define RAFT_MEMBER_QUOTA_H

#include "raft/member/member.h"

#define QUOTA_ROOM_PERCENT 80
#define QUOTA_CALM_MS 5000u
#define QUOTA_PREFIXES_LOGGED 3u
/* The factor by which the quota is extended beside etcd. LMDB rounds large values up to whole
 * pages, which at most doubles their size. */
#define QUOTA_EXTENSION_FACTOR 2
#define QUOTA_REMINDER_MS 600000u

struct member_quota {
    bool is_proposing;
    bool is_alarmed; /* as of the last turn */
    /* Since when the store has been small enough to clear the alarm; 0: it is not, or there is no
     * alarm to clear. */
    uint64_t room_since_ms;
    struct usage *survey; /* owned; the running scan for the largest prefixes, or NULL */
    bool is_extended;
    int64_t advised_bytes; /* the quota that the last warning has named */
    uint64_t remind_at_ms;
};

struct quota_facts {
    bool is_ready; /* it has caught up since its start, and serves clients */
    bool has_etcd_peer;
    bool has_unknown_peer; /* a member has not said since the start which program it runs */
    bool was_extended;
    bool is_over_quota; /* over the configured quota, not the extended one */
    bool is_alarmed;
};

bool quota_is_extended(struct quota_facts facts);
bool quota_has_room(int64_t used_bytes, int64_t quota_bytes);
/* Whether a defragmentation that frees `gain_bytes` is worthwhile because the file is near its
 * quota. It accepts smaller gains than rewrite.h otherwise does. */
bool quota_wants_rewrite(int64_t file_bytes, int64_t gain_bytes, int64_t quota_bytes,
                         bool is_alarmed);

/* Set the quota that is enforced, and warn if the configured one is too small. Call it when the
 * engine has opened, before the first client is served, and once a tick. */
void quota_review(struct member *m);
/* Clears the alarm if that is due, and takes a step of the scan for the largest prefixes. Call it
 * once a turn. Returns true if the scan has more steps. */
bool quota_turn(struct member *m);
void quota_deinit(struct member_quota *quota);

#endif

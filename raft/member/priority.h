/* priority.h - the measurements and the handovers for --leader-priority.
 *
 * What        Remembers how often each member with a higher priority has lost the leadership, for
 *             how long each peer has been healthy, and how far its log trails. lead.c decides from
 *             these whether the leader hands over.
 * Callers     health*.c, promotion.c.
 * Thread      the member loop.
 * Invariants  All of it is in memory, so a restart forgets it. Times are on the health clock
 *             (health.h).
 * Source      raft/README.md, "Priorities"
 */
#ifndef RAFT_MEMBER_PRIORITY_H
#define RAFT_MEMBER_PRIORITY_H

#include "raft/member/lead.h"

struct member;
struct peer_health;

/* Part of struct peer_health. A time of 0 means never. */
struct peer_record {
    unsigned n_falls; /* see struct lead_voter */
    /* While this member leads. */
    uint64_t sound_since_ms;
    /* A sample of the commit index, and when it was taken. The peer trails by the time that it
     * takes to acknowledge that index. */
    uint64_t goal_index, goal_ms;
    uint64_t last_trail_ms; /* the time that it took for the previous sample */
};

struct priority {
    uint64_t holder; /* the last leader, or the member that this one is handing over to */
    bool holder_is_preferred;
    uint64_t held_since_ms;
    uint64_t wanted_since_ms; /* since when the verdict has been LEAD_PRIORITY; 0: it is not */
    uint64_t yielded_ms;
    unsigned n_yields; /* recent handovers of this member for the sake of a priority */
    bool leaving;      /* the process is about to stop, so it must not be made leader */
};

/* Counts it against a preferred member when it loses the leadership. Call it once a tick, on every
 * member. */
void priority_tick(struct member *m, const struct raft_status *status);
/* Records whether `p` is healthy (`sound`), and how far it trails. Call it once a tick, on a
 * leader. */
void priority_watch(struct member *m, struct peer_health *p, bool sound);
/* How long after an entry's commit `p` acknowledges it; LEAD_NEVER if that is not known yet. */
uint32_t priority_trail_ms(const struct member *m, const struct peer_health *p);
/* Call it with each verdict, whatever its cause. It transfers the leadership once the cause has
 * been LEAD_PRIORITY twice in a row, and the last such handover is long enough ago. */
void priority_yield(struct member *m, struct lead_verdict verdict);

#endif

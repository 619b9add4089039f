/* priority.h - what --leader-priority adds to the view of lead.h.
 *
 * What        Remembers how often each preferred member has lost the leadership, for how long each
 *             peer has been sound, and how far it trails. lead.c decides what follows from that.
 * Callers     health*.c, promotion.c.
 * Thread      the member loop.
 * Invariants  All of it is in memory, and on the health clock. A restart forgets it.
 * Source      docs/decisions/0055-promotion-and-priority.md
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
    uint64_t goal_index, goal_ms; /* the commit index at that time, which its log has to reach */
    uint64_t last_trail_ms;       /* what it took to reach the goal before */
};

struct priority {
    uint64_t holder; /* the last leader, or the member that this one is handing over to */
    bool holder_is_preferred;
    uint64_t held_since_ms;
    uint64_t wanted_since_ms; /* the verdict has been LEAD_PRIORITY */
    uint64_t yielded_ms;
    unsigned n_yields; /* recent handovers of this member for the sake of a priority */
    bool leaving;      /* the process is about to stop, so it offers itself to no leader */
};

/* Once a tick, on every member. */
void priority_tick(struct member *m, const struct raft_status *status);
/* Once a tick, on a leader. */
void priority_watch(struct member *m, struct peer_health *p, bool sound);
/* How long `p` takes to hold an entry after its commit; LEAD_NEVER: not known yet. */
uint32_t priority_trail_ms(const struct member *m, const struct peer_health *p);
/* Act on a verdict, of any cause: a leader that gives way to a priority transfers its leadership. */
void priority_yield(struct member *m, struct lead_verdict verdict);

#endif

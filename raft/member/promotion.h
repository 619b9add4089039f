/* promotion.h - the automatic promotion of learners that were added with `member add --promote`.
 *
 * What        The request is a mark in the learner's row of the member list (engine/membership), so
 *             every later leader finds it. promotion_judge says what such a learner still lacks.
 * Callers     health_lead.c, once a tick.
 * Thread      the member loop; the functions that take no member, any.
 * Invariants  A learner without the mark is never promoted here. The promotion is the entry that
 *             MemberPromote makes, and passes the same checks.
 * Source      raft/README.md, "Promoting learners"
 */
#ifndef RAFT_MEMBER_PROMOTION_H
#define RAFT_MEMBER_PROMOTION_H

#include "raft/member/member.h"

/* A learner must be linked and keep up for this many election timeouts before it is promoted. */
#define PROMOTION_STEADY_ELECTIONS 2u

/* A marked learner, as the leader sees it. */
struct promotion_view {
    uint32_t election_ms;
    bool started;       /* it has published its name, so its proposals get through */
    bool heard;         /* it answers heartbeats */
    bool troubled;      /* its disk is nearly full, or hangs */
    bool lagging;       /* it applies entries late, or takes none */
    uint32_t trail_ms;  /* how long after an entry's commit it acknowledges the entry */
    uint64_t steady_ms; /* for how long its link has been up and it has kept up */
    bool dialed;        /* large packets pass to its peer URL and back */
    uint64_t unreached; /* the mask of voters that the leader reaches and it does not */
};

/* What a learner waits for. The order matters: each state has passed the checks of those before
 * it. */
enum promotion_state {
    PROMOTION_NONE, /* not judged yet */
    PROMOTION_ABSENT,
    PROMOTION_DISK,
    PROMOTION_BEHIND,
    PROMOTION_LINKS,
    PROMOTION_TOO_FEW, /* it is ready, but the cluster waits for further learners */
    PROMOTION_READY,
};

enum promotion_state promotion_judge(const struct promotion_view *v);
/* Two voters stop when either of them fails, so they are less available than one. With
 * --promote-min-voters, ready learners therefore wait until they and the voters are that many. */
bool promotion_has_enough(size_t n_voters, size_t n_ready, uint32_t voters_min);
const char *promotion_text(enum promotion_state state);

struct promotion_duty {
    struct member_op op;
    struct member_change change;
    bool proposed; /* and not yet answered */
    uint64_t again_ms;
};

struct lead_view;
/* Judges the marked learners, and proposes to promote one that is ready. Call it after this tick's
 * reports for the heartbeats are prepared, because it adds to them. */
void promotion_tick(struct member *m, const struct lead_view *voters);

#endif

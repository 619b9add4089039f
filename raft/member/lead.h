/* lead.h - deciding when a leader hands over and to whom, and when a member campaigns.
 *
 * What        Pure functions over what a leader knows of the voters. A leader gives way only to a
 *             member that is known to do better, so a fault that hits all alike causes no election.
 *             Among members that would do equally well, the highest priority leads.
 * Callers     health*.c, priority.c and promotion.c, which gather the view and act on the verdict.
 * Thread      any.
 * Invariants  A verdict leads only to a transfer of leadership or to stepping down, which raft
 *             allows at any time. Wrong inputs can therefore cost an election, but never safety.
 * Source      raft/README.md, "Health" and "Priorities"
 */
#ifndef RAFT_MEMBER_LEAD_H
#define RAFT_MEMBER_LEAD_H

#include "raft/core/raft.h"

#define LEAD_NEVER UINT32_MAX /* as a sync time or a delay: infinite */
/* A disk counts as clearly better than another if it syncs this many times as fast. */
#define LEAD_DISK_FACTOR 4u
/* A disk counts as hung, and not just slow, if a sync takes this many election timeouts. */
#define LEAD_HUNG_ELECTIONS 3u
#define LEAD_NOBODY SIZE_MAX
/* The syncs that an election may take: the candidate's and a voter's, each of which may wait behind
 * a sync that is already running. */
#define LEAD_ELECTION_SYNCS 4u

/* The default and the maximum of --leader-priority. The code mostly uses a "preference", which is
 * the priority minus the default, so that a zeroed field means the default. */
#define LEAD_PRIORITY_DEFAULT 1
#define LEAD_PRIORITY_MAX 100
/* The preference of a "witness", a voter with priority 0, which leads only until another member
 * can. */
#define LEAD_WITNESS (-LEAD_PRIORITY_DEFAULT)

/* What the leader knows of one voter. A set of voters is a mask, in which bit i stands for the
 * voter with the i-th lowest id. */
struct lead_voter {
    bool heard;   /* it has answered a heartbeat within an election timeout */
    bool missing; /* its link to the leader is silent, or does not carry entries */
    bool lagging; /* it says that it is behind */
    bool current; /* it accepts appends, so a transfer to it can finish */
    bool checked; /* the leader has just found that large packets reach it */
    bool short_of_space;
    uint32_t sync_ms;
    uint64_t reach;           /* the voters to which it has working links, itself included */
    uint64_t linked_since_ms; /* 0: its link is down */
    int preference;
    bool surveys;      /* it reports `reach` when asked, unlike etcd */
    uint32_t trail_ms; /* how long after an entry's commit it acknowledges the entry */
    uint64_t sound_ms; /* for how long lead_is_sound has been true of it */
    /* Its "falls": how often it has lost the leadership, or failed to take it, while it had the
     * higher priority. */
    unsigned n_falls;
};

struct lead_view {
    uint32_t election_ms;
    uint64_t stalled_ms; /* for how long entries have waited without any commit */
    unsigned n_given_up; /* how often this member has recently given up the leadership */
    /* The leader's position in `voters`. Its `reach` is all voters that are not missing. */
    size_t self;
    size_t n_voters;
    struct lead_voter voters[RAFT_MEMBERS_MAX];
};

enum lead_cause {
    LEAD_STAYS,
    LEAD_DISK,     /* a quorum of the others syncs much faster */
    LEAD_STALL,    /* nothing commits, although a quorum of the others has sound disks and links */
    LEAD_SPACE,    /* the leader's disk is nearly full */
    LEAD_REACH,    /* another member reaches more voters */
    LEAD_PRIORITY, /* a member with a higher priority would do as well */
};

struct lead_verdict {
    enum lead_cause cause;
    size_t successor; /* LEAD_NOBODY: no transfer can finish, so the leader steps down */
};

struct lead_verdict lead_decide(const struct lead_view *v);

/* Whether voter `i` is linked and keeps up, and has a disk for which it would not have to give up
 * the leadership again. */
bool lead_is_sound(const struct lead_view *v, size_t i);
/* Whether voter `i` is an "heir": it has a higher priority than the leader, and has been healthy
 * for long enough. An heir gets the leadership if it also reaches all voters of lead_served. */
bool lead_is_heir(const struct lead_view *v, size_t i);
/* The mask of the voters that answer this leader over a working link, itself included. */
uint64_t lead_served(const struct lead_view *v);
/* The least time between two of a member's handovers for LEAD_PRIORITY, if it has made `n_recent`
 * of them recently. */
uint64_t lead_rest_ms(uint32_t election_ms, unsigned n_recent);

/* Whether the leader is in such trouble that it may soon hand over, so that the followers should
 * check which voters they reach. */
bool lead_wants_survey(const struct lead_view *v);

/* The best successor for a planned stop, however poor; LEAD_NOBODY if no link is up. */
size_t lead_best_successor(const struct lead_view *v);

/* The sync time of the fastest working quorum without voter `except`; LEAD_NEVER if there is none. */
uint32_t lead_sync_without(const struct lead_view *v, size_t except);

/* What decides how long a member waits before it campaigns. */
struct lead_candidate {
    uint32_t election_ms;
    uint64_t syncing_ms;  /* for how long its log has been busy without completing a sync */
    uint64_t silence_ms;  /* since it heard a leader */
    uint32_t sync_ms;     /* its slowest recent sync */
    unsigned n_timed_out; /* elections in a row that lasted a whole timeout without a winner */
    bool voted;           /* it has voted in an election that has no winner yet */
    bool reluctant;       /* its disk or link is bad, or it has just had to give way */
    bool hemmed_in;       /* large packets do not pass between it and a quorum */
};

/* What the member adds to its election timeout; LEAD_NEVER: it does not campaign. */
uint32_t lead_campaign_delay_ms(const struct lead_candidate *c);

#endif

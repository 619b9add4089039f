/* lead.h - the rule that chooses who leads.
 *
 * What        Pure functions over what a leader knows of the voters. A leader gives way only to a
 *             member that is known to do better, so a fault that hits all alike causes no election.
 *             Among members that would do equally well, the highest priority leads.
 * Callers     health.c, which gathers the view and acts on the verdict.
 * Thread      any.
 * Invariants  The verdicts are raft's own moves: a transfer, or a step down. Wrong inputs can cost
 *             an election, and never safety.
 * Source      docs/decisions/0049-health-is-progress.md, 0055-promotion-and-priority.md
 */
#ifndef RAFT_MEMBER_LEAD_H
#define RAFT_MEMBER_LEAD_H

#include "raft/core/raft.h"

#define LEAD_NEVER UINT32_MAX  /* as a sync time: it does not complete */
#define LEAD_DISK_FACTOR 4u    /* a disk is clearly better when it syncs so many times as fast */
#define LEAD_HUNG_ELECTIONS 3u /* a member with longer syncs is never worth waiting for */
#define LEAD_NOBODY SIZE_MAX
/* An election takes the candidate's sync and a voter's, each perhaps behind another one. */
#define LEAD_ELECTION_SYNCS 4u

/* --leader-priority. A preference is a priority less the default, so that 0 changes nothing. */
#define LEAD_PRIORITY_DEFAULT 1
#define LEAD_PRIORITY_MAX 100
#define LEAD_WITNESS (-LEAD_PRIORITY_DEFAULT) /* the preference of priority 0 */

/* A set of voters is a mask: bit i stands for the voter with the i-th lowest id. */
struct lead_voter {
    bool heard;   /* it has answered a heartbeat within an election timeout */
    bool missing; /* its link to the leader is silent, or does not carry entries */
    bool lagging; /* it says that it is behind */
    bool current; /* it takes entries, so a transfer to it can finish */
    bool checked; /* the leader has just found that large packets reach it */
    bool short_of_space;
    uint32_t sync_ms;
    uint64_t reach;           /* the voters that it has found it could lead, itself included */
    uint64_t linked_since_ms; /* 0: its link is down */
    int preference;
    bool surveys;      /* it finds out its reach when asked; etcd and earlier releases do not */
    uint32_t trail_ms; /* it holds an entry so long after its commit */
    uint64_t sound_ms; /* for so long, lead_is_sound has held */
    unsigned n_falls; /* times that it lost the leadership, or failed to take it, while preferred */
};

struct lead_view {
    uint32_t election_ms;
    uint64_t stalled_ms; /* entries have waited so long, and nothing was committed */
    unsigned n_given_up; /* recent times that this member gave way */
    size_t self;         /* the leader's place in `voters`; its reach is all that are not missing */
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

/* Whether voter `i` keeps up, and none of the other causes would depose it for its disk. */
bool lead_is_sound(const struct lead_view *v, size_t i);
/* Whether voter `i` gets the leadership for its priority, if it reaches all of lead_served. */
bool lead_is_heir(const struct lead_view *v, size_t i);
/* The voters that work with this leader, itself included. */
uint64_t lead_served(const struct lead_view *v);
/* The least time between a member's handovers for LEAD_PRIORITY, after `n_recent` of them. */
uint64_t lead_rest_ms(uint32_t election_ms, unsigned n_recent);

/* Whether a verdict may soon need to know whom each follower reaches. */
bool lead_wants_survey(const struct lead_view *v);

/* The best successor for a planned stop, however poor; LEAD_NOBODY if no link is up. */
size_t lead_best_successor(const struct lead_view *v);

/* The sync time of the fastest working quorum without voter `except`; LEAD_NEVER if there is none. */
uint32_t lead_sync_without(const struct lead_view *v, size_t except);

/* What a member knows when it has no word from a leader. */
struct lead_candidate {
    uint32_t election_ms;
    uint64_t syncing_ms;  /* its log has completed no sync for so long, with one under way */
    uint64_t silence_ms;  /* since it heard a leader */
    uint32_t sync_ms;     /* its slowest recent sync */
    unsigned n_timed_out; /* elections in a row that took their time and chose nobody */
    bool voted;           /* in an election that has no winner yet */
    bool reluctant;       /* it would be a poor leader */
    bool hemmed_in;       /* large packets do not pass between it and a quorum */
};

/* What the member adds to its election timeout; LEAD_NEVER: it does not campaign. */
uint32_t lead_campaign_delay_ms(const struct lead_candidate *c);

#endif

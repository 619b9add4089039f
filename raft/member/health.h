/* health.h - what a member measures of itself and hears of the others.
 *
 *     leader ── heartbeat: applied index, missing voters, how a quorum does without you ──► follower
 *            ◄─ answer: sync time, the voters that I reach, whether I am behind ───────────
 *
 * What        Gathers the inputs of lead.h and fitness.h, once a tick, and acts on their results.
 *             health.c has the clock, the disk and the table of peers; health_lead.c the leader's
 *             side; health_follow.c the follower's side and the member's fitness.
 * Callers     raft/member.
 * Thread      the member loop, except where a field says otherwise.
 * Invariants  Reports are hints: none advances a commit or counts for a quorum. A member that
 *             reports nothing, such as etcd, counts as sound.
 *             All times here are on the health clock, which stands still while the process does.
 * Source      docs/decisions/0049-health-is-progress.md
 */
#ifndef RAFT_MEMBER_HEALTH_H
#define RAFT_MEMBER_HEALTH_H

#include "raft/member/fitness.h"
#include "raft/member/lead.h"
#include "raft/member/member.h"
#include "raft/member/priority.h"
#include "raft/member/promotion.h"

/* raft_report.flags */
enum {
    REPORT_PRESENT = 1,
    /* From a follower. */
    REPORT_LAGGING = 2,
    REPORT_NARROW = 4, /* large packets get lost between it and the leader */
    /* From a leader. */
    REPORT_LOST = 8,       /* the receiver's link to it does not work */
    REPORT_SURVEY = 16,    /* check the links to all voters */
    REPORT_STALLED = 32,   /* nothing has committed for a request timeout */
    REPORT_RESIGNS = 64,   /* it steps down now: elect another at once */
    REPORT_UNPROVEN = 128, /* it has committed nothing in its term */
};

/* raft_report.offers */
enum {
    OFFER_PRESENT = 1, /* the sender has a priority, and promotes marked learners when it leads */
    /* From a leader. */
    OFFER_ASKED = 2,    /* the receiver may get a vote or the leadership: whom does it reach? */
    OFFER_EVERYONE = 4, /* every voter has answered with OFFER_PRESENT */
};

/* Another member of the configuration. A time of 0 means never. */
struct peer_health {
    uint64_t id;
    bool is_gone; /* its process has ended, and there has been no link to it since */
    /* Its last answer to a heartbeat. */
    uint64_t heard_ms;
    struct raft_report report;
    uint64_t troubles; /* DISK_SHORT, DISK_HUNG */
    /* While this member leads. */
    uint64_t match;
    uint64_t owes_since_ms;  /* it has acknowledged none of the waiting entries since */
    bool replicating;        /* raft sends it entries without probing */
    struct raft_report told; /* what heartbeats to it carry */
    enum promotion_state promotion;
    struct peer_record record;
    /* The last check of the link to it. */
    bool checking;
    uint64_t asked_ms, checked_ms;
    enum link_news check;     /* LINK_NEWS_CHECK_* */
    uint64_t narrow_since_ms; /* entries were stuck when large packets failed; until those pass */
};

struct health {
    /* Any thread. */
    _Atomic enum unfit unfit;
    _Atomic enum outage outage;
    _Atomic bool sync_is_late, quorum_is_gone;
    _Atomic enum promoters promoters;
    _Atomic uint64_t stranded_until_ms; /* of the member's clock; see member_is_stranded */

    uint64_t now_ms;       /* the health clock */
    uint64_t last_turn_ms; /* of the member's clock */

    /* The own disk. */
    uint64_t syncing_since_ms; /* the last completion or the first submission; 0: the log is idle */
    uint64_t synced_ms;
    uint32_t last_sync_ms;
    uint32_t peak_ms; /* the slowest sync, which fades from peak_at_ms on */
    uint64_t peak_at_ms;
    uint64_t commit_seen_ms, commit_since_ms; /* the store's commit: on its clock, and on this */

    struct peer_health peers[RAFT_MEMBERS_MAX]; /* by ascending id */
    size_t n_peers;
    uint64_t contact_ms; /* with a leader that has committed; for such a leader, with a quorum */
    uint64_t applied;    /* when fitness was last judged */
    uint64_t progress;   /* likewise: of the apply queue */
    uint64_t busy_ms;    /* when it last applied an entry or a step of one, or lacked none */
    uint64_t stepped_ms; /* when it last was within a large entry */
    uint64_t served_ms;  /* when it last had no outage */
    uint64_t elected_ms; /* the last change of the leader or of the members */
    bool leader_changed; /* in this turn */

    /* As a follower. */
    struct raft_report from_leader; /* flags 0: this leader has sent none */
    uint64_t leader_index;          /* that the leader has applied, or at least committed */
    uint64_t mark_index, mark_ms;   /* leader_index at that time; lag is measured against it */
    uint64_t lag_ms;
    uint64_t lost_since_ms;
    struct raft_report answer; /* what answers to heartbeats carry */

    /* As a leader. */
    uint64_t committed, stalled_since_ms;
    uint32_t others_sync_ms;
    uint64_t outreached_since_ms;
    uint64_t handed_over_ms; /* when the last attempt of this term was under way */
    uint64_t given_up_ms;
    unsigned n_given_up;

    /* As a candidate. */
    uint64_t reluctant_until_ms;
    uint64_t term;          /* at the last tick or change of leader */
    uint64_t term_since_ms; /* while there is no leader */
    unsigned n_timed_out;
    bool reluctant, hemmed_in;

    struct priority priority;

    struct gauge *gauges[UNFIT_CAUSES];
};

/* --- health.c --- */
void health_begin_turn(struct member *m);
void health_tick(struct member *m); /* before raft's */
void health_end_turn(struct member *m);
void health_leader_changed(struct member *m);
/* Raft has taken `message`. */
void health_received(struct member *m, const struct raft_message *message);
void health_note_promoters(struct member *m, unsigned leader_offers);
/* Add this member's report to an outgoing message. */
void health_stamp(struct member *m, struct raft_message *message);

/* A batch went to the log, or came back from it. Call after the member's list has changed. */
void health_log_submitted(struct member *m);
void health_log_done(struct member *m);
uint64_t health_syncing_ms(const struct member *m); /* see struct lead_candidate */
bool health_log_hangs(const struct member *m);      /* for an election timeout */
bool health_store_hangs(const struct member *m);
uint32_t health_sync_ms(const struct member *m); /* the last sync, or the one under way */
uint32_t health_peak_ms(const struct member *m); /* the slowest recent one */

struct peer_health *health_peer(struct member *m, uint64_t id); /* NULL: not in the configuration */
bool health_is_heard(const struct member *m, const struct peer_health *p);
uint64_t health_silence_ms(const struct member *m);      /* since contact_ms */
int health_preference(const struct raft_report *report); /* of its sender; see lead.h */
/* Check the link to `p`, unless that was just done. */
void health_check_link(struct member *m, struct peer_health *p);
void health_link_checked(struct member *m, uint64_t id, enum link_news result);
/* A recent check has found that large packets pass. */
bool health_link_is_whole(const struct member *m, const struct peer_health *p);

/* --- health_lead.c --- */
void health_lead_tick(struct member *m);
/* This member has led `term`, and has stepped down without learning of a later one. */
void health_stepped_down(struct member *m, uint64_t term);
/* For how long `p` has owed entries that its disk does not explain. */
uint64_t health_blocked_ms(const struct member *m, const struct peer_health *p);
/* raft_transfer_leader, with the time that the successor's disk needs. */
void health_transfer(struct member *m, uint64_t successor);
/* The best successor for a planned stop; RAFT_NONE: no voter's link is up. */
uint64_t health_successor(struct member *m);

/* --- health_follow.c --- */
void health_follow_tick(struct member *m);
/* For how long its proposals, or the leader's entries, have not got through. */
uint64_t health_starved_ms(const struct member *m);
void health_judge(struct member *m); /* leaders too */

#endif

/* health.h - detecting slow disks and broken links, from measurements and from peers' reports.
 *
 *     leader ── heartbeat: applied index, unreachable voters, the others' sync time ──► follower
 *            ◄─ answer: its sync time, the voters that it reaches, whether it lags ─────
 *
 * What        Once a tick, it gathers the inputs of lead.h (who should lead) and fitness.h (whether
 *             this member can serve), and acts on their results. health.c has the clock, this
 *             member's disk and the table of peers; health_lead.c the leader's side; and
 *             health_follow.c the follower's side and the member's fitness.
 *             A link check sends a large request. The link is "whole" if that is answered, and
 *             "narrow" if only a small one is, as with a wrong MTU. In a "survey", a member checks
 *             its links to all voters. A member is "stranded" if its only problem is its link to
 *             the leader.
 * Callers     raft/member.
 * Thread      the member loop, except where a field says otherwise.
 * Invariants  Reports are hints: none advances a commit or counts for a quorum. A member that
 *             reports nothing, such as etcd, counts as healthy.
 *             Times here are on the health clock, which skips pauses of the process, so that a
 *             pause does not look like a slow disk or a silent peer.
 * Source      raft/README.md, "Health"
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
    REPORT_NARROW = 4, /* large packets get lost between the follower and the leader */
    /* From a leader. */
    REPORT_LOST = 8,       /* the leader's link to the receiver does not work */
    REPORT_SURVEY = 16,    /* the receiver should check its links to all voters */
    REPORT_STALLED = 32,   /* nothing has committed for a request timeout */
    REPORT_RESIGNS = 64,   /* the leader steps down; start the quick election */
    REPORT_UNPROVEN = 128, /* the leader has committed nothing in its term */
};

/* The bits of raft_report.offers, which are further flags. */
enum {
    /* The sender's release knows --leader-priority, and promotes marked learners when it leads. */
    OFFER_PRESENT = 1,
    /* From a leader: the receiver may be promoted or made leader, so it should report which voters
     * it reaches. */
    OFFER_ASKED = 2,
    OFFER_EVERYONE = 4, /* from a leader: every voter has answered with OFFER_PRESENT */
};

/* What is known of another member of the configuration. A time of 0 means never. */
struct peer_health {
    uint64_t id;
    bool is_gone; /* its process has ended, and there has been no link to it since */
    /* The time and the contents of the peer's last answer to a heartbeat. */
    uint64_t heard_ms;
    struct raft_report report;
    uint64_t troubles; /* DISK_SHORT, DISK_HUNG */
    /* While this member leads. */
    uint64_t match;
    uint64_t owes_since_ms;  /* since when it has lacked entries and acknowledged none */
    bool replicating;        /* raft sends it entries without probing */
    struct raft_report told; /* the report that heartbeats to the peer carry */
    enum promotion_state promotion;
    struct peer_record record;
    /* The last check of the link to the peer. */
    bool checking;
    uint64_t asked_ms, checked_ms;
    enum link_news check; /* LINK_NEWS_CHECK_* */
    /* Since when the link counts as narrow: a large check failed while entries were stuck too. It
     * is 0 again once a large check passes. */
    uint64_t narrow_since_ms;
};

struct health {
    /* Any thread. */
    _Atomic enum unfit unfit;
    _Atomic enum outage outage;
    _Atomic bool sync_is_late, quorum_is_gone;
    _Atomic enum promoters promoters;
    /* On the member's clock, not the health clock; see member_is_stranded. */
    _Atomic uint64_t stranded_until_ms;

    uint64_t now_ms;       /* the health clock */
    uint64_t last_turn_ms; /* on the member's clock, not the health clock */

    /* This member's disk. */
    /* Since when the log has been busy without completing a batch; 0: it is idle. */
    uint64_t syncing_since_ms;
    uint64_t synced_ms;
    uint32_t last_sync_ms;
    uint32_t peak_ms; /* the slowest recent sync; the value decays from peak_at_ms on */
    uint64_t peak_at_ms;
    /* When the store's running commit began: on the member's clock (0: none runs), and on the
     * health clock. */
    uint64_t commit_seen_ms, commit_since_ms;

    struct peer_health peers[RAFT_MEMBERS_MAX]; /* by ascending id */
    size_t n_peers;
    /* The last contact with a leader that has committed in its term. On such a leader, the last
     * contact with a quorum. */
    uint64_t contact_ms;
    uint64_t applied;    /* the applied index when fitness was last judged */
    uint64_t progress;   /* apply_queue.progress at that time */
    uint64_t busy_ms;    /* when the member last made progress in applying, or was not behind */
    uint64_t stepped_ms; /* when the member last took a step of a large entry */
    uint64_t served_ms;  /* when the member last had no outage */
    uint64_t elected_ms; /* the last change of the leader or of the members */
    bool leader_changed; /* in this turn */

    /* As a follower. */
    struct raft_report from_leader; /* flags 0: this leader has sent none */
    /* The leader's applied index, or its commit index if it sends no reports. */
    uint64_t leader_index;
    /* A sample of leader_index, and when it was taken. The lag is the time until this member has
     * applied that index. */
    uint64_t mark_index, mark_ms;
    uint64_t lag_ms;
    uint64_t lost_since_ms;
    struct raft_report answer; /* what answers to heartbeats carry */

    /* As a leader. */
    uint64_t committed, stalled_since_ms;
    uint32_t others_sync_ms;
    /* Since when another member has reached more voters than this one (LEAD_REACH). */
    uint64_t outreached_since_ms;
    uint64_t handed_over_ms; /* the last time in this term that a handover was under way */
    /* When this member last gave way as leader, and how often it has recently. */
    uint64_t given_up_ms;
    unsigned n_given_up;

    /* As a candidate. */
    /* Until then the member delays its campaigns, because it has had to give way as leader. */
    uint64_t reluctant_until_ms;
    uint64_t term;          /* at the last tick or change of leader */
    uint64_t term_since_ms; /* when `term` began, if it has no leader yet; else 0 */
    /* These three are as in struct lead_candidate. */
    unsigned n_timed_out;
    bool reluctant, hemmed_in;

    struct priority priority;

    struct gauge *gauges[UNFIT_CAUSES];
};

/* --- health.c --- */
void health_begin_turn(struct member *m);
void health_tick(struct member *m); /* before raft_tick */
void health_end_turn(struct member *m);
void health_leader_changed(struct member *m);
/* Takes the report from `message`, after raft has accepted the message. */
void health_received(struct member *m, const struct raft_message *message);
void health_note_promoters(struct member *m, unsigned leader_offers);
/* Add this member's report to an outgoing message. */
void health_stamp(struct member *m, struct raft_message *message);

/* Call these when a batch is submitted to the log, and when one is durable. The latter needs the
 * batch to be off the member's list already. */
void health_log_submitted(struct member *m);
void health_log_done(struct member *m);
uint64_t health_syncing_ms(const struct member *m); /* lead_candidate.syncing_ms */
bool health_log_hangs(const struct member *m);      /* no sync in an election timeout */
bool health_store_hangs(const struct member *m);
/* The longest of the log's last sync, its running sync, and a share of the store's running
 * commit. */
uint32_t health_sync_ms(const struct member *m);
uint32_t health_peak_ms(const struct member *m); /* the slowest recent sync */

struct peer_health *health_peer(struct member *m, uint64_t id); /* NULL: not in the configuration */
bool health_is_heard(const struct member *m, const struct peer_health *p);
uint64_t health_silence_ms(const struct member *m); /* since contact_ms */
/* The preference (lead.h) of the member that has sent `report`. */
int health_preference(const struct raft_report *report);
/* Starts a check of the link to `p`, unless one is running or began within half an election
 * timeout. */
void health_check_link(struct member *m, struct peer_health *p);
void health_link_checked(struct member *m, uint64_t id, enum link_news result);
/* Whether a recent check has found that large packets pass to `p` and back. */
bool health_link_is_whole(const struct member *m, const struct peer_health *p);

/* --- health_lead.c --- */
void health_lead_tick(struct member *m);
/* Tells the followers that this member has stepped down as leader of `term`. Call it only if it
 * knows of no later term. */
void health_stepped_down(struct member *m, uint64_t term);
/* For how long `p` has not acknowledged the entries that it lacks, beyond the time that its disk
 * explains. */
uint64_t health_blocked_ms(const struct member *m, const struct peer_health *p);
/* As raft_transfer_leader, but allows more time if the successor's disk is slow. */
void health_transfer(struct member *m, uint64_t successor);
/* The best successor for a planned stop; RAFT_NONE: no voter's link is up. */
uint64_t health_successor(struct member *m);

/* --- health_follow.c --- */
void health_follow_tick(struct member *m);
/* For how long this follower's proposals, or the leader's entries, have not got through, beyond the
 * time that its disk explains. */
uint64_t health_starved_ms(const struct member *m);
/* Judges and publishes this member's fitness. Leaders call it too. */
void health_judge(struct member *m);

#endif

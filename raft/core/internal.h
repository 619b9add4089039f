/* internal.h - what the files of raft/core share.
 *
 * What        The parts a struct raft is made of: the log in memory, the progress of every member,
 *             quorum arithmetic, the rules of configuration changes, and the functions by which
 *             election, replication and reads call each other.
 * Callers     raft/core/ *.c, and its tests (quorum, confchange).
 * Thread      the owner of the struct raft.
 */
#ifndef RAFT_CORE_INTERNAL_H
#define RAFT_CORE_INTERNAL_H

#include "base/assert.h"
#include "raft/core/doubt.h"
#include "raft/core/positions.h"
#include "raft/core/raft.h"

/* ---- quorum.c: majorities, single and joint ---- */

enum raft_vote_result { RAFT_VOTE_PENDING = 1, RAFT_VOTE_LOST, RAFT_VOTE_WON };
enum raft_ballot { RAFT_BALLOT_NONE, RAFT_BALLOT_NO, RAFT_BALLOT_YES };

/* How a quorum asks about one voter. */
struct raft_acks {
    const void *arg;
    bool (*acked)(const void *arg, uint64_t id, uint64_t *index); /* false: nothing known */
};
struct raft_ballots {
    const void *arg;
    enum raft_ballot (*ballot)(const void *arg, uint64_t id);
};

/* The highest index that a majority has acknowledged; UINT64_MAX without voters. */
uint64_t raft_quorum_committed(const struct raft_ids *voters, struct raft_acks acks);
/* Of both halves; an empty half agrees with everything. */
uint64_t raft_joint_committed(const struct raft_ids *incoming, const struct raft_ids *outgoing,
                              struct raft_acks acks);
enum raft_vote_result raft_quorum_vote(const struct raft_ids *voters, struct raft_ballots ballots);
enum raft_vote_result raft_joint_vote(const struct raft_ids *incoming,
                                      const struct raft_ids *outgoing, struct raft_ballots ballots);

void raft_ids_remove(struct raft_ids *s, uint64_t id); /* may be absent */
/* `a` and `b` together. False when they are more than RAFT_MEMBERS_MAX. */
bool raft_ids_union(const struct raft_ids *a, const struct raft_ids *b, struct raft_ids *out);

/* ---- progress.c: what the leader knows of each member ---- */

struct raft_inflight {
    uint64_t index; /* of the last entry in the message */
    uint64_t bytes; /* of the payloads in it */
};

struct raft_window {            /* appends under way, oldest first */
    struct raft_inflight *ring; /* owned by the tracker; grows up to `max` */
    uint32_t cap;
    uint32_t start;
    uint32_t count;
    uint64_t bytes;
};

/*  probe ──acknowledged──► replicate;  replicate ──rejected, unreachable──► probe;
 *  probe, replicate ──entries are compacted──► snapshot;  snapshot ──caught up, reported──► probe
 */
struct raft_progress {
    uint64_t id;
    uint64_t match;       /* the member's log is known to equal ours up to here */
    uint64_t next;        /* the next entry to send; match < next */
    uint64_t sent_commit; /* highest commit index on its way there */
    uint64_t pending_snapshot;
    /* Reads are numbered over the term; read_helped <= read_ack. */
    uint64_t read_asked;  /* the last one that a heartbeat to it has carried */
    uint64_t read_ack;    /* the last one that it has confirmed */
    uint64_t read_helped; /* the last one that it confirmed while that read still waited */
    enum raft_progress_state state;
    enum raft_ballot vote; /* in the running election */
    bool is_learner;
    bool recent_active; /* heard from since the last quorum check */
    bool flow_paused;   /* nothing more to it until it answers or a heartbeat passes */
    bool is_idle;       /* nothing there waits for a commit, as far as is known */
    struct raft_window window;
};

struct raft_tracker {
    struct raft_conf_state conf;
    size_t n;
    struct raft_progress p[RAFT_MEMBERS_MAX]; /* ascending id: all of conf's members */
    uint32_t max_inflight;
    uint64_t max_inflight_bytes; /* 0: no limit */
};

#define RAFT_PROGRESS_TEXT_MAX 192u

struct raft_progress *raft_tracker_find(struct raft_tracker *t, uint64_t id); /* NULL: absent */
const struct raft_progress *raft_tracker_get(const struct raft_tracker *t, uint64_t id);
void raft_tracker_deinit(struct raft_tracker *t);
void raft_tracker_reset_votes(struct raft_tracker *t);
uint64_t raft_tracker_committed(const struct raft_tracker *t);
bool raft_tracker_quorum_active(const struct raft_tracker *t);
bool raft_tracker_is_singleton(const struct raft_tracker *t);
enum raft_vote_result raft_tracker_tally(const struct raft_tracker *t, size_t *granted,
                                         size_t *rejected);

void raft_progress_become_probe(struct raft_progress *p);
void raft_progress_become_replicate(struct raft_progress *p);
void raft_progress_become_snapshot(struct raft_progress *p, uint64_t index);
void raft_progress_sent(const struct raft_tracker *t, struct raft_progress *p, size_t n_entries,
                        uint64_t bytes);
bool raft_progress_can_bump_commit(const struct raft_progress *p, uint64_t index);
/* An append up to `n` was acknowledged; false when that is old news. */
bool raft_progress_update(struct raft_progress *p, uint64_t n);
/* An append after `rejected` was refused and its log may match at `hint`; false when stale. */
bool raft_progress_decrease(struct raft_progress *p, uint64_t rejected, uint64_t hint);
bool raft_progress_paused(const struct raft_progress *p);
bool raft_window_full(const struct raft_tracker *t, const struct raft_progress *p);
void raft_window_add(const struct raft_tracker *t, struct raft_progress *p, uint64_t index,
                     uint64_t bytes);
void raft_window_free_to(struct raft_progress *p, uint64_t index); /* up to and including */
void raft_window_reset(struct raft_progress *p);
/* One line in etcd's form; returns `out` (RAFT_PROGRESS_TEXT_MAX bytes). */
const char *raft_progress_text(const struct raft_tracker *t, const struct raft_progress *p,
                               char *out);

/* ---- confchange.c: from one configuration to the next ---- */

/* Each takes the present tracker and gives the next one, whose windows are shared with the present
 * one until raft_tracker_replace. ERR_INVALID with a text in etcd's words, or ERR_LIMIT. */
enum err raft_conf_simple(const struct raft_tracker *t, uint64_t last_index,
                          const struct raft_conf_change_single *c, size_t n,
                          struct raft_tracker *out, struct err_ctx *ec);
enum err raft_conf_enter_joint(const struct raft_tracker *t, uint64_t last_index, bool auto_leave,
                               const struct raft_conf_change_single *c, size_t n,
                               struct raft_tracker *out, struct err_ctx *ec);
enum err raft_conf_leave_joint(const struct raft_tracker *t, struct raft_tracker *out,
                               struct err_ctx *ec);
/* From nothing to `conf`; `t` gives the limits of the windows. */
enum err raft_conf_restore(const struct raft_tracker *t, uint64_t last_index,
                           const struct raft_conf_state *conf, struct raft_tracker *out,
                           struct err_ctx *ec);
/* `*t` becomes `*next`; windows that `next` does not share are freed. */
void raft_tracker_replace(struct raft_tracker *t, const struct raft_tracker *next);
bool raft_conf_leaves_joint(const struct raft_conf_change *cc);
/* Whether the change needs a joint configuration. */
bool raft_conf_enters_joint(const struct raft_conf_change *cc, bool *auto_leave);
/* "voters=(1 2)&&(1) learners=(3)"; appended to `out`. */
void raft_conf_text(const struct raft_conf_state *c, struct bytes *out);
void raft_conf_change_text(const struct raft_conf_change *cc, struct bytes *out);

/* ---- log.c: the entries in memory ---- */

/* Handed out, not reported applied yet. */
struct raft_apply_batch {
    uint64_t last;
    uint64_t entry_bytes;
    uint64_t payload_bytes;
};

struct raft_log {
    struct raft_entry *e; /* e[head + i] has index base_index + 1 + i; data are references */
    size_t head;
    size_t n;
    size_t cap;
    uint64_t bytes;      /* of the window's data */
    uint64_t base_index; /* the entry just below the window, */
    uint64_t base_term;  /* known by its term only */
    uint64_t committed;
    uint64_t applying; /* handed out up to here */
    uint64_t applied;
    uint64_t durable_next;     /* entries below are in the durable log; no batch under way can */
                               /* replace them */
    uint64_t in_progress_next; /* entries below were handed to the log */
    struct raft_snapshot *snapshot; /* received and not installed yet; NULL: none */
    bool snapshot_in_progress;      /* handed out */
    uint64_t max_applying_bytes;
    uint64_t applying_bytes;
    bool applying_paused;
    struct raft_apply_batch *batches; /* oldest at batch_head */
    size_t batch_head;
    size_t n_batches;
    size_t batch_cap;
};

struct raft; /* below */

void raft_log_deinit(struct raft_log *l);
uint64_t raft_log_first(const struct raft_log *l);
uint64_t raft_log_last(const struct raft_log *l);
uint64_t raft_log_last_term(const struct raft_log *l);
/* False when the term is not known: compacted, or behind the end. */
bool raft_log_term(const struct raft_log *l, uint64_t index, uint64_t *term);
bool raft_log_matches(const struct raft_log *l, uint64_t index, uint64_t term);
bool raft_log_up_to_date(const struct raft_log *l, uint64_t index, uint64_t term);
const struct raft_entry *raft_log_at(const struct raft_log *l, uint64_t index); /* in the window */
/* How many entries from `lo` on, up to `hi` excluded, fit `max_bytes`; at least one if any. */
size_t raft_log_fit(const struct raft_log *l, uint64_t lo, uint64_t hi, uint64_t max_bytes,
                    uint64_t *bytes);
/* Put entries behind the end; the indexes are given out here. For a leader and for the start. */
void raft_log_push(struct raft_log *l, uint64_t term, const struct raft_entry *e, size_t n);
/* Put entries at e[0].index, cutting what is there. */
void raft_log_append(struct raft *r, const struct raft_entry *e, size_t n);
/* The largest index <= `index` whose term is <= `term`, or is not known (then *out_term is 0). */
uint64_t raft_log_conflict_by_term(const struct raft_log *l, uint64_t index, uint64_t term,
                                   uint64_t *out_term);
void raft_log_commit_to(struct raft_log *l, uint64_t index);
void raft_log_applied_to(struct raft_log *l, uint64_t index);
/* Retire what was handed out up to `index`; gives the payload bytes retired. */
uint64_t raft_log_retire(struct raft_log *l, uint64_t index);
uint64_t raft_log_appliable(const struct raft_log *l, bool before_durable);
bool raft_log_has_committed(const struct raft_log *l, bool before_durable);
/* The next committed entries to hand out, without handing them out. */
size_t raft_log_next_committed(const struct raft_log *l, bool before_durable,
                               const struct raft_entry **out, uint64_t *bytes);
void raft_log_hand_out(struct raft_log *l, const struct raft_entry *e, size_t n, uint64_t bytes,
                       bool before_durable);
void raft_log_durable_to(struct raft *r, uint64_t index, uint64_t term);
void raft_log_snapshot_installed(struct raft_log *l, uint64_t index);
void raft_log_restore(struct raft_log *l, const struct raft_snapshot *s);
void raft_log_compact(struct raft_log *l, uint64_t index);

/* ---- raft.c ---- */

struct raft_messages {
    struct raft_message **v;
    size_t n;
    size_t cap;
};

enum raft_campaign_kind { RAFT_CAMPAIGN_PRE, RAFT_CAMPAIGN_ELECTION, RAFT_CAMPAIGN_TRANSFER };
#define RAFT_TRANSFER_CONTEXT "CampaignTransfer" /* marks a vote request that ignores the lease */

struct raft_read {  /* a read request at the leader */
    uint64_t from;  /* RAFT_NONE or this member: answered by a raft_read_state */
    uint64_t index; /* committed when it came */
    /* The asker, if its question confirms this leader for this one read; else RAFT_NONE. */
    uint64_t confirming_asker;
    struct buf *context;
};

/* Oldest first. */
struct raft_reads {
    struct raft_read *v;
    size_t head;
    size_t n;
    size_t cap;
};

struct raft_doubt_state {
    enum raft_doubt kind;
    /* The rest is for a lost member. */
    uint64_t nonce;          /* the context of its question to the leader */
    uint64_t asked;          /* the leader that was asked during this tick */
    uint64_t first_term; /* it follows the leaders from this term on; 0: none yet */
    bool is_new;         /* it began empty, and nothing shows so far that it has run */
    uint64_t check_index; /* new: the present leader's commit index, in its term; 0: none yet */
};

/* What a member has heard from another one since it began to ask. */
struct raft_position {
    uint64_t id;
    uint64_t term, index;  /* of that member's last entry; 0: unknown, or it may not campaign */
    uint64_t binds_until;  /* the tick at which that member counts as unreachable */
    bool has_answered;     /* it has given a position, or has refused connections */
};

struct raft_positions {
    bool asks;      /* the member has not caught up since its start or loss; otherwise n is 0 */
    uint64_t ticks; /* since it began to ask */
    size_t n;
    struct raft_position of[RAFT_MEMBERS_MAX];
};

struct raft {
    struct buf *first_entry; /* owned; see raft_set_first_entry */
    struct buf *term_entry;  /* owned; see raft_set_term_entry */
    struct raft_config config; /* pointers to borrowed start state are cleared */
    uint64_t id;
    uint64_t term;
    uint64_t vote;
    enum raft_role role;
    bool is_learner;
    uint64_t leader;
    uint64_t transferee;
    uint64_t lost_term; /* suspect: the log once reached this far; lost_index 0: it is sound */
    uint64_t lost_index;
    struct raft_doubt_state doubt;
    struct raft_positions positions;
    uint64_t credited;           /* the leader counts on this log at least up to here */
    uint64_t pending_conf_index; /* no conf change is proposed while it is above applied */
    uint64_t resent_index;       /* of the last entry that came in a second copy; see bound.c */
    uint64_t uncommitted_bytes;  /* leader: payloads proposed and not applied yet */
    uint32_t election_elapsed;
    uint32_t heartbeat_elapsed;
    uint32_t election_timeout; /* this round's draw */
    uint32_t transfer_extra;   /* ticks; raft_extend_transfer */
    uint32_t campaign_delay;   /* added to election_timeout; raft_delay_campaign */
    uint64_t random;
    struct raft_log log;
    struct raft_tracker tracker;
    struct raft_conf_state applied_conf; /* as of log.applied; what a snapshot from here says */
    bool applied_conf_stale;             /* tracker.conf has moved on since */

    struct raft_reads pending_reads; /* wait for the first commit of the term */
    struct raft_reads reads;         /* wait for a quorum's heartbeats */
    uint64_t confirmed_reads;        /* left `reads` since the term began */

    struct raft_messages send; /* filled by events, */
    struct raft_messages after;
    struct raft_read_state *read_states;
    size_t n_read_states;
    size_t read_states_cap;
    struct raft_messages send_out; /* and lent out by the last raft_actions */
    struct raft_messages after_out;
    struct raft_read_state *read_states_out;
    size_t read_states_out_cap;
    struct raft_snapshot *snapshot_out;
    struct raft_hard_state prev_hard;
    uint64_t prev_leader;
    enum raft_role prev_role;
};

void raft_push_message(struct raft_messages *q, struct raft_message *m); /* takes it */
/* Takes the message. Answers that promise something durable wait for the log. */
void raft_send(struct raft *r, struct raft_message *m);
/* A leader in a joint configuration with auto-leave proposes to leave it once the change that
 * entered it is applied. */
void raft_leave_joint(struct raft *r);
enum err raft_step(struct raft *r, const struct raft_message *m);

#define RAFT_TRACE(r, level, ...)                                                                  \
    do {                                                                                           \
        if ((r)->config.log != NULL && (level) >= (r)->config.log_level) {                         \
            raft_trace((r), (level), __VA_ARGS__);                                                 \
        }                                                                                          \
    } while (0)
void raft_trace(const struct raft *r, enum raft_log_level level, const char *fmt, ...)
    PRINTF_LIKE(3, 4);

/* ---- doubt.c ---- */

/* Take the doubt out of the vote that was read from disk. */
void raft_doubt_restore(struct raft *r);
/* Learn from a well-formed message. False: it must not be acted on. */
bool raft_doubt_admits(struct raft *r, const struct raft_message *m);
/* Whether a well-formed message shows that this log has lost entries or has forked. */
bool raft_doubt_contradicts(const struct raft *r, const struct raft_message *m);
void raft_doubt_tick(struct raft *r);
/* Entries were applied or have become durable, so a lost member may have caught up. */
void raft_doubt_review(struct raft *r);
/* Whether the member may have forgotten a later term than its own. It must then not help the leader
 * of this one to commit or to read. */
bool raft_doubt_may_be_ahead(const struct raft *r);
/* The member has cast a vote, for itself or for another one. */
void raft_doubt_voted(struct raft *r);
/* The leader has said that `commit` is committed. */
void raft_doubt_followed(struct raft *r, uint64_t commit);
/* A suspect member has left `term`, which `leader` leads, to void its progress record. Ask it to
 * stand again at once, which spares the cluster an election timeout. */
void raft_doubt_renew_leader(struct raft *r, uint64_t leader, uint64_t term);

/* ---- positions.c ---- */

/* Begins or ends the asking. Either way, all answers are forgotten. */
void raft_positions_ask(struct raft *r, bool asks);
void raft_positions_tick(struct raft *r);
/* Learns from any well-formed message of another member, and answers if it is a question. */
void raft_positions_hear(struct raft *r, const struct raft_message *m);
/* Whether this member may support a candidate whose last entry has this term and index. */
bool raft_positions_support(const struct raft *r, uint64_t term, uint64_t index);

/* ---- election.c ---- */

void raft_become_follower(struct raft *r, uint64_t term, uint64_t leader);
void raft_hup(struct raft *r, enum raft_campaign_kind kind);
/* Whether the member's own state allows a campaign, whatever the others' positions are. */
bool raft_is_eligible(const struct raft *r);
bool raft_promotable(const struct raft *r);
/* The durable log has grown: it may have got back what it lost. */
void raft_check_recovered(struct raft *r);
/* A (pre-)vote request that passed the checks of terms. */
void raft_handle_vote(struct raft *r, const struct raft_message *m);
void raft_handle_vote_resp(struct raft *r, const struct raft_message *m);
void raft_tick_election(struct raft *r);
void raft_check_quorum(struct raft *r);
uint64_t raft_random(struct raft *r);
/* The next election comes after `ticks`; for tests. */
void raft_set_election_timeout(struct raft *r, uint32_t ticks);

/* ---- replication.c: the leader's side ---- */

bool raft_append_own(struct raft *r, const struct raft_entry *e, size_t n); /* false: too much */
enum err raft_lead_proposal(struct raft *r, const struct raft_message *m);
bool raft_maybe_send_append(struct raft *r, struct raft_progress *p, bool even_empty);
void raft_send_notice(struct raft *r, struct raft_progress *p); /* an append that may be empty */
void raft_broadcast_append(struct raft *r);
void raft_send_heartbeat(struct raft *r, struct raft_progress *p);
void raft_broadcast_heartbeat(struct raft *r);
bool raft_maybe_commit(struct raft *r);
void raft_handle_append_resp(struct raft *r, struct raft_progress *p, const struct raft_message *m);
void raft_handle_heartbeat_resp(struct raft *r, struct raft_progress *p,
                                const struct raft_message *m);
void raft_handle_snapshot_status(struct raft *r, struct raft_progress *p, bool reject);
void raft_handle_unreachable(struct raft *r, struct raft_progress *p);
void raft_handle_transfer(struct raft *r, struct raft_progress *p);
void raft_tick_heartbeat(struct raft *r);

/* ---- notice.c ---- */

/* The commit index has risen: tell `p` now, or hold that back. */
void raft_announce_commit(struct raft *r, struct raft_progress *p);
/* A request of the member `id` has come, so its commit notices must not wait from now on. */
void raft_expect_commits(struct raft *r, uint64_t id, bool needs_present_one);

/* ---- follow.c: the follower's side ---- */

/* ERR_INVALID or ERR_CORRUPT for what must not be acted on; nothing is changed. */
enum err raft_check_message(const struct raft *r, const struct raft_message *m);
void raft_handle_append(struct raft *r, const struct raft_message *m);
void raft_handle_heartbeat(struct raft *r, const struct raft_message *m);
void raft_handle_snapshot(struct raft *r, const struct raft_message *m);
/* The tracker was replaced: act on what that means for this member. */
void raft_switched_config(struct raft *r);

/* ---- read.c ---- */

enum err raft_lead_read(struct raft *r, const struct raft_message *m);
void raft_release_pending_reads(struct raft *r);
/* `p` has answered a heartbeat that carried `position`. */
void raft_confirm_reads(struct raft *r, struct raft_progress *p, uint64_t position);
/* The log_term for a question that this follower sends to its leader. */
uint64_t raft_question_term(const struct raft *r, const struct raft_message *question);
void raft_reset_reads(struct raft *r);
/* The number that a heartbeat carries so that its answer confirms what waits; false: nothing. */
bool raft_read_position(const struct raft *r, uint64_t *out);
void raft_add_read_state(struct raft *r, uint64_t index, struct slice context);
void raft_reads_deinit(struct raft_reads *q);

#endif

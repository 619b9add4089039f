/* internal.h - what the files of raft/member share.
 *
 * What        The struct behind member.h and step.h, and the seams between the files: recover.c (open, bootstrap, replay),
 *             loop.c (one turn), ops.c (ops and their answers), read.c (linearizable reads), act.c (what raft says), apply.c
 *             (committed entries), install.c (snapshots that come), change.c (membership), follow.c (messages, links),
 *             health*.c (health.h), renew.c (renewals),
 *             duties*.c (publishing, versions, leases, compacting, alarms), store.c (the store's side), threads.c (all of it with threads).
 * Callers     raft/member only.
 * Thread      see the groups of fields below.
 */
#ifndef RAFT_MEMBER_INTERNAL_H
#define RAFT_MEMBER_INTERNAL_H

#include <pthread.h>

#include "api/proto/raft_internal.pb-c.h"
#include "base/rare.h"
#include "engine/cold.h"
#include "raft/core/raft.h"
#include "raft/member/announce.h"
#include "raft/member/budgets.h"
#include "raft/member/catch_up.h"
#include "raft/member/commit_pace.h"
#include "raft/member/defer.h"
#include "raft/member/defrag.h"
#include "raft/member/disk.h"
#include "raft/member/errand.h"
#include "raft/member/failover.h"
#include "raft/member/flight.h"
#include "raft/member/force.h"
#include "raft/member/forks.h"
#include "raft/member/health.h"
#include "raft/member/history.h"
#include "raft/member/limits.h"
#include "raft/member/long_ops.h"
#include "raft/member/member.h"
#include "raft/member/quota.h"
#include "raft/member/renew.h"
#include "raft/member/rewrite.h"
#include "raft/member/room.h"
#include "raft/member/shed.h"
#include "raft/member/step.h"
#include "raft/member/suspect.h"

struct op_list { /* doubly linked by list_prev and list_next */
    struct member_op *first, *last;
};
void op_list_add(struct op_list *l, struct member_op *op);
void op_list_remove(struct op_list *l, struct member_op *op);

/* What an inbox node is, before its kind is known: the common start of struct member_op and of news. */
struct inbox_head {
    struct qnode node;
    enum member_op_kind kind;
};

/* One batch at the log. Made by the member loop, borrowed by the log until it comes back as news. */
struct log_batch {
    struct wal_request request;
    struct inbox_head news;
    struct log_batch *next;      /* submitted behind this one */
    struct raft_message **after; /* owned; to be followed once this is durable */
    size_t n_after;
    struct wal_entry entries[];
};

/* News from the store and the links. */
struct news {
    struct inbox_head head;
    uint64_t index, index_before; /* STORED */
    int64_t revision;             /* COMPACTED */
    struct member_op *op;         /* INSTALLED */
    struct raft_message *message; /* MESSAGE; owned */
    uint64_t id;                  /* LINK */
    enum link_news link;
    enum errand errand;
    char version[16];             /* VERSIONS: the lowest of those that answered */
    bool all;                     /* VERSIONS: everybody did */
};

#define COMPACTION_BATCHES_PER_COMMIT 10u
/* etcd removes a batch and rests 10 ms. The rate is the same here, but with ten batches to a commit: each commit is a sync of the
 * disk that the log's own syncs wait behind. */
#define COMPACTION_PAUSE_MS (10u * COMPACTION_BATCHES_PER_COMMIT)
/* hash slots; a power of two; chains hold what is more */
#define WAITER_SLOTS THRESHOLD(16384u, 4u)

/* Entries handed out by raft and not yet applied, oldest first. */
struct apply_queue {
    struct raft_entry *v; /* owned, with a reference to each data */
    size_t first, n, cap;
    struct cold cold;   /* records that the first entry needs; the errand's while `warming` */
    bool warming;
    unsigned n_warmed;  /* errands for the first entry */
    /* The first entry, from the start of its job to the end. It stays in `v` meanwhile. */
    struct raft_entry entry;
    struct apply_result result;
    bool begins_term;  /* it carries a term's id, and is no request */
    bool is_applied;   /* false: it needs cold records */
    uint64_t began_ns;
    uint64_t n_pauses;
    uint64_t progress; /* pauses of all entries; health.h takes them for a sign of life */
};

/* Work on the engine that may take several turns. There is one at a time: an entry, or a long op. */
struct long_work {
    struct paced_job job;
    struct op_list ops;        /* long ops that wait, oldest first */
    size_t op_bytes;           /* of the proposals among them */
    struct member_op *op;      /* whose job it is; NULL: the first entry's */
    struct effort *effort;     /* while a step of that op runs */
    uint64_t entries_first_to; /* no op begins while an entry up to this index can be applied */
    struct member_op *install; /* a snapshot that waits for the job's end */
    unsigned n_turn_pauses;
};

struct threads; /* threads.c */

struct member {
    struct member_budgets budgets;
    struct member_config cfg; /* strings and lists borrowed from the caller until member_close */
    uint64_t request_timeout_ms;
    struct engine *engine; /* owned */
    struct engine_config engine_cfg; /* what it was opened with; for staging */
    struct wal *wal;       /* owned until somebody takes it */
    struct member_log log;
    struct member_store store;
    struct member_errands errands;
    struct threads *threads; /* owned; NULL: not started, or moved on by calls (step.h) */
    struct member_disk disk;
    struct health health;
    struct shed shed;
    struct rewrite rewrite; /* the store thread's */
    struct defrag defrag;   /* likewise */
    uint64_t index_warning_ms; /* likewise: when a failure to save the index may be logged again */
    bool saves_index;       /* likewise: the last flush has succeeded, and a saved index is half written */

    /* Any thread. */
    struct queue inbox; /* ops and news; consumer: the member loop */
    _Atomic bool stopping;
    _Atomic unsigned n_hashes_asked; /* compactions that are still to be hashed for member_hash_compactions */
    _Atomic bool wants_compression; /* compression.h */
    _Atomic int64_t former_plain_bytes; /* member_config's; a requested defragmentation clears it */
    _Atomic bool failed; /* told to the owner, once */
    _Atomic uint64_t next_id;
    _Atomic uint64_t leader;
    _Atomic uint64_t committed_index;
    _Atomic uint64_t no_leader_since_ms;
    _Atomic uint64_t successor_due_ms; /* an election timeout after the last leader was heard */
    _Atomic uint32_t n_messages; /* in the inbox */
    _Atomic bool is_leader;
    _Atomic bool is_learner;
    _Atomic bool current; /* member_read_is_current */
    _Atomic bool staging; /* a snapshot is being built */
    _Atomic bool flush_waits; /* for the log: tell the store when more is durable */

    /* Member loop only. */
    struct raft *raft; /* owned */
    struct suspect suspect;
    struct member_history history;
    struct bytes terms; /* the table of the applied terms (forks.h) */
    struct force force;
    uint64_t now_ms;
    uint64_t recent_ns; /* for metrics: read at the start of a turn and after each applied entry */
    uint64_t turn_ends_ns; /* MEMBER_TURN_NS after its start */
    uint64_t tick_at_ms;
    uint64_t last_tick_ms;
    uint64_t started_ms; /* of the first turn; 0: none yet */
    uint64_t elected_ms; /* when this member last became leader; 0: never */
    uint64_t led_term;   /* and of which term */
    struct raft_message **out; /* to other members, this turn; owned */
    size_t n_out, out_cap;
    struct held_proposal { /* forwarded here while leadership moves; oldest first */
        struct raft_message *message; /* owned */
        uint64_t deadline_ms;
    } *held_proposals; /* owned */
    size_t n_held_proposals, held_proposal_bytes;
    struct snapshot_failure { /* a snapshot that did not arrive */
        uint64_t id;
        uint64_t wait_ms;
        uint64_t report_at_ms; /* to raft; 0: it was */
    } snapshot_failures[RAFT_MEMBERS_MAX];
    size_t n_snapshot_failures;

    size_t n_log_inflight;
    struct log_batch *first_batch, *last_batch; /* at the log, oldest first; NULL when none is */
    uint64_t durable_index;       /* of the own log; the store does not go beyond it */
    uint64_t durable_commit;      /* the commit index that this process has last made durable in its log */
    bool hs_held;                 /* a hard state that needed no sync waits for the next batch */
    struct wal_hard_state held;
    struct wal_position positions[MEMBER_POSITIONS_MAX]; /* durable, ascending; the last one is the log's end */
    size_t n_positions;
    struct apply_queue apply;
    struct long_work work;
    int64_t weighed_bytes; /* of the proposals that wait */
    struct catch_up catch_up;
    uint64_t hold_log_until_ms; /* a follower takes a snapshot, or just did */

    struct member_op *install;    /* the snapshot under way; NULL: none */
    bool installing;              /* raft has taken it: nothing else is done until it is in place */
    struct log_batch *install_batch; /* owned; goes to the log once the store is in place */

    struct member_op *waiters[WAITER_SLOTS]; /* proposals by request id */
    size_t n_waiters, waiter_bytes;
    struct op_list proposals; /* the same ones, by deadline */
    struct raft_entry *batch; /* entries to propose; their data are their ops' */
    struct member_op **batch_ops; /* NULL: nobody waits any more, and it is not proposed */
    size_t n_batch, batch_cap;
    bool batch_waits; /* for a leader, or for the fate of earlier proposals */
    struct flight flight;
    struct deferral deferral;

    struct op_list reads;      /* the round in flight */
    struct op_list reads_next; /* for the next round */
    uint64_t read_first_ctx, read_last_ctx; /* contexts of the round in flight; 0: none */
    uint64_t read_began_ms; /* the round in flight */
    uint64_t confirmed_ms;  /* when the last finished round began: there was no later leader then */
    uint64_t read_retry_ms;
    bool read_again;         /* the round's question may be lost: ask at once */
    uint64_t leader_lost_ms; /* reads from before then wait for a new leader; 0: none do */
    struct op_list reads_indexed; /* wait for wait_index to be applied */

    struct op_list applied_waits; /* WAIT_APPLIED, by wait_index */
    struct op_list change_waits;  /* CHANGE; wait until the committed changes are applied */
    struct op_list transfers;
    struct op_list compaction_waits;
    int64_t compacted_to;
    struct commit_pace commit_pace;
    int64_t compact_kicked; /* the store knows of compactions up to here */
    struct op_list lease_waits; /* renewals of expired leases; wait for the revocation */
    struct op_list renewals;    /* wait for their checkpoints to be cleared */
    struct op_list held_ops;    /* shed.h; each is refused at its deadline_ms */

    struct event_batch **turn_batches; /* revisions of this turn, not yet handed on */
    size_t n_turn_batches, turn_batches_cap;

    struct failover failover;
    struct promotion_duty promotion;
    bool forwarded;         /* the start-up rule of fast_forward is done with */
    uint64_t forward_at_ms;
    bool knows_removal; /* it has applied or heard of its own */
    bool removed_told;
    uint64_t leave_by_ms;       /* the own removal is applied, and those who stay may not know it; 0: no such thing */
    struct raft_ids know_removal; /* said so, since */
    struct op_list removal_waits; /* the request for the own removal, until the last voter has applied it */

    bool promoted; /* leases are kept by this member */
    uint64_t lease_scan_at_ms;
    _Atomic int64_t stuck_lease; /* stuck_leases.h; any thread reads it */
    uint64_t checkpoint_at_ms;
    uint64_t checkpoint_index; /* no checkpoint that this leader has proposed is behind it */
    bool ready_told;
    bool published;
    bool publishing;
    bool version_proposed;
    bool versions_asked;
    uint64_t version_at_ms;
    uint64_t version_look_ms;
    char version_seen[16]; /* the cluster's, as the log was told last */
    struct member_quota quota;
    struct auto_compact auto_compact; /* begins with the first turn */
    int64_t auto_compact_target;      /* of the proposal under way */
    uint64_t auto_compact_since_ms;
    struct bounded_duty *bounded;     /* owned; NULL unless the mode is AUTO_COMPACT_BOUNDED */
    uint64_t duty_again_ms; /* no publication or version is proposed before */

    struct announced announced;
    struct measure *measure; /* owned */
    struct counter *proposals_failed;
    struct counter *leader_changes;
    struct gauge *proposals_pending;
    struct counter *lease_expired;
    struct gauge *stuck_leases;
    struct counter *heartbeat_failures;
    struct counter *slow_reads;
};

/* --- member.c --- */
/* Log or store is broken for good: tell the owner, the first time. Any thread. */
void member_fail(struct member *m, enum err e, const char *what);
void member_post(struct member *m, struct news *n); /* any thread; past the inbox's bound */

/* --- recover.c --- */
/* The configuration that the engine holds, in raft's form. */
void member_engine_conf(const struct member *m, struct raft_conf_state *out);

/* --- ops.c --- */
void member_complete(struct member *m, struct member_op *op, enum err e); /* removes nothing from lists */
void member_complete_list(struct member *m, struct op_list *l, enum err e);
/* Take a proposal: it is given to raft at the end of this turn. Consumes one reference of op->data. */
void member_take_proposal(struct member *m, struct member_op *op);
void waiter_add(struct member *m, struct member_op *op);
/* The op that waits for this request, taken out; NULL when nobody does. */
struct member_op *waiter_take(struct member *m, uint64_t request_id);
void ops_queue(struct member *m, struct member_op *op); /* a waiter with data, at the end of the batch */
void ops_propose(struct member *m);
void ops_expire(struct member *m);
void ops_hand_on(struct member *m); /* answers and revisions to the ports */
void ops_changed(struct member *m, struct event_batch *batch);
void ops_answer_all(struct member *m, enum err e);
/* The store is compacted to `revision`: who waits for that is answered. */
void ops_compacted(struct member *m, int64_t revision);

/* The op that waits for this request; NULL when nobody does. */
struct member_op *waiter_find(struct member *m, uint64_t request_id);

/* --- read.c --- */
void read_start_round(struct member *m);
void read_on_state(struct member *m, const struct raft_read_state *rs);
void read_leader_changed(struct member *m, uint64_t leader); /* RAFT_NONE: it is lost */
void read_expire_leaderless(struct member *m);
void read_release(struct member *m);
/* Decide member_read_is_current, once a turn. `is_alone`: the applied configuration has no other voter and no learner. */
void read_review_shortcut(struct member *m, const struct raft_status *rs, bool is_alone);
/* Call this before raft learns of a change of membership, because it may send to a new member within the same turn. */
void read_end_shortcut(struct member *m);
void read_wait_applied(struct member *m, struct member_op *op);

/* --- act.c --- */
void act(struct member *m);
bool act_may(const struct member *m);
void act_on_durable(struct member *m, struct log_batch *b);
void act_submit(struct member *m, struct log_batch *b);
void act_write_held(struct member *m); /* a hard state that waits for the next batch waits no longer */
void act_send(struct member *m, struct raft_message *message); /* taken; goes out at the end of the turn */
void act_queue(struct member *m, struct raft_message *message); /* the same, and a MsgSnap is not held back */
void act_flush_sends(struct member *m);
void log_batch_free(struct log_batch *b);

/* --- apply.c --- */
void apply_push(struct member *m, const struct raft_entry *entries, size_t n);
void apply_some(struct member *m); /* entries and long ops: as many as the tail and the turn's budget take */
void apply_finish(struct member *m); /* the paused job, whatever that takes */
bool apply_may(const struct member *m);
bool apply_snapshot_wanted(const struct member *m); /* raft waits for some follower's snapshot */
void apply_warmed(struct member *m); /* ERRAND_WARM has ended */
void apply_drop(struct member *m, uint64_t up_to); /* superseded by a snapshot */

/* --- install.c --- */
void install_begin(struct member *m, struct member_op *op);
void install_place(struct member *m, struct log_batch *b); /* raft has taken it; `b` starts the log again */
void install_placed(struct member *m, struct member_op *op);
void install_refused(struct member *m); /* raft did not want it: answer */

/* --- change.c --- */
void change_take(struct member *m, struct member_op *op); /* a client's; it may have to wait */
void change_turn(struct member *m);
void change_begin(struct member *m, struct member_op *op);
void transfer_begin(struct member *m, struct member_op *op);
void transfer_turn(struct member *m);
/* The data of an entry that makes one change. */
struct buf *change_entry(enum raft_conf_change_type type, uint64_t node, uint64_t request_id, struct slice context);
/* The context of a configuration change: a member as etcd's JSON. `promote` -1: no such field. */
void change_context(struct bytes *out, uint64_t id, const char *name, const char *const *peer_urls, bool learner, int promote);

/* --- follow.c --- */
void follow_message(struct member *m, struct raft_message *message); /* taken */
void follow_link(struct member *m, uint64_t id, enum link_news news);
void follow_turn(struct member *m); /* failover, start-up */

/* --- removal.c --- */
void removal_applied(struct member *m);            /* of this member */
void removal_heard(struct member *m, uint64_t id); /* `id` says that this member was removed */
void removal_turn(struct member *m);
/* Whether the committed entry `e` is a removal that must not be applied yet, because its commit is not durable. */
bool removal_awaits_log(const struct member *m, const struct raft_entry *e);
/* Whether the answer to the applied request `op` has to wait. It is then completed later. */
bool removal_holds_answer(struct member *m, struct member_op *op);
/* Call it before raft gets a message. It may raise the position in a request for a vote or a pre-vote. */
void removal_favour_last_voter(const struct member *m, struct raft_message *request);

/* --- measure.c --- */
struct measure *measure_create(struct metrics *m);
void measure_destroy(struct measure **x);
/* The kind of request that an encoded InternalRaftRequest holds, as a number. */
unsigned measure_kind(struct slice data);
bool measure_is_priority(unsigned kind);
bool measure_is_publication(unsigned kind);
void measure_apply(struct member *m, const struct raft_entry *e, const struct apply_result *r, uint64_t took_ns);
void measure_request(struct member *m, unsigned kind, bool ok, uint64_t took_ns);
void measure_installing(struct member *m, bool yes);
void measure_compacted(struct member *m, const struct compaction_report *r); /* tell the log about the pass that has just ended [store's thread] */

/* --- duties.c: all on the member loop --- */
void duties_role_changed(struct member *m, bool is_leader);
void duties_turn(struct member *m); /* after each turn's applies */
/* Propose on the member's own behalf; `done` runs on the member loop, asks duty_member, and ends with duty_forget. */
void duty_propose_bytes(struct member *m, struct buf *data, uint64_t request_id, void (*done)(struct member_op *op));
void duty_propose(struct member *m, Etcdserverpb__InternalRaftRequest *r, void (*done)(struct member_op *op));
struct member *duty_member(struct member_op *op);
void duty_forget(struct member_op *op);

/* --- duties_compact.c --- */
void duties_auto_compact(struct member *m);
void duties_propose_compaction(struct member *m, int64_t revision, void (*done)(struct member_op *op));

/* --- duties_bounded.c; only the turn requires the mode AUTO_COMPACT_BOUNDED --- */
void duties_bounded_open(struct member *m); /* when the engine has opened */
void duties_bounded_turn(struct member *m);
void duties_bounded_save(struct member *m); /* store thread, after a commit */
void duties_bounded_close(struct member *m);

/* --- duties_version.c --- */
bool duties_may_publish(struct member *m);
void duties_publish(struct member *m);
void duties_versions(struct member *m, const char *lowest, bool all);
void duties_mind_versions(struct member *m); /* a leader */
void duties_note_version(struct member *m);  /* everybody: tell the log */

/* --- duties_lease.c --- */
void duties_answer_lease_waits(struct member *m);
void duties_lease_role(struct member *m, bool is_leader);
void duties_lease_turn(struct member *m); /* a leader */
void duties_clear_checkpoint(struct member *m, int64_t id);

extern const struct engine_events member_engine_events; /* store.c */
void store_answer(struct member_op *op, enum err e); /* on the store thread */

#endif

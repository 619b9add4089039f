/* sim.h - whole clusters in one thread, on simulated disks, clocks and networks.
 *
 * What        One world: up to SIM_SLOTS members with their real logic (raft core, log, engine, member), an event queue ordered by
 *             simulated time, clients, faults and judges. Everything follows from one seed.
 *
 *                 faults.c ─┐                       ┌─ judge.c: what must hold after each step
 *       client.c, watch.c ─┼─► world (run.c) ──────┤
 *                 net.c    ─┤   node.c: one member  └─ model.c: the log that was committed, and what it means
 *                 disk.c   ─┘
 *
 *             With --mistakes, mistakes.h plays an operator, and lineage.h tells the histories apart.
 *             leases.h judges what holders were promised. With --gray, patience.h judges liveness under a fault that passes, and gray.h under
 *             faults that stay.
 *             With --losses, losses.h rolls disks back and empties them, and branches.h and holders.h judge what is lost.
 *             With --ranks, ranks.h judges leader priorities and promotions.
 *             shortcuts.h judges the answers that need no quorum, and makes the worlds of --single. access.h gives those authentication.
 *             `sim-tiny` is the same program with the tiny thresholds of base/rare.h. Its clients also send the requests of requests.h.
 *
 * Callers     tests/sim/main.c.
 * Thread      one.
 * Adding      A fault is a row of the table in faults.c; a judge is a function that calls sim_violation.
 */
#ifndef TESTS_SIM_SIM_H
#define TESTS_SIM_SIM_H

#include <stdbool.h>
#include <stdint.h>

#include "base/vfs.h"
#include "engine/engine.h"
#include "engine/install.h"
#include "engine/watch.h"
#include "raft/member/errand.h"
#include "raft/member/step.h"
#include "tests/sim/keys.h"
#include "tests/sim/random.h"

#define SIM_SLOTS 8u       /* members at a time, removed ones that still run included */
#define SIM_WATCHES THRESHOLD(4u, 8u)    /* watching clients */
#define SIM_OPEN_READS THRESHOLD(4u, 8u) /* ranges read in steps, per member */
#define SIM_LOST_LOGS 8u   /* that the judge remembers, per member */
#define SIM_EPISODE_KINDS 7u /* of episodes.h */
#define SIM_MEMBERS_EVER 4096u
#define SIM_CLUSTER_ID UINT64_C(0x51a7c0de)
#define MS UINT64_C(1000000) /* simulated time is in nanoseconds */

struct sim;
struct node;
struct sim_history;
struct directory;

/* --- events --------------------------------------------------------------------------------------------------- */

/* Something that happens at a simulated time. With a node it happens only while that node is in the same life. */
struct event {
    uint64_t at;
    uint64_t seq; /* of equal times the earlier made comes first */
    const char *name;
    void (*run)(struct sim *s, struct event *e);
    void (*drop)(struct event *e); /* frees `p` when it never ran; may be NULL */
    struct node *node;             /* NULL: the world's */
    uint32_t life;
    bool when_down; /* also while the node is down */
    uint64_t a;
    void *p;
};

/* --- one member ------------------------------------------------------------------------------------------------ */

struct log_item {
    struct wal_request *request; /* borrowed from the member; NULL: release */
    uint64_t release;
};

/* The judge's copy of what lies durably in a member's log. */
struct shadow {
    uint64_t base; /* entries base + 1 .. base + n */
    size_t n, cap;
    uint64_t *term;
    uint64_t *hash;
    uint32_t *type;
    struct buf **data;
};

struct client_op;

struct open_read {
    struct range_read *read; /* NULL: unused */
    Etcdserverpb__RangeRequest request;
    struct bytes kvs;
    struct range_info info;
    uint64_t opened_ms, pause_ms_max;
    uint64_t n_restores; /* of its member, when it was opened */
    size_t fields_max;   /* of one pull; 0: it pulls bytes */
};

/* What a member has lost (damage.c). */
struct wound {
    bool open;          /* until it has applied more than `index` and has no doubt */
    bool unseen;        /* no start has succeeded since the damage */
    bool silent;        /* its own disk does not show the loss */
    bool rejoins;       /* the others tell it that it is a member */
    bool has_run;       /* and that they have seen it run */
    bool doubts;        /* by its own account */
    struct sim_history *history; /* that it was of then */
    uint64_t index;     /* committed at the time of the damage */
    struct shadow lost[SIM_LOST_LOGS];   /* latest first; a leader may still count on them */
    struct vfs *disk_copy;               /* owned; an earlier state, or NULL */
    struct backend_mem_disk *store_copy; /* owned; of the same moment */
    struct sim_history *copy_history;
    const struct sim_history *vote_history; /* of the candidate that it voted for last */
};

/* A member's part in the present episode of losses.h. */
struct loss {
    bool is_rolled_back, is_emptied;
    bool has_led;
    bool has_snapshot;   /* one was handed to it, and has not replaced its store */
    bool is_forced;      /* it starts with --force-new-cluster */
    uint64_t started_at; /* for the first time since it was rolled back; 0: not yet */
};

enum node_state { NODE_FREE, NODE_DOWN, NODE_UP };
enum stop_kind { STOP_KILL, STOP_POWER, STOP_GRACEFUL };

struct node {
    struct sim *sim;
    unsigned slot;
    enum node_state state;
    uint32_t life;
    uint64_t id;
    char name[24];
    char url[40];
    const char *urls[2];
    bool joining;
    bool booted;  /* its log exists */
    bool removed; /* an entry that is committed removed it */
    bool forked;  /* its directory refuses to start, for a good reason */
    bool asks;    /* its directory began empty: the peers' answers decide how it starts */
    bool invited;  /* its directory has heard from a peer that had never seen it run */
    bool existing; /* and its flags say that the cluster exists */
    bool marked;        /* it was added to be promoted */
    bool mistyped;      /* and is never started */
    bool asked_to_vote; /* the operator has asked for its promotion */

    /* Machine. */
    struct vfs *disk; /* owned */
    struct vfs *vfs;  /* owned: faults over disk */
    struct backend_mem_disk *store; /* owned */
    struct store_place place;
    struct clock clock;
    uint64_t clock_base, clock_since; /* local time base at simulated time since */
    int64_t clock_ppm;
    uint64_t wall_base;

    /* Process. */
    struct member *m;
    struct member_config cfg;
    struct member_peer peers[SIM_SLOTS];
    struct member_transport transport;
    struct member_port port;
    struct member_port *ports[2];
    struct watch_hub *hub;
    bool hub_goes_on; /* an event for that is scheduled */
    struct repairs *repairs; /* owned */
    struct wal *wal;
    uint64_t turn_at;   /* UINT64_MAX: none is due */
    uint32_t busy_turns; /* in a row, each asking for another at once */
    uint64_t paused_to; /* the process is stopped until then */
    uint64_t busy_to;   /* the member loop is within a slow step until then, while clients still read */
    bool in_call;
    bool dying; /* what it says is not heard any more */
    bool doomed; /* it has to stop: its durability path failed */
    struct member_op *answers, **answers_last;
    struct event_batch **batches;
    size_t n_batches, cap_batches;
    int64_t restored;
    bool was_restored;
    uint64_t n_restores;
    struct client_op *ops; /* asked, not answered */
    struct open_read reads[SIM_OPEN_READS];

    /* Its log thread. */
    struct log_item *items;
    size_t n_items, cap_items;
    bool log_busy;
    size_t n_syncing; /* items that were there when the sync began */
    /* Its store thread. */
    uint64_t flush_at;
    struct member_op *requests[64];
    size_t n_requests;
    struct flush {
        bool waits;      /* for the log; it knows already what it writes, and what came since is for the next one */
        size_t n_before; /* requests that it is for */
        bool kicked, urgent; /* since */
    } flush;
    bool serving;

    /* Faults. */
    struct wound wound;
    struct loss loss;
    enum raft_doubt doubt_if_empty;
    bool disk_hung;
    bool only_syncs_hang; /* with disk_hung: reads still return */
    bool disk_full;
    uint64_t free_bytes; /* while it is full */
    struct vfs space;    /* tells the member that figure */
    uint64_t sync_extra; /* added to each sync */
    uint32_t disk_slow; /* times slower; 1: not */
    bool crash_in_append;
    uint32_t crash_in_open; /* at this file call; 0: not */
    bool fault_armed;       /* a failure of the member is expected */
    bool stay_down; /* not a member yet */
    enum { PROBE_WANTED, PROBE_ASKED, PROBE_DONE } probes[2]; /* the last write and the last read */

    /* Judged. */
    struct sim_history *history;          /* that its directory is of */
    struct sim_history *arriving;         /* of a snapshot that is in the store, and not yet in the engine */
    struct sim_history *heard[SIM_SLOTS]; /* of the last message from each slot */
    struct shadow shadow;
    bool maybe_valid; /* of what was in the log at the crash, entries from here on may be there or not */
    uint64_t maybe_from;
    bool recovery_cut;  /* a recovery crashed since the member was last up */
    bool log_restarted; /* by such a recovery; judge_opened checks the new end */
    uint64_t judged; /* entries up to here were compared with the canon */
    uint64_t checked_applied;
    uint64_t promised_term;
    uint64_t durable_term, durable_vote;
    uint64_t vote_term, vote;
    bool lead_before; /* at the last judgement */
    uint64_t lead_term, lead_term_before, committed_before;
    bool heard_removed;
    bool got_own_proposal; /* a peer has forwarded it back to this process */
    unsigned seen_running; /* slots that it listed as having run, before this turn */
    bool reported; /* this process has reported another history */
    uint64_t removed_at; /* simulated time at which it applied its own removal; 0: not */
    uint64_t up_since;
    uint64_t renewal_waits_for, renewal_waits_until; /* a leader that was asked and is silent */
    uint64_t checkpoint_seen;
    uint64_t conf_checked; /* applied index at which members were last compared */
};

/* --- network -------------------------------------------------------------------------------------------------- */

struct wire { /* one direction between two slots */
    bool cut;
    uint32_t loss, duplicate; /* of a thousand */
    uint64_t delay_min, delay_max;
    uint32_t tail; /* of a thousand: ten times longer */
    uint64_t whole_since;
    uint32_t dropped_types;    /* a bit for each type of message that gets lost */
    uint32_t mtu;              /* longer messages get lost; 0: none */
    bool jams;                 /* and block their stream, as in TCP, until it times out */
    uint64_t jammed_until[2];  /* the message stream, the append stream */
};

/* --- the judge's log and its meaning -------------------------------------------------------------------------- */

/* What the metrics of a member count, over all entries so far. */
struct model_counts {
    uint64_t puts, put_bytes, deletes, txns, grants, revocations;
};

struct model_access {
    unsigned n_steps;  /* of the set-up in access.c, that are committed */
    unsigned readable; /* one bit for each key that its user may read */
};

struct canon_entry {
    uint64_t term;
    uint32_t type;
    struct buf *data; /* ref */
    uint64_t hash;
    int64_t revision; /* after it */
    int64_t compacted;
    struct model_counts counts;
    struct model_access access;
    uint64_t seen_at;
    uint64_t members_hash; /* as the first member that stopped there had it; 0: not known */
};

struct model_event {
    int64_t revision;
    uint32_t key;
    bool deleted;
    uint64_t value;
    uint32_t value_len;
    int64_t create, version, lease;
    size_t before; /* event of the same key before this one, plus 1; 0: none */
};

struct model_result { /* what an entry with a request id had to answer */
    uint64_t id;
    uint64_t index;
    uint64_t request_hash;
    enum err err;
    int64_t revision;
    uint64_t reply_hash;
};

struct asked_lease {
    int64_t id;
    int64_t ttl;
    bool revoke_asked;
    uint64_t granted_at;  /* when the client asked */
    uint64_t promised_at; /* when it sent the grant or the last acknowledged renewal */
    uint64_t held_until;
    uint64_t ended_at; /* 0: no revocation is committed */
};

#define SIM_LEASES 64u

struct hash_seen {
    int64_t compacted;
    uint32_t hash;
    bool any;
};
struct hashes_seen {
    struct hash_seen walked, stored;
};

struct model_member {
    uint64_t id;
    bool voter, gone;
    bool voted; /* before the last change of membership, which a leader applies only after it was committed */
};

struct model {
    struct canon_entry *log; /* log[0] is before the first entry */
    size_t n, cap;
    struct model_event *events;
    size_t n_events, cap_events;
    size_t last[SIM_KEYS]; /* newest event of the key, plus 1 */
    struct model_counts counts;
    struct model_access access;
    int64_t revision, compacted;
    bool no_space; /* the alarm for full disks stands */
    struct model_result *results; /* hash table by id, open addressing */
    size_t n_results, cap_results;
    bool lease_alive[SIM_LEASES]; /* by the place in sim.leases */
    struct hashes_seen *hashes; /* by revision */
    size_t cap_hashes;
    uint64_t leader_of_term[8192];
    struct model_member members[SIM_MEMBERS_EVER]; /* ever added, in order */
    size_t n_members;
};

/* A line of committed entries. A world without mistakes has one. With them (lineage.h), each state
 * that a cluster can begin from is a history too, a start, which ends with the founding entries. */
struct sim_history {
    struct sim_history *next;
    unsigned number;
    struct sim_history *start;  /* that it began from; a start's is itself */
    struct sim_history *source; /* of a restored start: the backup holds this one up to source_index */
    uint64_t source_index;
    struct bytes backup;
    struct model model;
    int64_t seen_revision; /* the highest that some client was told of */
    uint64_t acked_index;  /* the last entry that a client was told of */
};

/* --- clients -------------------------------------------------------------------------------------------------- */

struct watching {
    struct sim *sim;
    struct node *node; /* NULL: looking for one */
    const struct sim_history *history; /* that `cursor` and `next` were last used in */
    struct watcher *w;
    struct watch_spec spec;
    struct key_span span;
    int64_t first;        /* earlier revisions are not wanted */
    size_t cursor;        /* model events before it were seen or skipped */
    int64_t next;         /* revision to go on with */
    bool dead;            /* told that it is compacted */
    uint32_t refuse;      /* of a thousand deliveries */
};

struct settings {
    uint32_t n_founders;
    uint32_t heartbeat_ms, election_ticks;
    uint32_t catch_up, compaction_batch, compaction_pause_ms;
    uint64_t client_every; /* ns, mean */
    uint64_t admin_every;  /* 0: membership stays */
    uint64_t fault_every;
    uint64_t fault_long;
    uint64_t duration;
    bool pre_vote, strict_reconfig;
    uint32_t value_max;
    uint64_t memory_bytes; /* the limit of each member; 0: none */
    uint32_t fsync_max_us;
    uint64_t faults; /* bit i: kind i of the table may happen */
    bool clock_steady; /* no jumps: leases can be timed */
    bool clock_drifted;
    bool long_leases; /* long enough for checkpoints, and short enough to expire */
    bool gray;
    bool ranks;
    bool losses;
    bool stays_small;     /* the operator keeps one to three members */
    bool authenticates;
    uint64_t step_ns_max; /* that a slow member takes for one step of an entry */
    uint32_t pace; /* watchers and the operator act so many times more rarely */
    uint64_t mistake_every; /* 0: the operator makes none */
};

struct stats {
    uint64_t saved_indexes_loaded, loaded_within_compactions, saved_indexes_refused, stops_within_jobs;
    uint64_t events, messages, snapshots_sent, snapshots_installed, restarts, acked, unknown, refused, reads, watch_events;
    uint64_t changes, elections, faults, refused_snapshots, stranded;
    uint64_t renewals, expiries, shed, gray_worlds, gray_majorities, passing_faults;
    uint64_t healed, emptied;
    uint64_t promotions, relapses;
    /* What happened at a member while an entry was paused there. */
    uint64_t paused_reads, paused_probes, paused_renewals, paused_checks, paused_growths, paused_shrinkings;
    uint64_t errands[N_ERRANDS];
    /* Mistakes that took effect, and what came of them. */
    uint64_t empty_starts, empty_majorities, refoundings, mounts, returns, roll_backs, unseen_roll_backs;
    uint64_t restores_of_all, restores_of_some, restores_mixed, restores_repeated, restored_histories;
    uint64_t clones, swaps, mixed_volumes;
    uint64_t meetings, adoptions, forks, advice_followed, false_removals, kept_histories;
    /* Episodes of losses.h, and their verdicts. */
    uint64_t episodes[SIM_EPISODE_KINDS], with_changes;
    uint64_t verdicts, kept_all, went_on, halted, shared_terms, forks_in_shared_terms, forks_by_snapshots, forced_starts;
};

struct sim {
    uint64_t seed;
    struct rng rng;
    uint64_t now;
    uint64_t seq;
    struct event *heap;
    size_t n_heap, cap_heap;
    uint64_t trace_hash;
    bool trace;
    bool violated;
    bool is_beyond_promises; /* the world has ended early, with `violated`, at a documented limit */
    char violation[1024];
    struct settings set;
    struct keys keys;
    struct stats stats;
    struct backend_ops cold_ops; /* of every member's store */
    struct node nodes[SIM_SLOTS];
    struct wire wires[SIM_SLOTS][SIM_SLOTS];
    uint32_t snapshot_damage; /* of a thousand: cut off or altered on the way */
    struct sim_history *histories; /* owned; the newest first */
    struct sim_history *empty;     /* the start of a founding */
    struct sim_history *wanted;    /* that the cluster has to end in */
    uint64_t wanted_at; /* when that was decided */
    bool has_rolled_back;        /* a member of losses.h may have forgotten a vote without knowing it */
    bool has_changed_members;    /* in the present episode */
    bool may_branch;             /* an election of this episode was entitled to lose committed entries */
    const struct node *outvoted; /* a reachable holder of an entry that a leader of this episode lacked; NULL */
    struct directory *shelf;   /* owned; directories that are not mounted */
    struct asked_lease leases[SIM_LEASES];
    struct watching watches[SIM_WATCHES];
    uint64_t next_value;
    uint64_t next_id;
    bool calm;             /* the end: no new faults or changes */
    bool lasting;          /* no new passing faults or transfers */
    struct gray *gray;     /* while lasting faults are judged */
    struct patience *patience; /* while a passing one is */
    struct bytes shed_ids; /* of the proposals that were refused, or given up before they were proposed */
    struct fault *faults;
    struct transfer *transfers; /* snapshots on their way */
    struct metrics *metrics;
};

/* --- run.c ---------------------------------------------------------------------------------------------------- */

struct sim *sim_create(uint64_t seed, bool trace);
/* Before sim_run: 100 seconds with every kind of fault, at etcd's heartbeat and a slower pace. */
void sim_make_long(struct sim *s);
/* Before sim_run: two or three hours at a slow pace, with long leases. */
void sim_make_hours(struct sim *s);
/* Before sim_run: a short world in which the operator makes mistakes. */
void sim_make_mistaken(struct sim *s);
/* The whole life of a world. False: a judge found something; sim->violation says what. */
bool sim_run(struct sim *s);
void sim_destroy(struct sim **s);

/* Everything up to `until`, or until a judge finds something. */
void sim_run_until(struct sim *s, uint64_t until);
/* Copies *e. `at` is not before now. */
void sim_schedule(struct sim *s, const struct event *e);
void sim_violation(struct sim *s, const char *judge, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Everything that happens goes into the trace hash; text is made only for --trace. */
void sim_note(struct sim *s, const struct node *n, uint64_t what, const char *fmt, ...) __attribute__((format(printf, 4, 5)));
struct node *sim_node_of(struct sim *s, uint64_t id); /* NULL */
/* The founders or, for a member that joins, the present members; by ascending id. */
size_t sim_initial_members(struct node *n, struct member_peer *out);
struct node *sim_random_up(struct sim *s);            /* NULL: none is up */
struct node *sim_leader(struct sim *s);               /* one that thinks it leads; NULL */

static inline uint64_t sim_election_ns(const struct sim *s)
{
    return (uint64_t)s->set.heartbeat_ms * s->set.election_ticks * MS;
}

/* --- node.c --------------------------------------------------------------------------------------------------- */

void node_create(struct sim *s, struct node *n, uint64_t id, bool joining);
void node_start(struct node *n);
void node_stop(struct node *n, enum stop_kind how);
void node_wipe(struct node *n); /* frees the slot; it is down */
/* Something was handed to the member: it needs a turn soon. */
void node_wake(struct node *n);
void node_feed_hub(struct node *n); /* with what has come, until it pauses */
void watch_go_on_soon(struct node *n); /* if the hub is paused, or was and has not been fed since */
void node_log_pump(struct node *n);
void node_resume(struct node *n); /* after its disk has hung or its process has stood still */
void node_start_later(struct node *n, uint64_t ms);
/* Fill n->cfg, which opens the store. */
void node_configure(struct node *n);

static inline struct model *node_model(const struct node *n)
{
    return &n->history->model;
}

/* --- clock.c --- */

void node_clock_init(struct node *n);
uint64_t node_local_ns(const struct node *n, uint64_t at);
/* When the member's clock shows `local_ms`; never before now. */
uint64_t node_when_local(const struct node *n, uint64_t local_ms);
void node_set_rate(struct node *n, int64_t ppm);
void node_jump(struct node *n, uint64_t ns);

/* --- disk.c --------------------------------------------------------------------------------------------------- */

/* Let a member that has just started measure its free space, now and from now on. */
void sim_watch_space(struct node *n);

/* --- damage.c --- */

/* Whether the cluster can heal when this member loses data too. */
bool damage_allowed(struct node *victim);
/* Each of these four leaves the member down. */
void damage_log(struct node *n);
void damage_store(struct node *n);
void damage_directory(struct node *n);
/* Take a copy, or go back to it: with `only_fault` perhaps all of it, else the store alone. */
void damage_roll_back(struct node *n, bool only_fault);
/* The member is down. An image replaces its earlier one. */
void damage_take_image(struct node *n);
/* These two leave the member down. An emptied one is told that its cluster exists. */
void damage_restore_image(struct node *n);
void damage_empty(struct node *n);
/* A store from before the member had peers is refused. True: its directory was emptied. */
bool damage_follow_advice(struct node *n, const char *refusal);
void damage_observe(struct node *n); /* after each turn */
bool damage_is_whole(const struct node *n);
/* A rolled-back member has not caught up yet. A further fault could hide its loss. */
bool damage_needs_quiet(const struct sim *s);
/* Every member is up and whole, and follows one leader. */
bool damage_is_quiet(struct sim *s);
/* The running member has applied the entry by which `id` published itself. */
bool node_lists_as_run(const struct node *n, uint64_t id);
void damage_forget(struct wound *w);
struct vfs *damage_copy_disk(struct vfs *from);
/* The store is not open. */
struct backend_mem_disk *damage_copy_store(struct backend_mem_disk *store);

/* --- net.c ---------------------------------------------------------------------------------------------------- */

void net_init(struct sim *s);
/* Ends all delays and losses of messages, but no cut. */
void net_mend_wires(struct sim *s);
struct member_transport net_transport(struct node *n);
void net_node_up(struct node *n);
void net_node_closing(struct node *n); /* snapshots that are read from it or staged on it go, before it closes */
void net_set_cut(struct sim *s, unsigned from, unsigned to, bool cut);
bool net_linked(const struct node *a, const struct node *b); /* both are up, and small messages pass both ways */
/* Cut off a running member, so that the others take its process for gone. */
void net_refuse(struct node *n);
void net_deinit(struct sim *s);
void net_node_down(struct node *n);
/* Borrows `file`. */
struct bolt_source net_bolt_source(const struct bytes *file);
/* The history of the snapshot that a MEMBER_INSTALL brings. */
struct sim_history *net_snapshot_history(struct member_op *op);

/* --- model.c -------------------------------------------------------------------------------------------------- */

void model_init(struct model *m);
void model_deinit(struct model *m);
/* The next entry of the log is committed. */
void model_commit(struct sim *s, struct model *m, uint64_t term, uint32_t type, struct buf *data);
/* Keep the keys and leases, and begin a new log with the founders, as a restore does. */
void model_refound(struct sim *s, struct model *m);
const struct model_result *model_result(const struct model *m, uint64_t request_id);
/* The key's event as of a revision; NULL: not there. */
const struct model_event *model_at(const struct model *m, uint32_t key, int64_t revision);
bool model_is_gone(const struct model *m, uint64_t id);
/* Its own history has removed it. */
bool node_is_gone(const struct node *n);
struct asked_lease *sim_lease(struct sim *s, int64_t id); /* NULL */
uint64_t model_entry_hash(uint64_t term, uint32_t type, const struct buf *data);
bool model_has_lease(struct sim *s, const struct model *m, int64_t id);
/* A value is its number and filler that follows from it. */
struct buf *model_value(uint64_t number, uint32_t len);

/* --- judge.c -------------------------------------------------------------------------------------------------- */

void judge_turn(struct node *n);
void judge_send(struct node *n, const struct raft_message *m);
/* The log as it lies on the disk before a start. */
void judge_log(struct node *n);
/* Recovery may have started the log again behind an installed snapshot. */
void judge_opened(struct node *n);
void judge_appended(struct node *n, const struct wal_request *r);
void judge_range(struct node *n, const Etcdserverpb__RangeRequest *r, const struct range_info *info, struct slice kvs, const char *what);
void judge_content(struct node *n);
/* The keys of `engine` are those of the member's history at the engine's applied index. */
void judge_stored(struct node *n, struct engine *engine);
void shadow_deinit(struct shadow *sh);
bool shadow_holds(const struct shadow *sh, uint64_t index, uint64_t hash);
/* Read the entries of the log on `disk` into an empty shadow. */
MUST_CHECK enum err shadow_read(struct vfs *disk, struct shadow *out, struct wal_hard_state *hs, struct err_ctx *ec);

/* --- client.c ------------------------------------------------------------------------------------------------- */

void client_init(struct sim *s);
void client_answered(struct node *n, struct member_op *op);
void client_grant(struct node *n);
void client_put(struct node *n);
/* The member's open calls need not see what was acknowledged before them, because that may be of another branch. */
void client_forget_seen(struct node *n);
void client_ask_change(struct node *n, enum member_change_kind change, struct node *who);
void client_put_in_round(struct node *n, unsigned round, uint32_t bytes); /* answered to gray.h */
void client_judge_shed(struct sim *s); /* at the end: no refused proposal was committed */
void client_forget(struct node *n); /* the member is gone: what was asked has an unknown end */
void client_node_gone(struct node *n); /* readers and watchers leave it, before it closes */
/* At the end: ask every member for a write and a read, and again when it was refused or the member began anew. True: all of them succeeded. */
bool client_probe(struct sim *s);

/* --- watch.c -------------------------------------------------------------------------------------------------- */

void watch_init(struct sim *s);
void watch_node_up(struct node *n);
void watch_node_gone(struct node *n);
bool watch_all_done(struct sim *s); /* everybody has got everything */

/* --- faults.c ------------------------------------------------------------------------------------------------- */

void faults_init(struct sim *s);
void faults_heal_all(struct sim *s);
void faults_deinit(struct sim *s);
size_t faults_count(void);
const char *fault_name(size_t i);

#endif

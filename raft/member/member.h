/* member.h - the shell that drives one member: raft core, log, engine and store.
 *
 * What        Takes proposals and calls from the I/O loops, feeds the raft core, gives entries to the log thread, applies
 *             what is committed, and hands answers and changes back. Nothing is answered before it is durable on a quorum and
 *             applied here.
 * Callers     api/etcd (proposals, calls, reads), tools/pintle (open, start, stop).
 * Thread      Four of its own: member loop, log thread (wal/writer.h), store thread, and callers' loops through ports.
 *             Functions marked [any] may be called from any thread; [loop] from the member loop only (inside a call's run); the rest from the
 *             main thread before member_start and after member_stop.
 * Bounds      raft/member/limits.h.
 */
#ifndef RAFT_MEMBER_MEMBER_H
#define RAFT_MEMBER_MEMBER_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/metrics.h"
#include "base/queue.h"
#include "base/repair.h"
#include "base/vfs.h"
#include "engine/bolt.h"
#include "engine/effort.h"
#include "engine/engine.h"
#include "engine/install.h"
#include "engine/watch.h"
#include "engine/weigh.h"
#include "raft/core/doubt.h"
#include "raft/member/auto_compact.h"
#include "raft/member/fitness.h"
#include "raft/member/transport.h"

struct member; /* opaque */

/* --- ports: where news for one I/O loop goes ------------------------------------------------------------- */

struct member_op;

/* Called on the member loop (or store thread for ops that wait for the store); must only hand on to the port's own thread. */
struct member_port {
    /* n finished ops, oldest first, linked by node.next. */
    void (*answered)(void *arg, struct member_op *first, struct member_op *last, size_t n);
    /* The revisions of one turn, in order; the array is borrowed for the call, the references are the callee's. May be NULL. */
    void (*changed)(void *arg, struct event_batch *const *batches, size_t n);
    /* A snapshot has taken the place of all state: the feed goes on behind `revision` (watch_hub_restored). Comes before later changes. May be NULL. */
    void (*restored)(void *arg, int64_t revision);
    void *arg;
    _Atomic bool has_watchers; /* the port's owner sets it, so that a follower hears of each commit at once */
    /* Private to the member loop: answers of this turn. Zero-initialise. */
    struct member_op *first, *last;
    size_t n;
};

/* --- ops: what the loops ask of the member ----------------------------------------------------------------- */

enum member_op_kind {
    MEMBER_PROPOSE,    /* data goes through the log; answered when applied (or refused, or timed out); survives a change of leader */
    MEMBER_READ_INDEX, /* answered once everything acknowledged before the op was submitted is applied here */
    MEMBER_CALL,       /* `call` runs on the member loop; answered when it returns true, or later by member_answer */
    MEMBER_FLUSH,      /* answered once everything applied so far is durable in the store */
    MEMBER_DEFRAG,     /* answered when the store's file has been rewritten */
    MEMBER_COMPACTED,  /* answered when physical compaction has reached `revision` */
    MEMBER_CHANGE,     /* change the membership by `change`; answered when applied here, or refused (etcd-server.md 3.8) */
    MEMBER_TRANSFER,   /* hand leadership to `target`; answered when it leads; ERR_NOT_LEADER, ERR_BAD_TRANSFEREE (no voter, or a witness), ERR_TIMEOUT */
    MEMBER_WAIT_APPLIED, /* answered once everything that is committed now is applied; ERR_TIMEOUT_APPLIED after a second */
    MEMBER_RENEW,      /* renew lease `lease_id` on the leader (renew.h); ERR_LEASE_NOT_FOUND, ERR_NOT_LEADER, or a read's errors */
    MEMBER_INSTALL,    /* a snapshot from the leader: `message` and `staged`; answered when it is installed and durable, or not needed */
    MEMBER_NEWS_LOG,   /* private, and so are those that follow: news from the member's own threads and links */
    MEMBER_NEWS_STORED,
    MEMBER_NEWS_COMPACTED,
    MEMBER_NEWS_INSTALLED,
    MEMBER_NEWS_MESSAGE,
    MEMBER_NEWS_LINK,
    MEMBER_NEWS_ERRAND,
    MEMBER_NEWS_VERSIONS
};

enum member_change_kind { MEMBER_ADD, MEMBER_ADD_LEARNER, MEMBER_REMOVE, MEMBER_UPDATE, MEMBER_PROMOTE };

/* One change of membership. PROMOTE only on the leader: ERR_NOT_LEADER. Errors: ERR_NOT_ENOUGH_STARTED, ERR_UNHEALTHY (strict checks), ERR_LEARNER_NOT_READY,
 * and from applying: ERR_MEMBER_NOT_FOUND, ERR_MEMBER_EXISTS, ERR_PEER_URL_EXISTS, ERR_NOT_LEARNER_MEMBER, ERR_TOO_MANY_LEARNERS. */
struct member_change {
    enum member_change_kind kind;
    uint64_t id;                  /* of a new member: computed by the caller (etcd-server.md 2.2) */
    const char *const *peer_urls; /* ADD, ADD_LEARNER, UPDATE; NULL-terminated, sorted; borrowed until the answer */
    bool auto_promote;            /* ADD_LEARNER: see promotion.h */
};

/* Which voters, as leaders, promote a learner that was added with auto_promote. etcd does not. */
enum promoters {
    PROMOTERS_NOT_LEADER, /* not the present leader, or there is none */
    PROMOTERS_LEADER,     /* the present leader; another voter does not, or has not answered it */
    PROMOTERS_ALL,
};

/* Who waits for an op; see shed.h. All zero: somebody who waits for the answer, however long it takes. */
struct member_caller {
    const _Atomic bool *gone; /* turns true at a cancellation or the deadline; borrowed until the answer. May be NULL */
    uint32_t hold_ms;         /* before a refusal: from member_hold_ms */
    bool retries;             /* it repeats a refused request by itself, at its next endpoint */
};

enum shortage { SHORTAGE_NONE, SHORTAGE_DISK, SHORTAGE_MEMORY };

/* One op. Embedded in the caller's request; zero-initialise, fill the first block. The memory stays the caller's, must live
 * until `port->answered` got it, and is not touched by the member afterwards. */
struct member_op {
    struct qnode node;
    enum member_op_kind kind;
    struct member_port *port; /* NULL: nobody waits, `done` (if any) runs on the member loop instead */
    void (*done)(struct member_op *op); /* for the port's thread (or member loop without a port); never called by the member when a port is set */
    struct buf *data;       /* PROPOSE: an encoded InternalRaftRequest; reference taken by the member on submit */
    uint64_t request_id;    /* PROPOSE: the RequestHeader.ID inside data */
    bool (*call)(struct member *m, struct member_op *op); /* CALL */
    bool is_long;           /* CALL: it runs between entries, and may pause by spending member_effort */
    bool streams_reply;     /* PROPOSE: the caller takes result.large */
    enum growth growth;     /* PROPOSE: it is refused if that would not fit this member's disk or memory (room.h) */
    int64_t revision;       /* COMPACTED */
    int64_t lease_id;       /* RENEW */
    bool must_convert;      /* DEFRAG: try to make the store plain, whatever its estimated size (compression.h) */
    struct member_caller caller; /* PROPOSE, CHANGE, READ_INDEX */
    const struct member_change *change; /* CHANGE; borrowed until the answer */
    uint64_t target;                    /* TRANSFER */
    struct raft_message *message;       /* INSTALL: a MsgSnap; taken on submit */
    struct staged *staged;              /* INSTALL: from member_stage; taken on submit */

    /* Set by the member before the answer. */
    enum err err;
    struct apply_result result; /* PROPOSE; body is the caller's to unref, and large to close */
    struct weight weight;       /* PROPOSE, if it was weighed */
    enum shortage shortage;     /* with ERR_LIMIT: why it was refused */
    int64_t lease_ttl_s;        /* RENEW */
    const char *obstacle;       /* DEFRAG: why the store stays compressed against --compress-values=false; static, or NULL */
    bool refused;               /* with ERR_NO_LEADER: it was shed, and has had no effect */

    /* Private to the member. */
    uint64_t deadline_ms;
    struct member_op *list_prev, *list_next;
    struct member_op *hash_next;
    uint64_t wait_index;
    size_t n_bytes;    /* PROPOSE: of its data, which the caller holds until the answer */
    uint64_t since_ns; /* PROPOSE: when it was taken */
    unsigned request;  /* PROPOSE: measure.c's number of its kind */
    bool queued;       /* a proposal that waits in the batch, at wait_index */
    bool bound;        /* a proposal that raft has taken for one term (flight.h) */
    bool repeatable;   /* a client's request, which may be proposed again if it is lost */
};

/* --- life ------------------------------------------------------------------------------------------------------ */

struct member_peer {
    uint64_t id;
    const char *name;
    const char *const *peer_urls; /* NULL-terminated, sorted */
};

struct member_config {
    uint64_t cluster_id, member_id;
    const char *name;
    const char *const *client_urls; /* advertised; published through the log */
    /* By ascending id; used when there is no log yet. The cluster's founders, or, when `joining`, its present members: then the log
     * begins empty and everything comes from the leader. */
    const struct member_peer *initial;
    size_t n_initial;
    bool joining;
    bool has_peers;                 /* by the flags; counts only while the store is empty */
    enum raft_doubt doubt_if_empty; /* what the other members' answers mean for an empty log */
    bool has_run;                   /* they have seen this member run, so an empty log is a loss */
    uint64_t directory_stamp;       /* noted beside the log, so that the next start can tell a copy */
    bool force_new_cluster; /* on a log that exists: become the only voter (force.h) */
    const char *const *own_peer_urls; /* for force_new_cluster when the member is not in its own list */

    struct vfs *vfs;
    const struct clock *clock;
    struct logger *log;      /* may be NULL */
    struct metrics *metrics; /* borrowed */
    struct repairs *repairs; /* borrowed; may be NULL */
    bool self_heal;          /* --self-heal */
    const char *wal_dir;
    const char *reserve_dir; /* on the store's disk (space.h); NULL: free space is not watched */
    unsigned index_threads;  /* as in struct engine_config */
    const char *saved_index_dir; /* likewise */
    bool hashes_compactions; /* always; else only while a peer may ask for those hashes */
    uint64_t memory_bytes;   /* the limit that the budgets follow (base/budget.h); 0: none */
    const char *rewrite_dir; /* the store's directory; NULL: defragment only on request */
    uint64_t flush_ms;       /* how long applied entries wait for a commit; 0: ENGINE_FLUSH_MS */
    uint64_t segment_bytes;
    bool no_sync;
    struct backend *backend; /* taken */
    const struct store_place *place; /* where snapshots from the leader are built and put; NULL: none can be installed */
    const struct member_transport *transport; /* borrowed until member_close; NULL: this member is alone */

    uint32_t heartbeat_ms;
    uint32_t election_ms;
    bool pre_vote;
    int preference; /* --leader-priority less LEAD_PRIORITY_DEFAULT (lead.h), so 0 is the default */
    uint64_t catch_up_entries; /* kept in memory behind the applied index */
    uint64_t catch_up_store_bytes_min; /* from this size of the store on, older entries come from the log's files; 0: never */
    int64_t quota_bytes;       /* > 0 */
    bool quota_alarm_clears;   /* quota.h */
    bool compresses;           /* --compress-values (compression.h) */
    const char *store_dir;     /* whose disk a plain store would have to fit; may be NULL */
    int64_t former_plain_bytes; /* the plain size of a compressed store that is being rebuilt; 0: none */
    uint32_t compaction_batch_limit;
    uint64_t compaction_pause_ms; /* between two steps of physical compaction; 0: etcd's 10 ms, and steps are gathered (COMPACTION_BATCHES_PER_COMMIT) */
    uint32_t max_request_bytes;
    uint32_t max_learners;    /* etcd's --max-learners, as engine_set_max_learners wants it */
    struct auto_compact_config auto_compact;
    uint64_t slow_apply_ns; /* applying one entry took longer: a warning; 0: none */
    bool priority_requests; /* etcd's gate PriorityRequest: revocations of leases pass a backlog of twice the usual */
    uint32_t promote_voters_min; /* --promote-min-voters */
    bool strict_reconfig;     /* etcd's --strict-reconfig-check */
    bool fast_forward;        /* etcd's --initial-election-tick-advance */
    const char *version;      /* "3.7.1": what this member tells others that it is */
    bool hold_version;        /* as leader, never raise the cluster's version: etcd may come back */

    struct member_port *const *ports; /* NULL-terminated; changed goes to every one of them */
    /* The durability path failed for good: log or store. The process must end (and restart from disk). Runs on any of the member's threads. */
    void (*failed)(void *arg, enum err e, const char *what);
    /* First time this member has published itself through the log: clients may be served. Member loop. */
    void (*ready)(void *arg);
    /* This member was removed from the cluster for good: by an entry that it applied (told when those who stay know it, or
     * after MEMBER_REMOVAL_WAIT_MS), or by another member's word. Once. Member loop. May be NULL. */
    void (*removed)(void *arg);
    /* This entry was applied. Member loop. May be NULL. */
    void (*applied)(void *arg, const struct raft_entry *entry);
    void *arg;
};

/* Open log and store, recover, check them against each other. Errors: ERR_LOCKED, ERR_FOREIGN, ERR_CORRUPT, ERR_IO with the story in `ec`. */
MUST_CHECK enum err member_open(const struct member_config *cfg, struct member **out, struct err_ctx *ec);
void member_start(struct member *m);
/* Before a planned stop, on any thread but the member's: if this member leads others, let the best voter (lead.h) lead, and wait for
 * it, `timeout_ms` at most. The transport must still run. ERR_UNHEALTHY: nobody to hand over to; ERR_TIMEOUT. */
enum err member_hand_over(struct member *m, uint64_t timeout_ms);
/* Refuse new ops (ERR_STOPPED), answer those that wait, write what is applied to the store, stop the threads. */
void member_stop(struct member *m);
void member_close(struct member **m);

/* --- for everybody [any] ------------------------------------------------------------------------------------------ */

struct engine *member_engine(struct member *m);
/* ERR_TOO_MANY_REQUESTS (etcd's back-pressure rule, or our queue is full), ERR_STOPPED, ERR_REQUEST_TOO_LARGE: then the op was not taken and `data` not consumed. */
MUST_CHECK enum err member_submit(struct member *m, struct member_op *op);
uint64_t member_next_request_id(struct member *m);
/* During an outage: how long to hold a request before it is refused. The first attempt is refused at once, so that a client with other
 * endpoints moves on. Each repeat is held longer, so that a client without any does not use up its attempts. `digest` is the same for
 * all attempts of a request, and `left_ms` is the time until its deadline. */
uint32_t member_hold_ms(struct member *m, uint64_t digest, uint64_t left_ms);
/* A peer has asked for the hash of a compaction, so compute those of the next few. */
void member_hash_compactions(struct member *m);
/* A linearizable read may be served right now from local state: this is the only member, it leads, and no client can know of more than is applied. */
bool member_read_is_current(const struct member *m);

/* --- from the links [any] ------------------------------------------------------------------------------------------ */

/* A message from another member that passed the checks of raft/peer/headers.h, taken. Dropped when MEMBER_MESSAGES_MAX wait, as etcd does. Never a MsgSnap
 * (that is MEMBER_INSTALL). */
void member_receive(struct member *m, struct raft_message *message);

enum link_news {
    LINK_NEWS_UNREACHABLE,        /* raft_report_unreachable */
    LINK_NEWS_SNAPSHOT_DELIVERED, /* raft_report_snapshot */
    LINK_NEWS_SNAPSHOT_FAILED,
    LINK_NEWS_GONE,   /* its process is gone (raft/peer/link.h, LINK_GONE) */
    LINK_NEWS_ACTIVE, /* it is there (again), or has opened a new stream for this member's messages */
    LINK_NEWS_REMOVED, /* it says that this member was removed */
    /* The results of check_link. */
    LINK_NEWS_CHECK_SILENT,
    LINK_NEWS_CHECK_NARROW,  /* small packets pass, and large ones do not */
    LINK_NEWS_CHECK_WHOLE,
    LINK_NEWS_CHECK_STRANDED, /* whole, and member_is_stranded is true there */
    LINK_NEWS_ALARM           /* of set_alarm; it is about no member */
};
void member_link_news(struct member *m, uint64_t id, enum link_news news);
/* The answer to ask_versions: the lowest version ("3.6.0") among the other members that could be asked, "" when none could; and whether all could. Copied. */
void member_versions(struct member *m, const char *lowest, bool all);

/* Who is to be linked to: the members as applied, or, before anything was applied, the configuration's. As engine_members: one allocation for free(). */
struct member_info *member_peers(struct member *m, size_t *n);
/* Check a received database and build a store beside the one in use from it. Long: from a worker thread. `message` is its MsgSnap. ERR_BUSY: one is
 * under way; ERR_CORRUPT: damaged, or not of the index that the message names; ERR_IO, ERR_NO_DISK. */
MUST_CHECK enum err member_stage(struct member *m, const struct bolt_source *src, const struct raft_message *message, struct staged **out, struct err_ctx *ec);
/* The same for a stream of pairs. Between these two, the caller gives it to staged_write (engine/install.h). After an error of either
 * staged_write or member_stage_end, it has to be discarded. */
MUST_CHECK enum err member_stage_begin(struct member *m, struct staged **out, struct err_ctx *ec);
MUST_CHECK enum err member_stage_end(struct member *m, struct staged *s, const struct raft_message *message, struct err_ctx *ec);
void member_stage_discard(struct member *m, struct staged **s);

/* --- looking at it [any] ------------------------------------------------------------------------------------------- */

struct member_status {
    uint64_t leader; /* 0: none */
    uint64_t term;   /* of the last applied entry, as reply headers carry it */
    uint64_t committed_index;
    uint64_t applied_index;
    bool is_leader;
    bool is_learner;
    bool expects_leader; /* it has none, but heard one within the election timeout */
    bool quorum_is_gone; /* so many voters' processes have ended that no member can serve */
    bool sync_is_late;   /* one has taken half an election timeout so far */
    enum unfit unfit;
    enum outage outage;
    enum promoters promoters;
    uint64_t no_leader_since_ms; /* on the member's clock; 0: there is one */
};
struct member_status member_status(const struct member *m);
enum outage member_outage(const struct member *m); /* as in its status, but cheaper */
/* This member is sound, but has no working link to a leader. */
bool member_is_stranded(const struct member *m);
uint64_t member_id(const struct member *m);
uint64_t member_cluster_id(const struct member *m);
uint64_t member_request_timeout_ms(const struct member *m); /* etcd's ReqTimeout: 5 s + 2 election timeouts */

/* --- inside a call's run [loop] ------------------------------------------------------------------------------------- */
uint64_t member_now_ms(const struct member *m);
struct effort *member_effort(const struct member *m); /* NULL unless the call is long */
void member_answer(struct member *m, struct member_op *op, enum err e);
/* Raise the NOSPACE alarm for this member through the log, unless it is raised already. */
void member_raise_nospace(struct member *m);
/* Raise the CORRUPT alarm for a member whose data differs from the others'; 0: nobody knows which one. */
void member_raise_corrupt(struct member *m, uint64_t id);

#endif

/* internal.h - what the services of this folder share.
 *
 * What        The server, its per-loop part, and the shape of a request under way.
 * Callers     api/etcd only.
 * Thread      a struct etcd_loop and the requests of its calls belong to that loop.
 */
#ifndef API_ETCD_INTERNAL_H
#define API_ETCD_INTERNAL_H

#include <sys/queue.h>

#include "api/etcd/admission.h"
#include "api/etcd/server.h"
#include "api/etcd/status.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/dict.h"
#include "base/rare.h"
#include "base/timeline.h"
#include "base/wire.h"

#define REPLY_HEADER_MAX 48u              /* encoded ResponseHeader with its tag and length */
#define WATCH_QUEUE_BYTES THRESHOLD(1u << 20, 4096u) /* queued on one stream: over it, its watchers go back to catching up */
#define WATCH_RESUME_BYTES THRESHOLD(256u << 10, 1024u) /* ... and come back below this */
#define STREAM_CHUNK_BYTES (256u << 10)   /* one message of RangeStream, about */
#define STREAM_QUEUE_BYTES (512u << 10)   /* RangeStream pauses above this */

#define STREAM_MESSAGE_BYTES (64u << 20)  /* arena of request_decode_briefly; a larger message is refused as malformed */
#define CLIENT_VERSION_MAX 15u            /* bytes of a client-api-version that is counted by its name; longer ones count as "unknown" */
#define CLIENT_VERSIONS_MAX 16u           /* names counted apart; any more count as "unknown" */

#define ASK_RETRY_MS 50u      /* between tries to reach a leader */
#define ASK_TRY_MS 3000u      /* one question to a leader that stays the leader; then another connection is tried */
#define NO_LEADER_ELECTIONS 3u /* election timeouts in a row without a leader: streams that want one end */
#define FITNESS_CHECK_MS 250u  /* between two looks of a loop with streams that depend on the member's fitness */
#define PASSWORD_QUEUE_BYTES (64u << 20) /* of the calls that wait for a password's hash; over a connection's share: too many requests */
#define MEMBER_URLS_ASKED_MAX 64u /* peer URLs in one request; over: bad URLs. What the engine keeps of one member */
#define MEMBER_URL_BYTES_MAX 2048u /* one peer URL; over: bad URLs */

#define TXN_ELEMENTS_MAX 262144u          /* compares and ops of one txn before it is decoded; over: too many operations */

/* A stream that must end when there is no leader, or when its client is shut out (admission.h). */
struct led_stream {
    bool wants_leader;
    struct grpc_call *call; /* referenced; let go at the first check after the call's end */
    struct led_stream *next;
};

enum audit_kind { AUDIT_CHANGE, AUDIT_DELETION, AUDIT_COMPACTION, N_AUDIT_KINDS };
#define AUDIT_CLIENTS 1024u /* counters, chosen by a hash of the user and the host */
/* The lines of one kind that audit.c has written in the period that lasts until `end_ms`. */
struct audit_window {
    uint64_t end_ms;
    uint8_t n_lines, n_client_lines[AUDIT_CLIENTS];
};

/* One op of one call, in the call's arena. */
struct request {
    struct member_op op;
    struct grpc_call *call; /* referenced while the op is under way */
    /* On the call's loop, when the op is answered; the call may have ended meanwhile. */
    void (*finish)(struct request *r);
    void *message; /* the decoded request */
    void (*next)(struct grpc_call *c, void *message); /* behind a read barrier */
    int64_t number; /* the service's own: a lease, its TTL */
    void *answer;   /* what the member loop found, for `finish` to send and free */
    /* Of a proposal, which is made again if users have changed meanwhile. */
    struct buf *proposed; /* referenced; its first `n_proposed` bytes are the request without its header */
    struct slice entry;   /* its bytes, valid until `finish` returns */
    size_t n_proposed;
    uint64_t auth_revision;
    unsigned tries;
};

/* For each lease, the client that last granted or renewed it at this member; see clients.c. */
struct lease_notes {
    _Atomic unsigned n_listings; /* Clients calls under way. They walk `by_id` by index, so no note is removed meanwhile. */
    _Atomic bool is_sweeping;    /* `sweep` is on its way to the member loop or back */
    struct request sweep;
    pthread_mutex_t lock; /* guards the rest */
    struct dict by_id;    /* struct lease_note, owned */
    uint32_t sweep_at;    /* the index in `by_id` where the next sweep begins */
    size_t n_unswept;     /* grants and renewals that found no note, and that have not yet caused a sweep */
};

struct etcd_loop {
    struct etcd_server *server;
    struct loop *loop; /* of the part for the peer port: NULL until the first request there */
    struct store_port port;
    struct loop_hook stop_hook;
    struct bytes scratch;         /* reply under construction; empty between calls */
    struct arena *message;        /* owned; of request_decode_briefly */
    struct led_stream *led;       /* owned */
    struct health_watch *health_watches; /* in their calls' arenas */
    struct loop_timer health_timer;      /* set while there are any */
    struct loop_timer led_timer;  /* set while there are any */
    uint64_t led_sweep_ms;        /* when ended streams are next let go */
    uint64_t leader_seen_ms;      /* by the last check of the led streams that saw one */
    struct unready_call *unready; /* in their calls' arenas */
    size_t unready_bytes;
    struct loop_timer unready_timer; /* set while there are any */
    struct leader_ask *asks;      /* waiting for their next try */
    LIST_HEAD(, etcd_client) clients; /* borrowed: each goes with its origin */
    uint64_t n_omitted[N_AUDIT_KINDS]; /* lines that audit.c has left out */
    struct loop_timer omissions_timer; /* set while there are any */
    struct shared_revision *shared_revisions; /* borrowed: each goes with its last sender; watch_large.c */
    int64_t timed_revision;       /* of the last watch response whose sending was timed */
    uint64_t untimed_sends;       /* watch responses that the next timed one stands for */
    char version_shown[16];       /* the cluster version that etcd_cluster_version has 1 for */
    struct client_version {
        char text[CLIENT_VERSION_MAX + 1];
        struct counter *requests[2]; /* unary, stream */
    } client_versions[CLIENT_VERSIONS_MAX];
};

enum watch_send { WATCH_SEND_EVENTS, WATCH_SEND_EVENT, WATCH_SEND_CONTROL, WATCH_SEND_PROGRESS, N_WATCH_SENDS };

struct etcd_server {
    struct etcd_server_config cfg;
    struct etcd_http_config http;
    struct member *member; /* borrowed */
    struct engine *engine; /* borrowed */
    struct peer_transport *peers; /* borrowed; NULL: this member is alone */
    struct bytes header_start;    /* of every reply: tag, a place for the length, and the two ids */
    struct etcd_loop *loops;
    unsigned n_loops;
    struct etcd_loop peer_loop; /* for requests on the peer port: no watchers, no calls */
    struct member_port **ports;
    struct grpc_method *methods; /* owned: the rows of all tables with `service` set, and caller_admit in front of their messages */
    const struct grpc_method **plain; /* owned: the rows as they were */
    const struct grpc_method *tables[2];
    struct counter *read_indexes_failed, *health_success, *health_failures;
    struct counter *lease_renewed, *promote_successes, *slow_apply;
    struct gauge *watch_streams;
    struct histogram *range_seconds[2], *range_request_seconds[2]; /* failed, done */
    struct histogram *snapshot_seconds;
    struct histogram *watch_send[N_WATCH_SENDS];
    struct counter *stream_failures[2]; /* of watches, of keep-alives: messages that are none */
    struct counter *scrapes;
    _Atomic bool v2_request_logged;
    struct {
        struct loop_timer periodic, compaction;
        bool busy;       /* a check is under way */
        int64_t checked; /* compactions up to this revision were found equal everywhere */
    } corrupt; /* the first loop's */
    _Atomic bool digests_decide; /* etcd_server_leave_to_digests */
    _Atomic(enum etcd_access) access;
    _Atomic(enum admission) admits;
    pthread_mutex_t refusal_lock; /* guards the next */
    char refusal[ADMISSION_REASON_BYTES];
    struct workers *password_workers; /* owned; api/http/workers.h */
    struct top_recorder *top;   /* owned; insight.h */
    _Atomic unsigned n_surveys; /* Usage calls under way */
    _Atomic uint64_t n_clients_ever; /* gives each etcd_client its number */
    struct lease_notes lease_notes; /* clients.c */
    pthread_mutex_t audit_lock;     /* guards the windows */
    struct audit_window audit_windows[N_AUDIT_KINDS];
    bool has_stopped; /* the loops have ended */
    pthread_mutex_t timeline_lock;
    struct timeline timeline; /* of the revision, by the monotonic clock */
};

/* admission.c. true: the member does not admit the call, and has ended it. */
bool admission_refuses(struct grpc_call *c);
void admission_refusal(struct etcd_server *s, char out[ADMISSION_REASON_BYTES]);

/* unready.c, for a member that is not ready. false: the call has been refused, or waits. */
bool unready_admit(const struct etcd_server *s, struct grpc_call *c);
bool unready_admit_message(struct grpc_call *c, struct slice bytes);
void unready_drop(struct etcd_loop *l);

/* outage.c: what clients meet while the member cannot serve them. */
bool client_is_etcds(const struct grpc_call *c); /* etcd's Go client */
bool client_retries(const struct grpc_call *c);  /* it repeats a refused call, at its next endpoint */
bool client_moves(const struct grpc_call *c);    /* it can be sent to another connection without failing a call */
bool outage_sends_away(enum outage outage, bool retries);
/* Before a request is decoded: chooses how long it would be held. false: as unready_admit_message. */
bool outage_admit_message(struct grpc_call *c, struct slice bytes);
/* Ends a stream that requires a leader, if the outage calls for it. */
bool outage_ends_stream(struct grpc_call *c, const struct member_status *status);

/* What the word about a slow call says of it, of the unary calls of KV but Compact: their state (grpc_call_state). */
struct call_note {
    const ProtobufCMessage *request; /* in the call's arena; NULL for a proposed write */
    const struct request *proposal;  /* of a write; its `finish` must end the call, because the entry is freed then */
    int64_t response_count;
    bool succeeded; /* of a txn: its first branch was taken */
    bool answered;
};

/* A read of KV is answered: say so when it took longer than applying may (slow.c). `n` is how many pairs a range gives; -1: a txn. */
void slow_read(struct grpc_call *c, const ProtobufCMessage *request, uint64_t now_ns, int64_t n, uint64_t bytes, enum err e);

/* For auth_on_revocation: every loop ends the watches that are not permitted any more. */
void watches_on_revocation(void *server);

struct etcd_server *server_of(const struct grpc_call *c);
struct etcd_loop *loop_of(const struct etcd_server *s, const struct loop *l);

/* The request message, decoded into the call's arena; NULL after ending the call with grpc-go's error for bytes that are none. */
void *request_decode(struct grpc_call *c, const ProtobufCMessageDescriptor *d, struct slice bytes);
/* The same without a copy. The message points into `bytes`, and is gone when the loop decodes its next one. */
void *request_decode_briefly(struct grpc_call *c, const ProtobufCMessageDescriptor *d, struct slice bytes);
/* Its quick way alone. NULL: the request is unusual (engine/unpack.h), and the call goes on. */
void *request_decode_usual(struct grpc_call *c, const ProtobufCMessageDescriptor *d, struct slice bytes);
/* Their slow way in two parts, for any thread. The first checks the bytes, and tells how much of an arena the second takes. That sets
 * *message unless there is a fault. `effort` may be NULL. */
enum decode_fault { DECODE_OK, DECODE_MALFORMED, DECODE_TOO_MANY_OPS, DECODE_BAD_STRING };
struct effort;
enum decode_fault decode_check(const ProtobufCMessageDescriptor *d, struct slice bytes, struct effort *effort, size_t *arena_bytes);
enum decode_fault decode_checked(const ProtobufCMessageDescriptor *d, struct slice bytes, struct arena *arena, struct effort *effort, void **message);
void request_refuse_fault(struct grpc_call *c, enum decode_fault fault); /* end the call */
void request_refuse_bytes(struct grpc_call *c); /* end the call: these are no message */
struct request *request_create(struct grpc_call *c, enum member_op_kind kind, void (*finish)(struct request *r));
/* Hand the op to the member at the end of this turn. A refusal comes back through `finish`. */
void request_submit(struct request *r);
void request_submit_on(struct etcd_loop *l, struct request *r); /* the same without a call: on this loop, its own thread */
/* Propose field `number` of InternalRaftRequest with these encoded bytes, on the caller's behalf. Refusals come back through `finish`. */
void request_propose(struct request *r, uint32_t number, struct slice encoded);
/* The same on nobody's behalf, as the log has it of those who log in. */
void request_propose_as_nobody(struct request *r, uint32_t number, struct slice encoded);
/* The usual end of a proposal: header with the result's revision, body, or the error's status. */
void request_finish_proposal(struct request *r);
/* The same for an entry that only reads. It is refused if the entries before it have voided the caller's token. */
void request_finish_read(struct request *r);

/* Run `next` once a linearizable read may be served: at once when that is so already. Ends the call on errors, also if its caller has
 * lost the right to it by then. `next` gets the request's `message`. */
void request_read_barrier(struct grpc_call *c, void *message, void (*next)(struct grpc_call *c, void *message));

void reply_header_prepare(struct etcd_server *s); /* once the member is known */
/* Encode field 1, the header. revision 0 is left out. Returns its length. */
size_t reply_header(const struct etcd_server *s, int64_t revision, uint8_t out[REPLY_HEADER_MAX]);
/* Header and fields behind it as the only reply. */
void reply_send(struct grpc_call *c, int64_t revision, struct slice body);
void reply_raise_nospace(struct grpc_call *c); /* raise the alarm and answer ERR_NO_SPACE */

/* --- ask.c: what only the leader can do --------------------------------------------------------------------------
 *
 * Done here when this member leads, else asked of the leader over its peer port, again and again until the request timeout while there is none
 * or it cannot be reached. Embedded by what is asked: lease.c, promote.c. Everything runs on `loop`. */
struct leader_ask;
struct leader_ask_kind {
    /* This member leads: begin. Ends with ask_finish, or ask_retry when it turns out not to lead. */
    void (*here)(struct leader_ask *a);
    /* The question to the leader: path, headers, body. Called for each try; what it points to lives as long as the ask. */
    void (*write)(struct leader_ask *a, struct peer_question *q);
    /* The leader's answer, of whatever status. true: it is final, ERR_* or OK in *e; false: try again. */
    bool (*read)(struct leader_ask *a, const struct peer_question *q, enum err *e);
};
struct leader_ask {
    struct request r; /* for what this member does; r.call stays NULL */
    struct peer_question question;
    struct loop_timer again;
    struct leader_ask *prev, *next; /* in the loop's list, while the timer is set */
    struct etcd_loop *loop;
    struct grpc_call *call; /* referenced until `done`; NULL for a request on the peer port */
    const struct leader_ask_kind *kind;
    bool only_here; /* do not pass it on: ERR_NOT_LEADER instead */
    uint64_t deadline_ms; /* of the loop's clock */
    enum err err;
    void (*done)(struct leader_ask *a); /* once; the memory may go in it. The call may have ended. */
};
/* Zero-initialised but for kind, done and only_here. `call` may be NULL. */
void ask_start(struct leader_ask *a, struct etcd_loop *l, struct grpc_call *call);
void ask_finish(struct leader_ask *a, enum err e);
void ask_retry(struct leader_ask *a);
/* One op of this member's part of it; `finish` is its request's. */
void ask_submit(struct leader_ask *a, enum member_op_kind kind, void (*finish)(struct request *r));
void asks_drop(struct etcd_loop *l); /* the loop has stopped: no try comes any more */
static inline struct leader_ask *ask_of(struct request *r)
{
    return CONTAINER_OF(r, struct leader_ask, r);
}

/* --- lease_ask.c: renewing and looking up one lease, wherever the leader is ------------------------------------------ */
struct lease_ask {
    struct leader_ask ask;
    int64_t id;
    bool lookup;   /* else: renew */
    bool keys;     /* of a lookup: its keys too */
    uint64_t read_index; /* of a lookup: what the asker had applied after its own read barrier; 0: it has passed none */
    uint8_t body[32]; /* of the question */
    /* The answer, when ask.err is OK. ERR_LEASE_NOT_FOUND is an answer too. */
    int64_t ttl_s; /* of a renewal: granted; of a lookup: remaining */
    int64_t granted_s;
    struct bytes key_fields; /* encoded `keys` fields of LeaseTimeToLiveResponse; whoever takes `done` releases it */
};
void lease_ask_start(struct lease_ask *a, struct etcd_loop *l, struct grpc_call *call);
#define LEASE_READ_INDEX_QUERY "read-index=" /* of /leases/internal; etcd ignores it */
/* The bodies of /leases and /leases/internal, etcd's lease HTTP protocol. Readers: ERR_INVALID. */
size_t lease_body_write(uint8_t out[32], int64_t id, bool lookup, bool keys);
MUST_CHECK enum err lease_body_read(struct slice body, bool lookup, int64_t *id, bool *keys);
void lease_answer_write(struct bytes *out, const struct lease_ask *a);
MUST_CHECK enum err lease_answer_read(struct slice body, struct lease_ask *a); /* of another lease: ERR_INVALID */

/* --- promote.c: a learner becomes a voter -------------------------------------------------------------------------- */
struct promotion {
    struct leader_ask ask;
    uint64_t id;
    struct member_change change;
    const char *authorization; /* for the leader; NULL: none. Lives as long as this */
    bool elsewhere; /* another member did it: this one may not know yet */
};
void promotion_start(struct promotion *p, struct etcd_loop *l, struct grpc_call *call);
const char *membership_error_text(enum err e); /* as etcd's own members tell each other */

/* --- members_ask.c, cluster.c, maintenance.c: the lists of members and alarms, from the leader --------------------- */
#define MEMBERS_ASK_PATH "/pintle/members"
#define ALARMS_ASK_PATH "/pintle/alarms"
#define ALARMS_ASK_QUERY "type="
void members_ask_start(struct grpc_call *c);
void alarms_ask_start(struct grpc_call *c, int type);
void alarms_add_fields(struct bytes *out, const struct etcd_server *s, int type); /* of AlarmResponse; type 0: all */
void members_ask_serve(struct etcd_server *s, struct http_exchange *x, const struct http_request *r); /* both paths */
void members_add_fields(struct bytes *out, const struct etcd_server *s); /* of MemberListResponse */

extern const struct grpc_method kv_methods[];
extern const struct grpc_method watch_methods[];
extern const struct grpc_method lease_methods[];
extern const struct grpc_method cluster_methods[];
extern const struct grpc_method maintenance_methods[];
extern const struct grpc_method health_methods[];
extern const struct grpc_method auth_methods[];

/* Maintenance.Downgrade, a row of maintenance_methods, and what follows from it: the storage version that is told, never above the cluster's. */
void downgrade_on_message(struct grpc_call *c, struct slice bytes);
void server_storage_version(const struct etcd_server *s, char out[16]);
/* The cluster's version is undecided or below 3.5. etcd 3.4 panics at a request that it does not know. */
bool server_may_have_etcd_3_4(const struct etcd_server *s);

/* Maintenance.Snapshot, a row of maintenance_methods. */
void snapshot_on_message(struct grpc_call *c, struct slice bytes);
void snapshot_on_ended(struct grpc_call *c);

/* The member is unfit, and knows that the cluster works without it. */
bool server_is_bypassed(const struct etcd_server *s);

/* led.c: streams that end when there is no leader for long, or during an outage. */
void led_stream_add(struct etcd_loop *l, struct grpc_call *c, bool wants_leader);
void led_streams_drop(struct etcd_loop *l); /* the loop has stopped */

/* What a learner serves of a method. */
enum learner_serves { LEARNER_REFUSES, LEARNER_SERVES, LEARNER_SERVES_SERIALIZABLE };
enum learner_serves learner_serves(const char *path);
/* For the method that depends on its message: ends the call and gives false when this member is a learner. */
bool learner_admits(struct grpc_call *c, bool serializable);

void http_handle(void *arg, struct http_exchange *x, const struct http_request *r);
void http_handle_metrics_port(void *arg, struct http_exchange *x, const struct http_request *r);
void peer_http_handle(void *arg, struct http_exchange *x, const struct http_request *r);
uint64_t peer_query_number(const struct http_request *r, const char *prefix); /* that follows `prefix` in the query; 0: none */
void http_version_body(const struct etcd_server *s, struct bytes *out);
/* The members as /members and /members/promote tell them: a JSON array and a line end, as etcd writes it. */
/* The body that asks for a hash ("{"revision":N}", ERR_INVALID), and the one that answers. */
MUST_CHECK enum err hash_kv_request_read(struct slice body, int64_t *revision);
void hash_kv_json(const struct hash_kv *kv, struct bytes *out);
void members_json(const struct member_info *members, size_t n, struct bytes *out);
void server_metrics(struct etcd_server *s);
void server_metrics_families(struct etcd_server *s); /* the part of it that needs no more than names */
void server_show_version(struct etcd_loop *l); /* bring etcd_cluster_version up to date */
void server_show_alarms(struct etcd_server *s); /* the same for etcd_debugging_server_alarms */
void server_count_request(struct etcd_loop *l, bool stream, struct slice client_version);

#endif

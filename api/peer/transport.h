/* transport.h - the sockets between members: raft/peer's protocol over HTTP/1.1.
 *
 * What        Owns one struct link per other member and does what the links say: dials streams and posts (libcurl), serves the streams
 *             and posts of others (api/http), spools received databases, and tells the member what came. Also answers the plain
 *             questions between members that need no more than the transport (probing), and asks others on behalf of the services
 *             (peer_ask_member): versions, lease keepalives, promotions.
 * Callers     tools/pintle (create, attach, start, stop), raft/member (through its table), api/etcd (peer_ask_member).
 * Thread      everything lives on the loop given at create ("peer loop", a thread of its own, so that heartbeats do not wait behind
 *             clients). Functions marked [any] may be called from any thread.
 * Bounds      raft/peer/limits.h, api/peer/limits.h.
 */
#ifndef API_PEER_TRANSPORT_H
#define API_PEER_TRANSPORT_H

#include <sys/queue.h>

#include "api/http/exchange.h"
#include "api/http/loop.h"
#include "api/http/tls.h"
#include "raft/member/member.h"
#include "raft/peer/exchange.h"

struct peer_transport; /* opaque */
struct peer_tls;       /* api/peer/secure.h */

struct peer_transport_config {
    struct loop *loop; /* borrowed; runs on its own thread, and is destroyed before the transport */
    const struct clock *clock;
    struct logger *log;      /* may be NULL */
    struct metrics *metrics; /* may be NULL; etcd_network_* families */
    uint64_t cluster_id, member_id;
    const char *version;                /* "3.7.1" */
    const char *const *advertised_urls; /* own peer URLs, NULL-terminated, sorted; borrowed */
    uint32_t election_ms;
    const char *spool_dir; /* for databases that are being received; leftovers in it (*.snap.db.tmp) are removed at start */
    const struct peer_tls *tls; /* of our own requests; borrowed; NULL: as peer_tls_apply has it */
    /* Requests for other paths on the peer port: /members, /version, /leases, ... (api/etcd) */
    struct http_handler other;
    /* A question that `member` has sent on its stream; it gets other.arg, and leads to one peer_answer_member. May be NULL. */
    void (*on_question)(void *arg, uint64_t member, const struct peer_exchange *question);
    bool members_move; /* a member is also dialed at the URL that it advertises, or at which it was found */
};

struct peer_transport *peer_transport_create(const struct peer_transport_config *cfg);
/* After loop_destroy: what other threads posted late, and work on the pool, ends there. */
void peer_transport_destroy(struct peer_transport **t);
/* For member_config.transport. */
const struct member_transport *peer_transport_table(struct peer_transport *t);
/* Before the loop runs. */
void peer_transport_attach(struct peer_transport *t, struct member *m);
MUST_CHECK enum err peer_transport_bind(struct peer_transport *t, const char *host, const char *port, struct err_ctx *ec);
MUST_CHECK enum err peer_transport_bind_unix(struct peer_transport *t, const char *path, struct err_ctx *ec);
/* As http_server_secure: what listeners speak that are bound from now on. */
void peer_transport_secure(struct peer_transport *t, struct tls *tls, bool plain);
/* Begin to accept and to dial; before or while the loop runs. */
void peer_transport_start(struct peer_transport *t);
/* With members_move: the member `id` answers at `url`, which is copied. [any] */
void peer_transport_found(struct peer_transport *t, uint64_t id, const char *url);
/* Another cluster that has this member's peer URL in its list of members. */
struct foreign_cluster {
    uint64_t id;        /* 0: there is none */
    unsigned n_members; /* of its members, at least so many have shown that */
};
/* The other cluster whose requests this member has refused since the last call of this function. [any] */
struct foreign_cluster peer_transport_take_foreign_cluster(struct peer_transport *t);
/* Close every connection and stop accepting; then `done` on the peer loop. [any] */
void peer_transport_stop(struct peer_transport *t, void (*done)(void *arg), void *arg);

/* A check of the link is a POST to this path, with a body of this size. The answer repeats the body, with PEER_CHECK_STRANDED
 * as its status if member_is_stranded. */
#define PEER_CHECK_PATH "/pintle/echo"
#define PEER_CHECK_BYTES 16384u /* more than a jumbo frame */
#define PEER_CHECK_STRANDED 202

/* --- asking another member [any] ------------------------------------------------------------------------- */

#define PEER_ASK_BODY_MAX (8u << 20) /* of an answer; longer ones fail */

struct peer_question {
    struct loop_item item;  /* private until `answered` */
    uint64_t member;        /* whom; its addresses are tried in turn */
    const char *method;     /* "GET", "POST" */
    char path[PEER_TARGET_BYTES];
    const char *content_type; /* NULL: none */
    const char *authorization; /* value of the Authorization header; NULL: none. Owned by the caller */
    struct bytes body;      /* owned by the caller */
    uint32_t timeout_ms;    /* for everything */
    bool to_leader;         /* ends with ERR_LEADER_CHANGED as soon as `member` is not the leader */
    bool is_brief;          /* a POST that may go on the message stream: it and its answer are short, and it may be asked twice */
    struct loop *loop;      /* where `answered` runs */
    void (*answered)(struct peer_question *q);
    void *arg;
    /* The answer. ERR_MEMBER_NOT_FOUND: no address known; ERR_TIMEOUT; ERR_IO: no connection; ERR_LIMIT; ERR_STOPPED. */
    enum err err;
    unsigned status;
    struct bytes answer; /* the caller's to release */
    /* Private. */
    uint64_t deadline_ms;
    TAILQ_ENTRY(peer_question) link; /* while it waits on a stream, */
    uint64_t id, late_ms;            /* under this id and until then */
};
/* Memory is the caller's and has to live until `answered`. */
void peer_ask_member(struct peer_transport *t, struct peer_question *q);
/* Whether brief questions to `member` go on its stream, as far as is known. */
bool peer_takes_questions(struct peer_transport *t, uint64_t member);
/* The answer to on_question, with its id. On the peer loop only. */
void peer_answer_member(struct peer_transport *t, uint64_t member, const struct peer_exchange *answer);

#endif

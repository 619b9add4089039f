/* conn.h - one connection, between bytes and protocols. Internal to api/http and its tests.
 *
 * What        conn_input takes what was read. Output is gathered at the end of a turn by hub_flush
 *             and goes out through a small table of functions, so that tests can use memory instead.
 * Callers     listener.c (sockets), h1.c, h2.c, tests.
 * Thread      the connection's loop.
 * Invariants  A connection is torn down only from hub_flush or hub_deinit, never within conn_input
 *             or an answer, so a stream or exchange stays valid during a callback.
 *             While `writing`, nothing is gathered: a peer that does not read costs one
 *             CONN_WRITE_BYTES buffer, or less in a crowd that shares buffers (share.h).
 */
#ifndef API_HTTP_CONN_H
#define API_HTTP_CONN_H

#include <limits.h>
#include <stdatomic.h>
#include <sys/queue.h>
#include <sys/types.h>

#include "api/http/limits.h"
#include "api/http/origin.h"
#include "api/http/quota.h"
#include "api/http/server.h"
#include "base/dict.h"
#include "base/slab.h"
#include "base/slice.h"

struct h1;
struct h2;
struct hub;

/*             SNIFF ──► H1 ──► LINGER ──► DEAD       (any ──► DEAD)
 *               └─────► H2 ──────┘                    */
enum conn_state { CONN_SNIFF, CONN_H1, CONN_H2, CONN_LINGER, CONN_DEAD };

/* The direction to the peer. While it is BROKEN, output is discarded and input is still read. */
enum conn_output { CONN_OUTPUT_OPEN, CONN_OUTPUT_SHUTTING, CONN_OUTPUT_SHUT, CONN_OUTPUT_BROKEN };

#define CONN_HELD SSIZE_MAX /* of try_write: all are taken, and not all of them are on the wire */

struct conn_io {
    ssize_t (*try_write)(struct conn *c, const uint8_t *p,
                         size_t n);     /* bytes taken, or CONN_HELD; negative: broken */
    void (*write_rest)(struct conn *c); /* send c->rest and what is held, then conn_written */
    void (*read_on)(struct conn *c, bool on);
    void (*shut)(struct conn *c);  /* no more bytes from us */
    void (*close)(struct conn *c); /* the last call; frees the memory that conn is embedded in */
    void (*limit_unsent)(struct conn *c, uint32_t bytes);   /* that the kernel holds; 0: its default. May be NULL */
    uint64_t (*unsent_ms)(struct conn *c); /* since the kernel last sent data; UINT64_MAX: unknown. May be NULL */
    /* Takes all bytes, and returns how many it holds; negative: broken. It holds at least one until the kernel has sent
     * nearly all, and then calls conn_written. May be NULL */
    ssize_t (*write_paced)(struct conn *c, const uint8_t *p, size_t n);
};

struct conn {
    const struct conn_io *io;
    struct hub *hub;
    struct conn *next; /* all of the hub's */
    struct conn **prev;
    struct conn *next_dirty;
    enum conn_state state;
    enum conn_output output;
    bool dirty;
    bool writing;  /* `rest` is on its way */
    bool read_off; /* we stopped reading */
    bool finish;   /* linger once everything is written */
    bool patient;  /* it lingers for CONN_STALL_MS, unless the server is going down */
    bool secure;   /* over TLS */
    bool is_own_client; /* its TLS handshake says so: api/tls/alpn.h */
    bool wary;     /* it asks and gives up, again and again: CONN_WARY_BYTES */
    const char *common_name; /* of the client's verified certificate; "" without one. The io's */
    struct tls_session *tls; /* the io's, once the handshake is complete; may be NULL */
    uint8_t n_small_writes; /* in a row, up to CONN_TRICKLE_WRITES */
    bool sends_bulk;        /* a stream has had a low urgency, or a queue of over H2_QUEUED_BYTES_FEW */
    uint32_t unsent_max;    /* as last given to limit_unsent */
    uint8_t n_sniffed;
    uint8_t sniffed[24];
    struct bytes rest;       /* owned; what one write(2) did not take */
    uint64_t write_since_ms; /* since when `writing` */
    size_t write_held;       /* bytes that are `writing` */
    struct progress input;
    size_t held;             /* conn_hold */
    size_t shared_bytes;     /* of the buffers that its answers refer to; not in `held` */
    bool in_rotation;
    TAILQ_ENTRY(conn) rotation;
    bool paused;             /* has had its share of this turn; reads again in the next */
    bool waits;              /* in the hub's line for a step of a handshake */
    bool called;             /* it was first in that line: its next step is free */
    unsigned n_shakes;       /* steps that it has had */
    struct conn *next_paused; /* or in the line */
    struct conn **prev_waiting;
    struct h1 *h1;           /* owned; H1 */
    struct h2 *h2;           /* owned; H2 */
    struct loop_timer timer; /* when it fires: on_timer decides by state */
    uint64_t due_ms;         /* conn_timer_at */
    struct client_origin *origin;   /* ref; sock.c fills in the address and the certificate's end */
};

static inline void progress_add(struct progress *p, size_t bytes, const struct loop *l)
{
    p->bytes += bytes;
    if (p->bytes >= HOLDER_STEP_BYTES) {
        *p = (struct progress){.moved_ms = loop_now_ms(l)};
    }
}

/* What the connections of all loops of a server may hold under a memory limit. */
struct hub_pool {
    size_t held_max;
    unsigned n_hubs;
    _Atomic size_t held; /* as each hub counted at the end of its last turn */
    _Atomic uint64_t wanted_until_ms; /* as in a hub */
};

/* One loop's connections. */
struct hub {
    struct loop *loop;
    struct http_server *server; /* NULL in tests */
    const struct http_config *cfg;
    void *app; /* cfg->h2->attach */
    nghttp2_session_callbacks *h2_callbacks;
    nghttp2_option *h2_option;
    struct conn *conns;
    struct conn *dirty;
    struct conn **dirty_last;
    struct conn *paused;
    size_t n_conns;
    size_t held;     /* of all connections */
    size_t held_max; /* HELD_BYTES, this loop's share */
    struct hub_pool *pool;     /* borrowed; NULL: there is no memory limit */
    size_t pooled_bytes;       /* this hub's part of pool->held */
    struct loop_timer recheck; /* makes a turn while that is more than half of an even share */
    size_t unowned_bytes;      /* hub_hold */
    uint64_t wanted_until_ms;  /* shortly before it, a call found no room */
    uint64_t search_at_ms;     /* for stalled connections, at the earliest */
    size_t write_held;   /* of all connections */
    struct dict pins;    /* the shared buffers that answers refer to */
    size_t pinned_bytes; /* of those; they count against held_max too */
    size_t bulk_bytes;   /* of those that need several writes, once for each answer */
    TAILQ_HEAD(, conn) rotation; /* those with more shared bytes than one visit could write */
    size_t dirty_shared_bytes;   /* that dirty connections have written in this turn */
    uint32_t share;   /* bytes that a connection may bring in a turn; at most CONN_READ_BYTES */
    uint8_t *in;      /* CONN_READ_BYTES, shared: what is read is consumed at once */
    struct bytes out; /* scratch of one connection's flush */
    struct bytes sealed; /* TLS: scratch of what goes out for one connection */
    uint8_t *plain;      /* TLS_RECORD_BYTES, once there is TLS: scratch of what came in */
    struct loop_quota shakes; /* steps of TLS handshakes in this turn, or called for the next */
    struct conn *waiting; /* the line of those that wait for such a step */
    struct conn *begun;   /* the same for those that have had one */
    unsigned n_asks;     /* questions to name servers that are under way */
    unsigned n_held_shakes; /* TLS handshakes that wait until the server is ready */
    struct slab slab; /* of the sessions */
    TAILQ_HEAD(, web_stream) pulled; /* HTTP/2 exchanges whose `written` callback is due */
    struct bytes answer_fields, answer_pairs; /* scratch of one HTTP/2 answer's head */
    int64_t date_s; /* of `date` */
    char date[32];
    bool draining;    /* shutdown has begun */
    void (*conn_gone)(struct hub *h); /* may be NULL */
    struct loop_hook flush_hook;
    struct loop_hook stop_hook;
};

void hub_init(struct hub *h, struct loop *l, const struct http_config *cfg);
void hub_deinit(struct hub *h); /* tears everything down; io->close has been called for all */
void hub_flush(struct hub *h);
void hub_drain(struct hub *h); /* GOAWAY everywhere, close idle HTTP/1.1 */
void hub_cut(struct hub *h);   /* mark every connection dead */
const char *hub_date(struct hub *h); /* the value of a Date field */

/* What the configuration comes to. The number of fields grows with the size of the head. */
bool hub_speaks_h2(const struct hub *h);
bool hub_is_ready(const struct hub *h);
uint32_t hub_head_bytes_max(const struct hub *h);
uint32_t hub_fields_max(const struct hub *h);
uint64_t hub_body_bytes_max(const struct hub *h);
/* May the body of the request with these fields grow to `bytes`? *vouched is false at first. */
bool conn_may_gather(struct conn *c, struct slice fields, size_t bytes, bool *vouched);

void conn_init(struct conn *c, struct hub *h, const struct conn_io *io);
void conn_input(struct conn *c, struct slice in);
void conn_eof(struct conn *c);
void conn_written(struct conn *c, bool ok);
/* The peer takes no more bytes. That ends the connection, unless a patient one has input left. */
void conn_write_failed(struct conn *c);

/* For h1.c and h2.c. */
void conn_mark_dirty(struct conn *c);
void conn_push(struct conn *c); /* write now, from a hook; it stays dirty */
/* After a read: write now if many answers are ready, while their memory is in the cache. */
void conn_push_many(struct conn *c);
void conn_kill(struct conn *c);
void conn_finish(struct conn *c); /* write what is gathered, then linger and close */
void conn_shut(struct conn *c);   /* write what is gathered, then end only that direction */
void conn_reading(struct conn *c, bool on);
void conn_timer_at(struct conn *c, uint64_t ms); /* h1_timer or h2_timer then; UINT64_MAX: never */
void conn_timer_in(struct conn *c, uint64_t ms); /* from now; 0: never */
/* Bytes that it may bring in this turn. For the io. */
uint32_t conn_share(const struct conn *c);
/* No more input in this turn. For the io; read_on is called when the turn ends. */
void conn_pause(struct conn *c);
/* May it do a step of a handshake in this turn? false: it stands in line then, and read_on is called when it is its turn. */
bool conn_may_shake(struct conn *c);
/* What the connection makes the loop hold was `before` bytes in some place, and is `now`. */
void conn_hold(struct conn *c, size_t before, size_t now);

/* hub.share after a turn that took so long. */
uint32_t hub_next_share(uint32_t share, uint64_t took_ms);

/* h2.c, h2_lifetime.c */
void h2_options_create(struct hub *h);
void h2_options_destroy(struct hub *h);
bool h2_start(struct conn *c); /* false: no memory */
void h2_stop(struct conn *c);  /* ends all streams */
void h2_input(struct conn *c, struct slice in);
bool h2_gather(struct conn *c, struct bytes *out, size_t bytes_max); /* true: more is waiting */
size_t h2_frames_waiting(const struct conn *c);    /* other than DATA */
void h2_drain(struct conn *c);
void h2_timer(struct conn *c);
/* From `request`: give this stream, whose head is `fields`, and all later ones of its connection to
 * cfg->h2. `s` is closed when this returns. */
void h2_route_to_grpc(struct h2_stream *s, struct slice fields);

/* h2_exchange.c; the handler's loop state is the hub */
extern const struct h2_handler h2_exchange_handler;
void h2_exchanges_written(struct hub *h); /* run the callbacks of h->pulled */

/* h1.c */
void h1_start(struct conn *c);
void h1_stop(struct conn *c);
void h1_input(struct conn *c, struct slice in);
bool h1_eof(struct conn *c); /* true: an answer is still on its way out */
bool h1_expects_input(const struct conn *c); /* for the handler of an upgrade */
bool h1_gathers_body(const struct conn *c);  /* it waits for the rest of a request's body */
bool h1_gather(struct conn *c, struct bytes *out, size_t bytes_max);
void h1_drain(struct conn *c);
void h1_timer(struct conn *c);
void h1_written(struct conn *c); /* the kernel took bytes */

#endif

/* conn.c - protocol sniffing, output once per turn, and the ends of connections. */
#include "api/http/budget.h"
#include "api/http/carrier.h"
#include "api/http/conn.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/mem.h"

/* For connections that send shared buffers. What a socket refuses stays as a private copy, so the
 * writes shrink to one TLS record while the loop holds many such bytes. */
#define SHARED_WRITE_BYTES_MIN ((size_t)16 << 10)
#define SHARED_REFUSED_BYTES ((size_t)1 << 20)
/* Dirty connections write so much in a turn, and then only the minimum. So does the rotation. */
#define SHARED_TURN_BYTES ((size_t)4 << 20)
/* While a crowd waits for so many bytes of large buffers, a connection's next write waits until the
 * kernel has sent its last. Otherwise the kernel would hold a whole copy for each of them. */
#define CROWD_BYTES ((size_t)16 << 20)
#define PACED_WRITE_BYTES ((size_t)160 << 10) /* a peer's first window does not take all of it */

#define UNSENT_SHARE 256u /* of the pool: what the kernel holds unsent for one gRPC client */
#define TIGHT_WRITE_BYTES ((size_t)64 << 10)    /* to such a client, while the pool is tight */
#define TIGHT_QUEUE_BYTES ((size_t)16 << 10)    /* of a stream, while the pool is tight */
#define CLOGGED_QUEUE_BYTES ((size_t)128 << 10) /* while its peer does not even take small writes */

#define FLUSH_ROUNDS_MAX                                                                           \
    4u /* per turn: what drain callbacks queue goes out in the same turn, within reason */

static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
static_assert(sizeof(preface) - 1 == 24, "fits conn.sniffed");

/* --- state
 * ------------------------------------------------------------------------------------------ */

void conn_mark_dirty(struct conn *c)
{
    if (c->dirty) {
        return;
    }
    c->dirty = true;
    c->next_dirty = NULL;
    *c->hub->dirty_last = c;
    c->hub->dirty_last = &c->next_dirty;
}

void conn_kill(struct conn *c)
{
    c->state = CONN_DEAD;
    conn_mark_dirty(c);
}

void conn_finish(struct conn *c)
{
    c->finish = true;
    conn_mark_dirty(c);
}

void conn_shut(struct conn *c)
{
    if (c->output == CONN_OUTPUT_OPEN) {
        c->output = CONN_OUTPUT_SHUTTING;
        conn_mark_dirty(c);
    }
}

void conn_reading(struct conn *c, bool on)
{
    if (c->read_off == on) {
        c->read_off = !on;
        c->io->read_on(c, on);
    }
}

uint32_t conn_share(const struct conn *c)
{
    return c->wary ? CONN_WARY_BYTES : c->hub->share;
}

void conn_pause(struct conn *c)
{
    if (!c->paused) {
        c->paused = true;
        c->next_paused = c->hub->paused;
        c->hub->paused = c;
    }
}

static void leave_line(struct conn *c)
{
    c->waits = false;
    *c->prev_waiting = c->next_paused;
    if (c->next_paused != NULL) {
        c->next_paused->prev_waiting = c->prev_waiting;
    }
}

static struct conn *first_in_line(const struct hub *h)
{
    return h->begun != NULL ? h->begun : h->waiting;
}

/* Handshakes that have begun come first, and then the newest. In the order of arrival, a crowd would make each one
 * run out of time halfway, and come back. */
bool conn_may_shake(struct conn *c)
{
    struct hub *h = c->hub;
    if (c->called) {
        c->called = false; /* counted when it was called */
        c->n_shakes++;
        return true;
    }
    if (first_in_line(h) == NULL && loop_quota_take(h->loop, &h->shakes, SHAKES_PER_TURN)) {
        c->n_shakes++;
        return true;
    }
    ASSERT(!c->waits && !c->paused);
    c->waits = true;
    c->prev_waiting = c->n_shakes > 0 && c->n_shakes < SHAKES_USUAL_MAX ? &h->begun : &h->waiting;
    c->next_paused = *c->prev_waiting;
    *c->prev_waiting = c;
    if (c->next_paused != NULL) {
        c->next_paused->prev_waiting = &c->next_paused;
    }
    return false;
}

static void read_again(struct conn *c)
{
    if (!c->read_off && c->state != CONN_DEAD) {
        c->io->read_on(c, true);
    }
}

/* At the end of a turn: the next poll reads from them again, behind whoever else has sent. */
static void unpause(struct hub *h)
{
    while (h->paused != NULL) {
        struct conn *c = h->paused;
        h->paused = c->next_paused;
        c->paused = false;
        read_again(c);
    }
    while (first_in_line(h) != NULL && loop_quota_take(h->loop, &h->shakes, SHAKES_PER_TURN)) {
        struct conn *c = first_in_line(h);
        leave_line(c);
        c->called = true;
        read_again(c);
    }
    if (first_in_line(h) != NULL) {
        loop_again(h->loop); /* those that were called may be gone */
    }
}

void conn_hold(struct conn *c, size_t before, size_t now)
{
    c->held += now - before;
    c->hub->held += now - before;
}

/* One timer for two times that do not touch each other: the protocol's, and that of the write. */
static void arm(struct conn *c)
{
    uint64_t stall_ms = c->writing ? c->write_since_ms + CONN_STALL_MS : UINT64_MAX;
    uint64_t at_ms = c->due_ms < stall_ms ? c->due_ms : stall_ms;
    if (at_ms == UINT64_MAX) {
        loop_timer_clear(c->hub->loop, &c->timer);
    } else {
        loop_timer_set(c->hub->loop, &c->timer, at_ms);
    }
}

void conn_timer_at(struct conn *c, uint64_t ms)
{
    c->due_ms = ms;
    arm(c);
}

void conn_timer_in(struct conn *c, uint64_t ms)
{
    conn_timer_at(c, ms == 0 ? UINT64_MAX : loop_now_ms(c->hub->loop) + ms);
}

static void on_timer(struct loop *l, struct loop_timer *t)
{
    struct conn *c = CONTAINER_OF(t, struct conn, timer);
    uint64_t now = loop_now_ms(l);
    if (c->writing && now >= c->write_since_ms + CONN_STALL_MS) {
        conn_kill(c);
        return;
    }
    if (now < c->due_ms) {
        arm(c); /* it was set for a write that is over */
        return;
    }
    c->due_ms = UINT64_MAX;
    switch (c->state) {
    case CONN_H1:
        h1_timer(c);
        break;
    case CONN_H2:
        h2_timer(c);
        break;
    case CONN_SNIFF:
    case CONN_LINGER:
        conn_kill(c);
        break;
    case CONN_DEAD:
        break;
    }
    arm(c);
}

static void stop_protocol(struct conn *c)
{
    if (c->h2 != NULL) {
        h2_stop(c);
    }
    if (c->h1 != NULL) {
        h1_stop(c);
    }
}

static void set_write_held(struct conn *c, size_t bytes)
{
    conn_hold(c, c->write_held, bytes);
    c->hub->write_held += bytes - c->write_held;
    c->write_held = bytes;
}

static void set_rotation(struct conn *c, bool in_rotation)
{
    if (in_rotation && !c->in_rotation) {
        TAILQ_INSERT_TAIL(&c->hub->rotation, c, rotation);
    } else if (!in_rotation && c->in_rotation) {
        TAILQ_REMOVE(&c->hub->rotation, c, rotation);
    }
    c->in_rotation = in_rotation;
}

static void tear_down(struct conn *c)
{
    struct hub *h = c->hub;
    ASSERT(!c->dirty && !c->paused);
    c->dirty = true; /* what the ends of its streams queue must not link it again */
    stop_protocol(c);
    if (c->waits) {
        leave_line(c);
    }
    set_rotation(c, false);
    set_write_held(c, 0);
    ASSERT(c->held == 0 && c->shared_bytes == 0);
    loop_timer_clear(h->loop, &c->timer);
    *c->prev = c->next;
    if (c->next != NULL) {
        c->next->prev = c->prev;
    }
    h->n_conns--;
    bytes_deinit(&c->rest);
    struct client_origin *origin = c->origin;
    origin->is_open = false;
    c->io->close(c);
    origin_unref(&origin);
    if (h->conn_gone != NULL) {
        h->conn_gone(h);
    }
}

void conn_init(struct conn *c, struct hub *h, const struct conn_io *io)
{
    *c = (struct conn){.io = io, .hub = h, .state = CONN_SNIFF, .timer.fire = on_timer, .common_name = ""};
    c->origin = origin_create();
    c->origin->is_open = true;
    c->origin->accepted_ms = loop_now_ms(h->loop);
    c->next = h->conns;
    c->prev = &h->conns;
    if (c->next != NULL) {
        c->next->prev = &c->next;
    }
    h->conns = c;
    h->n_conns++;
    conn_timer_in(c, CONN_SETUP_MS);
}

/* --- input
 * ------------------------------------------------------------------------------------------ */

static void to_protocol(struct conn *c, struct slice in)
{
    if (c->state == CONN_H1) {
        h1_input(c, in);
    } else if (c->state == CONN_H2) {
        h2_input(c, in);
    }
    /* LINGER and DEAD: what still comes is thrown away. */
}

static bool begins_method(const struct http_config *cfg, uint8_t first)
{
    return (first >= 'A' && first <= 'Z') || (cfg->any_method && first >= 'a' && first <= 'z');
}

static void sniff(struct conn *c, struct slice in)
{
    size_t have = c->n_sniffed;
    size_t room = sizeof(c->sniffed) - have;
    size_t n = in.len < room ? in.len : room;
    memcpy(c->sniffed + have, in.data, n);
    c->n_sniffed = (uint8_t)(have + n);
    if (hub_speaks_h2(c->hub) && memcmp(c->sniffed, preface, c->n_sniffed) == 0) {
        if (c->n_sniffed < sizeof(c->sniffed)) {
            return;
        }
        c->state = CONN_H2;
        if (!h2_start(c)) {
            conn_kill(c);
            return;
        }
    } else if (c->hub->cfg->http.handle != NULL && begins_method(c->hub->cfg, c->sniffed[0])) {
        c->state = CONN_H1;
        h1_start(c);
    } else {
        /* Neither protocol that is spoken here begins like this. */
        conn_kill(c);
        return;
    }
    to_protocol(c, slice_of(c->sniffed, c->n_sniffed));
    if (n < in.len) {
        to_protocol(c, slice_of(in.data + n, in.len - n));
    }
}

void conn_input(struct conn *c, struct slice in)
{
    if (in.len == 0) {
        return;
    }
    progress_add(&c->input, in.len, c->hub->loop);
    if (c->state == CONN_SNIFF) {
        sniff(c, in);
    } else {
        to_protocol(c, in);
    }
}

/* A client that half-closes still gets an answer that exists; work that it waited for is given up,
 * as Go does. */
void conn_eof(struct conn *c)
{
    if (c->state == CONN_H1 && h1_eof(c)) {
        return;
    }
    conn_kill(c);
}

/* --- output
 * ----------------------------------------------------------------------------------------- */

/* A peer that has written and closed answers our next byte with a reset. The kernel still has what
 * came before, which may be megabytes while the handler pauses. */
void conn_write_failed(struct conn *c)
{
    if (!c->patient || c->state != CONN_H1 || !h1_expects_input(c)) {
        conn_kill(c);
    } else if (c->output != CONN_OUTPUT_BROKEN) {
        c->output = CONN_OUTPUT_BROKEN;
        conn_timer_in(c, CONN_STALL_MS);
    }
}

void conn_written(struct conn *c, bool ok)
{
    c->writing = false;
    set_write_held(c, 0);
    bytes_deinit(&c->rest);
    if (!ok) {
        conn_write_failed(c);
    }
    conn_mark_dirty(c);
    if (c->state == CONN_H1) {
        h1_written(c);
    }
}

static bool gather(struct conn *c, struct bytes *out, size_t bytes_max)
{
    switch (c->state) {
    case CONN_H1:
        return h1_gather(c, out, bytes_max);
    case CONN_H2:
        return h2_gather(c, out, bytes_max);
    case CONN_SNIFF:
    case CONN_LINGER:
    case CONN_DEAD:
        return false;
    }
    UNREACHABLE();
}

static void shut_output(struct conn *c)
{
    if (c->output == CONN_OUTPUT_OPEN || c->output == CONN_OUTPUT_SHUTTING) {
        c->output = CONN_OUTPUT_SHUT;
        c->io->shut(c);
    }
}

static void linger(struct conn *c)
{
    stop_protocol(c);
    c->state = CONN_LINGER;
    shut_output(c);
    conn_reading(c, true);
    conn_timer_in(c, c->patient && !c->hub->draining ? CONN_STALL_MS : CONN_LINGER_MS);
}

/* Only for gRPC. The streams between members, and the watches of Kubernetes, end when they are
 * blocked for long, so they need the kernel's whole buffer. */
static void note_write(struct conn *c, size_t bytes)
{
    if (c->state != CONN_H2 || c->hub->cfg->h2 == NULL) {
        return;
    }
    bool trickled = c->n_small_writes == CONN_TRICKLE_WRITES;
    c->n_small_writes = bytes > CONN_TRICKLE_BYTES ? 0 : (uint8_t)(c->n_small_writes + !trickled);
    /* The kernel's buffers count against a memory limit too, and no budget sees them. Watchers of small
     * events keep all of theirs, because each one that falls behind later takes a whole slice of history. */
    uint32_t unsent_max = c->n_small_writes == CONN_TRICKLE_WRITES ? CONN_TRICKLE_BYTES : 0;
    if (unsent_max == 0 && c->sends_bulk && c->hub->pool != NULL) {
        unsent_max = (uint32_t)MIN(c->hub->pool->held_max / UNSENT_SHARE, INT_MAX);
    }
    if (unsent_max != c->unsent_max && c->io->limit_unsent != NULL) {
        c->unsent_max = unsent_max;
        c->io->limit_unsent(c, unsent_max);
    }
}

size_t hub_queue_bytes_max(const struct hub *h)
{
    return hub_is_tight(h) ? TIGHT_QUEUE_BYTES : SIZE_MAX;
}

size_t h2_queue_bytes_max(const struct h2_stream *s)
{
    if (s->conn == NULL) {
        return SIZE_MAX;
    }
    bool is_clogged = s->conn->writing && s->conn->n_small_writes == CONN_TRICKLE_WRITES;
    return MIN(hub_queue_bytes_max(s->conn->hub), is_clogged ? CLOGGED_QUEUE_BYTES : SIZE_MAX);
}

static bool is_paced(const struct conn *c)
{
    return c->hub->bulk_bytes > CROWD_BYTES && c->shared_bytes > (size_t)CONN_WRITE_BYTES && c->io->write_paced != NULL;
}

/* Returns the bytes that count as held until conn_written; negative: broken. */
static ssize_t write_eagerly(struct conn *c, const struct bytes *out)
{
    ssize_t n = c->io->try_write(c, out->data, out->len);
    if (n < 0 || (size_t)n == out->len) {
        return MIN(n, 0);
    }
    size_t taken = n == CONN_HELD ? out->len : (size_t)n;
    bytes_add(&c->rest, out->data + taken, out->len - taken);
    return (ssize_t)out->len;
}

/* Returns true when the connection can write more. What it has gathered stays in hub.out. */
static bool write_once(struct conn *c, size_t bytes_max)
{
    struct bytes *out = &c->hub->out;
    bytes_reset(out);
    if (c->writing || c->state == CONN_DEAD) {
        return false;
    }
    bool paced = is_paced(c) && bytes_max >= PACED_WRITE_BYTES;
    bool more = gather(c, out, paced ? PACED_WRITE_BYTES : bytes_max);
    if (out->len > 0 && c->output != CONN_OUTPUT_BROKEN) {
        note_write(c, out->len);
        ssize_t held = paced && more ? c->io->write_paced(c, out->data, out->len) : write_eagerly(c, out);
        if (held < 0) {
            conn_written(c, false);
            return false;
        }
        if (held > 0) {
            c->writing = true;
            set_write_held(c, (size_t)held);
            c->write_since_ms = loop_now_ms(c->hub->loop);
            arm(c);
            c->io->write_rest(c);
            return false; /* conn_written marks it dirty */
        }
    }
    if (c->finish && !more && c->state != CONN_DEAD && c->state != CONN_LINGER) {
        linger(c);
    } else if (c->output == CONN_OUTPUT_SHUTTING && !more && c->state == CONN_H1) {
        conn_timer_in(c, CONN_STALL_MS);
        shut_output(c);
    } else if (out->len > 0 && c->state == CONN_H1) {
        h1_written(c);
    }
    return more;
}

/* Write about `allowance` bytes, and leave the rest to the rotation. Returns how many it wrote. */
static size_t write_shared(struct conn *c, size_t allowance)
{
    struct hub *h = c->hub;
    size_t step = h->write_held < SHARED_REFUSED_BYTES ? allowance : SHARED_WRITE_BYTES_MIN;
    size_t written = 0;
    bool more = true;
    while (more && written < allowance) {
        more = write_once(c, step);
        written += h->out.len;
    }
    set_rotation(c, more);
    return written;
}

static void rotate(struct hub *h)
{
    for (size_t written = 0; written < SHARED_TURN_BYTES && !TAILQ_EMPTY(&h->rotation);) {
        struct conn *c = TAILQ_FIRST(&h->rotation);
        set_rotation(c, false);
        written += write_shared(c, (size_t)CONN_WRITE_BYTES);
    }
}

/* Returns true when the connection has more to write in the next turn. */
static bool flush_conn(struct conn *c)
{
    struct hub *h = c->hub;
    if (c->state == CONN_DEAD) {
        tear_down(c);
        return false;
    }
    if (c->shared_bytes == 0 && !c->in_rotation) {
        bool is_short = h->cfg->h2 != NULL && hub_is_tight(h);
        return write_once(c, is_short ? TIGHT_WRITE_BYTES : (size_t)CONN_WRITE_BYTES);
    }
    if (!c->in_rotation && h->dirty_shared_bytes < SHARED_TURN_BYTES) {
        h->dirty_shared_bytes += write_shared(c, (size_t)CONN_WRITE_BYTES);
    } else if (!c->in_rotation || (c->state == CONN_H2 && h2_frames_waiting(c) > 0)) {
        (void)write_shared(c, SHARED_WRITE_BYTES_MIN); /* a short answer does not wait for a visit */
    }
    return false;
}

void conn_push(struct conn *c)
{
    if (!c->dirty || c->state == CONN_DEAD || c->in_rotation) {
        return;
    }
    if (c->shared_bytes > 0) {
        (void)write_shared(c, (size_t)CONN_WRITE_BYTES);
    } else {
        (void)flush_conn(c); /* what is left goes at the end of the turn */
    }
}

void conn_push_many(struct conn *c)
{
    if (c->state == CONN_H2 && h2_frames_waiting(c) >= CONN_PUSH_FRAMES) {
        conn_push(c);
    }
}

/* One pass over what is dirty now. Connections with more to write are collected for the next turn,
 * so that one busy connection cannot keep the loop from its sockets. */
static void flush_dirty(struct hub *h, struct conn **later)
{
    struct conn *c = h->dirty;
    h->dirty = NULL;
    h->dirty_last = &h->dirty;
    while (c != NULL) {
        struct conn *next = c->next_dirty;
        c->dirty = false;
        if (flush_conn(c) && !c->dirty) {
            c->dirty = true;
            c->next_dirty = *later;
            *later = c;
        }
        c = next;
    }
}

static void on_recheck(struct loop *l, struct loop_timer *t)
{
    (void)t;
    loop_again(l);
}

uint32_t hub_next_share(uint32_t share, uint64_t took_ms)
{
    if (took_ms >= TURN_LONG_MS) {
        return share / 2 < CONN_READ_LEAST_BYTES ? CONN_READ_LEAST_BYTES : share / 2;
    }
    if (took_ms < TURN_LONG_MS / 2) {
        return share * 2 > CONN_READ_BYTES ? CONN_READ_BYTES : share * 2;
    }
    return share;
}

void hub_flush(struct hub *h)
{
    struct conn *later = NULL;
    unpause(h);
    rotate(h);
    for (unsigned round = 0; round < FLUSH_ROUNDS_MAX; round++) {
        flush_dirty(h, &later);
        h2_exchanges_written(h);
        bool queued = h->cfg->h2 != NULL && h->cfg->h2->turn_end(h->app);
        if (!queued && h->dirty == NULL) {
            break;
        }
    }
    while (later != NULL) {
        struct conn *c = later;
        later = c->next_dirty;
        c->dirty = false;
        conn_mark_dirty(c);
    }
    h->dirty_shared_bytes = 0;
    hub_shed(h);
    h->share = hub_next_share(h->share, loop_turn_ms(h->loop));
    if (h->dirty != NULL || !TAILQ_EMPTY(&h->rotation)) {
        loop_again(h->loop);
    }
}

/* --- hub
 * -------------------------------------------------------------------------------------------- */

void hub_init(struct hub *h, struct loop *l, const struct http_config *cfg)
{
    *h = (struct hub){.loop = l, .cfg = cfg, .held_max = HELD_BYTES, .share = CONN_READ_BYTES};
    h->recheck.fire = on_recheck;
    h->dirty_last = &h->dirty;
    TAILQ_INIT(&h->pulled);
    TAILQ_INIT(&h->rotation);
    h->in = xalloc(CONN_READ_BYTES);
    h2_options_create(h);
    h->app = cfg->h2 == NULL ? NULL : cfg->h2->attach(cfg->h2_arg, l, h);
}

void hub_drain(struct hub *h)
{
    h->draining = true;
    for (struct conn *c = h->conns; c != NULL; c = c->next) {
        switch (c->state) {
        case CONN_H1:
            h1_drain(c);
            break;
        case CONN_H2:
            h2_drain(c);
            break;
        case CONN_SNIFF:
            conn_kill(c);
            break;
        case CONN_LINGER:
            if (c->patient) {
                conn_timer_in(c, CONN_LINGER_MS);
            }
            break;
        case CONN_DEAD:
            break;
        }
    }
}

void hub_cut(struct hub *h)
{
    for (struct conn *c = h->conns; c != NULL; c = c->next) {
        conn_kill(c);
    }
}

void hub_deinit(struct hub *h)
{
    hub_cut(h);
    unpause(h);
    while (h->conns != NULL) {
        struct conn *later = NULL;
        flush_dirty(h, &later);
    }
    if (h->cfg->h2 != NULL) {
        h->cfg->h2->detach(h->app);
    }
    loop_timer_clear(h->loop, &h->recheck);
    h2_options_destroy(h);
    slab_deinit(&h->slab);
    dict_deinit(&h->pins);
    free(h->in);
    free(h->plain);
    bytes_deinit(&h->out);
    bytes_deinit(&h->sealed);
    bytes_deinit(&h->answer_fields);
    bytes_deinit(&h->answer_pairs);
}

const char *hub_date(struct hub *h)
{
    time_t now = (time_t)(clock_wall_ns(clock_real()) / 1000000000u);
    struct tm tm;
    if (now != h->date_s && gmtime_r(&now, &tm) != NULL) {
        h->date_s = now;
        h->date[strftime(h->date, sizeof(h->date), "%a, %d %b %Y %H:%M:%S GMT", &tm)] = '\0';
    }
    return h->date;
}

bool hub_speaks_h2(const struct hub *h)
{
    return h->cfg->h2 != NULL || h->cfg->prefer_h2;
}

bool hub_is_ready(const struct hub *h)
{
    return h->cfg->is_ready == NULL || h->cfg->is_ready(h->cfg->ready_arg);
}

uint32_t hub_head_bytes_max(const struct hub *h)
{
    return h->cfg->head_bytes_max != 0 ? h->cfg->head_bytes_max : H1_HEAD_BYTES_MAX;
}

uint32_t hub_fields_max(const struct hub *h)
{
    return hub_head_bytes_max(h) / (H1_HEAD_BYTES_MAX / H1_HEADERS_MAX);
}

bool conn_may_gather(struct conn *c, struct slice fields, size_t bytes, bool *vouched)
{
    const struct http_config *cfg = c->hub->cfg;
    if (*vouched || cfg->vouches == NULL || bytes <= STRANGER_BODY_BYTES ||
        c->hub->held <= STRANGER_HELD_BYTES) {
        return true;
    }
    *vouched = cfg->vouches(cfg->http.arg, &(struct http_exchange){.conn = c}, fields);
    return *vouched;
}

uint64_t hub_body_bytes_max(const struct hub *h)
{
    return h->cfg->body_bytes_max != 0 ? h->cfg->body_bytes_max : H1_BODY_BYTES_MAX;
}

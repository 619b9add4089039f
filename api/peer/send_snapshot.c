/* send_snapshot.c - the store as it is now, posted to a member that fell too far behind.
 *
 *     flushing ──► opening (worker: walks the store, reads a piece) ──► sending: libcurl takes from `front` while a worker fills `back`
 *
 * The message that raft gave stands for "what your store holds"; index, term and configuration are those of the database that goes out. Two
 * pieces stand in memory, however slow the other side is.
 *
 * A packed transfer (packed.h) that breaks keeps its database: asking ──► seeking (worker) ──► sending. The link hears only of its end.
 *
 * A stream of pairs needs no walk before it, and its length shows only at its end. Once the other side says that it has all of it, the read of
 * the store ends. Waiting costs nothing from then on, so it lasts as long as the other side answers.
 */
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <uv.h>

#include "api/peer/internal.h"
#include "api/peer/old_store.h"
#include "api/peer/packed.h"
#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "engine/snapshot.h"

struct snapshot_send {
    struct peer_conn conn;
    struct peer_transport *t;
    struct net_call call;
    struct peer_ask ask;
    struct member_op op; /* the flush */
    struct loop_item item;
    uv_work_t work;
    struct raft_message *message; /* owned */
    char url[PEER_URL_BYTES];     /* the peer's may change meanwhile */
    uint64_t started_ns;
    bool away;    /* the member or a worker has it: not to be freed */
    bool closed;  /* the link has let go: free it when it is back */
    bool started; /* the post is under way */
    bool moved;   /* bytes went out that the link has not heard of */
    bool starved; /* libcurl waits for `back` */
    struct loop_timer sign;
    unsigned n_signs;
    struct bytes front;
    size_t front_at;
    struct bytes refusal;
    struct bytes head; /* the encoded message */
    struct transfer transfer;
    struct loop_timer again;
    uint64_t broken_ms;  /* when a packed transfer broke last */
    unsigned n_futile;   /* attempts in a row that got no further */
    uint64_t sent_bytes; /* on all connections */
    uint64_t sent_at_sign;
    unsigned n_still_signs;
    uint64_t staged_bytes; /* of a stream of pairs, as the other side said last */
    bool whole;            /* the other side has all pairs, and `snapshot` is NULL */
    /* ---- worker or loop, by turns: the worker has them while `away` */
    struct engine_snapshot *snapshot; /* owned */
    struct snapshot_info info;
    uint64_t at; /* where the next read begins */
    bool read_all;
    unsigned extras; /* the level that the receiver needs for this form of snapshot */
    bool packs, pairs;
    uint64_t skip; /* bytes that the other side has, and that are still to be passed over */
    ZSTD_CCtx *packer;
    uint64_t packed_bytes, packed_at_ns; /* plain bytes of all pieces so far, and when the last was ready */
    enum packed_pace pace;
    uint64_t waited_ns;                  /* the time between all pieces so far, which the link and the receiver took */
    struct bytes plain;
    struct bytes back; /* empty: to be filled */
    enum err err;
    struct err_ctx ec;
};

static struct snapshot_send *of_call(struct net_call *c)
{
    return CONTAINER_OF(c, struct snapshot_send, call);
}

struct closing {
    uv_work_t work;
    struct peer_transport *t;
    struct engine_snapshot *snapshot; /* owned */
};

static void closing_run(uv_work_t *work)
{
    engine_snapshot_close(&CONTAINER_OF(work, struct closing, work)->snapshot);
}

static void closing_done(uv_work_t *work, int status)
{
    (void)status;
    struct closing *c = CONTAINER_OF(work, struct closing, work);
    struct peer_transport *t = c->t;
    free(c);
    transport_busy(t, -1);
}

/* A worker ends the read. If a defragmentation has replaced the file meanwhile, that frees all its blocks, which takes long. */
static void release_store(struct snapshot_send *s)
{
    if (s->snapshot != NULL) {
        struct closing *c = xalloc(sizeof(*c));
        *c = (struct closing){.t = s->t, .snapshot = s->snapshot};
        s->snapshot = NULL;
        transport_busy(s->t, 1);
        int rc = uv_queue_work(loop_uv(s->t->cfg.loop), &c->work, closing_run, closing_done);
        ASSERT(rc == 0); /* fails only without a function */
    }
}

static void send_free(struct snapshot_send *s)
{
    release_store(s);
    raft_message_destroy(&s->message);
    bytes_deinit(&s->front);
    bytes_deinit(&s->back);
    bytes_deinit(&s->refusal);
    bytes_deinit(&s->head);
    bytes_deinit(&s->plain);
    (void)ZSTD_freeCCtx(s->packer);
    free(s);
}

/* The link has let go, or is told now: nothing more goes out. */
static void let_go(struct snapshot_send *s)
{
    struct peer *p = s->conn.peer;
    if (p->metrics.sending != NULL) {
        gauge_add(p->metrics.sending, -1);
    }
    report_snapshot_end(p);
    peer_conn_remove(&s->conn);
    net_cancel(&s->call);
    loop_timer_clear(s->t->cfg.loop, &s->sign);
    loop_timer_clear(s->t->cfg.loop, &s->again);
    s->closed = true;
}

static void on_close(struct peer_conn *c)
{
    struct snapshot_send *s = CONTAINER_OF(c, struct snapshot_send, conn);
    log_warn(s->t->cfg.log, "failed to send database snapshot", F_HEX("remote-peer-id", s->conn.peer->id), F_STR("error", "given up"));
    metrics_count(s->conn.peer->metrics.snapshots_failed, 1);
    report_snapshot_error(s->conn.peer, "no progress");
    let_go(s);
    if (!s->away) {
        send_free(s);
    }
}

/* The other side would ignore such a transfer in the end, and refuse the present leader's until then. */
static bool is_of_old_term(const struct snapshot_send *s)
{
    return s->pairs && engine_applied_term(member_engine(s->t->member)) > s->message->term;
}

static void end(struct snapshot_send *s, enum peer_outcome outcome, const char *reason)
{
    struct peer *p = s->conn.peer;
    struct logger *log = s->t->cfg.log;
    uint64_t took_ns = clock_now_ns(s->t->cfg.clock) - s->started_ns;
    char text[PEER_REASON_BYTES];
    (void)snprintf(text, sizeof(text), "%s", reason != NULL ? reason : peer_outcome_text(outcome));
    struct link_event ev = {.kind = LINK_EV_POSTED, .conn = s->conn.id, .outcome = outcome, .reason = text};
    if (outcome == PEER_OK) {
        log_info(log, "sent database snapshot", F_UINT("snapshot-index", s->info.index), F_HEX("remote-peer-id", p->id),
                 F_UINT("bytes", s->info.bytes), F_UINT("sent-bytes", s->sent_bytes), F_NS("took", took_ns));
        metrics_count(p->metrics.snapshots_sent, 1);
        metrics_count(p->metrics.sent_bytes, s->sent_bytes);
        if (p->metrics.snapshot_seconds != NULL) {
            histogram_observe_ns(p->metrics.snapshot_seconds, took_ns);
        }
    } else {
        log_warn(log, "failed to send database snapshot", F_UINT("snapshot-index", s->info.index), F_HEX("remote-peer-id", p->id),
                 F_UINT("bytes", s->info.bytes), F_STR("error", text));
        metrics_count(p->metrics.snapshots_failed, 1);
    }
    report_snapshot_error(p, outcome == PEER_OK || is_of_old_term(s) ? NULL : text);
    let_go(s);
    if (!s->away) {
        send_free(s);
    }
    peer_step(p, &ev);
}

/* --- on a worker ---------------------------------------------------------------------------------------------- */

static enum err read_piece(struct snapshot_send *s, size_t room, struct bytes *out)
{
    bytes_reset(out);
    enum err e = engine_snapshot_read(s->snapshot, bytes_reserve(out, room), room, &out->len, &s->ec);
    if (e != OK) {
        return e;
    }
    bool is_short = out->len < room;
    s->at += out->len;
    s->read_all = s->pairs ? is_short : s->at == s->info.bytes;
    if (!s->pairs && (s->at > s->info.bytes || (is_short && !s->read_all))) {
        return err_set(&s->ec, ERR_CORRUPT, "the database is not as long as was measured");
    }
    return is_short && s->skip > 0 ? err_set(&s->ec, ERR_INVALID, "the member wants to resume behind the end") : OK;
}

static void work_run(uv_work_t *work)
{
    struct snapshot_send *s = work->data;
    s->waited_ns += s->packed_bytes > 0 && s->skip == 0 ? clock_now_ns(s->t->cfg.clock) - s->packed_at_ns : 0;
    if (s->snapshot == NULL) {
        struct engine *e = member_engine(s->t->member);
        enum record_form form = s->extras >= PEER_EXTRAS_STORED_RECORDS ? FORM_UNCHANGED : FORM_PLAIN;
        s->err = s->pairs ? engine_snapshot_open_pairs(e, form, &s->snapshot, &s->info, &s->ec)
                          : engine_snapshot_open(e, &s->snapshot, &s->info, &s->ec);
    }
    for (unsigned i = 0; s->err == OK && s->skip > 0 && i < SNAPSHOT_SKIP_PIECES; i++) {
        s->err = read_piece(s, s->skip < SNAPSHOT_PIECE_BYTES ? s->skip : SNAPSHOT_PIECE_BYTES, &s->plain);
        s->skip -= s->plain.len;
    }
    if (s->err == OK && s->skip == 0) {
        s->err = read_piece(s, SNAPSHOT_PIECE_BYTES, s->packs ? &s->plain : &s->back);
    }
    if (s->err == OK && s->skip == 0 && s->packs) {
        s->pace = packed_next_pace(s->pace, s->packed_bytes, s->waited_ns);
        s->err = packed_encode(&s->packer, bytes_slice(&s->plain), s->pace == PACKED_FAST_LINK, &s->back, &s->ec);
        s->packed_bytes += s->plain.len;
        s->packed_at_ns = clock_now_ns(s->t->cfg.clock);
    }
}

/* --- sending ---------------------------------------------------------------------------------------------------- */

static void copy_ids(struct raft_ids *out, const uint64_t *ids, size_t n)
{
    out->n = n < RAFT_MEMBERS_MAX ? n : RAFT_MEMBERS_MAX;
    memcpy(out->id, ids, out->n * sizeof(ids[0]));
}

static void rewrite_message(struct snapshot_send *s)
{
    const struct engine_conf *c = &s->info.conf;
    if (s->message->snapshot == NULL) {
        s->message->snapshot = xcalloc(1, sizeof(*s->message->snapshot));
    }
    struct raft_snapshot *snap = s->message->snapshot;
    snap->index = s->info.index;
    snap->term = s->info.term;
    snap->conf = (struct raft_conf_state){.auto_leave = c->auto_leave};
    copy_ids(&snap->conf.voters, c->voters, c->n_voters);
    copy_ids(&snap->conf.learners, c->learners, c->n_learners);
    copy_ids(&snap->conf.voters_outgoing, c->voters_outgoing, c->n_voters_outgoing);
    copy_ids(&snap->conf.learners_next, c->learners_next, c->n_learners_next);
}

static bool has_id(const struct raft_ids *ids, uint64_t id)
{
    size_t i = 0;
    while (i < ids->n && ids->id[i] != id) {
        i++;
    }
    return i < ids->n;
}

/* What older etcds want beside the database. The list of members is the present one, which may be newer than the database: who is not in its
 * configuration is left out, and other differences come again with the entries behind it. false: somebody of the configuration has gone since,
 * so a newer database is needed. */
static bool add_old_store(struct snapshot_send *s)
{
    struct engine *e = member_engine(s->t->member);
    struct raft_snapshot *snap = s->message->snapshot;
    struct bytes json = {0};
    char version[16];
    size_t n = 0;
    size_t kept = 0;
    size_t n_removed = 0;
    uint64_t *removed = engine_removed_members(e, &n_removed); /* first, so no id is in both lists */
    struct member_info *members = engine_members(e, &n);
    for (size_t i = 0; i < n; i++) {
        members[i].is_learner = has_id(&snap->conf.learners, members[i].id);
        if (members[i].is_learner || has_id(&snap->conf.voters, members[i].id)) {
            members[kept++] = members[i];
        }
    }
    engine_cluster_version(e, version);
    old_store_encode(members, kept, removed, n_removed, version, snap->index, &json);
    free(removed);
    free(members);
    buf_unref(&snap->data);
    snap->data = buf_copy(bytes_slice(&json));
    bytes_deinit(&json);
    return kept == snap->conf.voters.n + snap->conf.learners.n;
}

static void work_start(struct snapshot_send *s);

/* Inside libcurl. */
static size_t on_pull(struct net_call *c, uint8_t *dst, size_t room)
{
    struct snapshot_send *s = of_call(c);
    if (s->front_at == s->front.len) {
        if (s->away || s->back.len == 0) {
            s->starved = true;
            c->pulled_all = s->packs && !s->away && s->read_all;
            return 0;
        }
        struct bytes empty = s->front;
        bytes_reset(&empty);
        s->front = s->back;
        s->back = empty;
        s->front_at = 0;
    }
    size_t n = s->front.len - s->front_at;
    n = n < room ? n : room;
    memcpy(dst, s->front.data + s->front_at, n);
    s->front_at += n;
    s->sent_bytes += n;
    s->moved = true;
    return n;
}

static bool on_data(struct net_call *c, struct slice piece)
{
    struct snapshot_send *s = of_call(c);
    question_refused(&s->refusal, piece);
    return true;
}

static void on_settled(struct net_call *c)
{
    struct snapshot_send *s = of_call(c);
    struct peer *p = s->conn.peer;
    uint64_t id = s->conn.id;
    if (s->started && !s->away && s->back.len == 0 && !s->read_all) {
        work_start(s);
    }
    if (s->moved) {
        s->moved = false;
        struct link_event ev = {.kind = LINK_EV_PROGRESS, .conn = id};
        peer_step(p, &ev);
    }
}

/* Nothing is left to send on this connection. */
static bool has_sent_all(const struct snapshot_send *s)
{
    return !s->away && s->started && s->read_all && s->back.len == 0 && s->front_at == s->front.len;
}

/* The connection is gone. A packed transfer asks how far it has come. */
static void on_broken(struct snapshot_send *s, enum peer_outcome outcome, const char *reason)
{
    uint64_t now_ms = loop_now_ms(s->t->cfg.loop);
    if (s->packs && s->started && !(s->pairs && has_sent_all(s))) {
        log_warn(s->t->cfg.log, "a database snapshot was interrupted; trying to resume", F_HEX("remote-peer-id", s->conn.peer->id),
                 F_STR("error", reason != NULL ? reason : peer_outcome_text(outcome)));
        report_snapshot_error(s->conn.peer, reason != NULL ? reason : peer_outcome_text(outcome));
    }
    s->broken_ms = s->started ? now_ms : s->broken_ms;
    if (!s->packs || now_ms - s->broken_ms >= (outcome == PEER_REFUSED_CONNECTION ? SNAPSHOT_REFUSED_MS : SNAPSHOT_RESUME_MS)) {
        end(s, outcome, reason);
        return;
    }
    s->started = false;
    s->starved = false;
    s->transfer.asks = true;
    loop_timer_set(s->t->cfg.loop, &s->again, now_ms + SNAPSHOT_ASK_MS);
}

/* false: the answer to the question is a refusal, or says that everything has arrived. */
static bool take_offset(struct snapshot_send *s, unsigned status)
{
    uint64_t offset = 0;
    bool has_offset = peer_id_parse(bytes_slice(&s->refusal), &offset) == OK;
    if (s->pairs && status == PACKED_STATUS_WHOLE) {
        s->whole = true;
        report_snapshot_error(s->conn.peer, NULL);
        release_store(s);
    }
    if (s->pairs && has_offset && offset > s->staged_bytes) {
        s->staged_bytes = offset;
        s->n_signs = 0;
        report_snapshot_error(s->conn.peer, NULL);
    }
    if (status == PACKED_STATUS_LATER || (s->pairs && status == PACKED_STATUS_WHOLE)) {
        s->broken_ms = loop_now_ms(s->t->cfg.loop); /* it is still writing or checking what it has */
        on_broken(s, PEER_FAILED, NULL);
        return true;
    }
    if (status != PACKED_STATUS_OFFSET || !has_offset || offset > s->transfer.bytes || s->whole) {
        return false;
    }
    s->n_futile = offset > s->transfer.offset ? 0 : s->n_futile + 1;
    if (s->n_futile > SNAPSHOT_FUTILE_MAX) {
        return false;
    }
    log_info(s->t->cfg.log, "resuming database snapshot", F_HEX("remote-peer-id", s->conn.peer->id), F_UINT("offset", offset),
             F_UINT("bytes", s->info.bytes));
    s->transfer.asks = false;
    s->transfer.offset = s->staged_bytes = offset;
    s->at = engine_snapshot_seek(s->snapshot, offset);
    s->skip = offset - s->at;
    s->read_all = false;
    bytes_reset(&s->back);
    work_start(s);
    return true;
}

static void on_ended(struct net_call *c, enum peer_outcome outcome, const char *reason)
{
    struct snapshot_send *s = of_call(c);
    if (outcome != PEER_OK) {
        on_broken(s, outcome, reason);
        return;
    }
    if (s->transfer.asks && take_offset(s, c->status)) {
        return;
    }
    const struct peer_answer answer = {.status = c->status, .body = bytes_slice(&s->refusal)};
    outcome = peer_check_post_answer(&answer);
    char text[PEER_REASON_BYTES];
    (void)snprintf(text, sizeof(text), "status %u: %.*s", c->status, (int)s->refusal.len,
                   s->refusal.data == NULL ? "" : (const char *)s->refusal.data);
    text[strcspn(text, "\r\n")] = '\0';
    if (s->whole && c->status == PACKED_STATUS_OFFSET) {
        (void)snprintf(text, sizeof(text), "the member has not installed it");
    }
    end(s, outcome, outcome == PEER_REFUSED ? text : NULL);
}

/* The database from the transfer's offset on, or the question for that offset. */
static void post(struct snapshot_send *s)
{
    static const struct net_ops sends = {.data = on_data, .pull = on_pull, .settled = on_settled, .ended = on_ended};
    static const struct net_ops asks = {.data = on_data, .ended = on_ended};
    struct peer_header headers[PEER_HEADERS_MAX + PACKED_HEADERS_MAX];
    struct transfer_text text;
    if (s->packs && s->conn.peer->extras < s->extras) {
        end(s, PEER_FAILED, "the member was replaced by a server that does not take this form of snapshot");
        return;
    }
    memcpy(headers, s->ask.headers, sizeof(s->ask.headers));
    const struct net_request r = {
        .method = s->ask.method,
        .url = s->url,
        .path = s->ask.path,
        .headers = headers,
        .n_headers = s->ask.n_headers + transfer_headers(&s->transfer, &text, headers + s->ask.n_headers),
        .own_connection = true,
        .pulled_bytes = s->packs ? NET_BYTES_UNKNOWN : s->head.len + s->info.bytes,
        .timeout_ms = s->transfer.asks ? SNAPSHOT_REFUSED_MS : 0,
    };
    bytes_reset(&s->refusal);
    bytes_reset(&s->front);
    bytes_add(&s->front, s->head.data, s->head.len);
    s->front_at = 0;
    s->n_still_signs = 0;
    s->started = !s->transfer.asks;
    net_start(s->t->net, &s->call, s->transfer.asks ? &asks : &sends, &r);
}

/* The answer rewinds the database, so no worker may have it. */
static void on_again(struct loop *l, struct loop_timer *timer)
{
    struct snapshot_send *s = CONTAINER_OF(timer, struct snapshot_send, again);
    if (s->away) {
        loop_timer_set(l, timer, loop_now_ms(l) + SNAPSHOT_ASK_MS);
    } else {
        post(s);
    }
}

static void begin(struct snapshot_send *s)
{
    struct peer *p = s->conn.peer;
    struct peer_encoder encoder;
    rewrite_message(s);
    if (!add_old_store(s)) {
        end(s, PEER_FAILED, "the membership changed meanwhile");
        return;
    }
    peer_encoder_init(&encoder, PEER_STREAM_SNAPSHOT, s->t->identity.member, p->id);
    peer_encode(&encoder, s->message, &s->head);
    peer_ask_post(&s->t->identity, true, &s->ask);
    log_info(s->t->cfg.log, "sending database snapshot", F_UINT("snapshot-index", s->info.index), F_HEX("remote-peer-id", p->id),
             F_UINT("bytes", s->info.bytes));
    const uint64_t parts[] = {s->t->identity.member, s->info.index, s->started_ns, clock_wall_ns(s->t->cfg.clock)};
    s->transfer = (struct transfer){
        .id = s->packs ? hash64(parts, sizeof(parts)) | 1 : 0, .bytes = s->pairs ? UINT64_MAX : s->info.bytes, .pairs = s->pairs};
    post(s);
}

static void work_done(uv_work_t *work, int status)
{
    struct snapshot_send *s = work->data;
    struct peer_transport *t = s->t;
    s->away = false;
    s->info.bytes = s->read_all ? s->at : s->info.bytes; /* that of pairs was an estimate */
    if (!s->closed) {
        report_snapshot(s->conn.peer, s->at, s->info.bytes);
    }
    if (s->closed) {
        send_free(s);
    } else if (status != 0 || s->err != OK) {
        end(s, PEER_FAILED, s->ec.text[0] != '\0' ? s->ec.text : err_text(s->err));
    } else if (!s->started && s->info.conf.n_voters == 0) {
        end(s, PEER_FAILED, "the database has no configuration");
    } else if (s->head.len == 0) {
        begin(s);
    } else if (s->skip > 0) {
        work_start(s);
    } else if (!s->started && !s->transfer.asks) {
        post(s);
    } else if (s->starved) {
        s->starved = false;
        net_resume(&s->call);
    }
    transport_busy(t, -1);
}

static void work_start(struct snapshot_send *s)
{
    s->away = true;
    transport_busy(s->t, 1);
    s->work.data = s;
    int rc = uv_queue_work(loop_uv(s->t->cfg.loop), &s->work, work_run, work_done);
    ASSERT(rc == 0); /* fails only without a function */
}

/* The link gives up what does not move. Walking a large store takes long, and so does the other side's check; both are no silence. */
static void on_sign(struct loop *l, struct loop_timer *timer)
{
    struct snapshot_send *s = CONTAINER_OF(timer, struct snapshot_send, sign);
    if (is_of_old_term(s)) {
        end(s, PEER_FAILED, "the term has changed");
        return;
    }
    bool sent = !s->pairs && has_sent_all(s); /* the receiver of pairs is asked how far it is */
    bool still = s->sent_bytes == s->sent_at_sign;
    s->sent_at_sign = s->sent_bytes;
    s->n_signs = still && !s->whole ? s->n_signs : 0;
    s->n_still_signs = still && s->started && !sent && !s->away ? s->n_still_signs + 1 : 0;
    if (++s->n_signs < SNAPSHOT_SIGNS_MAX) {
        loop_timer_set(l, &s->sign, loop_now_ms(l) + SNAPSHOT_SIGN_MS);
    }
    if (s->transfer.pairs && s->n_signs >= SNAPSHOT_PAIRS_SIGNS_MAX) {
        end(s, PEER_FAILED, "no progress");
        return;
    }
    if (s->packs && s->n_still_signs >= SNAPSHOT_STILL_SIGNS) {
        net_cancel(&s->call);
        on_broken(s, PEER_FAILED, "no progress");
    } else if (!s->started || sent) {
        struct link_event ev = {.kind = LINK_EV_PROGRESS, .conn = s->conn.id};
        peer_step(s->conn.peer, &ev);
    }
}

/* --- the flush before ------------------------------------------------------------------------------------------- */

/* A new member may answer by posts before its first stream is up. Taken for etcd, it would get the most expensive form. */
static void choose_form(struct loop *l, struct loop_timer *timer)
{
    struct snapshot_send *s = CONTAINER_OF(timer, struct snapshot_send, again);
    const struct peer *p = s->conn.peer;
    if (!p->has_extras && clock_now_ns(s->t->cfg.clock) - s->started_ns < SNAPSHOT_LEVEL_MS * UINT64_C(1000000)) {
        loop_timer_set(l, timer, loop_now_ms(l) + SNAPSHOT_ASK_MS);
        return;
    }
    s->extras = MIN(p->extras, PEER_EXTRAS_STORED_RECORDS);
    s->packs = p->extras >= PEER_EXTRAS_SNAPSHOTS;
    s->pairs = p->extras >= PEER_EXTRAS_LARGE_STORES;
    s->again.fire = on_again;
    work_start(s);
}

static void flush_run(struct loop *l, struct loop_item *item)
{
    struct snapshot_send *s = CONTAINER_OF(item, struct snapshot_send, item);
    struct peer_transport *t = s->t;
    s->away = false;
    if (s->closed) {
        send_free(s);
    } else if (s->op.err != OK) {
        end(s, PEER_FAILED, err_text(s->op.err));
    } else {
        choose_form(l, &s->again);
    }
    transport_busy(t, -1);
}

/* On the member loop. */
static void on_flushed(struct member_op *op)
{
    struct snapshot_send *s = CONTAINER_OF(op, struct snapshot_send, op);
    loop_post(s->t->cfg.loop, &s->item);
}

void send_snapshot_start(struct peer *p, const struct link_action *a)
{
    struct snapshot_send *s = xcalloc(1, sizeof(*s));
    s->t = p->t;
    s->conn.id = a->conn;
    s->conn.close = on_close;
    s->message = a->message;
    s->started_ns = clock_now_ns(p->t->cfg.clock);
    (void)snprintf(s->url, sizeof(s->url), "%s", p->urls[a->url]);
    peer_conn_add(p, &s->conn);
    if (p->metrics.sending != NULL) {
        gauge_add(p->metrics.sending, 1);
    }
    report_snapshot(p, 0, 0);
    s->item.run = flush_run;
    s->sign.fire = on_sign;
    s->again.fire = choose_form;
    loop_timer_set(p->t->cfg.loop, &s->sign, loop_now_ms(p->t->cfg.loop) + SNAPSHOT_SIGN_MS);
    s->op = (struct member_op){.kind = MEMBER_FLUSH, .done = on_flushed};
    s->away = true;
    transport_busy(s->t, 1);
    enum err e = member_submit(s->t->member, &s->op);
    if (e != OK) {
        s->op.err = e;
        loop_post(s->t->cfg.loop, &s->item);
    }
}

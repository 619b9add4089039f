/* kv.c - the KV service.
 *
 * Reads are answered on the loop: the engine says how long the reply will be, small ones are assembled at once, large ones are a source that
 * the socket pulls from, so that no huge range ever stands in memory whole. A worker reads what is cold or long. Writes are checked, wrapped and proposed; the request's own
 * bytes go into the log entry as they came, with the exceptions of reencode.h.
 */
#include "api/etcd/caller.h"

#include <stdlib.h>
#include <sys/param.h>

#include "api/etcd/audit.h"
#include "api/etcd/cold.h"
#include "api/etcd/large_reply.h"
#include "api/etcd/reencode.h"
#include "api/etcd/txn_plan.h"
#include "base/assert.h"
#include "base/mem.h"
#include "engine/cold.h"
#include "engine/paced.h"
#include "engine/range_filters.h"
#include "engine/unpack.h"

enum { FIELD_PUT = 4, FIELD_DELETE_RANGE = 5 };                                      /* of InternalRaftRequest */
enum { RESULT = 2 };                                                                 /* of DeleteRangeResponse and TxnResponse */
enum { RANGE_MORE = 3, RANGE_COUNT = 4 };                                            /* of RangeResponse */

/* Remember the request for the word about a slow call. */
static struct call_note *note_of(struct grpc_call *c)
{
    return *grpc_call_state(c);
}

static void note(struct grpc_call *c, const ProtobufCMessage *request)
{
    struct call_note *n = arena_alloc(grpc_call_arena(c), sizeof(*n));
    if (n != NULL) {
        *n = (struct call_note){.request = request};
        *grpc_call_state(c) = n;
    }
}

/* --- Range ------------------------------------------------------------------------------------------------ */

#define RANGE_TAIL_MAX 16u
#define READS_TURN_MS 8u /* once a turn has lasted so long, workers take its reads of several keys */

static size_t range_tail(const struct range_info *info, uint8_t out[RANGE_TAIL_MAX])
{
    uint8_t *p = out;
    if (info->more) {
        p = wire_put_tag(p, RANGE_MORE, WIRE_VARINT);
        p = wire_put_varint(p, 1);
    }
    if (info->count != 0) {
        p = wire_put_tag(p, RANGE_COUNT, WIRE_VARINT);
        p = wire_put_varint(p, (uint64_t)info->count);
    }
    return (size_t)(p - out);
}

static bool turn_is_long(const struct grpc_call *c)
{
    return loop_turn_ms(grpc_call_loop(c)) >= READS_TURN_MS;
}

/* A range being opened on the caller's behalf. */
struct range_opening {
    struct grpc_call *call;
    struct engine *engine;
    const Etcdserverpb__RangeRequest *request;
    /* Takes `read`, unless `err` has ended the call. What is read later is of the revision that was opened for `who`. */
    void (*serve)(struct range_opening *o, const struct auth_who *who);
    bool streams;
    bool worked; /* a worker has opened it, with `err` */
    struct range_read *read;
    struct range_info info;
    struct slice small; /* all kvs of a small reply: ready in `read`, or in `pulled` */
    struct bytes pulled;
    uint64_t now_ms, began_ns, opened_ns;
    enum err err;
};

static void range_undo(void *arg)
{
    struct range_opening *o = arg;
    engine_range_close(&o->read);
    bytes_deinit(&o->pulled);
}

/* Without an effort, it runs on the loop and may give up. */
static enum err range_collect(struct range_opening *o, struct effort *effort, struct err_ctx *ec)
{
    enum err e = effort != NULL ? engine_range_open_paced(o->engine, o->request, o->now_ms, effort, &o->read, &o->info, ec)
                                : engine_range_try(o->engine, o->request, o->now_ms, &o->read, &o->info, ec);
    if (e != OK || o->streams || o->info.kvs_bytes > GRPC_COPY_MAX) {
        return e;
    }
    o->small = engine_range_ready(o->read);
    if (o->small.len < o->info.kvs_bytes) {
        uint8_t *dst = bytes_reserve(&o->pulled, (size_t)o->info.kvs_bytes);
        o->small = slice_of(dst, engine_range_pull(o->read, dst, (size_t)o->info.kvs_bytes, &e));
    }
    if (e != OK) {
        range_undo(o);
    }
    return e;
}

static enum err range_open(struct grpc_call *c, void *arg)
{
    struct range_opening *o = arg;
    struct err_ctx ec;
    ec.text[0] = '\0'; /* clearing all of it would be slow */
    struct etcd_server *s = server_of(c);
    if (!o->worked && o->request->range_end.len > 0 && turn_is_long(c)) {
        return ERR_BUSY;
    }
    enum err e = o->worked ? o->err : range_collect(o, NULL, &ec);
    o->worked = false;
    if (e == ERR_BUSY) {
        return e;
    }
    o->opened_ns = clock_now_ns(clock_real());
    histogram_observe_ns(s->range_seconds[e == OK ? 1 : 0], o->opened_ns - o->began_ns);
    if (e != OK && ec.text[0] != '\0') {
        log_debug(s->cfg.log, "failed to read a range", F_STR("error", ec.text));
    }
    return e;
}

/* What a worker needs to sort a range. The size of its values is not known before they are read. */
static size_t sort_bytes(struct engine *engine, const Etcdserverpb__RangeRequest *r)
{
    size_t bytes = engine_range_sort_bytes(engine, r);
    return bytes + (bytes > 0 && r->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE ? UNSIZED_REPLY_BYTES : 0);
}

static enum err range_work(void *arg, struct effort *effort)
{
    struct range_opening *o = arg;
    struct err_ctx ec;
    enum err e = range_collect(o, effort, &ec);
    if (e == OK) {
        engine_range_stop_waiting(o->read);
    }
    return e == ERR_BUSY ? ERR_TOO_MANY_REQUESTS : e;
}

static void range_open_for_caller(struct range_opening *o);

/* The caller's permission is checked again. */
static void range_worked(void *arg, enum err e)
{
    struct range_opening *o = arg;
    o->worked = true;
    o->err = e;
    if (grpc_call_ended(o->call)) {
        range_undo(o);
    } else {
        range_open_for_caller(o);
    }
    free(o);
}

static void range_open_for_caller(struct range_opening *o)
{
    const struct demand_request demands = {.kind = DEMAND_OF_RANGE, .of.range = o->request};
    const struct caller_read r = {.demands = &demands, .read = range_open, .undo = range_undo, .arg = o};
    struct auth_who who;
    o->err = caller_read(o->call, &r, &who);
    if (o->err == ERR_BUSY) {
        struct range_opening *kept = xalloc(sizeof(*kept));
        *kept = *o;
        cold_read(o->call, COLD_READ_BYTES + sort_bytes(o->engine, o->request), range_work, range_worked, kept);
        return;
    }
    if (o->err != OK) {
        range_undo(o);
        status_finish(o->call, o->err);
    }
    o->serve(o, &who);
}

static struct range_opening range_opening_of(struct grpc_call *c, const Etcdserverpb__RangeRequest *request, uint64_t now_ns)
{
    return (struct range_opening){.call = c,
                                  .engine = server_of(c)->engine,
                                  .request = request,
                                  .now_ms = loop_now_ms(grpc_call_loop(c)),
                                  .began_ns = now_ns,
                                  .opened_ns = now_ns};
}

static void range_reply(struct range_opening *o, const struct auth_who *who)
{
    (void)who;
    struct grpc_call *c = o->call;
    struct etcd_server *server = server_of(c);
    slow_read(c, &o->request->base, o->opened_ns, o->info.n_kvs, o->info.kvs_bytes, o->err);
    uint64_t took_ms = loop_now_ms(grpc_call_loop(c)) - grpc_call_began_ms(c);
    histogram_observe(server->range_request_seconds[o->err == OK ? 1 : 0], (double)took_ms / 1e3);
    if (o->err != OK) {
        return;
    }
    if (note_of(c) != NULL) {
        note_of(c)->response_count = o->info.count;
    }
    uint8_t head[REPLY_HEADER_MAX];
    uint8_t tail[RANGE_TAIL_MAX];
    if (o->info.kvs_bytes > GRPC_COPY_MAX) {
        struct large_reply *large = large_reply_of_range(&o->read, o->info.kvs_bytes, slice_of(tail, range_tail(&o->info, tail)));
        reply_send_large(c, o->info.header_revision, &large, false);
        return;
    }
    struct slice pieces[] = {{head, reply_header(server, o->info.header_revision, head)}, o->small, {tail, range_tail(&o->info, tail)}};
    grpc_reply(c, pieces, ARRAY_LEN(pieces));
    range_undo(o);
}

static void range_serve(struct grpc_call *c, void *message, uint64_t now_ns)
{
    struct range_opening o = range_opening_of(c, message, now_ns);
    o.serve = range_reply;
    range_open_for_caller(&o);
}

static void range_serve_later(struct grpc_call *c, void *message)
{
    range_serve(c, message, clock_now_ns(clock_real()));
}

static void on_range(struct grpc_call *c, struct slice bytes)
{
    Etcdserverpb__RangeRequest *r = request_decode(c, &etcdserverpb__range_request__descriptor, bytes);
    if (r == NULL || !learner_admits(c, r->serializable)) {
        return;
    }
    note(c, &r->base);
    enum err e = engine_check_range(r);
    if (e != OK) {
        status_finish(c, e);
    } else if (r->serializable || member_read_is_current(server_of(c)->member)) {
        uint64_t began_ns = grpc_call_began_ns(c); /* recent enough to save a look at the clock */
        range_serve(c, r, began_ns != 0 ? began_ns : clock_now_ns(clock_real()));
    } else {
        request_read_barrier(c, r, range_serve_later);
    }
}

/* --- RangeStream --------------------------------------------------------------------------------------------- */

struct range_stream {
    struct grpc_call *call;  /* NULL: it ended while a worker had `read` */
    bool filling;            /* a worker has `read` */
    struct range_read *read; /* owned */
    struct range_info info;
    size_t kvs_per_chunk;
    struct bytes chunk; /* the next message, held back until it is known whether it is the last */
    bool any;
    /* A large message is not copied to the call's queue. The call pulls it from `front` and `other`, and releases `source` before it ends.
     * Between two such messages, `other` takes the chunk after `chunk`. */
    struct grpc_source source;
    bool is_pulled;
    uint8_t front[1 + WIRE_VARINT_MAX + REPLY_HEADER_MAX];
    size_t front_len, n_pulled;
    struct bytes other;
    uint64_t auth_revision; /* that the stream was permitted at; 0: authentication was off */
};

static size_t stream_pull(struct grpc_source *source, uint8_t *dst, size_t room)
{
    struct range_stream *s = CONTAINER_OF(source, struct range_stream, source);
    bool in_front = s->n_pulled < s->front_len;
    size_t n = in_front ? MIN(room, s->front_len - s->n_pulled) : room;
    memcpy(dst, in_front ? s->front + s->n_pulled : s->other.data + (s->n_pulled - s->front_len), n);
    s->n_pulled += n;
    return n;
}

static void stream_release(struct grpc_source *source)
{
    CONTAINER_OF(source, struct range_stream, source)->is_pulled = false;
}

/* One RangeStreamResponse with the pairs in `other`: field 1 is a RangeResponse. Only the last one has header, more and count. */
static void stream_send(struct grpc_call *c, struct range_stream *s, bool last)
{
    uint8_t head[REPLY_HEADER_MAX];
    uint8_t tail[RANGE_TAIL_MAX];
    size_t head_len = last ? reply_header(server_of(c), s->info.header_revision, head) : 0;
    bytes_add(&s->other, tail, last ? range_tail(&s->info, tail) : 0);
    uint8_t *p = wire_put_varint(wire_put_tag(s->front, 1, WIRE_LEN), head_len + s->other.len);
    memcpy(p, head, head_len);
    s->front_len = (size_t)(p - s->front) + head_len;
    if (s->other.len <= GRPC_COPY_MAX) {
        const struct slice pieces[] = {{s->front, s->front_len}, bytes_slice(&s->other)};
        grpc_send(c, pieces, ARRAY_LEN(pieces));
        return;
    }
    s->source = (struct grpc_source){.pull = stream_pull, .release = stream_release};
    s->is_pulled = true;
    s->n_pulled = 0;
    grpc_send_source(c, s->front_len + s->other.len, &s->source);
}

static void stream_free(struct range_stream *s)
{
    ASSERT(!s->is_pulled);
    engine_range_close(&s->read);
    bytes_deinit(&s->chunk);
    bytes_deinit(&s->other);
    free(s);
}

static enum err stream_fill(void *arg)
{
    return engine_range_fill(((struct range_stream *)arg)->read);
}

static void stream_go_on(struct grpc_call *c);

static void stream_filled(void *arg, enum err e)
{
    struct range_stream *s = arg;
    s->filling = false;
    if (s->call == NULL) {
        stream_free(s);
    } else if (e != OK) {
        status_finish(s->call, e);
    } else {
        stream_go_on(s->call);
    }
}

/* The first chunks may each be one large value. After them, a stream holds only what its client lets it send. */
#define STREAM_START_BYTES (4u << 20)

static void stream_charge(struct grpc_call *c, const struct range_stream *s)
{
    grpc_call_set_held_bytes(c, s->chunk.cap + s->other.cap + engine_range_held_bytes(s->read));
}

static void stream_go_on(struct grpc_call *c)
{
    struct range_stream *s = *grpc_call_state(c);
    for (;;) {
        size_t queue_max = MIN(STREAM_QUEUE_BYTES, grpc_call_queue_bytes_max(c));
        stream_charge(c, s);
        if (s->is_pulled || grpc_call_queued_bytes(c) > queue_max) {
            (void)grpc_call_reserve(c, 0);
            grpc_call_on_drain(c, s->is_pulled ? 0 : queue_max / 2, stream_go_on);
            break;
        }
        size_t n = 0;
        bytes_reset(&s->other);
        enum err e = engine_range_chunk(s->read, s->kvs_per_chunk, STREAM_CHUNK_BYTES, &s->other, &n);
        if (e == ERR_BUSY && n == 0) {
            s->filling = true;
            cold_work(c, stream_fill, stream_filled, s);
            break;
        }
        if (e != OK && e != ERR_BUSY) {
            status_finish(c, e);
            break;
        }
        e = auth_check_current(engine_auth(server_of(c)->engine), &(struct auth_identity){.user = "", .revision = s->auth_revision});
        if (e != OK) {
            status_finish(c, e);
            break;
        }
        struct bytes next = s->other;
        s->other = s->chunk;
        s->chunk = next;
        if (n == 0) {
            stream_send(c, s, true);
            stream_charge(c, s);
            grpc_finish(c, GRPC_OK, NULL);
            break;
        }
        if (s->any) {
            stream_send(c, s, false);
        }
        s->any = true;
        s->kvs_per_chunk = s->kvs_per_chunk < (1u << 20) ? 2 * s->kvs_per_chunk : s->kvs_per_chunk;
    }
}

static void stream_ended(struct grpc_call *c)
{
    struct range_stream *s = *grpc_call_state(c);
    if (s != NULL) {
        *grpc_call_state(c) = NULL;
        s->call = NULL;
        if (!s->filling) {
            stream_free(s);
        }
    }
}

static void stream_start(struct grpc_call *c, void *message)
{
    (void)message;
    stream_go_on(c);
}

static void stream_begin(struct range_opening *o, const struct auth_who *who)
{
    if (o->err != OK) {
        return;
    }
    struct range_stream *s = xcalloc(1, sizeof(*s));
    s->call = o->call;
    s->read = o->read;
    s->info = o->info;
    s->auth_revision = who->revision;
    s->kvs_per_chunk = 10; /* as etcd begins */
    *grpc_call_state(o->call) = s;
    with_room(o->call, (size_t)MIN(3 * s->info.kvs_bytes, STREAM_START_BYTES), stream_start, NULL);
}

static void stream_serve(struct grpc_call *c, void *message)
{
    struct range_opening o = range_opening_of(c, message, clock_now_ns(clock_real()));
    o.serve = stream_begin;
    o.streams = true;
    range_open_for_caller(&o);
}

static void on_range_stream(struct grpc_call *c, struct slice bytes)
{
    Etcdserverpb__RangeRequest *r = request_decode(c, &etcdserverpb__range_request__descriptor, bytes);
    if (r == NULL) {
        return;
    }
    enum err e = engine_check_range(r);
    bool by_key = r->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE ||
                  (r->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND && r->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY);
    if (e != OK) {
        status_finish(c, e);
    } else if (!by_key) {
        grpc_finish(c, GRPC_UNIMPLEMENTED, "RangeStream does not support custom sort orders");
    } else if (range_has_filters(r)) {
        grpc_finish(c, GRPC_UNIMPLEMENTED, "RangeStream does not support revision filters");
    } else if (r->serializable) {
        stream_serve(c, r);
    } else {
        request_read_barrier(c, r, stream_serve);
    }
}

/* --- writes ---------------------------------------------------------------------------------------------------- */

static void propose(struct grpc_call *c, uint32_t field, struct slice bytes, enum growth growth, void (*finish)(struct request *r))
{
    struct request *r = request_create(c, MEMBER_PROPOSE, finish);
    if (r != NULL) {
        r->op.growth = growth;
        r->op.streams_reply = true;
        if (note_of(c) != NULL) {
            note_of(c)->proposal = r;
        }
        request_propose(r, field, bytes);
    }
}

/* A write's message is needed only to check it, so it is not kept. `usual` is the result of request_decode_usual. */
static void serve_write(struct grpc_call *c, const ProtobufCMessageDescriptor *d, const ProtobufCMessage *usual, struct slice bytes,
                        void (*serve)(struct grpc_call *c, const void *message, struct slice bytes))
{
    const ProtobufCMessage *message = usual != NULL ? usual : request_decode_briefly(c, d, bytes);
    if (message == NULL) {
        return;
    }
    note(c, message);
    struct buf *mended = usual != NULL ? NULL : reencode_if_ambiguous(message, bytes);
    serve(c, message, mended != NULL ? buf_slice(mended) : bytes);
    buf_unref(&mended);
    struct call_note *n = note_of(c);
    if (n != NULL && n->request == message) {
        bool has_entry = n->proposal != NULL && n->proposal->entry.len > 0;
        n->request = has_entry || grpc_call_ended(c) ? NULL : request_decode(c, d, bytes); /* its refusal comes later */
    }
}

/* Of a DeleteRangeResponse how many were deleted, of a TxnResponse whether its compares held. */
static void note_result(struct grpc_call *c, struct slice body)
{
    struct call_note *n = note_of(c);
    struct wire_field f;
    if (n == NULL) {
        return;
    }
    n->answered = true;
    if (wire_next(&body, &f) == OK && f.number == RESULT && f.type == WIRE_VARINT) {
        n->response_count = (int64_t)f.value;
        n->succeeded = f.value != 0;
    }
}

static void finish_counted(struct request *r)
{
    const struct apply_result *result = &r->op.result;
    if (r->op.err == OK) {
        note_result(r->call, result->large != NULL ? large_reply_start(result->large) : buf_slice(result->body));
    }
    request_finish_proposal(r);
}

static void put(struct grpc_call *c, const void *message, struct slice bytes)
{
    const Etcdserverpb__PutRequest *r = message;
    if (!engine_quota_fits(server_of(c)->engine, engine_put_cost(r))) {
        reply_raise_nospace(c);
        return;
    }
    enum err e = engine_check_put(r);
    if (e != OK) {
        status_finish(c, e);
        return;
    }
    propose(c, FIELD_PUT, bytes, GROWTH_NONE, request_finish_proposal);
}

static void on_put(struct grpc_call *c, struct slice bytes)
{
    const ProtobufCMessageDescriptor *d = &etcdserverpb__put_request__descriptor;
    serve_write(c, d, request_decode_usual(c, d, bytes), bytes, put);
}

static void delete_range(struct grpc_call *c, const void *message, struct slice bytes)
{
    const Etcdserverpb__DeleteRangeRequest *r = message;
    enum err e = engine_check_delete(r);
    if (e != OK) {
        status_finish(c, e);
    } else if (r->range_end.len == 0 || audit_request(c, AUDIT_DELETION, &r->base)) {
        propose(c, FIELD_DELETE_RANGE, bytes, r->range_end.len > 0 ? GROWTH_TOMBSTONES : GROWTH_NONE, finish_counted);
    }
}

static void on_delete_range(struct grpc_call *c, struct slice bytes)
{
    const ProtobufCMessageDescriptor *d = &etcdserverpb__delete_range_request__descriptor;
    serve_write(c, d, request_decode_usual(c, d, bytes), bytes, delete_range);
}

struct txn_reading {
    struct grpc_call *call;
    struct engine *engine;
    const Etcdserverpb__TxnRequest *request;
    uint64_t now_ms;
    struct bytes *reply; /* the loop's scratch, or `own` */
    struct bytes own;
    struct large_reply *large; /* owned; in place of `reply` */
    int64_t revision;
    bool worked; /* a worker has read it, with `err` */
    enum err err;
};

static enum err txn_read(struct grpc_call *c, void *arg)
{
    struct txn_reading *t = arg;
    struct err_ctx ec = {{0}};
    if (t->worked) {
        t->worked = false;
        return t->err;
    }
    bytes_reset(t->reply);
    return turn_is_long(c) ? ERR_BUSY : engine_txn_stream(t->engine, t->request, t->now_ms, true, t->reply, &t->large, &t->revision, &ec);
}

static void txn_undo(void *arg)
{
    large_reply_close(&((struct txn_reading *)arg)->large);
}

/* What a worker needs for a txn. Nested ones may be too many to look at, so only the engine's own bound holds for their sorting. */
static size_t txn_work_bytes(const struct txn_reading *t)
{
    const Etcdserverpb__TxnRequest *r = t->request;
    size_t bytes = COSTLY_READ_BYTES;
    for (size_t i = 0; i < r->n_success + r->n_failure; i++) {
        const Etcdserverpb__RequestOp *op = i < r->n_success ? r->success[i] : r->failure[i - r->n_success];
        bytes += op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE ? sort_bytes(t->engine, op->request_range) : 0;
    }
    return bytes;
}

static enum err txn_work(void *arg, struct effort *effort)
{
    struct txn_reading *t = arg;
    struct err_ctx ec = {{0}};
    enum err e = engine_txn_stream_paced(t->engine, t->request, t->now_ms, effort, t->reply, &t->large, &t->revision, &ec);
    return e == ERR_BUSY ? ERR_TOO_MANY_REQUESTS : e;
}

static void txn_read_for_caller(struct txn_reading *t);

static void txn_worked(void *arg, enum err e)
{
    struct txn_reading *t = arg;
    t->worked = true;
    t->err = e;
    if (!grpc_call_ended(t->call)) {
        txn_read_for_caller(t);
    }
    txn_undo(t);
    bytes_deinit(&t->own);
    free(t);
}

static void txn_read_for_caller(struct txn_reading *t)
{
    struct grpc_call *c = t->call;
    const struct demand_request demands = {.kind = DEMAND_OF_TXN, .of.txn = t->request};
    const struct caller_read r = {.demands = &demands, .read = txn_read, .undo = txn_undo, .arg = t};
    struct auth_who who;
    enum err e = caller_read(c, &r, &who);
    if (e == ERR_BUSY) {
        struct txn_reading *kept = xalloc(sizeof(*kept));
        *kept = (struct txn_reading){.call = c, .engine = t->engine, .request = t->request, .now_ms = t->now_ms, .reply = &kept->own};
        cold_read(c, txn_work_bytes(t), txn_work, txn_worked, kept);
        return;
    }
    slow_read(c, &t->request->base, clock_now_ns(clock_real()), -1, t->large != NULL ? large_reply_bytes(t->large) : t->reply->len, e);
    if (e != OK) {
        txn_undo(t);
        status_finish(c, e);
    } else if (t->large != NULL) {
        note_result(c, large_reply_start(t->large));
        reply_send_large(c, t->revision, &t->large, false);
    } else {
        note_result(c, bytes_slice(t->reply));
        reply_send(c, t->revision, bytes_slice(t->reply));
    }
}

static void txn_serve(struct grpc_call *c, void *message)
{
    struct etcd_server *s = server_of(c);
    struct bytes *b = &loop_of(s, grpc_call_loop(c))->scratch;
    struct txn_reading t = {.call = c, .engine = s->engine, .request = message, .now_ms = loop_now_ms(grpc_call_loop(c)), .reply = b};
    txn_read_for_caller(&t);
    if (b->cap > (4u << 20)) {
        bytes_deinit(b); /* one huge reply, or one that grew too large, does not keep its memory */
    }
}

/* Reading may have to wait, so the message must last. */
static void read_in_txn(struct grpc_call *c, const struct txn_plan *plan, struct slice bytes)
{
    Etcdserverpb__TxnRequest *r = plan->kept != NULL ? plan->kept : request_decode(c, &etcdserverpb__txn_request__descriptor, bytes);
    if (r == NULL) {
        return;
    }
    note(c, &r->base);
    if (plan->is_serializable) {
        txn_serve(c, r);
    } else {
        request_read_barrier(c, r, txn_serve);
    }
}

static void txn_follow(struct grpc_call *c, const struct txn_plan *plan, struct slice bytes)
{
    if (!engine_quota_fits(server_of(c)->engine, plan->cost)) {
        reply_raise_nospace(c);
    } else if (plan->err != OK) {
        status_finish(c, plan->err);
    } else if (plan->is_read_only) {
        read_in_txn(c, plan, bytes);
    } else if (plan->growth == GROWTH_NONE || audit_txn(c, bytes)) {
        propose(c, STORE_ENTRY_TXN, bytes, plan->growth, finish_counted);
    }
}

static void txn(struct grpc_call *c, const void *message, struct slice bytes)
{
    const struct txn_plan plan = txn_plan_of(message, server_of(c)->cfg.max_txn_ops);
    txn_follow(c, &plan, bytes);
}

static void on_txn(struct grpc_call *c, struct slice bytes)
{
    const ProtobufCMessageDescriptor *d = &etcdserverpb__txn_request__descriptor;
    const ProtobufCMessage *usual = request_decode_usual(c, d, bytes);
    if (usual != NULL || bytes.len <= UNPACK_QUICK_BYTES) {
        serve_write(c, d, usual, bytes, txn);
    } else {
        note(c, NULL);
        txn_plan_on_worker(c, bytes, txn_follow);
    }
}

/* --- Compact ------------------------------------------------------------------------------------------------------ */

/* The header of a compaction carries the live revision at the time of the reply. */
static void finish_compaction(struct request *r)
{
    struct etcd_server *s = server_of(r->call);
    buf_unref(&r->op.result.body);
    if (r->op.err != OK) {
        status_finish(r->call, r->op.err);
        return;
    }
    reply_send(r->call, engine_revision(s->engine), (struct slice){NULL, 0});
}

static void on_compact(struct grpc_call *c, struct slice bytes)
{
    const ProtobufCMessage *message =
        request_decode_briefly(c, &etcdserverpb__compaction_request__descriptor, bytes);
    if (message != NULL && audit_request(c, AUDIT_COMPACTION, message)) {
        struct buf *mended = reencode_if_ambiguous(message, bytes);
        propose(c, STORE_ENTRY_COMPACTION, mended != NULL ? buf_slice(mended) : bytes, GROWTH_NONE,
                finish_compaction);
        buf_unref(&mended);
    }
}

const struct grpc_method kv_methods[] = {
    {.path = "/etcdserverpb.KV/Range", .kind = GRPC_UNARY, .message = on_range},
    {.path = "/etcdserverpb.KV/RangeStream", .kind = GRPC_SERVER_STREAM, .message = on_range_stream, .ended = stream_ended},
    {.path = "/etcdserverpb.KV/Put", .kind = GRPC_UNARY, .message = on_put},
    {.path = "/etcdserverpb.KV/DeleteRange", .kind = GRPC_UNARY, .message = on_delete_range},
    {.path = "/etcdserverpb.KV/Txn", .kind = GRPC_UNARY, .message = on_txn},
    {.path = "/etcdserverpb.KV/Compact", .kind = GRPC_UNARY, .message = on_compact},
    {.path = NULL},
};

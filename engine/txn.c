/* txn.c - executing transactions (etcd-v3-api.md 3.6.3).
 *
 * First every compare of the chosen path, nested txns included, against the state before; then
 * every check of the chosen path; only then the operations in order. Replies are written on the
 * way, so that a failure to build one cannot change what the transaction does: the operations go on
 * without it.
 */
#include "engine/txn.h"

#include "base/rare.h"
#include "base/scratch.h"
#include "base/wire.h"
#include "engine/cold_find.h"
#include "engine/paced.h"
#include "engine/range_internal.h"

/* Field numbers of the replies. */
enum {
    HEADER = 1,
    HEADER_REVISION = 3,
    RANGE_MORE = 3,
    RANGE_COUNT = 4,
    PUT_PREV_KV = 2,
    DELETE_DELETED = 2,
    DELETE_PREV_KVS = 3,
    TXN_SUCCEEDED = 2,
    TXN_RESPONSES = 3,
    OP_RANGE = 1,
    OP_PUT = 2,
    OP_DELETE = 3,
    OP_TXN = 4,
};

struct run {
    struct view view;
    struct mvcc_txn *w; /* NULL: a reader's */
    struct bytes path;  /* owned; one byte for each txn in order of execution: its compares hold */
    size_t path_at;
    struct reply *reply;
    bool finds_cold;    /* the checks list the cold records that the reply needs */
};

struct branch {
    Etcdserverpb__RequestOp *const *ops;
    size_t n;
};

static struct branch branch_of(const Etcdserverpb__TxnRequest *t, bool succeeded)
{
    return succeeded ? (struct branch){t->success, t->n_success}
                     : (struct branch){t->failure, t->n_failure};
}

/* --- before the first change
 * ------------------------------------------------------------------------ */

static enum err decide(struct run *run, const Etcdserverpb__TxnRequest *t, struct err_ctx *ec)
{
    bool holds;
    enum err err = compare_all(&run->view, t->compare, t->n_compare, &holds, ec);
    uint8_t step = holds;
    bytes_add(&run->path, &step, 1);
    struct branch b = branch_of(t, holds);
    for (size_t i = 0; err == OK && i < b.n; i++) {
        if (b.ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN) {
            err = decide(run, b.ops[i]->request_txn, ec);
        }
    }
    return err;
}

static enum err check_revision(const struct view *v, const Etcdserverpb__RangeRequest *r)
{
    if (r->revision == 0) {
        return OK;
    }
    /* A negative revision means live to a plain Range, but here it is compared as it stands, as in
     * etcd. */
    return r->revision > v->revision    ? ERR_FUTURE_REV
           : r->revision < v->compacted ? ERR_COMPACTED
                                        : OK;
}

/* A streamed reply reads only its small ranges at once. */
static uint64_t read_at_once(const struct reply *reply)
{
    return reply->may_stream ? RANGE_WHOLE_BYTES : ENGINE_REPLY_BYTES_MAX;
}

static void find_cold(const struct run *run, const Etcdserverpb__RequestOp *op)
{
    struct engine *e = run->view.e;
    uint64_t bytes_max = read_at_once(run->reply);
    int kind = (int)op->request_case;
    if (kind == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT && op->request_put->prev_kv) {
        cold_find_keys(e, op->request_put->key, (ProtobufCBinaryData){0}, bytes_max);
    } else if (kind == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE &&
               op->request_delete_range->prev_kv) {
        cold_find_keys(e, op->request_delete_range->key, op->request_delete_range->range_end,
                       bytes_max);
    } else if (kind == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE &&
               check_revision(&run->view, op->request_range) == OK) {
        cold_find_range(e, op->request_range, bytes_max);
    }
}

/* *answer: ERR_EMPTY_KEY, ERR_LEASE_NOT_FOUND, ERR_KEY_NOT_FOUND. */
static enum err put_check(struct engine *e, const Etcdserverpb__PutRequest *p, enum err *answer,
                          struct err_ctx *ec)
{
    if (p->key.len == 0) {
        *answer = ERR_EMPTY_KEY;
        return OK;
    }
    if (p->lease != 0 && !lease_exists(e->leases, p->lease)) {
        *answer = ERR_LEASE_NOT_FOUND;
        return OK;
    }
    if (!p->ignore_value && !p->ignore_lease) {
        return OK;
    }
    struct key_version v;
    if (!index_get(e->index, slice_pb(p->key), INDEX_LATEST, &v)) {
        *answer = ERR_KEY_NOT_FOUND;
        return OK;
    }
    if (!p->ignore_value) {
        return OK;
    }
    if (e->cold != NULL) {
        cold_find_keys(e, p->key, (ProtobufCBinaryData){0}, UINT64_MAX);
    }
    if (cold_found(e)) {
        RARE("a put waits for the cold value that it keeps");
        return OK; /* the entry is put off, and checked again */
    }
    /* The old value becomes part of the new state, so that it can be read must be known before
     * anything is written. */
    struct buf *old = NULL;
    enum err err = store_read_one(e, v.mod, &old, ec);
    buf_unref(&old);
    (void)effort_spend(e->effort, v.kv_bytes / EFFORT_BYTES_PER_UNIT);
    return store_expect(e, err, ec);
}

static enum err check(struct run *run, const Etcdserverpb__TxnRequest *t, enum err *answer,
                      struct err_ctx *ec)
{
    struct branch b = branch_of(t, run->path.data[run->path_at++] != 0);
    enum err err = OK;
    for (size_t i = 0; err == OK && *answer == OK && i < b.n; i++) {
        if (!effort_spend(run->view.effort, EFFORT_LOOKUP)) {
            return ERR_BUSY;
        }
        if (run->finds_cold) {
            find_cold(run, b.ops[i]);
        }
        switch ((int)b.ops[i]->request_case) {
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
            *answer = check_revision(&run->view, b.ops[i]->request_range);
            break;
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
            err = put_check(run->view.e, b.ops[i]->request_put, answer, ec);
            break;
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
            err = check(run, b.ops[i]->request_txn, answer, ec);
            break;
        default: /* deletions need no check; an empty op does nothing */
            break;
        }
    }
    return err;
}

/* The put has passed its check. */
static void put_execute(struct mvcc_txn *w, const Etcdserverpb__PutRequest *p)
{
    struct engine *e = w->e;
    struct slice key = slice_pb(p->key);
    struct slice value = slice_pb(p->value);
    int64_t lease = p->ignore_lease ? lease_of_key(e->leases, key) : p->lease;
    struct buf *old = NULL;
    struct key_version v;
    if (p->ignore_value && index_get(e->index, key, INDEX_LATEST, &v)) {
        struct kv_view kv;
        /* It was read a moment ago; to go on without it would be to make up a value. */
        ASSERT(store_read_one(e, v.mod, &old, NULL) == OK);
        ASSERT(kv_decode(buf_slice(old), &kv) == OK);
        value = kv.value;
    }
    mvcc_put(w, key, value, lease);
    buf_unref(&old);
    (void)effort_spend(e->effort, (key.len + value.len) / EFFORT_BYTES_PER_UNIT);
}

/* --- replies
 * ------------------------------------------------------------------------------------------ */

static size_t field_bytes(size_t len)
{
    return 1 + wire_varint_size(len) + len;
}

/* The header inside a txn carries the revision alone. */
static size_t header_bytes(int64_t revision)
{
    return field_bytes(1 + wire_varint_size((uint64_t)revision));
}

static void add_header(struct bytes *out, int64_t revision)
{
    wire_add_message_head(out, HEADER, 1 + wire_varint_size((uint64_t)revision));
    wire_add_int(out, HEADER_REVISION, revision);
}

static size_t number_bytes(uint64_t v)
{
    return v == 0 ? 0 : 1 + wire_varint_size(v);
}

static int64_t revision_now(const struct run *run)
{
    return run->w == NULL ? run->view.revision : mvcc_revision(run->w);
}

/* Heads of the ResponseOp and of the response in it, which has `len` bytes. */
static void add_op_head(struct bytes *out, uint32_t field, uint64_t len)
{
    wire_add_message_head(out, TXN_RESPONSES, field_bytes((size_t)len));
    wire_add_message_head(out, field, (size_t)len);
}

/* The response of an operation up to its header. `len` more bytes follow. */
static void begin_response(struct run *run, uint32_t field, uint64_t len)
{
    int64_t revision = revision_now(run);
    add_op_head(run->reply->bytes, field, header_bytes(revision) + len);
    add_header(run->reply->bytes, revision);
}

/* KeyValues for the reply, as they are at this point of the request. */
struct kvs {
    struct range_read *range; /* NULL: there are none, or the reply has failed */
    struct range_info info;
};

/* `r` is borrowed until add_kvs. The operations that follow may change its keys. */
static void open_kvs(struct run *run, const Etcdserverpb__RangeRequest *r, uint8_t field,
                     bool is_previous, struct kvs *out)
{
    struct view *v = &run->view;
    bool has_changes = run->w != NULL && run->w->n_changes > 0;
    int64_t at = r->revision > 0 ? r->revision : has_changes ? INDEX_LATEST : v->revision;
    const struct range_way way = {
        .pins = v->pin != NULL,
        .no_wait = v->no_wait,
        .is_lazy = reply_is_lazy(run->reply),
        .is_fixed = at == INDEX_LATEST && (is_previous || run->reply->may_stream),
        .is_previous = is_previous,
        .field = field,
        .effort = v->effort,
        .now_ms = v->now_ms,
        .earlier_sort_bytes = run->reply->sort_bytes,
    };
    lock_read(v->e);
    enum err err = view_valid(v);
    if (err == OK) {
        err = range_open_at(v->e, r, at, &way, &out->range, &out->info, NULL);
    } else {
        unlock(v->e);
    }
    if (err != OK) {
        reply_fail(run->reply, err);
    }
}

static void add_kvs(struct run *run, struct kvs *kvs)
{
    if (kvs->range != NULL) {
        reply_add_range(run->reply, &kvs->range, kvs->info.kvs_bytes, run->view.compacted,
                        run->view.effort);
    }
}

/* --- operations. Alone in an entry, a write's response has no heads. --- */

static void do_range(struct run *run, const Etcdserverpb__RangeRequest *r)
{
    struct reply *reply = run->reply;
    struct kvs kvs = {0};
    if (run->w != NULL) {
        run->w->n_ops++;
    }
    if (reply->bytes != NULL) {
        open_kvs(run, r, RANGE_KVS_FIELD, false, &kvs);
    }
    if (reply->bytes != NULL) {
        begin_response(run, OP_RANGE,
                       kvs.info.kvs_bytes + number_bytes(kvs.info.more) +
                           number_bytes((uint64_t)kvs.info.count));
        add_kvs(run, &kvs);
    }
    if (reply->bytes != NULL) {
        wire_add_bool(reply->bytes, RANGE_MORE, kvs.info.more);
        wire_add_int(reply->bytes, RANGE_COUNT, kvs.info.count);
    }
}

static void do_put(struct run *run, const Etcdserverpb__PutRequest *p, bool is_alone)
{
    SCRATCH Etcdserverpb__RangeRequest r;
    struct kvs previous = {0};
    if (p->prev_kv && run->reply->bytes != NULL) {
        etcdserverpb__range_request__init(&r);
        r.key = p->key;
        open_kvs(run, &r, PUT_PREV_KV, true, &previous);
    }
    put_execute(run->w, p);
    if (run->reply->bytes != NULL && !is_alone) {
        begin_response(run, OP_PUT, previous.info.kvs_bytes);
    }
    add_kvs(run, &previous);
}

static void do_delete(struct run *run, const Etcdserverpb__DeleteRangeRequest *d, bool is_alone)
{
    SCRATCH Etcdserverpb__RangeRequest r;
    struct kvs previous = {0};
    if (d->prev_kv && run->reply->bytes != NULL) {
        etcdserverpb__range_request__init(&r);
        r.key = d->key;
        r.range_end = d->range_end;
        open_kvs(run, &r, DELETE_PREV_KVS, true, &previous);
    }
    struct span s = span_of(d->key, d->range_end);
    int64_t n = mvcc_delete_span(run->w, &s);
    if (run->reply->bytes == NULL) {
        return;
    }
    if (!is_alone) {
        begin_response(run, OP_DELETE, number_bytes((uint64_t)n) + previous.info.kvs_bytes);
    }
    wire_add_int(run->reply->bytes, DELETE_DELETED, n);
    add_kvs(run, &previous);
}

static void do_branch(struct run *run, const Etcdserverpb__TxnRequest *t);

static void do_nested(struct run *run, const Etcdserverpb__TxnRequest *t)
{
    struct reply *reply = run->reply;
    struct reply_mark mark = {0};
    if (reply->bytes != NULL) {
        mark = reply_mark(reply);
        wire_add_message(reply->bytes, HEADER, (struct slice){0});
    }
    do_branch(run, t);
    if (reply->bytes != NULL) {
        struct bytes head = {0};
        add_op_head(&head, OP_TXN, reply_bytes_since(reply, mark));
        reply_insert(reply, mark, bytes_slice(&head));
        bytes_deinit(&head);
        (void)effort_spend(run->view.effort, (reply->bytes->len - mark.at) / EFFORT_BYTES_PER_UNIT);
    }
}

static void do_branch(struct run *run, const Etcdserverpb__TxnRequest *t)
{
    struct reply *reply = run->reply;
    bool succeeded = run->path.data[run->path_at++] != 0;
    struct branch b = branch_of(t, succeeded);
    if (reply->bytes != NULL) {
        wire_add_bool(reply->bytes, TXN_SUCCEEDED, succeeded);
    }
    for (size_t i = 0; i < b.n; i++) {
        const Etcdserverpb__RequestOp *op = b.ops[i];
        if (!effort_spend(run->view.effort, EFFORT_CHANGE) && reply->bytes != NULL) {
            reply_fail(reply, ERR_BUSY); /* only a reader gives up */
        }
        switch ((int)op->request_case) {
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
            do_range(run, op->request_range);
            break;
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
            do_put(run, op->request_put, false);
            break;
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
            do_delete(run, op->request_delete_range, false);
            break;
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
            do_nested(run, op->request_txn);
            break;
        default: /* an empty op does nothing and answers nothing */
            if (reply->bytes != NULL) {
                wire_add_message(reply->bytes, TXN_RESPONSES, (struct slice){0});
            }
            break;
        }
    }
}

/* --- whole txns
 * --------------------------------------------------------------------------------------- */

static inline struct run begin_write(struct engine *e, struct mvcc_txn *w, struct reply *reply)
{
    mvcc_begin(w, e);
    return (struct run){
        .view = {.e = e,
                 .at = INDEX_LATEST,
                 .revision = w->begin_revision,
                 .compacted = atomic_load_explicit(&e->compact_revision, memory_order_relaxed),
                 .effort = e->effort},
        .w = w,
        .reply = reply,
        .finds_cold = e->cold != NULL && reply->bytes != NULL,
    };
}

enum err put_apply(struct engine *e, const Etcdserverpb__PutRequest *p, struct reply *reply,
                   enum err *answer, struct err_ctx *ec)
{
    enum err err = put_check(e, p, answer, ec);
    if (err != OK || *answer != OK) {
        return err;
    }
    struct mvcc_txn w;
    struct run run = begin_write(e, &w, reply);
    if (p->prev_kv && run.finds_cold) {
        cold_find_keys(e, p->key, (ProtobufCBinaryData){0}, read_at_once(reply));
    }
    if (cold_found(e)) {
        RARE("a put waits for a cold record");
        return ERR_BUSY;
    }
    do_put(&run, p, true);
    mvcc_end(&w);
    return OK;
}

enum err delete_apply(struct engine *e, const Etcdserverpb__DeleteRangeRequest *d,
                      struct reply *reply)
{
    struct mvcc_txn w;
    struct run run = begin_write(e, &w, reply);
    if (d->prev_kv && run.finds_cold) {
        cold_find_keys(e, d->key, d->range_end, read_at_once(reply));
    }
    if (cold_found(e)) {
        RARE("a deletion waits for cold records");
        return ERR_BUSY;
    }
    do_delete(&run, d, true);
    mvcc_end(&w);
    return OK;
}

enum err txn_apply(struct engine *e, const Etcdserverpb__TxnRequest *r, struct reply *reply,
                   enum err *answer, struct err_ctx *ec)
{
    struct mvcc_txn w;
    struct run run = begin_write(e, &w, reply);
    run.view.no_wait = e->cold != NULL;
    *answer = OK;
    enum err err = decide(&run, r, ec);
    if (err == ERR_BUSY && e->cold != NULL) {
        RARE("a txn waits for the cold records of its compares");
        cold_find_compares(e, r);
    }
    if (err == OK) {
        err = check(&run, r, answer, ec);
    }
    if (err == OK && cold_found(e)) {
        RARE("a txn waits for the cold records of its reply");
        err = ERR_BUSY;
    }
    run.view.no_wait = false; /* from the first change on, there is no way back */
    if (err == OK && *answer == OK) {
        run.path_at = 0;
        do_branch(&run, r);
        mvcc_end(&w);
    }
    bytes_deinit(&run.path);
    return err;
}

/* Without `large`, the whole reply goes into `body`. */
static enum err read_txn(struct engine *e, const Etcdserverpb__TxnRequest *r, uint64_t now_ms,
                         bool no_wait, struct effort *effort, struct bytes *body,
                         struct large_reply **large, int64_t *revision, struct err_ctx *ec)
{
    struct reply reply = {.bytes = body, .may_stream = large != NULL};
    struct pin pin;
    bool serializable;
    ASSERT(engine_txn_is_read_only(r, &serializable));
    engine_note_time(e, now_ms);
    lock_read(e);
    int64_t live = atomic_load_explicit(&e->revision, memory_order_acquire);
    int64_t compacted = atomic_load_explicit(&e->compact_revision, memory_order_relaxed);
    /* Pinned at the compact revision, because ranges may name any revision from there on. */
    bool pinned = pins_add(&e->pins, &pin, compacted, now_ms);
    uint64_t generation = engine_generation(e);
    unlock(e);
    if (!pinned) {
        return err_set(ec, ERR_TOO_MANY_REQUESTS, "%u large reads are under way", ENGINE_PINS_MAX);
    }
    struct run run = {
        .view = {.e = e,
                 .at = live,
                 .revision = live,
                 .compacted = compacted,
                 .pin = &pin,
                 .generation = generation,
                 .now_ms = now_ms,
                 .no_wait = no_wait,
                 .effort = effort},
        .reply = &reply,
    };
    enum err answer = OK;
    enum err err = decide(&run, r, ec);
    if (err == OK) {
        err = check(&run, r, &answer, ec);
    }
    if (err == OK) {
        err = answer;
    }
    size_t before = body->len;
    if (err == OK) {
        run.path_at = 0;
        do_branch(&run, r);
        /* The reply's pin is as good as this one, unless this one was lost before. */
        if (reply.err == OK && reply.large != NULL && view_valid(&run.view) != OK) {
            reply_fail(&reply, view_valid(&run.view));
        }
        err = reply.err;
    }
    if (large != NULL) {
        *large = reply_finish(&reply);
    }
    if (err != OK) {
        body->len = before;
    } else {
        *revision = live;
    }
    pins_remove(&e->pins, &pin);
    bytes_deinit(&run.path);
    return err;
}

enum err engine_txn_stream(struct engine *e, const Etcdserverpb__TxnRequest *r, uint64_t now_ms,
                           bool no_wait, struct bytes *body, struct large_reply **large,
                           int64_t *revision, struct err_ctx *ec)
{
    struct effort brief = effort_brief();
    return read_txn(e, r, now_ms, no_wait, no_wait ? &brief : NULL, body, large, revision, ec);
}

enum err engine_txn_stream_paced(struct engine *e, const Etcdserverpb__TxnRequest *r,
                                 uint64_t now_ms, struct effort *effort, struct bytes *body,
                                 struct large_reply **large, int64_t *revision, struct err_ctx *ec)
{
    return read_txn(e, r, now_ms, false, effort, body, large, revision, ec);
}

enum err engine_txn_read(struct engine *e, const Etcdserverpb__TxnRequest *r, uint64_t now_ms,
                         struct bytes *body, int64_t *revision, struct err_ctx *ec)
{
    return engine_txn_stream(e, r, now_ms, false, body, NULL, revision, ec);
}

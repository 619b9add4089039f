/* keyspace.c - see keyspace.h. */
#include "tests/sim/keyspace.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/wire.h"

/* Field numbers of rpc.proto. */
enum { HEADER = 1, HEADER_REVISION = 3, PUT_PREV_KV = 2, DELETE_COUNT = 2, DELETE_PREV_KVS = 3 };
enum { RANGE_KVS = 2, RANGE_MORE, RANGE_COUNT };
enum { TXN_SUCCEEDED = 2, TXN_RESPONSES };

int64_t keyspace_revision(const struct model *m)
{
    return m->revision + (m->n_events > 0 && m->events[m->n_events - 1].revision > m->revision);
}

void keyspace_encode(const struct sim *s, const struct model_event *e, uint32_t field,
                     struct bytes *out)
{
    struct buf *value = e->value_len == 0 ? NULL : model_value(e->value, e->value_len);
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    kv.key = keys_name(&s->keys, e->key);
    kv.create_revision = e->create;
    kv.mod_revision = e->revision;
    kv.version = e->version;
    kv.value = (ProtobufCBinaryData){e->value_len, value == NULL ? NULL : value->data};
    kv.lease = e->lease;
    size_t size = mvccpb__key_value__get_packed_size(&kv);
    if (field != KEYSPACE_BARE) {
        wire_add_message_head(out, field, size);
    }
    mvccpb__key_value__pack(&kv, bytes_reserve(out, size));
    out->len += size;
    buf_unref(&value);
}

/* --- ranges --- */

static int order_of(int64_t a, int64_t b)
{
    return (a > b) - (a < b);
}

static bool is_within(int64_t revision, int64_t min, int64_t max)
{
    return revision >= min && (max == 0 || revision <= max);
}

static int sort_order(const Etcdserverpb__RangeRequest *r, const struct model_event *a,
                      const struct model_event *b)
{
    switch ((int)r->sort_target) {
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VERSION:
        return order_of(a->version, b->version);
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE:
        return order_of(a->create, b->create);
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD:
        return order_of(a->revision, b->revision);
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE:
        return memcmp(&a->value, &b->value, sizeof(a->value)); /* a value begins with its number */
    default:
        return order_of(a->key, b->key);
    }
}

/* Equal elements stay in the order of their keys. */
static void insert_sorted(const Etcdserverpb__RangeRequest *r, const struct model_event **sorted,
                          int64_t n, const struct model_event *e)
{
    int sign = r->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND ? -1 : 1;
    for (; n > 0 && sign * sort_order(r, sorted[n - 1], e) > 0; n--) {
        sorted[n] = sorted[n - 1];
    }
    sorted[n] = e;
}

struct range_info keyspace_range(const struct sim *s, const struct model *m,
                                 const Etcdserverpb__RangeRequest *r, int64_t live,
                                 struct bytes *kvs)
{
    /* Without an order or a filter, etcd sorts only one key more than the limit. */
    bool cuts_first = r->limit > 0 &&
                      r->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE &&
                      r->min_mod_revision == 0 && r->max_mod_revision == 0 &&
                      r->min_create_revision == 0 && r->max_create_revision == 0;
    const struct model_event *found[SIM_KEYS];
    struct range_info info = {.header_revision = live};
    struct key_span span = keys_span(&s->keys, r->key, r->range_end);
    for (uint32_t key = span.first; key < span.end; key++) {
        const struct model_event *e = model_at(m, key, r->revision > 0 ? r->revision : live);
        info.count += e != NULL;
        if (e != NULL && !r->count_only && !(cuts_first && info.n_kvs > r->limit) &&
            is_within(e->revision, r->min_mod_revision, r->max_mod_revision) &&
            is_within(e->create, r->min_create_revision, r->max_create_revision)) {
            insert_sorted(r, found, info.n_kvs++, e);
        }
    }
    info.more = r->limit > 0 && info.n_kvs > r->limit;
    info.n_kvs = info.more ? r->limit : info.n_kvs;
    size_t before = kvs->len;
    for (int64_t i = 0; i < info.n_kvs; i++) {
        struct model_event shown = *found[i];
        shown.value_len = r->keys_only ? 0 : shown.value_len;
        keyspace_encode(s, &shown, RANGE_KVS, kvs);
    }
    info.kvs_bytes = kvs->len - before;
    return info;
}

/* --- puts and deletions --- */

static void add_event(struct model *m, struct model_event e)
{
    if (m->n_events == m->cap_events) {
        m->cap_events = m->cap_events == 0 ? 1024 : 2 * m->cap_events;
        m->events = xrealloc(m->events, m->cap_events * sizeof(*m->events));
    }
    e.revision = m->revision + 1;
    e.before = m->last[e.key];
    m->events[m->n_events] = e;
    m->last[e.key] = ++m->n_events;
}

static uint32_t key_of(const struct sim *s, const Etcdserverpb__PutRequest *r)
{
    struct key_span span = keys_span(&s->keys, r->key, (ProtobufCBinaryData){0});
    ASSERT(span.first < span.end);
    return span.first;
}

static enum err check_put(struct sim *s, const struct model *m, const Etcdserverpb__PutRequest *r)
{
    if (r->lease != 0 && !model_has_lease(s, m, r->lease)) {
        return ERR_LEASE_NOT_FOUND;
    }
    bool needs_key = r->ignore_value || r->ignore_lease;
    return needs_key && model_at(m, key_of(s, r), INT64_MAX) == NULL ? ERR_KEY_NOT_FOUND : OK;
}

enum err keyspace_put(struct sim *s, struct model *m, const Etcdserverpb__PutRequest *r,
                      struct bytes *reply)
{
    enum err err = check_put(s, m, r);
    if (err != OK) {
        return err;
    }
    struct model_event e = {.key = key_of(s, r), .create = m->revision + 1};
    const struct model_event *old = model_at(m, e.key, INT64_MAX);
    if (old != NULL && r->prev_kv) {
        keyspace_encode(s, old, PUT_PREV_KV, reply);
    }
    e = old != NULL ? *old : e;
    e.version++;
    e.lease = r->ignore_lease ? e.lease : r->lease;
    if (!r->ignore_value) {
        memcpy(&e.value, r->value.data, sizeof(e.value));
        e.value_len = (uint32_t)r->value.len;
    }
    add_event(m, e);
    m->counts.puts++;
    m->counts.put_bytes += r->key.len + e.value_len;
    return OK;
}

void keyspace_delete(const struct sim *s, struct model *m,
                     const Etcdserverpb__DeleteRangeRequest *r, struct bytes *reply)
{
    struct key_span span = keys_span(&s->keys, r->key, r->range_end);
    size_t first = m->n_events;
    for (uint32_t key = span.first; key < span.end; key++) {
        if (model_at(m, key, INT64_MAX) != NULL) {
            add_event(m, (struct model_event){.key = key, .deleted = true});
        }
    }
    wire_add_uint(reply, DELETE_COUNT, m->n_events - first);
    for (size_t i = first; r->prev_kv && i < m->n_events; i++) {
        keyspace_encode(s, &m->events[m->events[i].before - 1], DELETE_PREV_KVS, reply);
    }
    m->counts.deletes++;
}

void keyspace_delete_leased(struct model *m, int64_t lease)
{
    size_t first = m->n_events;
    for (uint32_t key = 0; key < SIM_KEYS; key++) {
        const struct model_event *e = model_at(m, key, INT64_MAX);
        if (e != NULL && e->lease == lease) {
            add_event(m, (struct model_event){.key = key, .deleted = true});
        }
    }
    m->counts.deletes += m->n_events - first;
    m->counts.txns += m->n_events - first > 1;
}

/* --- transactions --- */

struct txn {
    struct sim *sim;
    struct model *model;
    int64_t begin, compacted; /* all compares see the revision `begin` */
    bool writes;
    unsigned n_ops;
};

static int compare_order(const Etcdserverpb__Compare *c, const struct model_event *e)
{
    switch ((int)c->target) {
    case ETCDSERVERPB__COMPARE__COMPARE_TARGET__VERSION:
        return order_of(e->version, c->version);
    case ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE:
        return order_of(e->create, c->create_revision);
    case ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD:
        return order_of(e->revision, c->mod_revision);
    case ETCDSERVERPB__COMPARE__COMPARE_TARGET__LEASE:
        return order_of(e->lease, c->lease);
    default:
        break;
    }
    struct buf *value = model_value(e->value, e->value_len);
    int order = slice_cmp(buf_slice(value), slice_of(c->value.data, c->value.len));
    buf_unref(&value);
    return order;
}

static bool holds_for(const Etcdserverpb__Compare *c, const struct model_event *e)
{
    int order = compare_order(c, e);
    const bool results[] = {[ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL] = (order == 0),
                            [ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER] = (order > 0),
                            [ETCDSERVERPB__COMPARE__COMPARE_RESULT__LESS] = (order < 0),
                            [ETCDSERVERPB__COMPARE__COMPARE_RESULT__NOT_EQUAL] = (order != 0)};
    return results[c->result];
}

static bool holds(const struct txn *x, const Etcdserverpb__Compare *c)
{
    struct key_span span = keys_span(&x->sim->keys, c->key, c->range_end);
    bool any = false;
    for (uint32_t key = span.first; key < span.end; key++) {
        const struct model_event *e = model_at(x->model, key, x->begin);
        if (e != NULL && !holds_for(c, e)) {
            return false;
        }
        any = any || e != NULL;
    }
    return any || (c->target != ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE &&
                   holds_for(c, &(struct model_event){0}));
}

struct branch {
    bool succeeded;
    Etcdserverpb__RequestOp **ops;
    size_t n;
};

static struct branch choose(const struct txn *x, const Etcdserverpb__TxnRequest *t)
{
    for (size_t i = 0; i < t->n_compare; i++) {
        if (!holds(x, t->compare[i])) {
            return (struct branch){false, t->failure, t->n_failure};
        }
    }
    return (struct branch){true, t->success, t->n_success};
}

static enum err check_txn(const struct txn *x, const Etcdserverpb__TxnRequest *t)
{
    struct branch b = choose(x, t);
    enum err err = OK;
    for (size_t i = 0; i < b.n && err == OK; i++) {
        const Etcdserverpb__RequestOp *op = b.ops[i];
        if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT) {
            err = check_put(x->sim, x->model, op->request_put);
        } else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN) {
            err = check_txn(x, op->request_txn);
        } else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE) {
            err = keyspace_check_revision(op->request_range->revision, x->begin, x->compacted);
        }
    }
    return err;
}

enum err keyspace_check_revision(int64_t wanted, int64_t live, int64_t compacted)
{
    if (wanted > live) {
        return ERR_FUTURE_REV;
    }
    return wanted != 0 && wanted < compacted ? ERR_COMPACTED : OK;
}

static int64_t revision_of(const struct txn *x)
{
    return x->writes ? keyspace_revision(x->model) : x->begin;
}

/* Make `message` the only field of a new message. */
static void wrap(struct bytes *message, uint32_t field)
{
    struct bytes outer = {0};
    wire_add_message(&outer, field, bytes_slice(message));
    bytes_deinit(message);
    *message = outer;
}

static void run_txn(struct txn *x, const Etcdserverpb__TxnRequest *t, struct bytes *reply);

/* Returns the revision in the header of the op's response. A nested txn has none. */
static int64_t run_op(struct txn *x, const Etcdserverpb__RequestOp *op, struct bytes *body)
{
    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN) {
        run_txn(x, op->request_txn, body);
        return 0;
    }
    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT) {
        ASSERT(keyspace_put(x->sim, x->model, op->request_put, body) == OK);
    } else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE) {
        keyspace_delete(x->sim, x->model, op->request_delete_range, body);
    } else {
        struct range_info info =
            keyspace_range(x->sim, x->model, op->request_range, revision_of(x), body);
        wire_add_bool(body, RANGE_MORE, info.more);
        wire_add_int(body, RANGE_COUNT, info.count);
    }
    x->n_ops++;
    return revision_of(x);
}

static void run_txn(struct txn *x, const Etcdserverpb__TxnRequest *t, struct bytes *reply)
{
    struct branch b = choose(x, t);
    wire_add_bool(reply, TXN_SUCCEEDED, b.succeeded);
    for (size_t i = 0; i < b.n; i++) {
        struct bytes body = {0};
        struct bytes response = {0};
        wire_add_int(&response, HEADER_REVISION, run_op(x, b.ops[i], &body));
        wrap(&response, HEADER);
        bytes_add(&response, body.data, body.len);
        wrap(&response, b.ops[i]->request_case); /* ResponseOp numbers its fields like RequestOp */
        wire_add_message(reply, TXN_RESPONSES, bytes_slice(&response));
        bytes_deinit(&response);
        bytes_deinit(&body);
    }
}

static enum err check_and_run(struct txn *x, const Etcdserverpb__TxnRequest *t, struct bytes *reply)
{
    enum err err = check_txn(x, t);
    if (err == OK) {
        run_txn(x, t, reply);
    }
    return err;
}

enum err keyspace_txn(struct sim *s, struct model *m, const Etcdserverpb__TxnRequest *t,
                      struct bytes *reply)
{
    struct txn x = {s, m, m->revision, m->compacted, .writes = true};
    enum err err = check_and_run(&x, t, reply);
    m->counts.txns += x.n_ops > 1;
    return err;
}

enum err keyspace_read_txn(struct sim *s, struct model *m, const Etcdserverpb__TxnRequest *t,
                           const struct canon_entry *at, struct bytes *reply)
{
    struct txn x = {s, m, at->revision, at->compacted, .writes = false};
    return check_and_run(&x, t, reply);
}

/* model.c - see model.h. */
#include "model.h"

#include <stdlib.h>

#include "base/text.h"
#include "engine_fixture.h"

#define NEW(m, name) new_message(m, &etcdserverpb__##name##__descriptor)
#define IS_OP(op, kind) ((op)->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_##kind)
#define SORTS_BY(q, field) ((q)->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__##field)
#define HAS_ORDER(q, order) ((q)->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__##order)
#define OPERAND(c, kind, field)                                                                    \
    ((c)->target_union_case == ETCDSERVERPB__COMPARE__TARGET_UNION_##kind ? (c)->field : 0)

static void *new_message(const struct model *m, const ProtobufCMessageDescriptor *type)
{
    void *message = xarena_alloc(m->world->arena, type->sizeof_message);
    protobuf_c_message_init(type, message);
    return message;
}

static int compare_bytes(ProtobufCBinaryData a, ProtobufCBinaryData b)
{
    return slice_cmp(slice_of(a.data, a.len), slice_of(b.data, b.len));
}

static int compare_numbers(int64_t a, int64_t b)
{
    return (a > b) - (a < b);
}

/* --- keys --- */

static bool is_before(const void *change, const void *key)
{
    const struct model_change *c = change;
    return compare_bytes(c->kv.key, *(const ProtobufCBinaryData *)key) < 0;
}

static Mvccpb__KeyValue *alive_at(struct model_change *c, int64_t revision)
{
    while (c != NULL && c->kv.mod_revision > revision) {
        c = c->before;
    }
    return c != NULL && c->kv.version > 0 ? &c->kv : NULL;
}

static struct model_change *newest_of(const struct model *m, ProtobufCBinaryData key)
{
    struct ordered_cursor at = ordered_seek(&m->keys, is_before, &key);
    struct model_change *c = ordered_get(&at);
    return c != NULL && compare_bytes(c->kv.key, key) == 0 ? c : NULL;
}

Mvccpb__KeyValue *model_get(const struct model *m, ProtobufCBinaryData key, int64_t revision)
{
    return alive_at(newest_of(m, key), revision);
}

bool model_in_range(ProtobufCBinaryData key, ProtobufCBinaryData from, ProtobufCBinaryData end)
{
    if (end.len == 0) {
        return compare_bytes(key, from) == 0;
    }
    bool is_endless = end.len == 1 && end.data[0] == 0;
    return compare_bytes(key, from) >= 0 && (is_endless || compare_bytes(key, end) < 0);
}

static size_t find_all(const struct model *m, ProtobufCBinaryData from, ProtobufCBinaryData end,
                       int64_t revision, Mvccpb__KeyValue ***out)
{
    *out = xarena_alloc(m->world->arena, (end.len == 0 ? 1 : m->keys.n + 1) * sizeof(void *));
    size_t n = 0;
    for (struct ordered_cursor at = ordered_seek(&m->keys, is_before, &from);; ordered_next(&at)) {
        struct model_change *c = ordered_get(&at);
        if (c == NULL || !model_in_range(c->kv.key, from, end)) {
            return n;
        }
        (*out)[n] = alive_at(c, revision);
        n += (*out)[n] != NULL;
    }
}

static ProtobufCBinaryData keep(struct model *m, ProtobufCBinaryData b)
{
    b.data = b.len == 0 ? NULL : memcpy(xarena_alloc(m->arena, b.len), b.data, b.len);
    return b;
}

/* The change is a deletion until the caller gives it a version. */
static struct model_change *add_change(struct model *m, ProtobufCBinaryData key)
{
    struct model_change *c = xarena_alloc(m->arena, sizeof(*c));
    *c = (struct model_change){.kv = MVCCPB__KEY_VALUE__INIT, .before = newest_of(m, key)};
    c->kv.key = keep(m, key);
    c->kv.mod_revision = m->world->revision + 1;
    if (c->before != NULL) {
        ordered_remove(&m->keys, ordered_seek(&m->keys, is_before, &key));
    }
    ordered_insert(&m->keys, ordered_seek(&m->keys, is_before, &key), c);
    *(m->last == NULL ? &m->first : &m->last->next) = c;
    m->last = c;
    return c;
}

static int64_t newest_revision(const struct model *m)
{
    return m->last == NULL ? 1 : m->last->kv.mod_revision;
}

/* --- ranges --- */

static int by_target(const void *left, const void *right, void *request)
{
    const Etcdserverpb__RangeRequest *q = request;
    const Mvccpb__KeyValue *a = *(Mvccpb__KeyValue *const *)left;
    const Mvccpb__KeyValue *b = *(Mvccpb__KeyValue *const *)right;
    int order = SORTS_BY(q, VERSION)  ? compare_numbers(a->version, b->version)
                : SORTS_BY(q, CREATE) ? compare_numbers(a->create_revision, b->create_revision)
                : SORTS_BY(q, MOD)    ? compare_numbers(a->mod_revision, b->mod_revision)
                : SORTS_BY(q, VALUE)  ? compare_bytes(a->value, b->value)
                                      : compare_bytes(a->key, b->key);
    return order == 0 ? compare_bytes(a->key, b->key) : HAS_ORDER(q, DESCEND) ? -order : order;
}

static bool is_within(int64_t revision, int64_t min, int64_t max)
{
    return revision >= min && (max == 0 || revision <= max);
}

static Etcdserverpb__RangeResponse *range(struct model *m, Etcdserverpb__RangeRequest q)
{
    Etcdserverpb__RangeResponse *r = NEW(m, range_response);
    m->counts.ranges++;
    int64_t revision = q.revision > 0 ? q.revision : INT64_MAX;
    r->count = (int64_t)find_all(m, q.key, q.range_end, revision, &r->kvs);
    for (int64_t i = 0; i < r->count && !q.count_only; i++) {
        if (is_within(r->kvs[i]->mod_revision, q.min_mod_revision, q.max_mod_revision) &&
            is_within(r->kvs[i]->create_revision, q.min_create_revision, q.max_create_revision)) {
            r->kvs[r->n_kvs++] = r->kvs[i];
        }
    }
    r->more = q.limit > 0 && r->n_kvs > (size_t)q.limit;
    bool filters = q.min_mod_revision != 0 || q.max_mod_revision != 0 ||
                   q.min_create_revision != 0 || q.max_create_revision != 0;
    if (r->more && HAS_ORDER(&q, NONE) && !filters) {
        r->n_kvs = (size_t)q.limit + 1; /* then etcd cuts the list before it sorts it */
    }
    if (!SORTS_BY(&q, KEY) || HAS_ORDER(&q, DESCEND)) {
        qsort_r(r->kvs, r->n_kvs, sizeof(void *), by_target, &q);
    }
    r->n_kvs = r->more ? (size_t)q.limit : r->n_kvs;
    for (size_t i = 0; i < r->n_kvs && q.keys_only; i++) {
        r->kvs[i] = arena_dup(m->world->arena, r->kvs[i], sizeof(*r->kvs[i]));
        r->kvs[i]->value.len = 0;
    }
    return r;
}

static enum err check_revision(const struct model *m, int64_t revision)
{
    if (revision > m->world->revision) {
        return ERR_FUTURE_REV;
    }
    return revision != 0 && revision < m->world->compacted ? ERR_COMPACTED : OK;
}

/* --- writes --- */

static bool has_lease(const struct model *m, int64_t id)
{
    for (size_t i = 0; i < m->world->n_leases; i++) {
        if (m->world->leases[i] == id) {
            return true;
        }
    }
    return false;
}

static enum err check_put(const struct model *m, const Etcdserverpb__PutRequest *q)
{
    if (q->lease != 0 && !has_lease(m, q->lease)) {
        return ERR_LEASE_NOT_FOUND;
    }
    bool needs_key = q->ignore_value || q->ignore_lease;
    return needs_key && model_get(m, q->key, INT64_MAX) == NULL ? ERR_KEY_NOT_FOUND : OK;
}

static Etcdserverpb__PutResponse *put(struct model *m, const Etcdserverpb__PutRequest *q)
{
    struct model_change *c = add_change(m, q->key);
    Mvccpb__KeyValue *old = alive_at(c->before, INT64_MAX);
    c->kv.create_revision = old != NULL ? old->create_revision : c->kv.mod_revision;
    c->kv.version = old != NULL ? old->version + 1 : 1;
    c->kv.value = old != NULL && q->ignore_value ? old->value : keep(m, q->value);
    c->kv.lease = old != NULL && q->ignore_lease ? old->lease : q->lease;
    m->counts.puts++;
    m->counts.put_bytes += c->kv.key.len + c->kv.value.len;
    Etcdserverpb__PutResponse *r = NEW(m, put_response);
    r->prev_kv = q->prev_kv ? old : NULL;
    return r;
}

static Etcdserverpb__DeleteRangeResponse *delete_range(struct model *m,
                                                       const Etcdserverpb__DeleteRangeRequest *q)
{
    Etcdserverpb__DeleteRangeResponse *r = NEW(m, delete_range_response);
    size_t n = find_all(m, q->key, q->range_end, INT64_MAX, &r->prev_kvs);
    for (size_t i = 0; i < n; i++) {
        (void)add_change(m, r->prev_kvs[i]->key);
    }
    m->counts.deletes++;
    r->deleted = (int64_t)n;
    r->n_prev_kvs = q->prev_kv ? n : 0;
    return r;
}

static enum err grant(struct model *m, const Etcdserverpb__LeaseGrantRequest *q,
                      ProtobufCMessage **reply)
{
    if (q->ttl > LEASE_TTL_MAX_S) {
        return ERR_LEASE_TTL;
    }
    if (has_lease(m, q->id)) {
        return ERR_LEASE_EXISTS;
    }
    world_lease_add(m->world, q->id);
    Etcdserverpb__LeaseGrantResponse *r = NEW(m, lease_grant_response);
    r->id = q->id;
    r->ttl = q->ttl;
    *reply = &r->base;
    return OK;
}

static enum err revoke_lease(struct model *m, const Etcdserverpb__LeaseRevokeRequest *q)
{
    if (!has_lease(m, q->id)) {
        return ERR_LEASE_NOT_FOUND;
    }
    Mvccpb__KeyValue **kvs;
    size_t n = find_all(m, fixture_bytes("*"), fixture_bytes("*"), INT64_MAX, &kvs);
    for (size_t i = 0; i < n; i++) {
        if (kvs[i]->lease == q->id) {
            (void)add_change(m, kvs[i]->key);
            m->counts.deletes++;
        }
    }
    world_lease_remove(m->world, q->id);
    return OK;
}

static enum err compact(struct model *m, const Etcdserverpb__CompactionRequest *q)
{
    enum err err =
        q->revision <= m->world->compacted ? ERR_COMPACTED : check_revision(m, q->revision);
    if (err == OK) {
        world_compacted(m->world, q->revision, q->physical);
    }
    return err;
}

/* --- transactions --- */

/* As in etcd, an unknown target compares as equal, and an unknown result holds. */
static bool holds_for(const Etcdserverpb__Compare *c, const Mvccpb__KeyValue *kv)
{
    ProtobufCBinaryData value = {OPERAND(c, VALUE, value.len), OPERAND(c, VALUE, value.data)};
    const int by_target_number[] = {
        compare_numbers(kv->version, OPERAND(c, VERSION, version)),
        compare_numbers(kv->create_revision, OPERAND(c, CREATE_REVISION, create_revision)),
        compare_numbers(kv->mod_revision, OPERAND(c, MOD_REVISION, mod_revision)),
        compare_bytes(kv->value, value),
        compare_numbers(kv->lease, OPERAND(c, LEASE, lease)),
    };
    int order = c->target < ARRAY_LEN(by_target_number) ? by_target_number[c->target] : 0;
    const bool by_result_number[] = {order == 0, (order > 0), (order < 0), order != 0};
    return c->result >= ARRAY_LEN(by_result_number) || by_result_number[c->result];
}

/* Nested transactions also see the state before the outermost one. */
static bool succeeds(const struct model *m, const Etcdserverpb__TxnRequest *q)
{
    bool holds = true;
    for (size_t i = 0; holds && i < q->n_compare; i++) {
        const Etcdserverpb__Compare *c = q->compare[i];
        Mvccpb__KeyValue **kvs;
        size_t n = find_all(m, c->key, c->range_end, m->world->revision, &kvs);
        holds = n > 0 || (c->target != ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE &&
                          holds_for(c, &(Mvccpb__KeyValue)MVCCPB__KEY_VALUE__INIT));
        for (size_t k = 0; holds && k < n; k++) {
            holds = holds_for(c, kvs[k]);
        }
    }
    return holds;
}

static enum err check_txn(const struct model *m, const Etcdserverpb__TxnRequest *q)
{
    bool holds = succeeds(m, q);
    enum err err = OK;
    for (size_t i = 0; err == OK && i < (holds ? q->n_success : q->n_failure); i++) {
        const Etcdserverpb__RequestOp *op = (holds ? q->success : q->failure)[i];
        err = IS_OP(op, RANGE) ? check_revision(m, op->request_range->revision)
              : IS_OP(op, PUT) ? check_put(m, op->request_put)
              : IS_OP(op, TXN) ? check_txn(m, op->request_txn)
                               : OK;
    }
    return err;
}

static Etcdserverpb__TxnResponse *txn(struct model *m, const Etcdserverpb__TxnRequest *q)
{
    Etcdserverpb__TxnResponse *r = NEW(m, txn_response);
    r->succeeded = succeeds(m, q);
    r->n_responses = r->succeeded ? q->n_success : q->n_failure;
    r->responses = xarena_calloc(m->world->arena, r->n_responses + 1, sizeof(void *));
    for (size_t i = 0; i < r->n_responses; i++) {
        const Etcdserverpb__RequestOp *op = (r->succeeded ? q->success : q->failure)[i];
        Etcdserverpb__ResponseOp *out = r->responses[i] = NEW(m, response_op);
        Etcdserverpb__ResponseHeader *header = NEW(m, response_header);
        out->response_case = (Etcdserverpb__ResponseOp__ResponseCase)op->request_case;
        if (IS_OP(op, RANGE)) {
            out->response_range = range(m, *op->request_range);
            out->response_range->header = header;
        } else if (IS_OP(op, PUT)) {
            out->response_put = put(m, op->request_put);
            out->response_put->header = header;
        } else if (IS_OP(op, DELETE_RANGE)) {
            out->response_delete_range = delete_range(m, op->request_delete_range);
            out->response_delete_range->header = header;
        } else if (IS_OP(op, TXN)) {
            out->response_txn = txn(m, op->request_txn);
            out->response_txn->header = header;
        }
        header->revision = IS_OP(op, TXN) ? 0 : newest_revision(m);
    }
    return r;
}

/* --- invalid requests --- */

static enum err validate_txn(const Etcdserverpb__TxnRequest *q, size_t ops_max)
{
    size_t n = q->n_success > q->n_failure ? q->n_success : q->n_failure;
    n = q->n_compare > n ? q->n_compare : n;
    enum err err = n > ops_max ? ERR_TOO_MANY_OPS : OK;
    for (size_t i = 0; err == OK && i < q->n_compare; i++) {
        err = q->compare[i]->key.len == 0 ? ERR_EMPTY_KEY : OK;
    }
    for (size_t i = 0; err == OK && i < q->n_success + q->n_failure; i++) {
        /* All kinds of request share one place in the union. */
        const void *inner =
            (i < q->n_success ? q->success[i] : q->failure[i - q->n_success])->request_txn;
        err = inner == NULL ? ERR_KEY_NOT_FOUND : model_validate(inner, ops_max - n);
    }
    return err;
}

enum err model_validate(const ProtobufCMessage *request, size_t ops_max)
{
    const void *any = request;
    if (REQUEST_IS(request, range)) {
        const Etcdserverpb__RangeRequest *q = any;
        bool is_known = q->sort_order <= ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND &&
                        q->sort_target <= ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE;
        return q->key.len == 0 ? ERR_EMPTY_KEY : is_known ? OK : ERR_SORT_OPTION;
    }
    if (REQUEST_IS(request, put)) {
        const Etcdserverpb__PutRequest *q = any;
        return q->key.len == 0                       ? ERR_EMPTY_KEY
               : q->ignore_value && q->value.len > 0 ? ERR_VALUE_PROVIDED
               : q->ignore_lease && q->lease != 0    ? ERR_LEASE_PROVIDED
                                                     : OK;
    }
    if (REQUEST_IS(request, delete_range)) {
        const Etcdserverpb__DeleteRangeRequest *q = any;
        return q->key.len == 0 ? ERR_EMPTY_KEY : OK;
    }
    return REQUEST_IS(request, txn) ? validate_txn(any, ops_max) : OK;
}

/* --- the whole --- */

void model_init(struct model *m, struct world *world)
{
    *m = (struct model){.world = world, .arena = xarena_create(1u << 20)};
}

void model_deinit(struct model *m)
{
    ordered_deinit(&m->keys);
    arena_destroy(&m->arena);
}

enum err model_execute(struct model *m, const ProtobufCMessage *request, ProtobufCMessage **reply)
{
    const void *q = request;
    enum err err = OK;
    if (REQUEST_IS(request, range)) {
        const Etcdserverpb__RangeRequest *r = q;
        err = r->revision < 0 ? OK : check_revision(m, r->revision);
        *reply = err == OK ? &range(m, *r)->base : NULL;
    } else if (REQUEST_IS(request, put)) {
        err = check_put(m, q);
        *reply = err == OK ? &put(m, q)->base : NULL;
    } else if (REQUEST_IS(request, delete_range)) {
        *reply = &delete_range(m, q)->base;
    } else if (REQUEST_IS(request, txn)) {
        err = check_txn(m, q);
        *reply = err == OK ? &txn(m, q)->base : NULL;
    } else if (REQUEST_IS(request, lease_grant)) {
        err = grant(m, q, reply);
    } else {
        err = REQUEST_IS(request, lease_revoke) ? revoke_lease(m, q) : compact(m, q);
    }
    m->world->revision = newest_revision(m);
    return err;
}

size_t model_count_records(const struct model *m)
{
    size_t n = 0;
    for (struct ordered_cursor at = {.set = &m->keys}; ordered_get(&at) != NULL;
         ordered_next(&at)) {
        const struct model_change *c = ordered_get(&at);
        for (; c != NULL && c->kv.mod_revision > m->world->compacted; c = c->before) {
            n++;
        }
        n += c != NULL && (c->kv.version > 0 || c->kv.mod_revision == m->world->compacted);
    }
    return n;
}

void expect_encoding(const ProtobufCMessage *want, struct slice got)
{
    struct bytes encoded = {0};
    if (want != NULL) {
        fixture_encode(want, &encoded);
    }
    assert_int_equal(got.len, encoded.len);
    assert_true(slice_eq(got, bytes_slice(&encoded)));
    bytes_deinit(&encoded);
}

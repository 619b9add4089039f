/* requests.c - see requests.h. */
#include "tests/sim/requests.h"

#include "base/text.h"

#define RUN_KEYS_MAX 12u
#define TXN_OPS_MAX 128u /* etcd's default */

enum txn_kind { TXN_READS, TXN_FLAT, TXN_NESTING };

int64_t requests_lease(const struct node *n)
{
    struct sim *s = n->sim;
    for (int i = 0; i < 8; i++) {
        size_t at = rng_below(&s->rng, SIM_LEASES);
        if (node_model(n)->lease_alive[at]) {
            return s->leases[at].id;
        }
    }
    return 0;
}

/* With a chance in a thousand, a revision from just compacted to just in the future. Else 0. */
static int64_t maybe_revision(const struct node *n, uint64_t chance)
{
    const struct model *m = node_model(n);
    uint64_t oldest = m->compacted > 1 ? (uint64_t)m->compacted - 1 : 1;
    struct rng *rng = &n->sim->rng;
    return rng_chance(rng, chance) ? (int64_t)rng_between(rng, oldest, (uint64_t)m->revision + 1)
                                   : 0;
}

Etcdserverpb__RangeRequest requests_range(const struct node *n)
{
    struct rng *rng = &n->sim->rng;
    Etcdserverpb__RangeRequest r = ETCDSERVERPB__RANGE_REQUEST__INIT;
    keys_draw(&n->sim->keys, rng, &r.key, &r.range_end);
    r.revision = maybe_revision(n, 300);
    r.limit = rng_chance(rng, 400) ? (int64_t)rng_between(rng, 1, 18) : 0;
    r.keys_only = rng_chance(rng, 200);
    r.count_only = rng_chance(rng, 100);
    if (rng_chance(rng, 400)) {
        r.sort_order = (Etcdserverpb__RangeRequest__SortOrder)rng_below(rng, 3);
        r.sort_target = (Etcdserverpb__RangeRequest__SortTarget)rng_below(rng, 5);
    }
    r.min_mod_revision = maybe_revision(n, 60);
    r.max_mod_revision = maybe_revision(n, 60);
    r.min_create_revision = maybe_revision(n, 60);
    r.max_create_revision = maybe_revision(n, 60);
    return r;
}

static void *create(struct arena *a, const ProtobufCMessageDescriptor *type)
{
    void *message = xarena_alloc(a, type->sizeof_message);
    protobuf_c_message_init(type, message);
    return message;
}

static ProtobufCBinaryData value_of(struct arena *a, uint64_t number, uint32_t len)
{
    struct buf *value = model_value(number, len);
    ProtobufCBinaryData copy = {len, memcpy(xarena_alloc(a, len), value->data, len)};
    buf_unref(&value);
    return copy;
}

static Etcdserverpb__PutRequest *draw_put(const struct node *n, struct arena *a, uint64_t key,
                                          bool may_keep)
{
    struct sim *s = n->sim;
    Etcdserverpb__PutRequest *put = create(a, &etcdserverpb__put_request__descriptor);
    put->key = keys_name(&s->keys, (uint32_t)(key % SIM_KEYS));
    put->prev_kv = rng_chance(&s->rng, 200);
    put->ignore_value = may_keep && rng_chance(&s->rng, 200);
    put->ignore_lease = may_keep && rng_chance(&s->rng, 200);
    put->lease = !put->ignore_lease && rng_chance(&s->rng, 300) ? requests_lease(n) : 0;
    if (!put->ignore_value) {
        put->value = value_of(a, ++s->next_value, (uint32_t)rng_between(&s->rng, 8, 40));
    }
    return put;
}

static Etcdserverpb__DeleteRangeRequest *draw_delete(const struct node *n, struct arena *a)
{
    Etcdserverpb__DeleteRangeRequest *d =
        create(a, &etcdserverpb__delete_range_request__descriptor);
    keys_draw(&n->sim->keys, &n->sim->rng, &d->key, &d->range_end);
    d->prev_kv = rng_chance(&n->sim->rng, 500);
    return d;
}

/* The operand comes from one of the compared keys, so that equality is common. */
static Etcdserverpb__Compare *draw_compare(const struct node *n, struct arena *a)
{
    static const struct model_event absent = {.value_len = 8};
    struct sim *s = n->sim;
    Etcdserverpb__Compare *c = create(a, &etcdserverpb__compare__descriptor);
    keys_draw(&s->keys, &s->rng, &c->key, &c->range_end);
    uint32_t last = (keys_span(&s->keys, c->key, c->range_end).end + SIM_KEYS - 1) % SIM_KEYS;
    const struct model_event *e = model_at(node_model(n), last, INT64_MAX);
    e = e != NULL ? e : &absent;
    c->result = (Etcdserverpb__Compare__CompareResult)rng_below(&s->rng, 4);
    c->target = (Etcdserverpb__Compare__CompareTarget)rng_below(&s->rng, 5);
    switch ((int)c->target) {
    case ETCDSERVERPB__COMPARE__COMPARE_TARGET__VERSION:
        c->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION;
        c->version = e->version;
        break;
    case ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE:
        c->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_CREATE_REVISION;
        c->create_revision = e->create;
        break;
    case ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD:
        c->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION;
        c->mod_revision = e->revision;
        break;
    case ETCDSERVERPB__COMPARE__COMPARE_TARGET__LEASE:
        c->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_LEASE;
        c->lease = e->lease;
        break;
    default:
        c->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VALUE;
        c->value = value_of(a, e->value, e->value_len);
    }
    return c;
}

static Etcdserverpb__TxnRequest *draw_txn(const struct node *n, struct arena *a,
                                          enum txn_kind kind);

static Etcdserverpb__RequestOp *put_op(const struct node *n, struct arena *a, uint64_t key)
{
    Etcdserverpb__RequestOp *op = create(a, &etcdserverpb__request_op__descriptor);
    op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op->request_put = draw_put(n, a, key, false);
    return op;
}

static Etcdserverpb__RequestOp *draw_op(const struct node *n, struct arena *a, enum txn_kind kind)
{
    struct rng *rng = &n->sim->rng;
    if (kind != TXN_READS && rng_chance(rng, 450)) {
        return put_op(n, a, rng_below(rng, SIM_KEYS));
    }
    Etcdserverpb__RequestOp *op = create(a, &etcdserverpb__request_op__descriptor);
    if (kind != TXN_READS && rng_chance(rng, 200)) {
        op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
        op->request_delete_range = draw_delete(n, a);
    } else if (kind == TXN_NESTING && rng_chance(rng, 300)) {
        op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN;
        op->request_txn = draw_txn(n, a, TXN_FLAT);
    } else {
        op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
        op->request_range = xarena_alloc(a, sizeof(*op->request_range));
        *op->request_range = requests_range(n);
    }
    return op;
}

static Etcdserverpb__RequestOp **draw_ops(const struct node *n, struct arena *a, enum txn_kind kind,
                                          size_t *n_ops)
{
    *n_ops = rng_below(&n->sim->rng, 4);
    Etcdserverpb__RequestOp **ops = xarena_calloc(a, *n_ops + 1, sizeof(*ops));
    for (size_t i = 0; i < *n_ops; i++) {
        ops[i] = draw_op(n, a, kind);
    }
    return ops;
}

static Etcdserverpb__TxnRequest *draw_txn(const struct node *n, struct arena *a, enum txn_kind kind)
{
    Etcdserverpb__TxnRequest *t = create(a, &etcdserverpb__txn_request__descriptor);
    t->n_compare = rng_below(&n->sim->rng, 3);
    t->compare = xarena_calloc(a, t->n_compare + 1, sizeof(*t->compare));
    for (size_t i = 0; i < t->n_compare; i++) {
        t->compare[i] = draw_compare(n, a);
    }
    do {
        t->success = draw_ops(n, a, kind, &t->n_success);
        t->failure = draw_ops(n, a, kind, &t->n_failure);
    } while (engine_check_txn(t, TXN_OPS_MAX) != OK);
    return t;
}

/* Puts of neighbouring keys, ascending or descending. They fill leaves as no random order does. */
static Etcdserverpb__TxnRequest *draw_run(const struct node *n, struct arena *a)
{
    struct rng *rng = &n->sim->rng;
    Etcdserverpb__TxnRequest *t = create(a, &etcdserverpb__txn_request__descriptor);
    uint64_t first = rng_below(rng, SIM_KEYS);
    uint64_t step = rng_chance(rng, 700) ? 1 : SIM_KEYS - 1;
    t->n_success = rng_between(rng, 2, RUN_KEYS_MAX);
    t->success = xarena_calloc(a, t->n_success, sizeof(*t->success));
    for (size_t i = 0; i < t->n_success; i++) {
        t->success[i] = put_op(n, a, first + i * step);
    }
    return t;
}

void requests_write(const struct node *n, struct arena *a, Etcdserverpb__InternalRaftRequest *out)
{
    struct rng *rng = &n->sim->rng;
    uint64_t pick = rng_below(rng, 10);
    if (pick == 0) {
        out->delete_range = draw_delete(n, a);
    } else if (pick < 3) {
        out->put = draw_put(n, a, rng_below(rng, SIM_KEYS), true);
    } else if (pick < 6) {
        out->txn = draw_txn(n, a, TXN_NESTING);
    } else {
        out->txn = draw_run(n, a);
    }
}

Etcdserverpb__TxnRequest *requests_read_txn(const struct node *n, struct arena *a)
{
    return draw_txn(n, a, TXN_READS);
}

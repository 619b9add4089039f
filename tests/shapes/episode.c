/* episode.c - see episode.h. */
#include "episode.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/key_prefix.h"

#define KEYS_MIN 520u   /* one step of a range has 512 */
#define KEYS_MANY 8500u /* one inner node has 64 leaves of at most 127 keys */
#define BATCH_OPS_MAX 128u
#define BATCH_BYTES_MAX (1u << 20)
#define QUEUE_KEYS 40u
#define LEASE_TTL_S 100000

struct episode {
    struct world *world;
    const struct player *player;
    struct random random; /* apart from the world's, so that all players get the same writes */
    bool failed;
    int64_t lease; /* of the puts */
    /* The transaction that is being filled. */
    Etcdserverpb__RequestOp *ops[BATCH_OPS_MAX];
    struct slice keys[BATCH_OPS_MAX];
    size_t n_ops, n_ops_max, bytes;
};

static uint32_t below(struct episode *e, uint32_t n)
{
    return random_below(&e->random, n);
}

static void send_request(struct episode *e, const ProtobufCMessage *request)
{
    e->failed = e->failed || !e->player->send(e->player->arg, request);
}

static void send_batch(struct episode *e)
{
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    txn.success = e->ops;
    txn.n_success = e->n_ops;
    if (e->n_ops > 0) {
        send_request(e, &txn.base);
    }
    e->n_ops = e->bytes = 0;
    e->n_ops_max = below(e, 2) == 0 ? BATCH_OPS_MAX : 1 + below(e, BATCH_OPS_MAX);
}

/* A transaction may change a key only once, so a second change begins the next one. */
static Etcdserverpb__RequestOp *add_op(struct episode *e, struct slice key, size_t value_bytes)
{
    bool fits = e->n_ops < e->n_ops_max && e->bytes < BATCH_BYTES_MAX;
    for (size_t i = 0; fits && i < e->n_ops; i++) {
        fits = !slice_eq(e->keys[i], key);
    }
    if (!fits) {
        send_batch(e);
    }
    Etcdserverpb__RequestOp *op = xarena_alloc(e->world->arena, sizeof(*op));
    etcdserverpb__request_op__init(op);
    e->bytes += key.len + value_bytes;
    e->keys[e->n_ops] = key;
    e->ops[e->n_ops++] = op;
    return op;
}

static void put_key(struct episode *e, const struct shape *s, uint32_t number)
{
    struct arena *a = e->world->arena;
    struct slice key = shape_key(s, a, number);
    Etcdserverpb__PutRequest *put = xarena_alloc(a, sizeof(*put));
    etcdserverpb__put_request__init(put);
    put->key = binary_of(key);
    put->value = binary_of(shape_value(s, a, &e->random));
    put->lease = e->lease;
    put->prev_kv = below(e, 4) == 0;
    Etcdserverpb__RequestOp *op = add_op(e, key, put->value.len);
    op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op->request_put = put;
}

static void delete_key(struct episode *e, const struct shape *s, uint32_t number)
{
    struct slice key = shape_key(s, e->world->arena, number);
    Etcdserverpb__RequestOp *op = add_op(e, key, 0);
    op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
    op->request_delete_range = xarena_alloc(e->world->arena, sizeof(*op->request_delete_range));
    etcdserverpb__delete_range_request__init(op->request_delete_range);
    op->request_delete_range->key = binary_of(key);
}

static void compact(struct episode *e)
{
    Etcdserverpb__CompactionRequest q = ETCDSERVERPB__COMPACTION_REQUEST__INIT;
    q.revision = e->world->revision;
    q.physical = true;
    send_request(e, &q.base);
}

/* --- orders of writing --- */

/* Create the next keys, and now and then update a recent one. */
static void grow(struct episode *e, struct shape *s, uint32_t n)
{
    uint32_t update_every = 10 + below(e, 90);
    for (; n > 0; n--) {
        put_key(e, s, s->n_created++);
        if (below(e, update_every) == 0) {
            uint32_t reach = below(e, 4) == 0 ? 200 : 5;
            put_key(e, s, s->n_created - 1 - below(e, reach) % s->n_created);
        }
    }
}

static void use_as_queue(struct episode *e, struct shape *s, uint32_t n)
{
    for (; n > 0; n--) {
        put_key(e, s, s->n_created++);
        if (s->n_created - s->n_consumed > QUEUE_KEYS) {
            delete_key(e, s, s->n_consumed++);
        }
    }
}

static void churn(struct episode *e, struct shape *s, uint32_t n)
{
    uint32_t deletions_permille = below(e, 1000);
    for (; n > 0; n--) {
        uint32_t number = below(e, s->n_created);
        (random_in(&e->random, deletions_permille) ? delete_key : put_key)(e, s, number);
    }
}

static void update_one_key(struct episode *e, struct shape *s, uint32_t n)
{
    uint32_t number = below(e, s->n_created);
    for (uint32_t i = 0; i < n / 8; i++) {
        put_key(e, s, number);
    }
}

static void grow_and_revoke(struct episode *e, struct shape *s, uint32_t n)
{
    static const int64_t ids[] = {INT64_MAX, INT64_MIN, INT64_C(1) << 32};
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    grant.id = revoke.id = e->lease = ids[below(e, ARRAY_LEN(ids))];
    grant.ttl = LEASE_TTL_S;
    send_request(e, &grant.base);
    grow(e, s, n);
    e->lease = 0;
    churn(e, s, n / 4);
    send_batch(e);
    send_request(e, &revoke.base);
}

static void grow_another_shape(struct episode *e, struct shape *s, uint32_t n)
{
    struct shape other = shape_choose(&e->random, below(e, N_SHAPES), n);
    grow(e, &other, n);
    grow(e, s, n / 2);
}

static void thin_out(struct episode *e, const struct shape *s)
{
    uint32_t keep_every = 2 + below(e, 30);
    for (uint32_t i = below(e, s->n_created / 4); i < s->n_created; i++) {
        if (i % keep_every != 0) {
            delete_key(e, s, i);
        }
    }
}

static void delete_prefix(struct episode *e, struct slice prefix)
{
    Etcdserverpb__DeleteRangeRequest q = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    q.key = binary_of(prefix);
    q.range_end = binary_of(key_prefix_end(e->world->arena, prefix));
    q.prev_kv = below(e, 3) != 0;
    send_request(e, &q.base);
}

/* --- phases --- */

/* Only the keys of the last revision fail this compare, so it has to look at most of the range. */
static void compare_all(struct episode *e, const Etcdserverpb__RangeRequest *range)
{
    Etcdserverpb__Compare c = ETCDSERVERPB__COMPARE__INIT;
    c.key = range->key;
    c.range_end = range->range_end;
    c.result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__LESS;
    c.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD;
    c.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION;
    c.mod_revision = e->world->revision;
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    txn.compare = (Etcdserverpb__Compare *[]){&c};
    txn.n_compare = 1;
    send_request(e, &txn.base);
}

/* Read the shape's keys plainly and with random options, and then let the player have its turn. */
static void end_phase(struct episode *e, const struct shape *s)
{
    send_batch(e);
    arena_reset(e->world->arena);
    struct slice prefix = shape_prefix(s, e->world->arena);
    Etcdserverpb__RangeRequest plain = ETCDSERVERPB__RANGE_REQUEST__INIT;
    for (int i = 0; i < 3; i++) {
        Etcdserverpb__RangeRequest *q = i == 0 ? &plain : world_range(e->world, false);
        q->key = binary_of(prefix);
        q->range_end = binary_of(key_prefix_end(e->world->arena, prefix));
        send_request(e, &q->base);
    }
    compare_all(e, &plain);
    e->failed = e->failed || !e->player->interlude(e->player->arg);
}

bool episode_play(struct world *w, const struct player *player, uint64_t seed, uint32_t number)
{
    static void (*const orders[])(struct episode *, struct shape *, uint32_t) = {
        use_as_queue, churn, update_one_key, grow_and_revoke, grow_another_shape};
    struct episode e = {.world = w, .player = player, .random = {seed * N_EPISODES + number}};
    bool is_large = number == SHAPE_TABLES || number == N_SHAPES;
    uint32_t n_keys = is_large ? KEYS_MANY : KEYS_MIN + below(&e, KEYS_MIN);
    uint32_t kind = number < N_SHAPES ? number : below(&e, N_SHAPES);
    struct shape s = shape_choose(&e.random, kind, n_keys);
    (void)printf("seed %" PRIu64 ": %u keys of the shape \"%s\"\n", seed, n_keys, shape_name(&s));
    (void)fflush(stdout);
    w->random.state = random_next(&e.random);
    w->shape = &s;

    grow(&e, &s, n_keys);
    end_phase(&e, &s);
    for (int i = 0; i < 2; i++) {
        uint32_t n = 130 + below(&e, 200);
        orders[below(&e, ARRAY_LEN(orders))](&e, &s, n);
        send_batch(&e);
    }
    end_phase(&e, &s);
    if (is_large || below(&e, 2) == 0) {
        thin_out(&e, &s);
    } else {
        delete_prefix(&e, shape_prefix(&s, w->arena));
    }
    churn(&e, &s, 20);
    send_batch(&e);
    compact(&e);
    grow(&e, &s, n_keys / 4);
    end_phase(&e, &s);

    w->shape = NULL;
    return !e.failed;
}

bool episode_clear(struct world *w, const struct player *player)
{
    struct episode e = {.world = w, .player = player};
    Etcdserverpb__DeleteRangeRequest all = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    Etcdserverpb__PutRequest lowest = ETCDSERVERPB__PUT_REQUEST__INIT;
    all.key = all.range_end = lowest.key = binary_of(slice_of("", 1));
    send_request(&e, &all.base);
    send_request(&e, &lowest.base); /* a compaction keeps the tombstones of its own revision */
    compact(&e);
    return !e.failed;
}

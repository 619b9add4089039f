/* test_model.c - the engine against a naive model, under random requests, flushes, crashes and
 * compactions.
 *
 * Every reply and every event must equal the model's, byte for byte. A few keys with many changes
 * test the meaning of requests, and the episodes of tests/shapes test the sizes. Both run with a
 * fixed seed and with PINTLE_SEED.
 */
#include "backend_probe.h"
#include "base/text.h"
#include "engine/engine_internal.h"
#include "model_watchers.h"
#include "tests/shapes/episode.h"

#define FIXED_SEED 7u
#define TXN_OPS_MAX 128u
#define DENSE_STEPS 1500

struct run {
    struct fixture f;
    struct world world;
    struct model model;
    struct model_watchers watchers;
};

static uint32_t below(struct run *t, uint32_t n)
{
    return random_below(&t->world.random, n);
}

/* --- the store's life --- */

static void restart(struct run *t)
{
    watchers_disconnect(&t->watchers);
    t->f.compresses = !t->f.compresses;
    if (t->f.dir == NULL) {
        fixture_crash(&t->f, below(t, 2) == 0);
    } else {
        fixture_reopen(&t->f);
    }
    probe_attach(t->f.backend);
    watchers_connect(&t->watchers);
}

/* Once all work is done, the backend and the index hold just what the compactions have left. */
static void settle(struct run *t)
{
    fixture_settle(&t->f);
    assert_int_equal(engine_pending_bytes(t->f.e), 0);
    assert_int_equal(engine_physical_compact_revision(t->f.e), t->world.compacted);
    index_check(t->f.e->index);
    struct index_stats stats = index_stats(t->f.e->index);
    size_t n_records = model_count_records(&t->model);
    assert_int_equal(stats.keys + stats.old_versions, n_records);
    assert_int_equal(fixture_count_rows(&t->f, BUCKET_KEY), n_records);
    assert_int_equal(fixture_count_rows(&t->f, BUCKET_LEASE), t->world.n_leases);
}

static void do_storage(struct run *t)
{
    uint32_t what = below(t, 40);
    if (what < 20) {
        fixture_flush(&t->f);
        probe_evict();
    } else if (what < 32) {
        (void)engine_step(t->f.e);
    } else if (what < 39) {
        restart(t);
    } else {
        assert_int_equal(fixture_defrag(t->f.e, NULL), OK);
    }
}

/* --- requests --- */

/* A transaction that changes a key twice passes, because a log of etcd may contain one. */
static bool is_valid(const ProtobufCMessage *request)
{
    const void *q = request;
    enum err err = REQUEST_IS(request, range)          ? engine_check_range(q)
                   : REQUEST_IS(request, put)          ? engine_check_put(q)
                   : REQUEST_IS(request, delete_range) ? engine_check_delete(q)
                   : REQUEST_IS(request, txn)          ? engine_check_txn(q, TXN_OPS_MAX)
                                                       : OK;
    err = err == ERR_DUPLICATE_KEY ? OK : err;
    assert_int_equal(err, model_validate(request, TXN_OPS_MAX));
    return err == OK;
}

/* In pieces of any size, or in whole records. A cold record interrupts both. */
static void read_to_end(struct run *t, struct range_read *read, struct bytes *out)
{
    bool in_records = below(t, 3) == 0;
    for (size_t n = 1; n > 0;) {
        size_t room = 1 + below(t, 64u << below(t, 12));
        uint64_t n_waits = probe.n_waits;
        enum err err;
        if (in_records) {
            size_t n_max = 1 + below(t, 100);
            err = engine_range_chunk(read, n_max, room, out, &n);
            assert_true(n <= n_max);
        } else {
            n = engine_range_pull(read, bytes_reserve(out, room), room, &err);
            out->len += n;
        }
        assert_int_equal(probe.n_waits, n_waits);
        if (err == ERR_BUSY) {
            err = engine_range_fill(read);
            n = 1;
        }
        assert_int_equal(err, OK);
    }
}

static enum err read_range(struct run *t, const Etcdserverpb__RangeRequest *q,
                           const Etcdserverpb__RangeResponse *want)
{
    struct range_read *read = NULL;
    struct range_info info;
    memset(&info, 1, sizeof(info));
    uint64_t n_waits = probe.n_waits;
    enum err err = engine_range_try(t->f.e, q, t->f.now_ms, &read, &info, NULL);
    assert_int_equal(probe.n_waits, n_waits);
    if (err == ERR_BUSY) {
        assert_int_equal(engine_range_open(t->f.e, q, t->f.now_ms, &read, &info, NULL), OK);
        engine_range_stop_waiting(read);
    } else if (err != OK) {
        return err;
    }
    assert_non_null(want);
    assert_int_equal(info.header_revision, t->world.revision);
    assert_int_equal(info.count, want->count);
    assert_int_equal(info.more, want->more);
    assert_int_equal(info.n_kvs, want->n_kvs);
    struct bytes got = {0};
    read_to_end(t, read, &got);
    engine_range_close(&read);
    assert_int_equal(info.kvs_bytes, got.len);
    Etcdserverpb__RangeResponse kvs = *want;
    kvs.count = kvs.more = 0;
    expect_encoding(&kvs.base, bytes_slice(&got));
    bytes_deinit(&got);
    return OK;
}

static void read_txn(struct run *t)
{
    const Etcdserverpb__TxnRequest *q = world_read_txn(&t->world);
    if (!is_valid(&q->base)) {
        return;
    }
    struct bytes got = {0};
    int64_t revision = 0;
    uint64_t n_waits = probe.n_waits;
    struct large_reply *large = NULL;
    struct large_reply **streams = t->f.n_log % 2 == 0 ? &large : NULL;
    enum err err = engine_txn_stream(t->f.e, q, t->f.now_ms, true, &got, streams, &revision, NULL);
    assert_int_equal(probe.n_waits, n_waits);
    if (err == ERR_BUSY) {
        err = engine_txn_stream(t->f.e, q, t->f.now_ms, false, &got, streams, &revision, NULL);
    }
    if (large != NULL) {
        assert_int_equal(fixture_read_reply(&large, 1 + t->f.n_log % 3000, &got), OK);
    }
    ProtobufCMessage *want = NULL;
    assert_int_equal(err, model_execute(&t->model, &q->base, &want));
    assert_int_equal(revision, err == OK ? t->world.revision : 0);
    expect_encoding(want, bytes_slice(&got));
    bytes_deinit(&got);
}

static enum err apply(struct run *t, const ProtobufCMessage *request, const ProtobufCMessage *want)
{
    struct bytes entry = {0};
    fixture_encode_entry(request, &entry);
    t->f.form = t->f.n_log % 3 == 0 ? REPLY_WHOLE : REPLY_STREAMED;
    struct apply_result result = fixture_apply_warm(&t->f, bytes_slice(&entry));
    assert_int_equal(result.revision, t->world.revision);
    assert_false(result.over_quota);
    expect_encoding(want, buf_slice(result.body));
    buf_unref(&result.body);
    bytes_deinit(&entry);
    return result.err;
}

static struct model_counts counts_of(const struct engine_metrics *m)
{
    return (struct model_counts){counter_value(m->ranges), counter_value(m->puts),
                                 counter_value(m->deletes), (uint64_t)gauge_value(m->put_bytes)};
}

static bool send_request(void *arg, const ProtobufCMessage *request)
{
    struct run *t = arg;
    if (!is_valid(request)) {
        return true;
    }
    if (REQUEST_IS(request, compaction)) {
        watchers_catch_up(&t->watchers);
    }
    const struct engine_metrics *metrics = &t->f.e->metrics;
    const struct model_counts before = t->model.counts = counts_of(metrics);
    uint64_t n_txns = counter_value(metrics->txns);
    ProtobufCMessage *want = NULL;
    enum err expected = model_execute(&t->model, request, &want);
    enum err err = REQUEST_IS(request, range)
                       ? read_range(t, (const void *)request, (const void *)want)
                       : apply(t, request, want);
    assert_int_equal(err, expected);
    assert_int_equal(engine_revision(t->f.e), t->world.revision);
    assert_int_equal(engine_compact_revision(t->f.e), t->world.compacted);
    const struct model_counts after = counts_of(metrics);
    assert_memory_equal(&after, &t->model.counts, sizeof(after));
    uint64_t n_ops =
        after.ranges + after.puts + after.deletes - before.ranges - before.puts - before.deletes;
    assert_int_equal(counter_value(metrics->txns), n_txns + (n_ops > 1));
    fixture_expect_idle(t->f.e);
    assert_int_equal(probe.n_open, 0);
    if (err == OK && REQUEST_IS(request, compaction) && t->world.settled == t->world.compacted) {
        settle(t);
    } else if (t->world.shape != NULL && below(t, 16) == 0) {
        fixture_flush(&t->f);
    }
    return true;
}

/* --- the past --- */

struct feed {
    const struct model_change *next;
    int64_t revision;
    size_t n_revisions, bytes, bytes_max;
};

static void expect_change(void *arg, const struct change *c)
{
    struct feed *feed = arg;
    assert_non_null(feed->next);
    const Mvccpb__KeyValue *want = &feed->next->kv;
    assert_int_equal(c->rev.main, want->mod_revision);
    assert_int_equal(c->deleted, want->version == 0);
    assert_int_equal(c->created, want->version == 1);
    assert_true(slice_eq(c->key, slice_pb(want->key)));
    expect_encoding(&want->base, buf_slice(c->kv));
    assert_true(c->rev.main == feed->revision || feed->bytes <= feed->bytes_max);
    feed->n_revisions += c->rev.main != feed->revision;
    feed->revision = c->rev.main;
    feed->bytes += c->kv->len + WATCH_CHANGE_BYTES;
    feed->next = feed->next->next;
}

/* The history comes in whole revisions, and each call stops at just the limit that it was given. */
static void compare_history(struct run *t)
{
    int64_t from = t->world.compacted + 1 + below(t, 20);
    int64_t to = t->world.revision - below(t, 3);
    struct feed feed = {.next = t->model.first};
    while (feed.next != NULL && feed.next->kv.mod_revision < from) {
        feed.next = feed.next->next;
    }
    while (from <= to) {
        feed = (struct feed){.next = feed.next, .bytes_max = below(t, 64u << below(t, 16))};
        size_t n_max = 1 + below(t, 30);
        assert_int_equal(engine_history(t->f.e, from, to, n_max, feed.bytes_max, expect_change,
                                        &feed, &from, NULL),
                         OK);
        assert_true(feed.n_revisions <= n_max && feed.revision <= to);
        assert_true(from == to + 1 || feed.n_revisions == n_max || feed.bytes > feed.bytes_max);
    }
    assert_true(feed.next == NULL || feed.next->kv.mod_revision > to);
    if (t->world.compacted > 0) {
        assert_int_equal(engine_history(t->f.e, t->world.compacted - 1, to, 5, 5, expect_change,
                                        &feed, &from, NULL),
                         ERR_COMPACTED);
    }
}

static void compare_kv_at(struct run *t)
{
    ProtobufCBinaryData key = world_key(&t->world);
    int64_t revision = world_revision(&t->world);
    struct buf *got = NULL;
    assert_int_equal(engine_kv_at(t->f.e, slice_pb(key), revision, &got, NULL), OK);
    const void *want = revision < t->world.compacted ? NULL : model_get(&t->model, key, revision);
    expect_encoding(want, buf_slice(got));
    buf_unref(&got);
}

/* --- runs --- */

static void random_step(struct run *t)
{
    struct world *w = &t->world;
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    revoke.id = world_lease(w);
    arena_reset(w->arena);
    uint32_t what = below(t, 100);
    if (what < 80) {
        (void)send_request(t, what < 30   ? &world_put(w)->base
                              : what < 38 ? &world_delete(w)->base
                              : what < 54 ? &world_txn(w)->base
                              : what < 57 ? &world_grant(w)->base
                              : what < 59 ? &revoke.base
                              : what < 61 ? &world_compaction(w)->base
                                          : &world_range(w, false)->base);
    } else if (what < 85) {
        read_txn(t);
        compare_kv_at(t);
    } else if (what < 87) {
        watchers_replace_one(&t->watchers);
    } else if (what < 89) {
        watchers_catch_up(&t->watchers);
    } else if (what < 90) {
        compare_history(t);
    } else {
        do_storage(t);
    }
}

static void run_init(struct run *t, uint64_t seed, enum fixture_kind kind, uint32_t batch_limit)
{
    t->world = (struct world){.random = {seed},
                              .version = V37,
                              .arena = xarena_create(1u << 16),
                              .revision = 1,
                              .compacted = -1,
                              .settled = -1};
    t->watchers = (struct model_watchers){.fixture = &t->f, .model = &t->model};
    model_init(&t->model, &t->world);
    fixture_init(&t->f, kind);
    t->f.batch_limit = batch_limit;
    restart(t);
}

/* A member that applies the same log without replies, flushes or crashes has the same state. */
static void compare_with_follower(struct run *t)
{
    struct fixture follower;
    fixture_init(&follower, ON_MEMORY);
    for (size_t i = 0; i < t->f.n_log; i++) {
        assert_null(fixture_apply(&follower, 0, buf_slice(t->f.log[i].data), false).body);
    }
    assert_int_equal(fixture_hash_kv(&follower, 0), fixture_hash_kv(&t->f, 0));
    fixture_settle(&follower);
    assert_int_equal(fixture_hash(follower.e), fixture_hash(t->f.e));
    fixture_deinit(&follower);
}

static void run_finish(struct run *t)
{
    uint32_t hash = fixture_hash_kv(&t->f, 0);
    settle(t);
    assert_int_equal(fixture_hash_kv(&t->f, 0), hash);
    compare_with_follower(t);
    restart(t);
    assert_int_equal(fixture_hash_kv(&t->f, 0), hash);
    Etcdserverpb__RangeRequest all = fixture_range_request("*", "*", 0);
    (void)send_request(t, &all.base);
    compare_history(t);
    watchers_catch_up(&t->watchers);
    watchers_disconnect(&t->watchers);
    fixture_deinit(&t->f);
    model_deinit(&t->model);
    arena_destroy(&t->world.arena);
}

static void few_keys(void **state)
{
    uint64_t seed = *(const uint64_t *)*state;
    for (uint32_t i = 0; i < 23; i++) {
        struct run t;
        run_init(&t, seed * 100 + i, i < 20 ? ON_MEMORY : ON_LMDB, 1 + 2 * i);
        for (int step = 0; step < DENSE_STEPS; step++) {
            random_step(&t);
        }
        run_finish(&t);
    }
}

static bool interlude(void *arg)
{
    struct run *t = arg;
    index_check(t->f.e->index);
    watchers_replace_one(&t->watchers);
    do_storage(t);
    for (int step = 0; step < 15; step++) {
        random_step(t);
    }
    watchers_catch_up(&t->watchers);
    return true;
}

static void real_shapes(void **state)
{
    uint64_t seed = *(const uint64_t *)*state;
    for (uint32_t i = 0; i < N_EPISODES; i++) {
        struct run t;
        const struct player player = {send_request, interlude, &t};
        run_init(&t, seed, (seed + i) % 3 == 0 ? ON_MEMORY : ON_LMDB, 100 + 50 * i);
        assert_true(episode_play(&t.world, &player, seed, i));
        run_finish(&t);
    }
}

int main(void)
{
    uint64_t fixed = FIXED_SEED;
    uint64_t fresh = random_run_seed();
    const struct CMUnitTest tests[] = {
        {"few_keys", few_keys, NULL, NULL, &fixed},
        {"real_shapes", real_shapes, NULL, NULL, &fixed},
        {"few_keys_with_a_fresh_seed", few_keys, NULL, NULL, &fresh},
        {"real_shapes_with_a_fresh_seed", real_shapes, NULL, NULL, &fresh},
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* test_cold.c - a read or an entry that must not wait never does, and gives the same result. */
#include <stdio.h>
#include <stdlib.h>

#include "engine/engine_internal.h"
#include "tests/engine/engine_fixture.h"

#define N_KEYS 1500

/* Each record is cold until a read that may wait has met it. */
static bool resident[2 * N_KEYS];
static size_t n_waits;

static bool find_records(struct backend_read *r, const struct slice *keys, size_t n, unsigned how,
                         struct slice *values)
{
    (void)r;
    (void)values;
    for (size_t i = 0; i < n; i++) {
        bool *is = &resident[be64_get(keys[i].data)];
        if (!*is && (how & FIND_NO_WAIT) != 0) {
            return false;
        }
        n_waits += !*is;
        *is = true;
    }
    return true;
}

static enum err (*plain_get)(struct backend_read *, enum bucket, struct slice, struct slice *);

static enum err get(struct backend_read *r, enum bucket k, struct slice key, struct slice *value)
{
    n_waits += k == BUCKET_KEY && !resident[be64_get(key.data)];
    return plain_get(r, k, key, value);
}

static void evict(void)
{
    memset(resident, 0, sizeof(resident));
    n_waits = 0;
}

static size_t count_resident(void)
{
    size_t n = 0;
    for (size_t i = 0; i < ARRAY_LEN(resident); i++) {
        n += resident[i];
    }
    return n;
}

static void fill(struct fixture *f, struct backend_ops *ops)
{
    fixture_init(f, ON_LMDB);
    for (int i = 0; i < N_KEYS; i++) {
        char key[16];
        char value[1024];
        (void)snprintf(key, sizeof(key), "k%04d", i * 7 % N_KEYS);
        (void)snprintf(value, sizeof(value), "%0*d", i % 1000, i);
        (void)fixture_put(f, key, value);
    }
    fixture_flush(f);
    if (ops != NULL) {
        *ops = *f->e->home->backend->ops;
        plain_get = ops->get;
        ops->get = get;
        ops->find_records = find_records;
        f->e->home->backend->ops = ops;
    }
}

/* As a loop and its worker do it. */
static void read_without_waiting(struct engine *e, const Etcdserverpb__RangeRequest *r, size_t step,
                                 struct bytes *out)
{
    struct range_read *rr = NULL;
    struct range_info info;
    enum err err = engine_range_try(e, r, 0, &rr, &info, NULL);
    assert_int_equal(n_waits, 0);
    if (err == ERR_BUSY) {
        assert_int_equal(engine_range_open(e, r, 0, &rr, &info, NULL), OK);
        engine_range_stop_waiting(rr);
    }
    while (out->len < info.kvs_bytes) {
        size_t n = 0;
        evict();
        if (step == 0) {
            err = engine_range_chunk(rr, 100, 50000, out, &n);
        } else {
            n = engine_range_pull(rr, bytes_reserve(out, step), step, &err);
            out->len += n;
        }
        assert_int_equal(n_waits, 0);
        assert_int_equal(err == ERR_BUSY ? engine_range_fill(rr) : err, OK);
    }
    engine_range_close(&rr);
}

static void ranges_give_the_same_bytes(void **state)
{
    (void)state;
    struct fixture f;
    struct backend_ops ops;
    fill(&f, &ops);
    for (unsigned i = 0; i < 96; i++) {
        const char *const ends[] = {"", "k0010", "l"};
        const size_t steps[] = {0, 1000, 16384, 1u << 20};
        Etcdserverpb__RangeRequest r = fixture_range_request("k0003", ends[i % 3], 0);
        r.keys_only = i / 12 % 2 == 1;
        r.sort_order = i >= 48 ? ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND : r.sort_order;
        r.sort_target = i >= 72 ? ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE : r.sort_target;
        r.min_mod_revision = i / 24 == 1 ? 700 : 0;
        struct range_read *rr = NULL;
        struct range_info info;
        struct bytes expected = {0};
        struct bytes got = {0};
        size_t n = 0;
        assert_int_equal(engine_range_open(f.e, &r, 0, &rr, &info, NULL), OK);
        assert_int_equal(engine_range_chunk(rr, SIZE_MAX, SIZE_MAX, &expected, &n), OK);
        engine_range_close(&rr);
        evict();
        read_without_waiting(f.e, &r, steps[i / 3 % 4], &got);
        assert_true(slice_eq(bytes_slice(&got), bytes_slice(&expected)));
        bytes_deinit(&expected);
        bytes_deinit(&got);
    }
    fixture_deinit(&f);
}

static size_t records_read(struct engine *e, const Etcdserverpb__RangeRequest *r, struct bytes *out)
{
    struct range_read *rr = NULL;
    struct range_info info;
    size_t n = 0;
    evict();
    bytes_reset(out);
    assert_int_equal(engine_range_open(e, r, 0, &rr, &info, NULL), OK);
    assert_int_equal(engine_range_chunk(rr, SIZE_MAX, SIZE_MAX, out, &n), OK);
    assert_int_equal(out->len, info.kvs_bytes);
    assert_int_equal(n, info.count);
    engine_range_close(&rr);
    return n_waits;
}

static void keys_come_from_the_index(void **state)
{
    (void)state;
    struct fixture f;
    struct backend_ops ops;
    struct bytes copied = {0}, read = {0};
    Etcdserverpb__RangeRequest r;
    fill(&f, &ops);
    for (unsigned i = 0; i < 3; i++) {
        r = fixture_range_request("k0000", (const char *[]){"", "k0010", "l"}[i], 0);
        r.keys_only = true;
        assert_int_equal(records_read(f.e, &r, &copied), 0);
    }
    /* A sorted range reads records only once memory for sorting is short. */
    r.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
    assert_int_equal(records_read(f.e, &r, &copied), 0);
    assert_int_equal(f.e->sort_bytes, 0);
    f.e->sort_bytes = f.e->sort_bytes_max / 8 - 10000;
    assert_in_range(records_read(f.e, &r, &read), N_KEYS / 2, N_KEYS - 1);
    f.e->sort_bytes = 0;
    assert_true(slice_eq(bytes_slice(&read), bytes_slice(&copied)));
    bytes_deinit(&copied);
    bytes_deinit(&read);
    fixture_deinit(&f);
}

/* `f` is cold and `twin` is not. */
static void assert_deferred(struct fixture *f, struct fixture *twin,
                            const Etcdserverpb__InternalRaftRequest *r, unsigned n_rounds)
{
    uint8_t data[256];
    struct slice entry = slice_of(data, etcdserverpb__internal_raft_request__pack(r, data));
    struct apply_result expected = fixture_request(twin, r);
    struct apply_result got;
    struct cold cold = {0};
    uint64_t applied = engine_applied_index(f->e);
    int64_t revision = engine_revision(f->e);
    evict();
    for (unsigned i = 0; i < n_rounds; i++) {
        assert_false(fixture_try(f, applied + 1, entry, &cold, &got));
        assert_int_equal(n_waits, 0);
        assert_int_equal(engine_applied_index(f->e), applied);
        assert_int_equal(engine_revision(f->e), revision);
        engine_warm(f->e, &cold, NULL);
        cold_deinit(&cold);
        n_waits = 0;
    }
    assert_true(fixture_try(f, applied + 1, entry, &cold, &got));
    assert_int_equal(n_waits, 0);
    assert_int_equal(got.err, OK);
    assert_int_equal(got.revision, expected.revision);
    assert_true(slice_eq(buf_slice(got.body), buf_slice(expected.body)));
    assert_int_equal(fixture_hash_kv(f, 0), fixture_hash_kv(twin, 0));
    buf_unref(&got.body);
    buf_unref(&expected.body);
}

static void entries_wait_unapplied(void **state)
{
    (void)state;
    struct fixture f;
    struct fixture twin;
    struct backend_ops ops;
    fill(&f, &ops);
    fill(&twin, NULL);
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__InternalRaftRequest r = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    r.put = &put;
    put.key = fixture_bytes("k0001");
    assert_deferred(&f, &twin, &r, 0);
    put.key = fixture_bytes("k0002");
    put.ignore_value = true;
    assert_deferred(&f, &twin, &r, 1);
    put.key = fixture_bytes("k0003");
    put.ignore_value = false;
    put.prev_kv = true;
    assert_deferred(&f, &twin, &r, 1);

    Etcdserverpb__DeleteRangeRequest del = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    del.key = fixture_bytes("k0100");
    del.range_end = fixture_bytes("k0800");
    del.prev_kv = true;
    r.put = NULL;
    r.delete_range = &del;
    assert_deferred(&f, &twin, &r, 1);

    Etcdserverpb__RangeRequest range = fixture_range_request("k1000", "k1200", 0);
    Etcdserverpb__RequestOp op[3] = {ETCDSERVERPB__REQUEST_OP__INIT, ETCDSERVERPB__REQUEST_OP__INIT,
                                     ETCDSERVERPB__REQUEST_OP__INIT};
    op[0].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op[0].request_put = &put;
    op[1].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
    op[1].request_delete_range = &del;
    op[2].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    op[2].request_range = &range;
    Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT;
    compare.key = fixture_bytes("k0005");
    compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE;
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    txn.compare = (Etcdserverpb__Compare *[]){&compare};
    txn.n_compare = 1;
    txn.failure = (Etcdserverpb__RequestOp *[]){&op[0], &op[1], &op[2]};
    txn.n_failure = 3;
    put.key = fixture_bytes("k0004");
    del.range_end = fixture_bytes("k0900");
    r.delete_range = NULL;
    r.txn = &txn;
    assert_deferred(&f, &twin, &r, 2);
    compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD;
    compare.result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER;
    assert_deferred(&f, &twin, &r, 0); /* the other branch is not loaded */

    /* The compares of a nested transaction count too. */
    Etcdserverpb__TxnRequest outer = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__RequestOp nested = fixture_op(&txn.base);
    outer.success = (Etcdserverpb__RequestOp *[]){&nested};
    outer.n_success = 1;
    r.txn = &outer;
    compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__LEASE;
    compare.result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL;
    assert_deferred(&f, &twin, &r, 0); /* the index has the lease */
    compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE;
    compare.result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__NOT_EQUAL;
    assert_deferred(&f, &twin, &r, 1);

    /* A range needs the records of its own revision, up to one beyond its limit. */
    outer.success[0] = &op[2];
    range = fixture_range_request("k0100", "l", N_KEYS);
    assert_deferred(&f, &twin, &r, 1);
    range.limit = 5;
    assert_deferred(&f, &twin, &r, 1);
    assert_int_equal(count_resident(), 6);
    range.min_mod_revision = N_KEYS - 100;
    assert_deferred(&f, &twin, &r, 1);
    range.keys_only = true;
    assert_deferred(&f, &twin, &r, 0);
    range.keys_only = false;
    range.count_only = true;
    assert_deferred(&f, &twin, &r, 0);

    struct cold cold = {0};
    struct buf *kv = NULL;
    assert_int_equal(engine_kv_try(f.e, slice_str("k0007"), N_KEYS, &cold, &kv, NULL), ERR_BUSY);
    for (int stop = 1; stop >= 0; stop--) {
        _Atomic bool stopped = stop;
        engine_warm(f.e, &cold, &stopped);
        assert_int_equal(count_resident(), !stop);
    }
    cold_deinit(&cold);
    fixture_deinit(&f);
    fixture_deinit(&twin);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ranges_give_the_same_bytes),
        cmocka_unit_test(keys_come_from_the_index),
        cmocka_unit_test(entries_wait_unapplied),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* test_paced.c - a worker's read gives the same result in steps, and can be cancelled at any pause. */
#include <stdio.h>

#include "engine/engine_internal.h"
#include "engine/large_reply.h"
#include "engine/paced.h"
#include "engine_fixture.h"

#define N_GROUPS 600u /* of FIXTURE_GROUP_KEYS_MAX keys */
#define TRIES 6u      /* pauses of each read at which it is cancelled */

enum kind { SORT_BY_MOD, SORT_BY_VALUE, TXN, HASH_KV, HASH, SNAPSHOT, N_KINDS };

struct read {
    struct engine *engine;
    enum kind kind;
    enum err err;
    uint64_t result;
};

static Etcdserverpb__RangeRequest sorted_range(enum kind kind)
{
    Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
    range.key = (ProtobufCBinaryData){1, (uint8_t *)"g"};
    range.range_end = (ProtobufCBinaryData){1, (uint8_t *)"h"};
    range.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
    range.sort_target = kind == SORT_BY_VALUE ? ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE
                                              : ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD;
    return range;
}

static void read_txn(struct read *r, struct effort *effort)
{
    Etcdserverpb__RangeRequest range = sorted_range(SORT_BY_MOD);
    Etcdserverpb__RequestOp op = fixture_op(&range.base);
    Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT;
    compare.key = range.key;
    compare.range_end = range.range_end;
    compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE;
    compare.result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER;
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    txn.n_compare = 1;
    txn.compare = (Etcdserverpb__Compare *[]){&compare};
    txn.n_success = 2;
    txn.success = (Etcdserverpb__RequestOp *[]){&op, &op};
    struct bytes body = {0};
    struct large_reply *large = NULL;
    int64_t revision = 0;
    r->err = engine_txn_stream_paced(r->engine, &txn, 0, effort, &body, &large, &revision, NULL);
    r->result = large != NULL ? large_reply_bytes(large) : 0;
    large_reply_close(&large);
    bytes_deinit(&body);
}

static void run_read(void *arg, struct effort *effort)
{
    struct read *r = arg;
    if (r->kind == SORT_BY_MOD || r->kind == SORT_BY_VALUE) {
        Etcdserverpb__RangeRequest range = sorted_range(r->kind);
        struct range_read *open = NULL;
        struct range_info info = {0};
        r->err = engine_range_open_paced(r->engine, &range, 0, effort, &open, &info, NULL);
        r->result = info.kvs_bytes;
        engine_range_close(&open);
    } else if (r->kind == TXN) {
        read_txn(r, effort);
    } else if (r->kind == SNAPSHOT) {
        struct engine_snapshot *snapshot = NULL;
        struct snapshot_info info = {0};
        r->err = engine_snapshot_open_paced(r->engine, effort, &snapshot, &info, NULL);
        r->result = info.bytes;
        engine_snapshot_close(&snapshot);
    } else {
        struct hash_kv kv = {0};
        r->err = r->kind == HASH
                     ? engine_hash_paced(r->engine, effort, &kv.hash, &kv.live_revision, NULL)
                     : engine_hash_kv_paced(r->engine, 0, effort, &kv, NULL);
        r->result = kv.hash;
    }
}

/* Returns how often it has paused. */
static size_t read_in_steps(struct read *r, size_t cancel_at)
{
    struct paced_job job = {0};
    size_t n_pauses = 0;
    for (bool ended = paced_job_start(&job, run_read, r); !ended && ++n_pauses != cancel_at;) {
        ended = paced_job_resume(&job);
    }
    paced_job_cancel(&job);
    return n_pauses;
}

static void reads_pause_and_leave_nothing_when_they_are_cancelled(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_LMDB);
    for (unsigned group = 0; group < N_GROUPS; group++) {
        struct bytes entry = {0};
        fixture_group_entry(group, FIXTURE_GROUP_KEYS_MAX, "value", &entry);
        assert_int_equal(fixture_apply(&f, 0, bytes_slice(&entry), false).err, OK);
        bytes_deinit(&entry);
    }
    fixture_flush(&f);
    for (enum kind kind = 0; kind < N_KINDS; kind++) {
        struct read whole = {.engine = f.e, .kind = kind};
        struct read paced = whole;
        run_read(&whole, NULL);
        size_t n_pauses = read_in_steps(&paced, SIZE_MAX);
        assert_int_equal(paced.err, OK);
        assert_int_not_equal(paced.result, 0);
        assert_int_equal(paced.result, whole.result);
        assert_true(n_pauses >= TRIES);
        for (size_t i = 0; i < TRIES; i++) {
            (void)read_in_steps(&paced, 1 + i * n_pauses / TRIES);
            assert_int_equal(paced.err, ERR_BUSY);
            assert_int_equal(f.e->pins.n, 0);
            assert_int_equal(f.e->sort_bytes, 0);
            assert_int_equal(f.e->n_snapshots, 0);
        }
    }
    fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reads_pause_and_leave_nothing_when_they_are_cancelled),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

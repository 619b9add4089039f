/* test_determinism.c - an entry has the same effect on every member, old or new. */
#include "tests/engine/engine_fixture.h"

enum { LEASE = 7, TTL_S = 1000, REMAINING_S = 400 };

/* The lease's remaining time after a checkpoint and a restart. */
static int64_t remaining_in_cluster_of(char *version)
{
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    Membershippb__ClusterVersionSetRequest set = MEMBERSHIPPB__CLUSTER_VERSION_SET_REQUEST__INIT;
    set.ver = version;
    Etcdserverpb__InternalRaftRequest request = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    request.cluster_version_set = &set;
    struct apply_result result = fixture_request(&f, &request);
    buf_unref(&result.body);
    assert_int_equal(fixture_grant(&f, LEASE, TTL_S), OK);

    Etcdserverpb__LeaseCheckpoint one = ETCDSERVERPB__LEASE_CHECKPOINT__INIT;
    one.id = LEASE;
    one.remaining_ttl = REMAINING_S;
    Etcdserverpb__LeaseCheckpointRequest all = ETCDSERVERPB__LEASE_CHECKPOINT_REQUEST__INIT;
    all.n_checkpoints = 1;
    all.checkpoints = (Etcdserverpb__LeaseCheckpoint *[]){&one};
    request.cluster_version_set = NULL;
    request.lease_checkpoint = &all;
    result = fixture_request(&f, &request);
    buf_unref(&result.body);

    fixture_flush(&f);
    fixture_reopen(&f);
    lease_promote(engine_leases(f.e), 0, 0);
    struct lease_info info;
    assert_int_equal(lease_lookup(engine_leases(f.e), LEASE, 0, &info), OK);
    fixture_deinit(&f);
    return info.remaining_s;
}

static void checkpoints_are_stored_only_when_every_member_stores_them(void **state)
{
    (void)state;
    assert_int_equal(remaining_in_cluster_of("3.5.0"), TTL_S);
    assert_int_equal(remaining_in_cluster_of("3.6.0"), REMAINING_S);
}

static void a_bad_range_fails_its_transaction_where_no_reply_is_built(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    fixture_put(&f, "k", "old");
    int64_t revision = fixture_put(&f, "k", "new");
    assert_int_equal(fixture_compact(&f, revision), OK);

    Etcdserverpb__RangeRequest range = fixture_range_request("k", "", 0);
    Etcdserverpb__RequestOp reading = ETCDSERVERPB__REQUEST_OP__INIT;
    reading.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    reading.request_range = &range;
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    put.key = fixture_bytes("k");
    Etcdserverpb__RequestOp writing = ETCDSERVERPB__REQUEST_OP__INIT;
    writing.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    writing.request_put = &put;
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    txn.n_success = 2;
    txn.success = (Etcdserverpb__RequestOp *[]){&writing, &reading};
    Etcdserverpb__InternalRaftRequest request = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    request.txn = &txn;

    for (int future = 0; future <= 1; future++) {
        range.revision = future ? revision + 1 : revision - 1;
        uint8_t entry[64];
        size_t len = etcdserverpb__internal_raft_request__pack(&request, entry);
        struct apply_result result = fixture_apply(&f, 0, slice_of(entry, len), false);
        assert_int_equal(result.err, future ? ERR_FUTURE_REV : ERR_COMPACTED);
        assert_int_equal(engine_revision(f.e), revision);
    }
    fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(checkpoints_are_stored_only_when_every_member_stores_them),
        cmocka_unit_test(a_bad_range_fails_its_transaction_where_no_reply_is_built),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

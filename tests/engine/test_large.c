/* test_large.c - requests whose effect is far larger than they are: pauses, memory and replies. */
#include "engine_fixture.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/wire.h"
#include "engine/engine_internal.h"
#include "engine/large_reply.h"
#include "engine/watch_large.h"
#include "engine/weigh.h"

enum { N_KEYS = 20000, KEY_BYTES = 12, LEASE = 7 };

static void load(struct fixture *f, unsigned n, const char *value, int64_t lease)
{
    for (unsigned i = 0; i < n; i++) {
        char key[32];
        (void)snprintf(key, sizeof(key), "items/%06u", i * 7919 % n);
        assert_int_equal(fixture_put_full(f, key, value, lease, false, false, false).err, OK);
    }
    fixture_flush(f);
}

static Etcdserverpb__DeleteRangeRequest deletion(bool prev_kv)
{
    Etcdserverpb__DeleteRangeRequest d = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    d.key = fixture_bytes("items/");
    d.range_end = fixture_bytes("items0");
    d.prev_kv = prev_kv;
    return d;
}

static struct apply_result send_as_job(struct fixture *f, const ProtobufCMessage *request)
{
    struct bytes entry = {0};
    fixture_encode_entry(request, &entry);
    struct apply_result result = fixture_apply_warm(f, bytes_slice(&entry));
    bytes_deinit(&entry);
    return result;
}

static int64_t count_items(struct fixture *f)
{
    Etcdserverpb__RangeRequest q = fixture_range_request("items/", "items0", 0);
    struct range_read *read = NULL;
    struct range_info info;
    assert_int_equal(engine_range_open(f->e, &q, 0, &read, &info, NULL), OK);
    engine_range_close(&read);
    assert_int_equal(info.n_kvs, info.count);
    return info.count;
}

static uint32_t hash_before, stored_hash_before;

static void expect_nothing_deleted(struct fixture *f)
{
    if (f->n_pauses % 8 != 1) {
        return;
    }
    assert_int_equal(count_items(f), N_KEYS);
    assert_int_equal(fixture_hash_kv(f, 0), hash_before);
    assert_false(engine_step(f->e));
    bool more = false;
    assert_int_equal(engine_flush(f->e, true, &more, NULL), OK);
    assert_int_equal(fixture_hash(f->e), stored_hash_before);
}

static void nobody_sees_a_part_of_a_large_deletion(void **state)
{
    (void)state;
    uint32_t hashes[2];
    for (int round = 0; round < 3; round++) {
        bool is_leased = round > 0, revokes = round == 2;
        struct fixture f;
        fixture_init(&f, ON_MEMORY);
        assert_int_equal(fixture_grant(&f, LEASE, 100), OK);
        load(&f, N_KEYS, "v", is_leased ? LEASE : 0);
        hash_before = fixture_hash_kv(&f, 0);
        stored_hash_before = fixture_hash(f.e);
        uint64_t index_bytes = index_stats(f.e->index).bytes;
        const Etcdserverpb__DeleteRangeRequest d = deletion(false);
        Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
        revoke.id = LEASE;
        f.paused = expect_nothing_deleted;
        struct apply_result result = send_as_job(&f, revokes ? &revoke.base : &d.base);
        buf_unref(&result.body);
        assert_int_equal(result.err, OK);
        assert_true(f.n_pauses >= N_KEYS * EFFORT_CHANGE / EFFORT_STEP - 1);
        assert_int_equal(count_items(&f), 0);

        /* Only the log of recent deletions grows in the index, and the tail holds blocks. A leased
         * key also gets a history, which is smaller than its former entry in the lease table. */
        uint64_t key_bytes = KEY_BYTES + (is_leased ? 70u : 20u);
        assert_true(index_stats(f.e->index).bytes < index_bytes + N_KEYS * key_bytes);
        size_t tail_bytes = 0;
        for (uint64_t i = f.e->tail.head; i < f.e->tail.end; i++) {
            tail_bytes += sizeof(struct tail_record) + tail_at(&f.e->tail, i)->kv->len;
        }
        assert_true(tail_bytes < N_KEYS * 5);

        hashes[revokes] = fixture_hash_kv(&f, 0);
        fixture_crash(&f, false);
        assert_int_equal(fixture_hash_kv(&f, 0), hashes[revokes]);
        fixture_flush(&f);
        fixture_reopen(&f);
        assert_int_equal(fixture_hash_kv(&f, 0), hashes[revokes]);
        index_check(f.e->index);
        fixture_deinit(&f);
    }
    assert_int_equal(hashes[0], hashes[1]);
}

static void a_long_read_gives_up_on_a_loop(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    load(&f, N_KEYS, "v", 0);
    for (int64_t limit = 0; limit <= 500; limit += 500) {
        Etcdserverpb__RangeRequest q = fixture_range_request("items/", "items0", 0);
        struct range_read *read = NULL;
        struct range_info info;
        q.keys_only = true;
        q.limit = limit;
        assert_int_equal(engine_range_try(f.e, &q, 0, &read, &info, NULL), limit ? OK : ERR_BUSY);
        engine_range_close(&read);
    }
    fixture_deinit(&f);
}

static void a_list_of_keys_notices_that_its_state_is_gone(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    load(&f, 3000, "v", 0);
    for (unsigned is_replaced = 0; is_replaced <= 1; is_replaced++) {
        Etcdserverpb__RangeRequest q = fixture_range_request("items/", "items0", 0);
        struct range_read *read = NULL;
        struct range_info info;
        enum err err;
        q.keys_only = true;
        assert_int_equal(engine_range_open(f.e, &q, 0, &read, &info, NULL), OK);
        pins_lose(&f.e->pins);
        f.e->generation += is_replaced;
        assert_int_equal(engine_range_pull(read, (uint8_t[8]){0}, 8, &err), 0);
        assert_int_equal(err, is_replaced ? ERR_LEADER_CHANGED : ERR_COMPACTED);
        engine_range_close(&read);
    }
    fixture_deinit(&f);
}

static void sorted_ranges_share_a_budget(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    load(&f, 3000, "v", 0);
    f.e->sort_bytes_max = 150000; /* each key beyond the first step takes 40 bytes */
    Etcdserverpb__RangeRequest q = fixture_range_request("items/", "items0", 0);
    q.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
    struct range_read *first = NULL, *second = NULL;
    struct range_info info;
    assert_int_equal(engine_range_open(f.e, &q, 0, &first, &info, NULL), OK);
    assert_int_equal(engine_range_open(f.e, &q, 0, &second, &info, NULL), ERR_NO_MEM);
    engine_range_close(&first);
    assert_int_equal(engine_range_open(f.e, &q, 0, &second, &info, NULL), OK);
    engine_range_close(&second);
    f.e->sort_bytes_max = 50000; /* now no retry can succeed */
    assert_int_equal(engine_range_open(f.e, &q, 0, &first, &info, NULL), ERR_LIMIT);
    assert_int_equal(f.e->sort_bytes, 0);
    fixture_deinit(&f);
}

static enum reply_form streamed(void *arg, uint64_t request_id)
{
    (void)arg;
    (void)request_id;
    return REPLY_STREAMED;
}

static void a_large_reply_holds_back_a_compaction_for_a_while(void **state)
{
    (void)state;
    for (int is_slow = 0; is_slow <= 1; is_slow++) {
        struct fixture f;
        fixture_init(&f, ON_MEMORY);
        load(&f, 3000, "a value of some length", 0);
        const Etcdserverpb__DeleteRangeRequest d = deletion(true);
        struct bytes entry = {0}, body = {0};
        struct apply_result result;
        fixture_encode_entry(&d.base, &entry);
        assert_true(engine_apply_try(f.e, f.n_log + 1, 1, 0, bytes_slice(&entry), f.now_ms,
                                     &(struct apply_options){.reply_form = streamed}, &result));
        (void)fixture_apply(&f, 0, bytes_slice(&entry), false); /* only logs it */
        assert_true(large_reply_start(result.large).len < 10);
        f.now_ms += is_slow ? ENGINE_PIN_MS_MAX + 1 : 0;
        assert_int_equal(fixture_compact(&f, fixture_put(&f, "later", "v")), OK);
        fixture_flush(&f);
        assert_int_equal(fixture_read_reply(&result.large, 4096, &body),
                         is_slow ? ERR_COMPACTED : OK);
        if (!is_slow) {
            Etcdserverpb__DeleteRangeResponse *response =
                etcdserverpb__delete_range_response__unpack(NULL, body.len, body.data);
            assert_int_equal(response->deleted, 3000);
            assert_int_equal(response->n_prev_kvs, 3000);
            etcdserverpb__delete_range_response__free_unpacked(response, NULL);
        }
        bytes_deinit(&entry);
        bytes_deinit(&body);
        fixture_deinit(&f);
    }
}

static void the_open_ranges_of_a_reply_count_as_sorted_ones(void **state)
{
    (void)state;
    enum { N_RANGES = 8000, RANGE_BYTES_MAX = 1500 };
    static Etcdserverpb__RequestOp *ops[N_RANGES + 1];
    Etcdserverpb__RangeRequest last = fixture_range_request("items/", "items0", 0);
    last.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
    last.limit = 1;
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    put.key = fixture_bytes("written");
    Etcdserverpb__RequestOp read = fixture_op(&last.base), write = fixture_op(&put.base);
    for (size_t i = 0; i <= N_RANGES; i++) {
        ops[i] = i < N_RANGES ? &read : &write;
    }
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    txn.success = ops;
    txn.n_success = N_RANGES + 1;
    for (int fits = 0; fits <= 1; fits++) {
        struct fixture f;
        fixture_init(&f, ON_MEMORY);
        load(&f, 100, "a value of some length", 0);
        f.e->sort_bytes_max = fits ? N_RANGES * RANGE_BYTES_MAX : 100000;
        struct bytes entry = {0};
        struct apply_result result;
        fixture_encode_entry(&txn.base, &entry);
        assert_true(engine_apply_try(f.e, f.n_log + 1, 1, 0, bytes_slice(&entry), f.now_ms,
                                     &(struct apply_options){.reply_form = streamed}, &result));
        (void)fixture_apply(&f, 0, bytes_slice(&entry), false); /* only logs it */
        assert_int_equal(result.revision, 102);
        assert_int_equal(result.lost_reply, !fits);
        assert_int_equal(result.err, fits ? OK : ERR_LIMIT);
        assert_int_equal(f.e->sort_bytes > 0, fits);
        large_reply_close(&result.large);
        assert_int_equal(f.e->sort_bytes, 0);
        bytes_deinit(&entry);
        fixture_deinit(&f);
    }
}

/* --- watchers --- */

struct listener {
    struct fixture *f;
    size_t n_events, n_large, largest_bytes;
};

static bool on_events(void *arg, struct watcher *w, const struct watch_delivery *d)
{
    struct listener *l = arg;
    (void)w;
    l->n_events += d->n_events;
    l->largest_bytes = d->bytes > l->largest_bytes ? d->bytes : l->largest_bytes;
    return true;
}

static bool on_large(void *arg, struct watcher *w, const struct watch_revision *r)
{
    struct listener *l = arg;
    struct watch_large *large = watch_large_open(l->f->e, r, 0);
    struct bytes piece = {0};
    uint64_t bytes = 0;
    (void)w;
    for (bool is_last = false; !is_last;) {
        assert_int_equal(watch_large_measure(large, &bytes, &is_last), OK);
    }
    for (bool is_last = false; !is_last; bytes_reset(&piece)) {
        size_t n = 0;
        assert_int_equal(watch_large_read(large, 100000, &piece, &n, &is_last), OK);
        assert_true(piece.len < 100000 || n == 1);
        l->n_events += n;
        bytes -= piece.len;
    }
    assert_int_equal(bytes, 0);
    l->n_large++;
    bytes_deinit(&piece);
    watch_large_close(&large);
    return true;
}

static void listen_to(struct listener *l, const char *key, const char *end, int64_t start)
{
    static const struct watch_owner owner = {.deliver = on_events, .deliver_large = on_large};
    const struct watch_spec spec = {.key = slice_str(key),
                                    .range_end = slice_str(end),
                                    .start_revision = start,
                                    .prev_kv = true,
                                    .owner = &owner,
                                    .arg = l};
    int64_t live = 0;
    (void)watch_add(l->f->hub, &spec, &live);
}

static void a_large_revision_is_read_by_the_watchers_that_get_much_of_it(void **state)
{
    (void)state;
    for (int is_live = 0; is_live <= 1; is_live++) {
        struct fixture f;
        fixture_init(&f, ON_MEMORY);
        load(&f, N_KEYS, "v", 0);
        int64_t start = engine_revision(f.e) + 1;
        struct listener all = {.f = &f}, one = all, none = all;
        if (!is_live) {
            assert_int_equal(fixture_delete(&f, "items/", "items0"), N_KEYS);
        }
        f.hub = watch_hub_create(f.e, f.metrics);
        watch_hub_set_budget(f.hub, 10000);
        listen_to(&all, "items/", "items0", start);
        listen_to(&one, "items/019999", "", start);
        listen_to(&none, "other/", "other0", start);
        if (is_live) {
            assert_int_equal(fixture_delete(&f, "items/", "items0"), N_KEYS);
        }
        size_t n_steps = 0;
        while (watch_hub_step(f.hub)) {
            n_steps++;
        }
        assert_in_range(n_steps, 10, 30);
        assert_int_equal(all.n_events, N_KEYS);
        assert_int_equal(all.n_large, 1);
        assert_int_equal(one.n_events, 1);
        assert_int_equal(one.n_large + none.n_large + none.n_events, 0);
        assert_int_equal(fixture_gauge(&f, "etcd_debugging_mvcc_slow_watcher_total"), 0);
        watch_hub_destroy(&f.hub);
        fixture_deinit(&f);
    }
}

static void previous_values_count_towards_a_delivery(void **state)
{
    (void)state;
    static char value[300000];
    memset(value, 'v', sizeof(value) - 1);
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    load(&f, 40, value, 0);
    int64_t start = engine_revision(f.e) + 1;
    for (unsigned i = 0; i < 20; i++) {
        char key[32];
        (void)snprintf(key, sizeof(key), "items/%06u", i);
        assert_int_equal(fixture_delete(&f, key, ""), 1);
    }
    assert_int_equal(fixture_delete(&f, "items/", "items0"), 20);
    struct listener all = {.f = &f};
    f.hub = watch_hub_create(f.e, f.metrics);
    listen_to(&all, "items/", "items0", start);
    while (watch_hub_step(f.hub)) {
    }
    assert_int_equal(all.n_events, 40);
    assert_int_equal(all.n_large, 1);
    assert_in_range(all.largest_bytes, WATCH_SLICE_BYTES, WATCH_SLICE_BYTES + sizeof(value));
    watch_hub_destroy(&f.hub);
    fixture_deinit(&f);
}

/* --- weights --- */

static struct weight weigh(struct fixture *f, const ProtobufCMessage *request, int64_t room_bytes)
{
    struct bytes entry = {0};
    fixture_encode_entry(request, &entry);
    struct weight w = engine_estimate_growth(f->e, bytes_slice(&entry), room_bytes, NULL);
    bytes_deinit(&entry);
    return w;
}

static void a_weight_is_what_becomes_pending(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    assert_int_equal(fixture_grant(&f, LEASE, 100), OK);
    load(&f, 1000, "v", LEASE);
    Etcdserverpb__DeleteRangeRequest d = deletion(false);
    const int64_t bytes = weigh(&f, &d.base, INT64_MAX).bytes;
    assert_int_equal(engine_estimate_all(f.e), bytes);
    assert_int_equal(engine_estimate_lease(f.e, LEASE, INT64_MAX).bytes, bytes);
    assert_int_equal(engine_estimate_lease(f.e, LEASE + 1, 0).bytes, 0);
    assert_in_range(engine_estimate_lease(f.e, LEASE, bytes / 4).n_fitting, 245, 250);

    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    put.key = fixture_bytes("items/000001");
    put.ignore_value = true;
    Etcdserverpb__RequestOp copy = fixture_op(&put.base), delete = fixture_op(&d.base);
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    txn.success = (Etcdserverpb__RequestOp *[]){&copy};
    txn.n_success = 1;
    assert_int_equal(engine_txn_growth(&txn), GROWTH_NONE);
    assert_int_equal(weigh(&f, &txn.base, INT64_MAX).n_keys, 1);
    txn.failure = (Etcdserverpb__RequestOp *[]){&delete, &copy};
    txn.n_failure = 1;
    assert_int_equal(engine_txn_growth(&txn), GROWTH_TOMBSTONES);
    const struct weight part = weigh(&f, &txn.base, bytes / 4);
    assert_int_equal(part.n_keys, 1000);
    assert_int_equal(part.n_fitting, 250);
    assert_true(part.bytes > bytes / 4);
    txn.n_failure = 2;
    assert_int_equal(engine_txn_growth(&txn), GROWTH_VALUES);

    assert_int_equal(fixture_delete(&f, "items/", "items0"), 1000);
    assert_int_equal(engine_pending_bytes(f.e), bytes + ENTRY_OVERHEAD_BYTES);
    assert_int_equal(engine_estimate_all(f.e), 0);
    fixture_deinit(&f);
}

/* --- a lease's keys --- */

static size_t n_tested;

static enum err refuse_x(void *arg, struct slice key)
{
    (void)arg;
    n_tested++;
    return key.data[0] == 'x' ? ERR_PERMISSION_DENIED : OK;
}

static void expect_test(struct lease_table *t, struct lease_test test, enum err verdict, size_t n)
{
    n_tested = 0;
    test.run = refuse_x;
    assert_int_equal(lease_test_keys(t, LEASE, &test, NULL), verdict);
    assert_int_equal(n_tested, n);
}

static void a_lease_tests_only_its_new_keys_again(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    assert_int_equal(fixture_grant(&f, LEASE, 100), OK);
    load(&f, 5000, "v", LEASE);
    struct lease_table *t = engine_leases(f.e);
    const struct lease_test test = {.name = "u", .generation = 1, .run = refuse_x};
    struct effort brief = effort_brief();
    assert_int_equal(lease_test_keys(t, LEASE, &test, &brief), ERR_BUSY);
    expect_test(t, test, OK, 5000);
    expect_test(t, test, OK, 1);
    expect_test(t, (struct lease_test){.name = "other", .generation = 1}, OK, 5000);
    expect_test(t, (struct lease_test){.name = "u", .kind = 1, .generation = 1}, OK, 5000);
    lease_attach(t, slice_str("x"), LEASE);
    lease_attach(t, slice_str("y"), LEASE);
    expect_test(t, test, ERR_PERMISSION_DENIED, 2);
    expect_test(t, test, ERR_PERMISSION_DENIED, 2);
    lease_attach(t, slice_str("x"), 0);
    expect_test(t, test, OK, 3);
    expect_test(t, (struct lease_test){.name = "u", .generation = 2}, OK, 5001);
    fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nobody_sees_a_part_of_a_large_deletion),
        cmocka_unit_test(a_long_read_gives_up_on_a_loop),
        cmocka_unit_test(a_list_of_keys_notices_that_its_state_is_gone),
        cmocka_unit_test(sorted_ranges_share_a_budget),
        cmocka_unit_test(the_open_ranges_of_a_reply_count_as_sorted_ones),
        cmocka_unit_test(a_large_reply_holds_back_a_compaction_for_a_while),
        cmocka_unit_test(a_large_revision_is_read_by_the_watchers_that_get_much_of_it),
        cmocka_unit_test(previous_values_count_towards_a_delivery),
        cmocka_unit_test(a_weight_is_what_becomes_pending),
        cmocka_unit_test(a_lease_tests_only_its_new_keys_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

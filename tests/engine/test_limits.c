/* test_limits.c - each limit of the engine admits the last thing that fits, and refuses the next. */
#include <stdio.h>
#include <stdlib.h>

#include "engine/auth.h"
#include "engine/capacity.h"
#include "engine/membership.h"
#include "engine/range_internal.h"
#include "engine/txn.h"
#include "engine/usage.h"
#include "engine/watch_dispatch.h"
#include "engine_fixture.h"

#define PUT_COST 256
#define GRANT_COST 64
#define EMPTY_EXTRA_BYTES 16384

static void put_many(struct fixture *f, unsigned n, const char *value)
{
    for (unsigned i = 0; i < n; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "k%04u", i);
        (void)fixture_put(f, key, value);
    }
}

static void expect_room(struct fixture *f, int64_t room)
{
    int64_t stored = engine_backend_stats(f->e).file_bytes - EMPTY_EXTRA_BYTES;
    stored = stored > 0 ? stored : 0;
    f->e->quota_bytes = stored + (int64_t)engine_pending_bytes(f->e) + room + 1;
    engine_enforce_quota(f->e, f->e->quota_bytes);
    assert_int_equal(engine_quota_bytes(f->e), f->e->quota_bytes);
    assert_true(engine_quota_fits(f->e, room));
    assert_false(engine_quota_fits(f->e, room + 1));
}

static void the_quota_counts_the_file_and_what_is_pending(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_LMDB);
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__TxnRequest inner = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__TxnRequest outer = ETCDSERVERPB__TXN_REQUEST__INIT;
    put.key = put.value = fixture_bytes("abc");
    Etcdserverpb__RequestOp ops[] = {fixture_op(&put.base), fixture_op(&inner.base)};
    inner.success = outer.success = outer.failure = (Etcdserverpb__RequestOp *[]){ops, ops + 1};
    inner.n_success = outer.n_success = 1;
    outer.n_failure = 2;
    const ProtobufCMessage *requests[] = {&put.base, &outer.base, &grant.base};
    const int64_t costs[] = {PUT_COST + 6, 2 * PUT_COST + 12, GRANT_COST};
    for (size_t i = 0; i < ARRAY_LEN(requests); i++) {
        for (int lacking = 0; lacking <= 1; lacking++) {
            grant.id++;
            expect_room(&f, costs[i] - lacking);
            struct apply_result result = fixture_send(&f, requests[i]);
            assert_int_equal(result.over_quota, lacking);
            buf_unref(&result.body);
        }
        fixture_flush(&f);
    }
    assert_int_equal(fixture_defrag(f.e, NULL), OK);
    expect_room(&f, 1);
    engine_enforce_quota(f.e, 1);
    assert_true(engine_quota_fits(f.e, 0));
    fixture_deinit(&f);
}

static void pending_bytes_are_those_of_records_and_rows(void **state)
{
    (void)state;
    const size_t overhead = ENTRY_OVERHEAD_BYTES + RECORD_OVERHEAD_BYTES;
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    (void)fixture_put(&f, "k", "v");
    size_t bytes =
        overhead + kv_encoded_size(&(struct kv_view){slice_str("k"), 2, 2, 1, slice_str("v"), 0});
    assert_int_equal(engine_pending_bytes(f.e), bytes);
    (void)fixture_delete(&f, "k", "");
    bytes += overhead + kv_encoded_size(&(struct kv_view){.key = slice_str("k")});
    assert_int_equal(engine_pending_bytes(f.e), bytes);
    assert_int_equal(fixture_grant(&f, 1, 100), OK);
    bytes += overhead + sizeof(int64_t) + 4; /* two fields of two bytes */
    assert_int_equal(engine_pending_bytes(f.e), bytes);
    assert_int_equal(fixture_revoke(&f, 1), OK);
    bytes += overhead + sizeof(int64_t);
    assert_int_equal(engine_pending_bytes(f.e), bytes);
    engine_set_history_name(f.e, (struct history){0});
    bytes += overhead + strlen(ROW_HISTORY) + HISTORY_ROW_BYTES;
    assert_int_equal(engine_pending_bytes(f.e), bytes);
    assert_true(engine_history_is_recent(f.e, 2));
    fixture_flush(&f);
    assert_int_equal(engine_pending_bytes(f.e), 0);
    assert_false(engine_history_is_recent(f.e, 3));
    assert_true(engine_history_is_recent(f.e, 4));
    assert_null(tail_at(&f.e->tail, 0)->kv);
    assert_null(tail_at(&f.e->tail, 1)->kv);
    f.stored_index = 0;
    fixture_flush(&f);
    assert_int_equal(f.stored_index, 0); /* with nothing pending, there is no commit */
    fixture_deinit(&f);
}

static void only_large_reads_need_a_pin(void **state)
{
    (void)state;
    static struct pin pins[ENGINE_PINS_MAX];
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    put_many(&f, ENGINE_STEP_KEYS + 1, "v");
    struct range_read *read = NULL;
    struct range_info info;
    Etcdserverpb__RangeRequest q = fixture_range_request("k", "l", 0);
    for (unsigned i = 0; i < 4; i++) {
        bool is_sorted = i >= 2;
        bool is_large = i % 2 == 1;
        q.sort_order = is_sorted ? ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND : 0;
        q.limit = (is_sorted ? FETCH_MAX : ENGINE_STEP_KEYS - 1) + is_large;
        assert_int_equal(engine_range_open(f.e, &q, 0, &read, &info, NULL), OK);
        assert_int_equal(f.e->pins.n, is_large);
        assert_int_equal(engine_range_ready(read).len, is_large ? 0 : info.kvs_bytes);
        engine_range_close(&read);
        assert_null(read);
    }
    for (size_t i = 0; i < ENGINE_PINS_MAX; i++) {
        assert_true(pins_add(&f.e->pins, &pins[i], 1, 0));
    }
    struct hash_kv hash;
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    assert_int_equal(engine_hash_kv(f.e, 0, &hash, NULL), ERR_TOO_MANY_REQUESTS);
    assert_int_equal(engine_txn_read(f.e, &txn, 0, &(struct bytes){0}, &(int64_t){0}, NULL),
                     ERR_TOO_MANY_REQUESTS);
    assert_int_equal(engine_range_open(f.e, &q, 0, &read, &info, NULL), ERR_TOO_MANY_REQUESTS);
    q.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE;
    assert_int_equal(engine_range_open(f.e, &q, 0, &read, &info, NULL), ERR_TOO_MANY_REQUESTS);
    /* Nothing is compacted during an entry, so its ranges need none. */
    Etcdserverpb__RequestOp op = fixture_op(&q.base);
    txn.success = (Etcdserverpb__RequestOp *[]){&op};
    txn.n_success = 1;
    struct apply_result result = fixture_txn(&f, &txn);
    assert_int_equal(result.err, OK);
    buf_unref(&result.body);
    for (size_t i = 0; i < ENGINE_PINS_MAX; i++) {
        pins_remove(&f.e->pins, &pins[i * 37 % ENGINE_PINS_MAX]);
    }
    fixture_deinit(&f);
}

static void a_pin_holds_until_its_time_is_over(void **state)
{
    (void)state;
    struct pins pins;
    struct pin pin;
    memset(&pins, 1, sizeof(pins));
    memset(&pin, 1, sizeof(pin));
    pins_init(&pins);
    assert_true(pins_add(&pins, &pin, 5, 100));
    assert_true(pins_clear(&pins, 5, UINT64_MAX));
    assert_false(pins_clear(&pins, 6, 99));
    assert_false(pins_clear(&pins, 6, 100 + ENGINE_PIN_MS_MAX));
    assert_false(pin.lost);
    assert_true(pins_clear(&pins, 6, 101 + ENGINE_PIN_MS_MAX));
    assert_true(pin.lost);
    assert_true(pins_clear(&pins, 6, 100));
    pins_remove(&pins, &pin);
    assert_true(pins_add(&pins, &pin, 5, 100));
    pins_lose(&pins);
    assert_true(pins_clear(&pins, 6, 100));
    pins_remove(&pins, &pin);
    pins_deinit(&pins);
}

/* A reader of a large range holds one chunk in memory, whatever the order. */
static void large_replies_come_in_chunks(void **state)
{
    (void)state;
    static char value[4000];
    memset(value, 'v', sizeof(value) - 1);
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    put_many(&f, 100, value);
    Etcdserverpb__RangeRequest q = fixture_range_request("k", "l", 0);
    for (; q.sort_target <= ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE; q.sort_target++) {
        struct range_read *read = NULL;
        struct range_info info;
        struct bytes out = {0};
        size_t n;
        assert_int_equal(engine_range_open(f.e, &q, 0, &read, &info, NULL), OK);
        size_t each = info.kvs_bytes / 100;
        assert_int_equal(engine_range_chunk(read, 100, 2 * each, &out, &n), OK);
        assert_int_equal(n, 2);
        assert_in_range(out.len + engine_range_ready(read).len, RANGE_CHUNK_BYTES,
                        RANGE_CHUNK_BYTES + each);
        engine_range_close(&read);
        bytes_deinit(&out);
    }
    fixture_deinit(&f);
}

static void batches_end_at_their_count_or_their_size(void **state)
{
    (void)state;
    static struct batch batch;
    static char value[BATCH_BYTES / 4];
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    struct kv_view kv = {slice_str("k0000"), 2, 2, 1, slice_of(value, sizeof(value)), 0};
    memset(value, 'v', 2 * sizeof(value) - kv_encoded_size(&kv));
    put_many(&f, 4, value);
    put_many(&f, BATCH_MAX + 1, "v");
    for (int pass = 0; pass < 2; pass++) {
        static const size_t counts[] = {4, BATCH_MAX, 1};
        struct rev after = {1, INT64_MAX};
        for (size_t i = 0; i < ARRAY_LEN(counts); i++) {
            assert_int_equal(store_batch(f.e, after, INT64_MAX, &batch, NULL), OK);
            assert_int_equal(batch.n, counts[i]);
            after = batch.reached;
            store_batch_release(&batch);
        }
        fixture_flush(&f);
    }
    fixture_deinit(&f);
}

static void a_step_of_compaction_deletes_and_scans_a_bounded_number(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    f.batch_limit = 10;
    fixture_reopen(&f);
    put_many(&f, 20, "old");
    put_many(&f, 1000, "new");
    assert_int_equal(fixture_compact(&f, engine_revision(f.e)), OK);
    static const int64_t hashed[] = {128, 256};
    for (size_t i = 0; i < ARRAY_LEN(hashed); i++) {
        fixture_flush(&f);
        assert_int_equal(f.e->compaction.hash.at.main - 1, hashed[i]);
        assert_int_equal(fixture_count_rows(&f, BUCKET_KEY), 1020);
    }
    fixture_settle(&f);
    engine_hash_compactions(f.e, false);
    put_many(&f, 1000, "newer");
    assert_int_equal(fixture_compact(&f, engine_revision(f.e)), OK);
    for (size_t n_left = 1990; n_left >= 1000; n_left -= 10) {
        assert_false(engine_step(f.e)); /* the pass still needs the index */
        fixture_flush(&f);
        assert_int_equal(fixture_count_rows(&f, BUCKET_KEY), n_left);
    }
    assert_true(engine_step(f.e));
    assert_in_range(1000 - index_stats(f.e->index).old_versions, ENGINE_STEP_KEYS, 700);
    assert_false(engine_step(f.e));
    fixture_deinit(&f);
}

static void the_hashes_of_the_newest_compactions_are_kept(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    for (size_t n = 1; n <= ENGINE_HASHES_MAX + 2; n++) {
        int64_t revision = fixture_put(&f, "k", "v");
        assert_int_equal(fixture_compact_full(&f, revision, true).compacting_to, revision);
        assert_int_equal(fixture_compact_full(&f, 1, true).compacting_to, revision);
        fixture_settle(&f);
        assert_int_equal(fixture_compact_full(&f, 1, true).compacting_to, 0);
        struct hash_kv hashes[ENGINE_HASHES_MAX + 1];
        size_t n_kept = engine_compaction_hashes(f.e, hashes, ARRAY_LEN(hashes));
        assert_int_equal(n_kept, n < ENGINE_HASHES_MAX ? n : ENGINE_HASHES_MAX);
        for (size_t i = 0; i < n_kept; i++) {
            struct hash_kv asked;
            assert_int_equal(hashes[i].hash_revision, revision + 1 - (int64_t)(n_kept - i));
            assert_int_equal(engine_hash_kv(f.e, hashes[i].hash_revision, &asked, NULL), OK);
            assert_int_equal(asked.hash, hashes[i].hash);
            assert_int_equal(asked.live_revision, revision);
        }
        assert_int_equal(engine_compaction_hashes(f.e, hashes, 1), 1);
        assert_int_equal(hashes[0].hash_revision, revision);
    }
    fixture_deinit(&f);
}

static enum err add_member(struct fixture *f, unsigned id, unsigned n_urls)
{
    struct bytes json = {0};
    bytes_add_str(&json, "{\"peerURLs\":[");
    for (unsigned i = 0; i < n_urls; i++) {
        bytes_printf(&json, "%s\"%u-%u\"", i == 0 ? "" : ",", id, i);
    }
    bytes_add(&json, "]}", sizeof("]}"));
    enum err err = fixture_conf_change(f, RAFTPB__CONF_CHANGE_TYPE__ConfChangeAddNode, id,
                                       (const char *)json.data);
    bytes_deinit(&json);
    return err;
}

static void members_and_their_urls_are_bounded(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    assert_int_equal(add_member(&f, 1, MEMBER_URLS_MAX + 1), ERR_INVALID);
    for (unsigned id = MEMBERS_MAX; id > 0; id--) {
        assert_int_equal(add_member(&f, id, id == 1 ? MEMBER_URLS_MAX : 1), OK);
    }
    assert_int_equal(add_member(&f, 100, 1), ERR_LIMIT);
    assert_int_equal(membership_restore_member(f.e, slice_str("ff"), slice_str("{}")), ERR_CORRUPT);
    assert_int_equal(membership_restore_conf(f.e, slice_str("{\"voters\":[255]}")), ERR_CORRUPT);
    for (uint64_t gone = 1; gone < MEMBERS_MAX; gone++) {
        fixture_flush(&f);
        fixture_reopen(&f);
        assert_int_equal(
            fixture_conf_change(&f, RAFTPB__CONF_CHANGE_TYPE__ConfChangeRemoveNode, gone, NULL),
            OK);
        size_t n;
        uint64_t sum = 0;
        uint64_t *removed = engine_removed_members(f.e, &n);
        for (size_t i = 0; i < n; i++) {
            sum += removed[i];
        }
        assert_int_equal(sum, gone * (gone + 1) / 2);
        struct engine_conf conf;
        engine_conf(f.e, &conf);
        struct member_info *members = engine_members(f.e, &n);
        assert_int_equal(n, MEMBERS_MAX - gone);
        assert_int_equal(conf.n_voters, n);
        for (size_t i = 0; i < n; i++) {
            assert_int_equal(members[i].id, gone + 1 + i);
            assert_int_equal(conf.voters[i], gone + 1 + i);
        }
        free(members);
        free(removed);
    }
    fixture_deinit(&f);
}

static void a_query_of_usage_is_bounded(void **state)
{
    (void)state;
    static uint8_t prefix[USAGE_PREFIX_BYTES_MAX + 1];
    for (unsigned over = 0; over < 4; over++) {
        Pintlepb__UsageRequest q = PINTLEPB__USAGE_REQUEST__INIT;
        q.prefix = (ProtobufCBinaryData){USAGE_PREFIX_BYTES_MAX + (over == 1), prefix};
        q.depth = USAGE_DEPTH_MAX + (over == 2);
        q.limit = USAGE_ROWS_MAX + (over == 3);
        struct usage *usage = NULL;
        assert_int_equal(usage_create(&q, &usage, NULL), over == 0 ? OK : ERR_LIMIT);
        usage_destroy(&usage);
        assert_null(usage);
    }
}

static void a_full_list_of_cold_records_takes_no_more(void **state)
{
    (void)state;
    struct cold cold = {xalloc(COLD_RECORDS_MAX * sizeof(struct rev)), COLD_RECORDS_MAX - 1,
                        COLD_RECORDS_MAX, 0};
    for (int64_t main = 1; main <= 2; main++) {
        cold_add(&cold, &(struct rev){main, 0}, 1);
        assert_int_equal(cold.n, COLD_RECORDS_MAX);
        assert_int_equal(cold.cap, COLD_RECORDS_MAX);
        assert_int_equal(cold.revs[cold.n - 1].main, 1);
    }
    cold_deinit(&cold);
}

static void stored_times_of_leases_are_brought_into_range(void **state)
{
    (void)state;
    struct lease_table *leases = lease_table_create(2);
    struct lease_info info;
    lease_restore(leases, 1, INT64_MAX, -1);
    lease_restore(leases, 2, -1, INT64_MAX);
    assert_int_equal(lease_lookup(leases, 1, 0, &info), OK);
    assert_true(info.ttl_s == LEASE_TTL_MAX_S && info.checkpoint_s == 0);
    assert_int_equal(lease_lookup(leases, 2, 0, &info), OK);
    assert_true(info.ttl_s == 2 && info.checkpoint_s == LEASE_TTL_MAX_S);
    lease_table_destroy(&leases);
    lease_table_destroy(&leases);
}

struct audience {
    size_t n_events;
    const uint8_t *first_event;
};

static bool hear(void *arg, struct watcher *w, const struct watch_delivery *d)
{
    (void)w;
    *(struct audience *)arg = (struct audience){d->n_events, d->events[0].data};
    return true;
}

/* A revision with more events than the hub keeps room for, and than the tail's first ring holds. */
static void a_huge_revision_is_encoded_once_for_all_watchers(void **state)
{
    (void)state;
    static const struct watch_owner owner = {.deliver = hear};
    const unsigned n_keys = 17000;
    struct fixture f;
    struct audience heard[4];
    fixture_init(&f, ON_MEMORY);
    put_many(&f, TAIL_CHUNK_RECORDS + 1, "v");
    fixture_flush(&f);
    put_many(&f, n_keys, "v");
    f.hub = watch_hub_create(f.e, NULL);
    for (size_t i = 0; i < ARRAY_LEN(heard); i++) {
        const struct watch_spec spec = {.key = slice_str("k"),
                                        .range_end = slice_str(i < 2 ? "l" : "m"),
                                        .prev_kv = i % 2 == 1,
                                        .owner = &owner,
                                        .arg = &heard[i]};
        (void)watch_add(f.hub, &spec, &(int64_t){0});
    }
    assert_int_equal(fixture_delete(&f, "k", "l"), n_keys);
    for (size_t i = 0; i < ARRAY_LEN(heard); i++) {
        assert_int_equal(heard[i].n_events, n_keys);
        assert_ptr_equal(heard[i].first_event, heard[i % 2].first_event);
    }
    (void)fixture_put(&f, "k", "v");
    const uint8_t *place = heard[0].first_event;
    (void)fixture_put(&f, "k2", "v");
    assert_int_equal(heard[0].n_events, 1);
    assert_int_equal(heard[0].first_event == place, !STRICT_BUILD); /* a release reuses memory */
    watch_hub_destroy(&f.hub);
    fixture_deinit(&f);
}

static void destroying_nothing_does_nothing(void **state)
{
    (void)state;
    struct watch_dispatch *dispatch = watch_dispatch_create(NULL);
    struct auth *auth = auth_create();
    struct backend *backend = backend_mem_create();
    const struct backend_ops *ops = backend->ops;
    for (int i = 0; i < 2; i++) {
        watch_dispatch_destroy(&dispatch);
        auth_destroy(&auth);
        ops->close(&backend);
        assert_true(dispatch == NULL && auth == NULL && backend == NULL);
    }
}

/* The reply begins nearly full, so the test need not fill hundreds of megabytes. */
static void a_reply_is_bounded_but_the_deletion_happens(void **state)
{
    (void)state;
    struct fixture f;
    struct bytes body = {0};
    (void)bytes_reserve(&body, ENGINE_REPLY_BYTES_MAX + 100);
    fixture_init(&f, ON_MEMORY);
    Etcdserverpb__RangeRequest range = fixture_range_request("k", "", 0);
    Etcdserverpb__RequestOp op = fixture_op(&range.base);
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    txn.success = (Etcdserverpb__RequestOp *[]){&op};
    txn.n_success = 1;
    const size_t heads_bytes = 2; /* of the count behind the KeyValues, which is added regardless */
    const struct kv_view kv = {slice_str("k"), 2, 2, 1, slice_str("v"), 0};
    for (size_t over = 0; over <= 1; over++) {
        int64_t revision = fixture_put(&f, "k", "v");
        body.len = 0;
        assert_int_equal(engine_txn_read(f.e, &txn, 0, &body, &revision, NULL), OK);
        body.len = ENGINE_REPLY_BYTES_MAX - (body.len - heads_bytes) + over;
        assert_int_equal(engine_txn_read(f.e, &txn, 0, &body, &revision, NULL),
                         over ? ERR_LIMIT : OK);

        Etcdserverpb__DeleteRangeRequest deletion = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
        deletion.key = range.key;
        deletion.prev_kv = true;
        struct reply reply = {.bytes = &body};
        struct key_version version;
        const size_t count_bytes = 2;
        body.len =
            ENGINE_REPLY_BYTES_MAX - count_bytes - range_field_bytes(kv_encoded_size(&kv)) + over;
        assert_int_equal(delete_apply(f.e, &deletion, &reply), OK);
        assert_int_equal(reply.err, over ? ERR_LIMIT : OK);
        assert_false(index_get(f.e->index, kv.key, INDEX_LATEST, &version));
        fixture_reopen(&f);
    }
    bytes_deinit(&body);
    fixture_deinit(&f);
}

static void a_range_of_just_the_bound_is_read_at_once(void **state)
{
    (void)state;
    static char value[RANGE_WHOLE_BYTES];
    const struct kv_view kv = {slice_str("k"), 2, 2, 1, slice_of(value, sizeof(value)), 0};
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    for (size_t i = 0; i < 4; i++) {
        size_t over = i / 2;
        memset(value, 'v', 2 * sizeof(value) - range_field_bytes(kv_encoded_size(&kv)) + over);
        (void)fixture_put(&f, "k", value);
        Etcdserverpb__RangeRequest q = fixture_range_request("k", "l", 0);
        q.sort_order = i % 2 == 0 ? ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND : 0;
        struct range_read *read = NULL;
        struct range_info info;
        assert_int_equal(engine_range_open(f.e, &q, 0, &read, &info, NULL), OK);
        assert_int_equal(info.kvs_bytes, RANGE_WHOLE_BYTES + over);
        assert_int_equal(f.e->pins.n, over);
        engine_range_close(&read);
        engine_range_close(&read);
    }
    fixture_deinit(&f);
}

/* The simulator relies on the backend in memory having the limits and the sizes of a real one. */
static void the_backend_in_memory_has_limits_and_sizes(void **state)
{
    (void)state;
    static const uint8_t page[4096];
    const size_t pair_overhead = 16;
    const struct slice key = slice_of(page, BACKEND_KEY_BYTES_MAX);
    const struct slice none = {0};
    struct backend *b = backend_mem_create();
    for (size_t over = 0; over <= 1; over++) {
        struct slice value = slice_of(page, sizeof(page) - key.len - pair_overhead + over);
        assert_int_equal(b->ops->begin(b, NULL), OK);
        assert_int_equal(b->ops->put(b, BUCKET_META, slice_of(page, over * (key.len + 1)), none,
                                     none, false, NULL),
                         ERR_LIMIT);
        assert_int_equal(b->ops->put(b, BUCKET_META, key, value, none, false, NULL), OK);
        assert_int_equal(b->ops->commit(b, NULL), OK);
        assert_int_equal(b->ops->stats(b).in_use_bytes, (1 + over) * sizeof(page));
    }
    b->ops->read_end(&(struct backend_read *){NULL});
    b->ops->close(&b);
}

/* A prefix with one child takes no row, and of equal sizes the first in key order stays. */
static void usage_keeps_the_largest_rows_and_counts_the_others(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    (void)fixture_put(&f, "a/x", "v");
    (void)fixture_put(&f, "b/x", "v");
    (void)fixture_put(&f, "c/x", "a longer value than the other two together");
    (void)fixture_put(&f, "d/x", "v");
    Pintlepb__UsageRequest q = PINTLEPB__USAGE_REQUEST__INIT;
    q.limit = 2;
    struct usage *usage = NULL;
    assert_int_equal(usage_create(&q, &usage, NULL), OK);
    assert_false(engine_usage_step(f.e, usage));
    const Pintlepb__UsageResponse *r = usage_finish(usage);
    static const char *const names[] = {"c/x", "", "a/x"};
    assert_true(protobuf_c_message_check(&r->base));
    assert_int_equal(r->folded, 2);
    assert_int_equal(r->n_rows, ARRAY_LEN(names));
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        assert_true(slice_eq(slice_pb(r->rows[i]->prefix), slice_str(names[i])));
        assert_int_equal(r->rows[i]->is_rest, i == 1);
        assert_int_equal(r->rows[i]->is_key, i != 1);
    }
    usage_destroy(&usage);
    fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_quota_counts_the_file_and_what_is_pending),
        cmocka_unit_test(pending_bytes_are_those_of_records_and_rows),
        cmocka_unit_test(only_large_reads_need_a_pin),
        cmocka_unit_test(a_pin_holds_until_its_time_is_over),
        cmocka_unit_test(large_replies_come_in_chunks),
        cmocka_unit_test(batches_end_at_their_count_or_their_size),
        cmocka_unit_test(a_step_of_compaction_deletes_and_scans_a_bounded_number),
        cmocka_unit_test(the_hashes_of_the_newest_compactions_are_kept),
        cmocka_unit_test(members_and_their_urls_are_bounded),
        cmocka_unit_test(a_query_of_usage_is_bounded),
        cmocka_unit_test(a_full_list_of_cold_records_takes_no_more),
        cmocka_unit_test(stored_times_of_leases_are_brought_into_range),
        cmocka_unit_test(a_huge_revision_is_encoded_once_for_all_watchers),
        cmocka_unit_test(destroying_nothing_does_nothing),
        cmocka_unit_test(a_reply_is_bounded_but_the_deletion_happens),
        cmocka_unit_test(a_range_of_just_the_bound_is_read_at_once),
        cmocka_unit_test(the_backend_in_memory_has_limits_and_sizes),
        cmocka_unit_test(usage_keeps_the_largest_rows_and_counts_the_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* test_restore.c - the state that an engine builds from a store, and the rows that it refuses. */
#include <stdio.h>
#include <stdlib.h>

#include "engine/bolt_store.h"
#include "engine/engine_internal.h"
#include "engine/resync.h"
#include "engine/snapshot.h"
#include "install_support.h"

#define BYTES(text)                                                                                \
    {                                                                                              \
        (const uint8_t *)(text), sizeof(text) - 1                                                  \
    }
#define NUMBER(last) "\0\0\0\0\0\0\0" last
#define REVISION(last) NUMBER(last) "_" NUMBER("\0")

/* A record gets its checksum. Without a value, the row is deleted. */
static void write_row(struct backend *b, enum bucket bucket, struct slice key, struct slice value)
{
    uint8_t sum[RECORD_SUM_BYTES];
    struct slice behind = {0};
    if (bucket == BUCKET_KEY) {
        record_sum_encode(sum, key, value);
        behind = slice_of(sum, sizeof(sum));
    }
    assert_int_equal(b->ops->begin(b, NULL), OK);
    assert_int_equal(value.data == NULL ? b->ops->del(b, bucket, key, NULL)
                                        : b->ops->put(b, bucket, key, value, behind, false, NULL),
                     OK);
    assert_int_equal(b->ops->commit(b, NULL), OK);
}

/* Each is added to a store at revision 2. */
static const struct {
    enum bucket bucket;
    struct slice key, value;
    const char *reason; /* NULL: the row is sound */
} rows[] = {
    {BUCKET_PINTLE, BYTES(ROW_FORMAT), BYTES(NUMBER("\2")), "format 2"},
    {BUCKET_PINTLE, BYTES(ROW_FORMAT), BYTES("1"), "format: 1 bytes"},
    {BUCKET_PINTLE, BYTES(ROW_REVISION), BYTES(NUMBER("\1")), "records go to 2"},
    {BUCKET_PINTLE, BYTES(ROW_REVISION), BYTES(NUMBER("\2\2")), "revision: 9 bytes"},
    {BUCKET_PINTLE, BYTES(ROW_REVISION), {0}, NULL},
    {BUCKET_PINTLE, BYTES(ROW_INSTALLED), BYTES(NUMBER("\1")), "installed: 8 bytes"},
    {BUCKET_PINTLE, BYTES(ROW_WITNESS), BYTES(NUMBER("\1")), "witness: 8 bytes"},
    {BUCKET_PINTLE, BYTES(ROW_HISTORY), BYTES(NUMBER("\1")), "history: 8 bytes"},
    {BUCKET_META, BYTES("term"), BYTES(""), "term: 0 bytes"},
    {BUCKET_META, BYTES("consistent_index"), BYTES("1"), "index: 1 bytes"},
    {BUCKET_META, BYTES("finishedCompactRev"), BYTES("1"), "not a revision"},
    {BUCKET_META, BYTES("scheduledCompactRev"), BYTES("1"), "not a revision"},
    {BUCKET_META, BYTES("scheduledCompactRev"), BYTES(REVISION("\2")), NULL},
    {BUCKET_META, BYTES("scheduledCompactRev"), BYTES(REVISION("\3")), "compacted to 3"},
    {BUCKET_META, BYTES("confState"), BYTES("{\"voters\":[-1]}"), "confState"},
    {BUCKET_META, BYTES("confState"), BYTES("{\"later\":[-1]}"), NULL},
    {BUCKET_LEASE, BYTES(NUMBER("\1")), BYTES("\x08\1\x10\5\x20\7"), NULL},
    {BUCKET_LEASE, BYTES(NUMBER("\1")), BYTES("\x08\2\x10\5"), "bucket lease"},
    {BUCKET_LEASE, BYTES(NUMBER("\1")), BYTES("\x08\1\x10"), "bucket lease"},
    {BUCKET_LEASE, BYTES(NUMBER("\0")), BYTES("\x10\5"), "bucket lease"},
    {BUCKET_LEASE, BYTES("\1"), BYTES("\x08\1\x10\5"), "bucket lease"},
    {BUCKET_ALARM, BYTES("\x08"), BYTES(""), "bucket alarm"},
    {BUCKET_MEMBERS, BYTES("0123456789abcdef"), BYTES("{}"), NULL},
    {BUCKET_MEMBERS, BYTES("0123456789abcdef0"), BYTES("{}"), "bucket members"},
    {BUCKET_MEMBERS, BYTES("g"), BYTES("{}"), "bucket members"},
    {BUCKET_MEMBERS, BYTES("1"), BYTES("{"), "bucket members"},
    {BUCKET_MEMBERS_REMOVED, BYTES(":"), BYTES("removed"), "bucket members_removed"},
    {BUCKET_CLUSTER, BYTES("clusterVersion"), BYTES("3.9.01234567890"), NULL},
    {BUCKET_CLUSTER, BYTES("clusterVersion"), BYTES("3.9.012345678901"), "bucket cluster"},
    {BUCKET_CLUSTER, BYTES("clusterVersion"), BYTES("3.7.x"), "bucket cluster"},
    {BUCKET_CLUSTER, BYTES("clusterVersion"), BYTES("3.7."), "bucket cluster"},
    {BUCKET_CLUSTER, BYTES("downgrade"), BYTES("{\"enabled\":1}"), "bucket cluster"},
    {BUCKET_CLUSTER, BYTES("downgrade"),
     BYTES("{\"enabled\":true,\"target-version\":\"3.9.012345678901\"}"), NULL},
    {BUCKET_AUTH, BYTES("authEnabled"), BYTES("\2"), "bucket auth"},
    {BUCKET_AUTH, BYTES("authRevision"), BYTES("\2"), "bucket auth"},
    {BUCKET_AUTH_USERS, BYTES("a"), BYTES("\n\1b"), "bucket authUsers"},
    {BUCKET_AUTH_ROLES, BYTES("a"), BYTES("\n"), "bucket authRoles"},
    {BUCKET_KEY, BYTES("k"), BYTES(""), "not a revision"},
    {BUCKET_KEY, BYTES(REVISION("\2")), BYTES("\n\1k\x10\2\x18\2"), "do not fit"},
    {BUCKET_KEY, BYTES(REVISION("\2")), BYTES("\n\1k\x10\2\x18\3\x20\1"), "do not fit"},
    {BUCKET_KEY, BYTES(REVISION("\2")), BYTES("\n\5k"), "revision 2_0"},
    {BUCKET_KEY, BYTES(REVISION("\2") "t"), BYTES("\n\1j"), "revision 2_0"},
    {BUCKET_KEY, BYTES(NUMBER("\2") "_\0\0\0\0\xff\xff\xff\xfft"), BYTES("\n\1k"), NULL},
    {BUCKET_KEY, BYTES(NUMBER("\2") "_\0\0\0\1\0\0\0\0t"), BYTES("\n\1k"), "do not fit"},
};

/* The offline tools judge a snapshot's records as the engine judges the store's. */
static void expect_status(struct engine *e, enum err expected)
{
    struct bytes file = {0};
    struct snapshot_info info;
    struct bolt_store_status status;
    install_take(e, &file, &info);
    const struct bolt_source source = bolt_source_of(&file);
    assert_int_equal(bolt_store_status(&source, &status, NULL), expected);
    bytes_deinit(&file);
}

static void a_malformed_row_is_refused_with_its_reason(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct fixture f;
        fixture_init(&f, ON_MEMORY);
        (void)fixture_put(&f, "k", "v");
        fixture_flush(&f);
        write_row(f.backend, rows[i].bucket, rows[i].key, rows[i].value);
        enum err expected = i == 0 ? ERR_FOREIGN : rows[i].reason == NULL ? OK : ERR_CORRUPT;
        if (rows[i].bucket == BUCKET_KEY) {
            expect_status(f.e, expected);
        }
        fixture_release(&f);
        struct err_ctx ec = {{0}};
        const struct engine_config config = {.backend = f.backend, .quota_bytes = 1};
        if (engine_open(&config, &f.e, &ec) != expected ||
            (rows[i].reason != NULL && strstr(ec.text, rows[i].reason) == NULL)) {
            fail_msg("row %zu: \"%s\"", i, ec.text);
        }
        assert_true(f.e == NULL || engine_revision(f.e) == 2);
        fixture_deinit(&f);
    }
}

static void count_change(void *arg, const struct change *c)
{
    (void)c;
    ++*(size_t *)arg;
}

/* A gap that was there at the start may come from a restore. One that opens later is damage. */
static void only_a_new_gap_in_the_history_is_damage(void **state)
{
    (void)state;
    static const struct rev gaps[] = {{2, 0}, {3, 0}, {4, 0}, {4, 1}, {5, 0}};
    for (size_t i = 0; i < 2 * ARRAY_LEN(gaps); i++) {
        struct fixture f;
        struct bytes entry = {0};
        fixture_init(&f, ON_MEMORY);
        for (unsigned revision = 2; revision <= 5; revision++) {
            fixture_group_entry(revision, revision == 4 ? 3 : 1, "v", &entry);
            (void)fixture_apply(&f, 0, bytes_slice(&entry), false);
        }
        fixture_flush(&f);
        if (i % 2 == 1) {
            fixture_reopen(&f);
        }
        uint8_t key[RECORD_KEY_BYTES_MAX];
        write_row(f.backend, BUCKET_KEY, slice_of(key, record_key_encode(key, gaps[i / 2], false)),
                  (struct slice){0});
        size_t n = 0;
        int64_t next;
        assert_int_equal(engine_history(f.e, 1, 9, 9, 999, count_change, &n, &next, NULL),
                         ERR_CORRUPT);
        fixture_reopen(&f);
        assert_int_equal(engine_history(f.e, 1, 9, 9, 999, count_change, &n, &next, NULL), OK);
        assert_int_equal(n, 5);
        struct digest digest;
        engine_digest(f.e, &digest);
        assert_int_equal(digest.points[5].revision, 5);
        bytes_deinit(&entry);
        fixture_deinit(&f);
    }
}

static void threads_index_a_large_store(void **state)
{
    (void)state;
    static char value[110000];
    memset(value, 'v', sizeof(value) - 1);
    struct fixture f;
    fixture_init(&f, ON_LMDB);
    for (char key[] = "0"; key[0] <= '~'; key[0]++) {
        (void)fixture_put(&f, key, value);
    }
    fixture_flush(&f);
    fixture_release(&f);
    const struct engine_config config = {
        .backend = f.backend, .quota_bytes = 1, .index_threads = 3};
    assert_int_equal(engine_open(&config, &f.e, NULL), OK);
    index_check(f.e->index);
    for (char key[] = "0"; key[0] <= '~'; key[0]++) {
        struct key_version v;
        assert_true(index_get(f.e->index, slice_str(key), INDEX_LATEST, &v));
        assert_int_equal(v.mod.main, key[0] - '0' + 2);
    }
    /* These keys would fit in one leaf, but each thread has made its own. A step takes one. */
    unsigned n_leaves = 1;
    for (index_compact_begin(f.e->index, 1); !index_compact_step(f.e->index, 1);) {
        n_leaves++;
    }
    assert_int_equal(n_leaves, config.index_threads);
    fixture_deinit(&f);
}

/* --- snapshots --- */

#define ADD_FIELD(field) bytes_printf(out, #field " %lld\n", (long long)e->field)

static void describe_state(struct engine *e, struct bytes *out)
{
    ADD_FIELD(tail.end);
    ADD_FIELD(rows.n);
    ADD_FIELD(unsealed_bytes);
    ADD_FIELD(mark.index);
    ADD_FIELD(passes.n);
    ADD_FIELD(digest.compacted);
    ADD_FIELD(last_gap);
    ADD_FIELD(hashes.n);
    ADD_FIELD(revision);
    ADD_FIELD(compact_revision);
    ADD_FIELD(applied_index);
    ADD_FIELD(applied_term);
    ADD_FIELD(pending_bytes);
    ADD_FIELD(db_size_bytes);
    ADD_FIELD(alarm_types);
    ADD_FIELD(has_own_alarm);
    ADD_FIELD(compact_finished);
    ADD_FIELD(totals.digest);
    ADD_FIELD(totals.n_records);
    ADD_FIELD(totals.n_written);
    ADD_FIELD(n_written);
    ADD_FIELD(tail.n_appended);
    ADD_FIELD(index_compacted);
    ADD_FIELD(compacted_here);
    ADD_FIELD(index_target);
    ADD_FIELD(index_compacting);
    ADD_FIELD(installed.index);
    ADD_FIELD(halted);
    ADD_FIELD(store_failed);
    ADD_FIELD(stored.index);
    ADD_FIELD(compaction.active);
    ADD_FIELD(digest_history.last.sum);
    ADD_FIELD(witness_at_open.index);
    bytes_add(out, "", 1);
}

/* The old engine is in the middle of everything, and has failed. */
static void an_adopted_snapshot_gives_the_state_of_a_restart(void **state)
{
    (void)state;
    struct fixture f;
    struct target t;
    fixture_init(&f, ON_MEMORY);
    target_init(&t, ON_MEMORY);
    f.batch_limit = 10;
    fixture_reopen(&f);
    install_fill(&f, 1500);
    (void)fixture_delete(&f, "key", "key01400");
    assert_int_equal(fixture_compact(&f, 20), OK);
    assert_int_equal(fixture_compact(&f, 1000), OK);
    target_follow(&t, &f);
    target_flush(&t);
    assert_true(engine_step(t.e));
    engine_set_history_name(t.e, (struct history){.name = 1});
    target_put(&t, "pending", "v");
    t.e->halted = t.e->store_failed = true;
    t.e->has_own_alarm = true;
    t.e->witness_at_open.index = 1;

    assert_int_equal(fixture_compact(&f, 1200), OK);
    fixture_settle(&f);
    assert_int_equal(fixture_compact(&f, 1500), OK);
    install_raise_alarm(&f, 3, 1);
    fixture_flush(&f);
    struct bytes file = {0};
    struct snapshot_info info;
    install_take(f.e, &file, &info);
    const struct bolt_source source = bolt_source_of(&file);
    const struct snapshot_origin origin = {
        info.index + 1, 2, {{1}, {3}, {4}, {5}, 1, 1, 1, 1, true}, {5, 6, true}, {0}};
    struct staged *staged = NULL;
    assert_int_equal(engine_stage_of(&t.cfg, &t.place, &source, &origin, &staged, NULL), OK);
    assert_int_equal(staged_install(staged, NULL), OK);
    engine_adopt(t.e, &staged);
    struct bytes states[2] = {{0}};
    for (size_t i = 0; i < ARRAY_LEN(states); i++) {
        struct engine_conf conf;
        engine_conf(t.e, &conf);
        assert_memory_equal(&conf, &origin.conf, offsetof(struct engine_conf, auto_leave) + 1);
        assert_true(history_eq(engine_history_name(t.e), origin.history));
        describe_state(t.e, &states[i]);
        target_crash(&t, false);
    }
    assert_string_equal((char *)states[0].data, (char *)states[1].data);
    target_install(&t, &file);
    target_install(&t, &file);
    target_flush(&t);
    assert_null(t.e->replaced);
    bytes_deinit(&states[0]);
    bytes_deinit(&states[1]);
    bytes_deinit(&file);
    target_deinit(&t);
    fixture_deinit(&f);
}

static void a_snapshot_can_be_read_again(void **state)
{
    (void)state;
    struct fixture f;
    struct bytes file = {0};
    struct snapshot_info info;
    struct engine_snapshot *s = NULL;
    fixture_init(&f, ON_MEMORY);
    install_fill(&f, 300);
    engine_set_history_name(f.e, (struct history){.name = be64_get((const uint8_t *)"its name")});
    fixture_flush(&f);
    write_row(f.backend, BUCKET_META, slice_str(ROW_SNAPSHOT_HISTORY), slice_str("old name"));
    install_take(f.e, &file, &info);
    assert_int_equal(info.history, engine_history_name(f.e).name);
    const struct slice row = slice_str(ROW_SNAPSHOT_HISTORY "its name");
    assert_non_null(memmem(file.data, file.len, row.data, row.len));
    engine_set_doubted(f.e, true);
    assert_int_equal(engine_snapshot_open(f.e, &s, &info, NULL), ERR_BUSY);
    engine_set_doubted(f.e, false);
    assert_int_equal(engine_snapshot_open(f.e, &s, &info, NULL), OK);
    int64_t later = fixture_put(&f, "later", "v");
    fixture_flush(&f);
    assert_int_equal(engine_snapshot_revision(s), later - 1);
    uint8_t *again = xalloc(file.len);
    for (size_t room = file.len % 5000; room <= file.len; room += 5000) {
        size_t n;
        assert_int_equal(engine_snapshot_read(s, again, room, &n, NULL), OK);
        assert_int_equal(n, room);
        assert_memory_equal(again, file.data, n);
        assert_int_equal(engine_snapshot_seek(s, 1), 0);
    }
    engine_snapshot_close(&s);
    write_row(f.backend, BUCKET_META, slice_str("confState"), slice_str("{"));
    assert_int_equal(engine_snapshot_open(f.e, &s, &info, NULL), ERR_CORRUPT);
    write_row(f.backend, BUCKET_META, slice_str("confState"), (struct slice){0});
    write_row(f.backend, BUCKET_META, slice_str("term"), slice_str("too many bytes"));
    assert_int_equal(engine_snapshot_open(f.e, &s, &info, NULL), ERR_CORRUPT);
    free(again);
    bytes_deinit(&file);
    fixture_deinit(&f);
}

/* --- histories --- */

static uint64_t origin_of(const char *value, int64_t lease, int64_t ttl_s)
{
    struct fixture f;
    uint64_t origin = 0;
    fixture_init(&f, ON_MEMORY);
    assert_true(value == NULL || fixture_put(&f, "k", value) == 2);
    assert_true(lease == 0 || fixture_grant(&f, lease, ttl_s) == OK);
    assert_int_equal(engine_origin(f.e, &origin, NULL), OK);
    fixture_deinit(&f);
    return origin;
}

static void an_origin_tells_states_apart(void **state)
{
    (void)state;
    assert_int_equal(origin_of(NULL, 0, 0), HISTORY_ORIGIN_EMPTY);
    assert_int_not_equal(origin_of("a", 0, 0), origin_of("b", 0, 0));
    assert_int_not_equal(origin_of(NULL, 1, 10), origin_of(NULL, 2, 10));
    assert_int_equal(origin_of("a", 1, 10), origin_of("a", 1, 20));
    assert_true(history_is_forced(history_forced(1, 2, 1).name));
    assert_false(history_is_forced(0) || history_is_forced(3));
    assert_int_equal(history_forced(1, 2, 3).origin, history_forced(1, 2, 4).origin);
    assert_int_not_equal(history_forced(1, 2, 3).origin, history_forced(2, 1, 3).origin);
}

static void walks_over_records_stop_at_damage(void **state)
{
    (void)state;
    for (int in_key = 0; in_key <= 1; in_key++) {
        struct fixture f;
        struct err_ctx ec = {{0}};
        fixture_init(&f, ON_MEMORY);
        int64_t revision = fixture_put(&f, "k", "v");
        fixture_flush(&f);
        const struct slice key = slice_of(REVISION("\2") "x", RECORD_KEY_BYTES + (size_t)in_key);
        const struct backend_ops *ops = f.backend->ops;
        assert_false(ops->begin(f.backend, NULL) ||
                     ops->put(f.backend, BUCKET_KEY, key, key, key, false, NULL) ||
                     ops->commit(f.backend, NULL));
        assert_int_equal(engine_hash_kv(f.e, 0, &(struct hash_kv){0}, &ec), ERR_CORRUPT);
        assert_non_null(strstr(ec.text, in_key ? "not a revision" : "checksum mismatch"));
        assert_int_equal(fixture_compact(&f, revision), OK);
        assert_int_equal(engine_flush(f.e, false, &(bool){false}, &ec), ERR_CORRUPT);
        assert_non_null(strstr(ec.text, in_key ? "not a revision" : "checksum mismatch"));
        fixture_deinit(&f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_malformed_row_is_refused_with_its_reason),
        cmocka_unit_test(only_a_new_gap_in_the_history_is_damage),
        cmocka_unit_test(threads_index_a_large_store),
        cmocka_unit_test(an_adopted_snapshot_gives_the_state_of_a_restart),
        cmocka_unit_test(a_snapshot_can_be_read_again),
        cmocka_unit_test(an_origin_tells_states_apart),
        cmocka_unit_test(walks_over_records_stop_at_damage),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

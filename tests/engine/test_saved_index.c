/* test_saved_index.c - a start from a saved index gives what a scan gives, or is a scan.
 *
 * The fixture compares each such start with a scan (scan_compare.h).
 */
#include <stdio.h>
#include <stdlib.h>

#include "engine/engine_internal.h"
#include "engine_fixture.h"

#define PATH "store/" SAVED_INDEX_NAME
#define VALUE_BYTES 2000u
#define N_LEASES 5

struct store {
    struct fixture f;
    struct vfs *disk;
    unsigned seed;
};

static unsigned draw(struct store *s, unsigned below)
{
    return (unsigned)rand_r(&s->seed) % below;
}

static void save(struct store *s)
{
    do {
        assert_int_equal(engine_save_index(s->f.e, NULL), OK);
    } while (engine_is_saving_index(s->f.e));
}

static void put_keys(struct store *s, const char *prefix, unsigned n)
{
    char value[VALUE_BYTES + 1] = {0};
    memset(value, 'v', VALUE_BYTES);
    for (unsigned i = 0; i < n; i++) {
        char key[32];
        (void)snprintf(key, sizeof(key), "%s/%04u", prefix, i);
        (void)fixture_put(&s->f, key, value);
    }
    fixture_flush(&s->f);
}

/* Only a large file gets a saved index. This one is nearly empty again afterwards. */
static void inflate(struct store *s)
{
    struct backend *b = s->f.backend;
    const struct slice key = slice_str("padding");
    const struct slice value =
        slice_of(xcalloc(1, SAVED_INDEX_STORE_BYTES_MIN + 1), SAVED_INDEX_STORE_BYTES_MIN + 1);
    assert_false(b->ops->begin(b, NULL) ||
                 b->ops->put(b, BUCKET_META, key, value, (struct slice){0}, false, NULL) ||
                 b->ops->commit(b, NULL) || b->ops->begin(b, NULL) ||
                 b->ops->del(b, BUCKET_META, key, NULL) || b->ops->commit(b, NULL) ||
                 b->ops->sync(b, NULL));
    free((void *)(uintptr_t)value.data);
}

static void store_init(struct store *s, enum fixture_kind kind, const char *prefix)
{
    *s = (struct store){.disk = vfs_mem_create(), .seed = 1};
    assert_int_equal(s->disk->ops->mkdir(s->disk, "store", NULL), OK);
    assert_int_equal(s->disk->ops->sync_dir(s->disk, ".", NULL), OK);
    fixture_init(&s->f, kind);
    s->f.vfs = vfs_fault_create(s->disk, &(struct vfs_fault_plan){0});
    s->f.saved_index_dir = "store";
    s->f.batch_limit = 7;
    inflate(s);
    fixture_reopen(&s->f);
    put_keys(s, prefix, 50);
    save(s);
}

static void store_deinit(struct store *s)
{
    fixture_deinit(&s->f);
    vfs_fault_destroy(&s->f.vfs);
    vfs_mem_destroy(&s->disk);
}

static struct bytes read_file(const struct store *s)
{
    struct bytes file = {0};
    assert_int_equal(vfs_read_file(s->disk, PATH, 1u << 24, &file, NULL), OK);
    return file;
}

static bool has_file(const struct store *s)
{
    return s->disk->ops->stat(s->disk, PATH, &(struct vfs_stat){0}, NULL) == OK;
}

static bool starts_from(struct store *s, struct slice file)
{
    assert_int_equal(vfs_write_file(s->disk, PATH, file, NULL), OK);
    fixture_reopen(&s->f);
    const struct engine_start *start = engine_start(s->f.e);
    assert_int_equal(has_file(s), start->from_saved_index);
    assert_int_equal(start->rejection.text[0] == '\0', start->from_saved_index);
    return start->from_saved_index;
}

static void a_start_reads_only_the_later_records(void **state)
{
    struct store s;
    store_init(&s, *(enum fixture_kind *)*state, "key");
    put_keys(&s, "later", 3);
    fixture_reopen(&s.f);
    assert_true(engine_start(s.f.e)->from_saved_index);
    assert_int_equal(engine_start(s.f.e)->n_scanned, 3);
    store_deinit(&s);
}

/* The store then has no trace of the key, so repeating the compaction in memory would keep it. */
static void a_key_that_was_deleted_and_compacted_since_stays_gone(void **state)
{
    struct store s;
    store_init(&s, *(enum fixture_kind *)*state, "key");
    (void)fixture_delete(&s.f, "key/0007", "");
    assert_int_equal(fixture_compact(&s.f, fixture_put(&s.f, "other", "v")), OK);
    fixture_settle(&s.f);
    fixture_reopen(&s.f);
    assert_true(engine_start(s.f.e)->from_saved_index);
    assert_int_equal(index_live_keys(s.f.e->index), 50);
    store_deinit(&s);
}

static void change(struct store *s)
{
    char key[32];
    char value[VALUE_BYTES + 1] = {0};
    (void)snprintf(key, sizeof(key), "key/%04u", draw(s, 60));
    memset(value, 'w', draw(s, VALUE_BYTES));
    int64_t lease = 1 + draw(s, N_LEASES);
    unsigned kind = draw(s, 100);
    if (kind < 4) {
        (void)fixture_compact(&s->f, engine_revision(s->f.e) - draw(s, 10));
    } else if (kind < 8) {
        (void)fixture_grant(&s->f, lease, 100);
    } else if (kind < 10) {
        (void)fixture_revoke(&s->f, lease);
    } else if (kind < 25) {
        (void)fixture_delete(&s->f, key, kind < 12 ? "key/0040" : "");
    } else {
        struct apply_result r =
            fixture_put_full(&s->f, key, value, kind < 50 ? lease : 0, false, false, false);
        buf_unref(&r.body);
    }
}

static void every_start_after_a_kill_uses_the_file(void **state)
{
    struct store s;
    store_init(&s, *(enum fixture_kind *)*state, "key");
    unsigned n_within_compactions = 0;
    for (unsigned step = 0; step < 4000; step++) {
        change(&s);
        if (draw(&s, 3) == 0) {
            fixture_flush(&s.f);
            assert_int_equal(engine_save_index(s.f.e, NULL), OK);
            (void)engine_step(s.f.e);
        }
        if (draw(&s, 15) == 0) {
            n_within_compactions += s.f.e->compaction.active;
            fixture_reopen(&s.f);
            assert_true(engine_start(s.f.e)->from_saved_index);
        }
    }
    assert_true(n_within_compactions > 10);
    store_deinit(&s);
}

static void a_power_cut_costs_at_most_a_scan(void **state)
{
    (void)state;
    struct store s;
    store_init(&s, ON_MEMORY, "key");
    unsigned n_loaded[2] = {0};
    for (unsigned step = 0; step < 4000; step++) {
        change(&s);
        if (draw(&s, 3) == 0) {
            fixture_flush(&s.f);
            assert_int_equal(engine_save_index(s.f.e, NULL), OK);
        }
        if (draw(&s, 15) == 0) {
            bool undoes = draw(&s, 2) == 0;
            vfs_mem_crash(s.disk, step);
            fixture_crash(&s.f, undoes);
            n_loaded[undoes] += engine_start(s.f.e)->from_saved_index;
        }
    }
    assert_true(n_loaded[false] > 10 && n_loaded[true] > 10);
    store_deinit(&s);
}

static void the_file_outlives_a_commit_that_is_undone(void **state)
{
    (void)state;
    struct store s;
    store_init(&s, ON_MEMORY, "key");
    for (unsigned n_commits = 0; n_commits < 5; n_commits++) {
        for (unsigned i = 0; i < n_commits; i++) {
            put_keys(&s, "key", 1);
        }
        fixture_crash(&s.f, true);
        assert_true(engine_start(s.f.e)->from_saved_index);
    }
    store_deinit(&s);
}

static void the_file_outlives_a_defragmentation(void **state)
{
    (void)state;
    struct store s;
    store_init(&s, ON_LMDB, "key");
    assert_int_equal(fixture_defrag(s.f.e, NULL), OK);
    fixture_reopen(&s.f);
    assert_true(engine_start(s.f.e)->from_saved_index);
    save(&s);
    assert_false(has_file(&s)); /* the store is small now */
    store_deinit(&s);
}

static void a_damaged_file_is_deleted_or_harmless(void **state)
{
    (void)state;
    struct store s;
    store_init(&s, ON_MEMORY, "key");
    put_keys(&s, "key", 5);
    assert_int_equal(fixture_compact(&s.f, engine_revision(s.f.e)), OK);
    fixture_settle(&s.f);
    struct bytes file = read_file(&s);
    size_t head_at = (size_t)s.f.e->saved.current.slot * SAVED_HEAD_BYTES;
    for (size_t at = 0; at < file.len; at += at < SAVED_BLOCKS_AT ? 7 : 1) {
        bool is_used = at >= SAVED_BLOCKS_AT || at - head_at < sizeof(struct saved_head);
        file.data[at] ^= (uint8_t)(1u << at % 8);
        assert_int_equal(starts_from(&s, bytes_slice(&file)), !is_used);
        file.data[at] ^= (uint8_t)(1u << at % 8);
        assert_false(at % 13 == 0 && starts_from(&s, slice_of(file.data, at)));
    }
    assert_true(starts_from(&s, bytes_slice(&file)));
    bytes_deinit(&file);
    store_deinit(&s);
}

/* The other store has the same revisions and sizes, and only the log's hash tells them apart. */
static void the_file_of_another_store_is_not_used(void **state)
{
    struct store s[2];
    struct bytes files[2];
    for (unsigned i = 0; i < 2; i++) {
        store_init(&s[i], *(enum fixture_kind *)*state, i == 0 ? "one" : "two");
        engine_set_witness(s[i].f.e, s[i].f.index, 1, i);
        put_keys(&s[i], "same", 1);
        files[i] = read_file(&s[i]);
    }
    assert_false(starts_from(&s[0], bytes_slice(&files[1])));
    assert_true(starts_from(&s[0], bytes_slice(&files[0])));
    for (unsigned i = 0; i < 2; i++) {
        bytes_deinit(&files[i]);
        store_deinit(&s[i]);
    }
}

static void a_commit_of_another_program_ends_the_file(void **state)
{
    struct store s;
    store_init(&s, *(enum fixture_kind *)*state, "key");
    struct bytes file = read_file(&s);
    s.f.saved_index_dir = NULL;
    fixture_reopen(&s.f);
    put_keys(&s, "key", 1);
    s.f.saved_index_dir = "store";
    assert_false(starts_from(&s, bytes_slice(&file)));
    save(&s);
    fixture_reopen(&s.f);
    assert_true(engine_start(s.f.e)->from_saved_index);
    bytes_deinit(&file);
    store_deinit(&s);
}

static void a_distrusted_index_is_not_saved_again(void **state)
{
    (void)state;
    struct store s;
    store_init(&s, ON_MEMORY, "key");
    engine_distrust_index(s.f.e);
    put_keys(&s, "key", 500);
    save(&s);
    assert_false(has_file(&s));
    store_deinit(&s);
}

static void an_idle_store_makes_no_file_call(void **state)
{
    (void)state;
    struct store s;
    store_init(&s, ON_MEMORY, "key");
    uint64_t n_calls = vfs_fault_calls(s.f.vfs);
    fixture_flush(&s.f);
    save(&s);
    engine_save_scrub(s.f.e);
    assert_int_equal(vfs_fault_calls(s.f.vfs), n_calls);
    store_deinit(&s);
}

static bool is_replaced_after(struct store *s, uint64_t unsaved_bytes)
{
    put_keys(s, "key", 1);
    struct saved_head *head = &s->f.e->saved.current.head;
    int64_t revision = head->revision;
    head->unsaved_bytes = unsaved_bytes;
    save(s);
    return head->revision != revision;
}

static void a_new_file_waits_for_32_mib_and_ten_times_its_size(void **state)
{
    (void)state;
    struct store s;
    store_init(&s, ON_MEMORY, "key");
    assert_false(is_replaced_after(&s, 32u << 20));
    char key[2000];
    memset(key, 'k', sizeof(key));
    key[sizeof(key) - 1] = '\0';
    for (unsigned i = 0; i < 2500; i++) { /* these keys share no prefix, so the file has 5 MB */
        key[snprintf(key, sizeof(key), "%04u", i)] = '/';
        (void)fixture_put(&s.f, key, "value");
    }
    assert_true(is_replaced_after(&s, (32u << 20) + 1));
    uint64_t file_bytes = s.f.e->saved.current.head.versions.end - SAVED_BLOCKS_AT;
    assert_true(9 * file_bytes > 32u << 20);
    assert_false(is_replaced_after(&s, 9 * file_bytes));
    assert_true(is_replaced_after(&s, 11 * file_bytes));
    store_deinit(&s);
}

static void tiny_records_make_a_new_file_due_by_their_number(void **state)
{
    (void)state;
    struct store s;
    store_init(&s, ON_MEMORY, "key");
    const struct saved_head *head = &s.f.e->saved.current.head;
    for (unsigned i = 0; i <= (32u << 20) / SAVED_RECORD_BYTES_MIN; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "k/%07u", i);
        (void)fixture_put(&s.f, key, "v");
    }
    fixture_flush(&s.f);
    save(&s);
    assert_int_equal(head->revision, engine_revision(s.f.e));

    engine_drop_saved_index(s.f.e); /* a start that has scanned them saves them too */
    fixture_reopen(&s.f);
    save(&s);
    fixture_reopen(&s.f);
    assert_true(engine_start(s.f.e)->from_saved_index);
    store_deinit(&s);
}

static void a_failed_file_call_stops_no_commit(void **state)
{
    (void)state;
    struct store s;
    store_init(&s, ON_MEMORY, "key");
    bool has_struck = true;
    for (uint64_t n = 1; has_struck; n++) {
        vfs_fault_arm(s.f.vfs,
                      &(struct vfs_fault_plan){.fail_at = n, .with = ERR_IO, .tear_bytes = 9});
        put_keys(&s, "key", 50);
        assert_int_equal(fixture_compact(&s.f, engine_revision(s.f.e)), OK);
        for (unsigned i = 0; i < 10; i++) {
            fixture_flush(&s.f);
            enum err err = engine_save_index(s.f.e, &(struct err_ctx){{0}});
            assert_true(err == OK || err == ERR_IO);
        }
        fixture_reopen(&s.f);
        has_struck = vfs_fault_calls(s.f.vfs) >= n;
        assert_int_equal(index_live_keys(s.f.e->index), 50);
    }
    store_deinit(&s);
}

#define ON_BOTH(test)                                                                              \
    cmocka_unit_test_prestate(test, &memory), cmocka_unit_test_prestate(test, &lmdb)

int main(void)
{
    enum fixture_kind memory = ON_MEMORY;
    enum fixture_kind lmdb = ON_LMDB;
    const struct CMUnitTest tests[] = {
        ON_BOTH(a_start_reads_only_the_later_records),
        ON_BOTH(a_key_that_was_deleted_and_compacted_since_stays_gone),
        ON_BOTH(every_start_after_a_kill_uses_the_file),
        ON_BOTH(the_file_of_another_store_is_not_used),
        ON_BOTH(a_commit_of_another_program_ends_the_file),
        cmocka_unit_test(a_power_cut_costs_at_most_a_scan),
        cmocka_unit_test(the_file_outlives_a_commit_that_is_undone),
        cmocka_unit_test(the_file_outlives_a_defragmentation),
        cmocka_unit_test(a_damaged_file_is_deleted_or_harmless),
        cmocka_unit_test(a_distrusted_index_is_not_saved_again),
        cmocka_unit_test(an_idle_store_makes_no_file_call),
        cmocka_unit_test(a_new_file_waits_for_32_mib_and_ten_times_its_size),
        cmocka_unit_test(tiny_records_make_a_new_file_due_by_their_number),
        cmocka_unit_test(a_failed_file_call_stops_no_commit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

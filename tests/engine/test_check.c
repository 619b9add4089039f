/* test_check.c - the check of a store file, and damage that a running engine meets. */
#include <fcntl.h>
#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/vfs.h"
#include "engine/backend_lmdb_internal.h"
#include "engine/check.h"
#include "engine/lmdb_page.h"
#include "engine_fixture.h"

#define VALUE_BYTES_MAX 9000u
#define PAGE_BYTES ((size_t)MIN(getpagesize(), (int)LMDB_PAGE_BYTES_MAX)) /* of a new store */

struct store {
    struct fixture f;
    char *path;
    unsigned seed;
    unsigned n_reports;
};

static unsigned draw(struct store *s, size_t below)
{
    return (unsigned)rand_r(&s->seed) % (unsigned)below;
}

static void write_some(struct store *s, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        char key[16];
        char value[VALUE_BYTES_MAX] = {0};
        (void)snprintf(key, sizeof(key), "key-%u", draw(s, 60));
        memset(value, 'v', draw(s, i % 20 == 0 ? sizeof(value) : 200));
        (void)(i % 9 == 8 ? fixture_delete(&s->f, key, "") : fixture_put(&s->f, key, value));
        int64_t lease = 1 + draw(s, 30);
        (void)(i % 3 == 0 ? fixture_revoke(&s->f, lease) : fixture_grant(&s->f, lease, 100));
    }
    fixture_flush(&s->f);
}

static int set_up(void **state)
{
    struct store *s = xcalloc(1, sizeof(*s));
    fixture_init(&s->f, ON_LMDB);
    s->path = xasprintf("%s/store.mdb", s->f.dir);
    for (unsigned i = 0; i < 4; i++) {
        write_some(s, 25);
    }
    *state = s;
    return 0;
}

static int tear_down(void **state)
{
    struct store *s = *state;
    fixture_deinit(&s->f);
    free(s->path);
    free(s);
    return 0;
}

static struct bytes content_of(const struct store *s)
{
    struct bytes file = {0};
    assert_int_equal(vfs_read_file(vfs_real(), s->path, 1u << 24, &file, NULL), OK);
    return file;
}

static void overwrite(const struct store *s, size_t at, const void *data, size_t n)
{
    int fd = open(s->path, O_WRONLY);
    assert_int_equal(pwrite(fd, data, n, (off_t)at), n);
    close(fd);
}

static struct store_check assert_sound(const struct store *s)
{
    struct store_check check = {0};
    struct err_ctx ec = {{0}};
    if (store_check_file(s->path, &check, &ec) != OK) {
        fail_msg("%s", ec.text);
    }
    return check;
}

static void a_sound_store_passes_at_every_commit(void **state)
{
    struct store *s = *state;
    for (unsigned round = 1; round <= 60; round++) {
        write_some(s, draw(s, round % 15 == 0 ? 6000 : 100));
        (void)fixture_compact(&s->f, engine_revision(s->f.e) - draw(s, 50));
        fixture_settle(&s->f);
        if (round % 25 == 0) {
            assert_int_equal(fixture_defrag(s->f.e, NULL), OK);
        }
        assert_true(assert_sound(s).has_sums);
    }
}

static uint32_t hash_after_reopening(struct store *s)
{
    uint32_t hash = 0;
    int64_t revision;
    fixture_reopen(&s->f);
    fixture_flush(&s->f);
    assert_int_equal(engine_hash(s->f.e, &hash, &revision, NULL), OK);
    engine_close(&s->f.e);
    return hash;
}

static void a_flipped_bit_is_found_or_harmless(void **state)
{
    struct store *s = *state;
    uint32_t hash = hash_after_reopening(s);
    struct bytes file = content_of(s);
    unsigned n_found = 0;
    for (unsigned i = 0; i < 1200; i++) {
        /* Heads and ends of pages hold the most structure. */
        size_t within = draw(s, i % 3 == 0 ? PAGE_BYTES : 160);
        size_t at = (size_t)draw(s, file.len / PAGE_BYTES) * PAGE_BYTES +
                    (i % 3 == 1 ? within : PAGE_BYTES - 1 - within);
        uint8_t flipped = (uint8_t)(file.data[at] ^ 1u << draw(s, 8));
        overwrite(s, at, &flipped, 1);
        if (store_check_file(s->path, &(struct store_check){0}, NULL) == ERR_CORRUPT) {
            n_found++;
        } else {
            assert_int_equal(hash_after_reopening(s), hash);
            assert_sound(s);
        }
        overwrite(s, 0, file.data, file.len);
    }
    assert_in_range(n_found, 300, 1100);
    bytes_deinit(&file);
}

static enum err load(struct store *s)
{
    struct engine_config cfg = {.cluster_id = 1,
                                .member_id = 2,
                                .quota_bytes = INT64_MAX,
                                .min_lease_ttl_s = 2,
                                .compaction_batch_limit = 1000};
    struct engine *e = NULL;
    enum err err = backend_lmdb_open(s->f.dir, 1u << 30, true, &cfg.backend, NULL);
    err = err == OK ? engine_open(&cfg, &e, NULL) : err;
    engine_close(&e);
    return err;
}

/* The check that runs beside the loading of a store leaves the records' sums to it. */
static void loading_finds_what_the_check_beside_it_skips(void **state)
{
    struct store *s = *state;
    uint32_t hash = hash_after_reopening(s);
    struct bytes file = content_of(s);
    unsigned n_left = 0;
    for (unsigned i = 0; i < 600; i++) {
        size_t at = draw(s, file.len);
        uint8_t flipped = (uint8_t)(file.data[at] ^ 1u << draw(s, 8));
        overwrite(s, at, &flipped, 1);
        struct store_check pages_only = {.skip_record_sums = true};
        bool pages_pass = store_check_file(s->path, &pages_only, NULL) == OK;
        bool all_passes = store_check_file(s->path, &(struct store_check){0}, NULL) == OK;
        if (pages_pass && all_passes) {
            assert_int_equal(hash_after_reopening(s), hash);
        } else if (pages_pass) {
            assert_int_equal(load(s), ERR_CORRUPT);
            n_left++;
        }
        overwrite(s, 0, file.data, file.len);
    }
    assert_true(n_left > 20);
    bytes_deinit(&file);
}

static void a_commit_of_an_older_release_is_no_damage(void **state)
{
    struct store *s = *state;
    MDB_env *env;
    MDB_txn *txn;
    MDB_dbi dbi;
    char text[] = "row";
    MDB_val row = {sizeof(text), text};
    engine_close(&s->f.e);
    assert_false(mdb_env_create(&env) || mdb_env_set_maxdbs(env, 1) ||
                 mdb_env_open(env, s->path, MDB_NOSUBDIR | MDB_NOSYNC, 0600) ||
                 mdb_txn_begin(env, NULL, 0, &txn) || mdb_dbi_open(txn, "meta", 0, &dbi) ||
                 mdb_put(txn, dbi, &row, &row, 0) || mdb_txn_commit(txn));
    mdb_env_close(env);
    assert_false(assert_sound(s).has_sums);
    fixture_reopen(&s->f);
    write_some(s, 1);
    assert_true(assert_sound(s).has_sums);
}

static void count_report(void *arg, const char *what)
{
    (void)what;
    ((struct store *)arg)->n_reports++;
}

static void count_change(void *arg, const struct change *c)
{
    (void)c;
    ++*(size_t *)arg;
}

/* Each page in turn loses its last node: a record, a row, or a whole leaf. */
static void missing_pairs_are_never_skipped(void **state)
{
    struct store *s = *state;
    struct bytes file = content_of(s);
    uint32_t sound = 0;
    int64_t revision;
    assert_int_equal(engine_hash(s->f.e, &sound, &revision, NULL), OK);
    engine_on_damage(s->f.e, count_report, s);
    unsigned n_failed = 0;
    for (size_t at = 0; at < file.len; at += PAGE_BYTES) {
        struct lmdb_page_head head;
        memcpy(&head, file.data + at, sizeof(head));
        if (head.kind > LMDB_LEAF || lmdb_page_nodes(file.data + at, PAGE_BYTES, head.kind) < 3) {
            continue;
        }
        head.lower -= 2;
        overwrite(s, at, &head, sizeof(head));
        size_t n = 0;
        enum err e = engine_history(s->f.e, 1, INT64_MAX, SIZE_MAX, SIZE_MAX, count_change, &n,
                                    &revision, NULL);
        assert_true(e == ERR_CORRUPT || n == s->f.n_changes);
        n_failed += e != OK;
        uint32_t hash = 0;
        e = engine_hash(s->f.e, &hash, &revision, NULL);
        assert_true(e == ERR_CORRUPT || hash == sound);
        n_failed += e != OK;
        overwrite(s, at, file.data + at, sizeof(head));
    }
    assert_true(n_failed > 4);
    assert_int_equal(s->n_reports, n_failed);
    bytes_deinit(&file);
}

static void a_changed_row_reaches_no_snapshot_and_survives_no_check(void **state)
{
    struct store *s = *state;
    assert_int_equal(fixture_grant(&s->f, 0x4c45415345204944, 100), OK);
    fixture_flush(&s->f);
    struct bytes file = content_of(s);
    const uint8_t *row = memmem(file.data, file.len, "LEASE ID", 8);
    overwrite(s, (size_t)(row - file.data) + 19, "\x65", 1); /* its TTL becomes 101 */
    bytes_deinit(&file);
    struct engine_snapshot *snapshot = NULL;
    struct snapshot_info info;
    assert_int_equal(engine_snapshot_open(s->f.e, &snapshot, &info, NULL), ERR_CORRUPT);
    write_some(s, 5);
    assert_int_equal(fixture_defrag(s->f.e, NULL), ERR_CORRUPT);
    assert_int_equal(store_check_file(s->path, &(struct store_check){0}, NULL), ERR_CORRUPT);
}

/* The older state is consistent in itself. A commit on top of it would hide the loss for good. */
static void no_commit_builds_on_an_older_state(void **state)
{
    struct store *s = *state;
    struct bytes file = content_of(s);
    overwrite(s, 0, file.data + PAGE_BYTES, PAGE_BYTES);
    overwrite(s, PAGE_BYTES, file.data, PAGE_BYTES);
    bytes_deinit(&file);
    bool more;
    struct err_ctx ec = {{0}};
    assert_int_equal(engine_flush(s->f.e, true, &more, &ec), ERR_CORRUPT);
}

/* --- one fault at a time, with its reason --- */

static const uint8_t *page_of(const struct bytes *file, uint64_t number)
{
    return file->data + number * PAGE_BYTES;
}

static struct lmdb_node find_name(const uint8_t *names, const char *name)
{
    size_t i = 0;
    while (!slice_eq(lmdb_page_node(names, LMDB_LEAF, i).key, slice_str(name))) {
        i++;
    }
    return lmdb_page_node(names, LMDB_LEAF, i);
}

static uint64_t first_long_value(const struct bytes *file, const uint8_t *branch)
{
    for (size_t child = 0;; child++) {
        const uint8_t *leaf = page_of(file, lmdb_page_node(branch, LMDB_BRANCH, child).page);
        for (size_t i = 0; i < lmdb_page_nodes(leaf, PAGE_BYTES, LMDB_LEAF); i++) {
            if (lmdb_page_node(leaf, LMDB_LEAF, i).flags == LMDB_NODE_BIG) {
                return lmdb_page_node(leaf, LMDB_LEAF, i).page;
            }
        }
    }
}

#define FIELD(base, type, field)                                                                   \
    (base) + offsetof(struct type, field), sizeof(((struct type *)0)->field)
#define NODE_FIELD(node, field)                                                                    \
    FIELD((node).key.data - sizeof(struct lmdb_node_head), lmdb_node_head, field)

static void each_fault_has_its_reason(void **state)
{
    struct store *s = *state;
    char value[LMDB_PAGE_BYTES_MAX] = {0};
    (void)fixture_put(&s->f, "long", memset(value, 'v', sizeof(value) - 1));
    write_some(s, 300);
    engine_close(&s->f.e);
    struct bytes file = content_of(s);
    struct lmdb_layout layout;
    assert_int_equal(lmdb_file_check(s->path, &layout, NULL), OK);
    const uint8_t *meta = page_of(&file, layout.commit % 2) + LMDB_COMMIT_AT;
    struct lmdb_commit commit;
    memcpy(&commit, meta, sizeof(commit));
    struct lmdb_node sums = find_name(page_of(&file, commit.names.root), LMDB_SUMS_KEY);
    struct lmdb_node name = find_name(page_of(&file, commit.names.root), "key");
    struct lmdb_tree tree;
    memcpy(&tree, name.value.data, sizeof(tree));
    assert_int_equal(tree.depth, 2);
    const uint8_t *branch = page_of(&file, tree.root);
    const uint8_t *run = page_of(&file, first_long_value(&file, branch));
    struct lmdb_node child = lmdb_page_node(branch, LMDB_BRANCH, 1);
    const uint8_t *leaf = page_of(&file, child.page);
    struct lmdb_node record = lmdb_page_node(leaf, LMDB_LEAF, 1);
    struct lmdb_node list = lmdb_page_node(page_of(&file, commit.free_lists.root), LMDB_LEAF, 0);
    const struct {
        const uint8_t *at;
        size_t bytes;
        uint64_t value;
        const char *reason;
    } faults[] = {
        {FIELD(meta, lmdb_commit, last_page), commit.last_page + 1, "behind the end"},
        {FIELD(meta, lmdb_commit, last_page), UINT64_C(1) << 60, "behind the end"},
        {FIELD(meta, lmdb_commit, names.flags), 1, "list of buckets: the tree"},
        {sums.value.data, 1, sums.value.data[0] ^ 1u, "sums: checksum mismatch"},
        {NODE_FIELD(sums, size), sums.value.len - 1, "sums: checksum mismatch"},
        {name.key.data + 2, 1, 'z', "unknown bucket"},
        {FIELD(name.value.data, lmdb_tree, depth), 0, "bucket key: the tree"},
        {FIELD(name.value.data, lmdb_tree, depth), 33, "bucket key: the tree"},
        {FIELD(name.value.data, lmdb_tree, depth), 32, "bucket key: page"},
        {FIELD(name.value.data, lmdb_tree, n_pairs), 1, "pairs, not 1"},
        {NODE_FIELD(child, size), 1, "page 1 is outside"},
        {NODE_FIELD(child, size), commit.last_page + 1, "is outside"},
        {NODE_FIELD(child, size), tree.root, "has two uses"},
        {child.key.data + 7, 1, child.key.data[7] + 1u, "out of order"},
        {child.key.data + 7, 1, child.key.data[7] - 1u, "out of order"},
        {FIELD(leaf, lmdb_page_head, number), 1, "is malformed"},
        {FIELD(leaf, lmdb_page_head, kind), LMDB_BRANCH, "is malformed"},
        {leaf + sizeof(struct lmdb_page_head), 2, UINT16_MAX - 1, "is malformed"},
        {NODE_FIELD(record, flags), LMDB_NODE_TREE, "marked as a tree"},
        {NODE_FIELD(record, flags), LMDB_NODE_TREE + 1, "is malformed"},
        {record.value.data, 1, 0, "bucket key: page"},
        {FIELD(run, lmdb_page_head, number), 1, "does not begin a long value"},
        {FIELD(run, lmdb_page_head, kind), LMDB_LEAF, "does not begin a long value"},
        {FIELD(run, lmdb_page_head, n_pages), 0, "does not begin a long value"},
        {FIELD(run, lmdb_page_head, n_pages), 100000, "page"},
        {list.value.data, 8, list.value.len / 8, "malformed list"},
        {list.value.data + list.value.len - 8, 8, tree.root, "free pages: page"},
    };
    for (size_t i = 0; i < ARRAY_LEN(faults); i++) {
        struct err_ctx ec = {{0}};
        size_t at = (size_t)(faults[i].at - file.data);
        overwrite(s, at, &faults[i].value, faults[i].bytes);
        if (store_check_file(s->path, &(struct store_check){0}, &ec) != ERR_CORRUPT ||
            strstr(ec.text, faults[i].reason) == NULL) {
            fail_msg("fault %zu: \"%s\"", i, ec.text);
        }
        overwrite(s, at, faults[i].at, faults[i].bytes);
    }
    struct err_ctx ec = {{0}};
    assert_int_equal(truncate(s->path, (off_t)((commit.names.root + 1) * PAGE_BYTES - 1)), 0);
    assert_int_equal(store_check_file(s->path, &(struct store_check){0}, &ec), ERR_CORRUPT);
    assert_true(strstr(ec.text, "list of buckets") && strstr(ec.text, "behind the end"));
    assert_int_equal(unlink(s->path), 0);
    assert_int_equal(store_check_file(s->path, &(struct store_check){0}, NULL), ERR_NOT_FOUND);
    bytes_deinit(&file);
}

static bool spend_page(void *n_left, size_t n_bytes)
{
    assert_int_equal(n_bytes, PAGE_BYTES);
    return --*(uint64_t *)n_left > 0;
}

static enum err count_pair(void *counts, enum bucket bucket, struct slice key, struct slice value)
{
    struct kv_view kv;
    ((size_t *)counts)[bucket]++;
    return bucket == BUCKET_KEY ? record_view(value, key.len > RECORD_KEY_BYTES, &kv) : OK;
}

static void a_check_counts_and_can_be_stopped_at_each_page(void **state)
{
    struct store *s = *state;
    struct store_check check = assert_sound(s);
    uint64_t n_pages = check.n_pages;
    assert_int_equal(check.n_records, s->f.n_changes);
    assert_int_equal((n_pages + LMDB_META_PAGES) * PAGE_BYTES,
                     engine_backend_stats(s->f.e).in_use_bytes);
    check.pace = spend_page;
    check.bad_sector = true;
    for (uint64_t n = 1; n <= n_pages; n++) {
        check.arg = &(uint64_t){n};
        assert_int_equal(store_check_file(s->path, &check, NULL), ERR_CANCELED);
        assert_int_equal(check.n_pages, n);
        assert_false(check.bad_sector);
    }
    size_t counts[N_BUCKETS] = {0};
    struct store_reading reading = {1u << BUCKET_KEY | 1u << BUCKET_LEASE, count_pair, counts};
    assert_int_equal(store_read_file(s->path, &reading, NULL), OK);
    assert_int_equal(counts[BUCKET_KEY], s->f.n_changes);
    assert_int_equal(counts[BUCKET_LEASE], lease_count(engine_leases(s->f.e)));
    assert_int_equal(counts[BUCKET_META], 0);
}

static void a_value_may_end_with_its_last_page(void **state)
{
    struct store *s = *state;
    static const uint8_t zeros[2 * LMDB_PAGE_BYTES_MAX];
    struct backend *b = s->f.backend;
    struct slice value = slice_of(zeros, 2 * PAGE_BYTES - sizeof(struct lmdb_page_head));
    assert_false(
        b->ops->begin(b, NULL) ||
        b->ops->put(b, BUCKET_META, slice_str("row"), value, (struct slice){0}, false, NULL) ||
        b->ops->commit(b, NULL));
    assert_sound(s);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_sound_store_passes_at_every_commit),
        TEST(a_flipped_bit_is_found_or_harmless),
        TEST(loading_finds_what_the_check_beside_it_skips),
        TEST(a_commit_of_an_older_release_is_no_damage),
        TEST(no_commit_builds_on_an_older_state),
        TEST(missing_pairs_are_never_skipped),
        TEST(a_changed_row_reaches_no_snapshot_and_survives_no_check),
        TEST(each_fault_has_its_reason),
        TEST(a_check_counts_and_can_be_stopped_at_each_page),
        TEST(a_value_may_end_with_its_last_page),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

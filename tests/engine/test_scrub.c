/* test_scrub.c - a pass in short steps accepts a store that changes, and finds each planted fault. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "engine/backend_lmdb_internal.h"
#include "engine/engine_internal.h"
#include "engine/scrub.h"
#include "engine_fixture.h"

#define STEP_BYTES 20000u
#define LONG_VALUE_BYTES 40000u /* more than a page of any size */

struct store {
    struct fixture f;
    struct scrub scrub;
    unsigned seed;
    bool is_writing;
    struct err_ctx ec;
};

static unsigned draw(struct store *s, unsigned below)
{
    return (unsigned)rand_r(&s->seed) % below;
}

static void put(struct store *s, const char *key, size_t value_bytes)
{
    static char value[LONG_VALUE_BYTES + 1];
    memset(value, 'v', value_bytes);
    value[value_bytes] = '\0';
    (void)fixture_put(&s->f, key, value);
}

static void write_some(struct store *s, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "key-%u", draw(s, 300));
        if (draw(s, 8) == 0) {
            (void)fixture_delete(&s->f, key, "");
        } else {
            put(s, key, draw(s, draw(s, 20) == 0 ? LONG_VALUE_BYTES : 300));
        }
    }
    fixture_flush(&s->f);
}

static void store_init(struct store *s)
{
    *s = (struct store){.seed = 1};
    fixture_init(&s->f, ON_LMDB);
    s->f.batch_limit = 20;
    fixture_reopen(&s->f);
    s->scrub.engine = s->f.e;
    for (unsigned i = 0; i < 6; i++) {
        write_some(s, 100);
    }
    put(s, "long-1", LONG_VALUE_BYTES);
    put(s, "long-2", LONG_VALUE_BYTES);
    put(s, "last", 10);
    fixture_flush(&s->f);
}

static void store_deinit(struct store *s)
{
    scrub_deinit(&s->scrub);
    fixture_deinit(&s->f);
}

/* Returns OK at the end of the pass, ERR_BUSY before it, or what the pass has found. */
static enum err step(struct store *s)
{
    bool finished = false;
    enum err err = scrub_step(&s->scrub, STEP_BYTES, &finished, &s->ec);
    assert_int_equal(engine_backend_stats(s->f.e).open_reads, 0);
    return err == OK && !finished ? ERR_BUSY : err;
}

static enum err finish_pass(struct store *s)
{
    enum err err = ERR_BUSY;
    for (unsigned i = 0; err == ERR_BUSY && i < 10000; i++) {
        err = step(s);
    }
    return err;
}

static void keep_house(struct store *s)
{
    write_some(s, draw(s, 6));
    if (draw(s, 10) == 0) {
        (void)fixture_compact(&s->f, engine_revision(s->f.e) - draw(s, 50));
    }
    (void)engine_step(s->f.e);
}

static bool interfere_within_step(void *arg, size_t n_bytes)
{
    (void)n_bytes;
    if (draw(arg, 12) == 0) {
        keep_house(arg);
    }
    return true;
}

static void a_sound_store_passes_while_it_is_written_compacted_and_copied(void **state)
{
    (void)state;
    struct store s;
    store_init(&s);
    s.scrub.check = (struct store_check){.pace = interfere_within_step, .arg = &s};
    unsigned n_passes = 0;
    bool is_copied = true;
    for (unsigned i = 0; i < 3000; i++) {
        enum err err = step(&s);
        if (err != OK && err != ERR_BUSY) {
            fail_msg("step %u: %s", i, s.ec.text);
        }
        n_passes += err == OK;
        keep_house(&s);
        engine_set_compression(s.f.e, i / 500 % 2 == 1);
        if (!is_copied || draw(&s, 40) == 0) {
            assert_int_equal(engine_defrag_step(s.f.e, 100000, INT64_MAX, &is_copied, NULL), OK);
        }
    }
    assert_true(n_passes > 30);
    store_deinit(&s);
}

static bool count_bytes(void *sum, size_t n_bytes)
{
    *(uint64_t *)sum += n_bytes;
    return true;
}

static void a_pass_goes_on_after_a_restart(void **state)
{
    (void)state;
    struct store s;
    store_init(&s);
    s.f.vfs = vfs_real();
    s.f.saved_index_dir = s.f.dir;
    fixture_reopen(&s.f);
    for (unsigned i = 0; i <= SAVED_INDEX_STORE_BYTES_MIN / LONG_VALUE_BYTES; i++) {
        put(&s, "filler", LONG_VALUE_BYTES);
    }
    fixture_flush(&s.f);
    do {
        assert_int_equal(engine_save_index(s.f.e, NULL), OK);
    } while (engine_is_saving_index(s.f.e));
    uint64_t n_read = 0;
    uint64_t store_bytes = (uint64_t)engine_backend_stats(s.f.e).in_use_bytes;
    s.scrub = (struct scrub){.engine = s.f.e, .check = {.pace = count_bytes, .arg = &n_read}};
    while (n_read < store_bytes) {
        assert_int_equal(step(&s), ERR_BUSY);
    }
    int64_t reached = s.f.e->scrub_pass.at.main;
    engine_save_scrub(s.f.e);
    fixture_reopen(&s.f);
    scrub_deinit(&s.scrub);
    s.scrub.engine = s.f.e;
    assert_true(reached > engine_revision(s.f.e) / 2);
    assert_int_equal(s.f.e->scrub_pass.at.main, reached);
    n_read = 0;
    assert_int_equal(finish_pass(&s), OK);
    assert_true(n_read < store_bytes / 2);
    store_deinit(&s);
}

/* --- planted faults --- */

static const struct lmdb_env *env_of(const struct store *s)
{
    return lmdb_of(s->f.backend)->current;
}

static void overwrite(const struct store *s, const uint8_t *at, const void *data, size_t n)
{
    char *path = xasprintf("%s/store.mdb", s->f.dir);
    int fd = open(path, O_WRONLY);
    assert_int_equal(pwrite(fd, data, n, at - env_of(s)->map), n);
    close(fd);
    free(path);
}

static struct lmdb_commit last_commit(const struct store *s)
{
    struct lmdb_commit commits[LMDB_META_PAGES];
    for (size_t i = 0; i < LMDB_META_PAGES; i++) {
        memcpy(&commits[i], env_of(s)->map + i * env_of(s)->page_bytes + LMDB_COMMIT_AT,
               sizeof(commits[i]));
    }
    return commits[commits[1].number > commits[0].number];
}

/* The node that is `n_back` before the last one of a tree. */
static struct lmdb_node node_from_end(const struct store *s, struct lmdb_tree tree, size_t n_back,
                                      uint64_t *leaf)
{
    size_t page_bytes = env_of(s)->page_bytes;
    for (*leaf = tree.root;; tree.depth--) {
        const uint8_t *page = env_of(s)->map + *leaf * page_bytes;
        unsigned kind = tree.depth > 1 ? LMDB_BRANCH : LMDB_LEAF;
        size_t n = lmdb_page_nodes(page, page_bytes, kind);
        if (kind == LMDB_LEAF) {
            assert_true(n > n_back);
            return lmdb_page_node(page, kind, n - 1 - n_back);
        }
        *leaf = lmdb_page_node(page, kind, n - 1).page;
    }
}

static struct lmdb_node record_from_end(const struct store *s, size_t n_back, uint64_t *leaf)
{
    struct backend_read *read = NULL;
    struct lmdb_tree tree;
    assert_int_equal(s->f.backend->ops->read_begin(s->f.backend, &read, NULL), OK);
    assert_true(lmdb_records_tree(read, &tree));
    s->f.backend->ops->read_end(&read);
    return node_from_end(s, tree, n_back, leaf);
}

static void list_as_free(const struct store *s, uint64_t page)
{
    uint64_t leaf = 0;
    struct lmdb_node list = node_from_end(s, last_commit(s).free_lists, 0, &leaf);
    overwrite(s, list.value.data + sizeof(page), &page, sizeof(page));
}

static void free_a_leaf(struct store *s)
{
    uint64_t leaf = 0;
    (void)record_from_end(s, 0, &leaf);
    list_as_free(s, leaf);
}

static void free_a_page_of_a_long_value(struct store *s)
{
    list_as_free(s, record_from_end(s, 1, &(uint64_t){0}).page + 1);
}

static void share_a_long_value(struct store *s)
{
    struct lmdb_node second = record_from_end(s, 1, &(uint64_t){0});
    uint64_t page = record_from_end(s, 2, &(uint64_t){0}).page;
    overwrite(s, second.key.data + second.key.len, &page, sizeof(page));
}

static void flip_a_bit(struct store *s)
{
    overwrite(s, record_from_end(s, 0, &(uint64_t){0}).value.data + 15, "w", 1);
}

/* Write a record behind the engine's back, with a valid checksum. An empty body deletes it. */
static void set_record(struct store *s, struct rev rev, struct slice body)
{
    uint8_t bytes[RECORD_KEY_BYTES_MAX];
    uint8_t sum[RECORD_SUM_BYTES];
    struct backend *b = s->f.backend;
    struct slice key = slice_of(bytes, record_key_encode(bytes, rev, false));
    record_sum_encode(sum, key, body);
    assert_int_equal(b->ops->begin(b, NULL), OK);
    assert_int_equal(body.len == 0 ? b->ops->del(b, BUCKET_KEY, key, NULL)
                                   : b->ops->put(b, BUCKET_KEY, key, body,
                                                 slice_of(sum, sizeof(sum)), false, NULL),
                     OK);
    assert_int_equal(b->ops->commit(b, NULL), OK);
}

static void set_last_record(struct store *s, int64_t sub, const char *key, const char *value)
{
    int64_t revision = engine_revision(s->f.e);
    const struct kv_view kv = {slice_str(key), revision, revision, 1, slice_str(value), 0};
    struct buf *body = kv_encode_buf(&kv);
    set_record(s, (struct rev){revision, sub}, buf_slice(body));
    buf_unref(&body);
}

static void lose_a_record(struct store *s)
{
    set_record(s, (struct rev){engine_revision(s->f.e), 0}, (struct slice){0});
}

static void add_a_record(struct store *s)
{
    set_last_record(s, 1, "more", "v");
}

static void change_a_key(struct store *s)
{
    set_last_record(s, 0, "lost", "vvvvvvvvvv");
}

static void change_a_value(struct store *s)
{
    set_last_record(s, 0, "last", "vvvvvvvvvw");
}

/* Its head still has the right length and checksum, so only decompressing it shows the change. */
static void change_a_compressed_value(struct store *s)
{
    engine_set_compression(s->f.e, true);
    put(s, "compressed", 1000);
    fixture_flush(&s->f);
    struct slice stored = record_from_end(s, 0, &(uint64_t){0}).value;
    struct buf *body = buf_copy(slice_of(stored.data, stored.len - RECORD_SUM_BYTES));
    body->data[body->len - 2] ^= 1;
    set_record(s, (struct rev){engine_revision(s->f.e), 0}, buf_slice(body));
    buf_unref(&body);
}

static void add_to_the_index(struct store *s)
{
    int64_t revision = engine_revision(s->f.e);
    const struct key_version v = {{revision, 1}, revision, 1, 20, false, 0};
    index_put(s->f.e->index, slice_str("phantom"), &v);
}

static void change_the_digest(struct store *s)
{
    s->f.e->digest_history.removed++;
    digest_publish(s->f.e);
}

static void each_planted_fault_is_found(void **state)
{
    (void)state;
    static const struct {
        void (*plant)(struct store *s);
        const char *reason;
        bool is_ahead; /* of a pass under way, so that one finds it; else the next */
    } faults[] = {
        {free_a_leaf, "has two uses", false},
        {free_a_page_of_a_long_value, "has two uses", false},
        {share_a_long_value, "has two uses", true},
        {flip_a_bit, "checksum mismatch", true},
        {lose_a_record, "1 records are missing", true},
        {add_a_record, "differs from the index", true},
        {change_a_key, "differs from the index", true},
        {change_a_value, "the digest differs", true},
        {change_a_compressed_value, "cannot be decompressed", false},
        {add_to_the_index, "the index has", true},
        {change_the_digest, "the digest differs", false},
    };
    for (size_t i = 0; i < 2 * ARRAY_LEN(faults); i++) {
        struct store s;
        store_init(&s);
        assert_int_equal(finish_pass(&s), OK);
        bool is_within_pass = i % 2 != 0;
        for (unsigned n = 0; is_within_pass && n < 5; n++) {
            assert_int_equal(step(&s), ERR_BUSY);
        }
        faults[i / 2].plant(&s);
        if (is_within_pass && !faults[i / 2].is_ahead) {
            assert_int_equal(finish_pass(&s), OK);
        }
        if (finish_pass(&s) != ERR_CORRUPT || strstr(s.ec.text, faults[i / 2].reason) == NULL) {
            fail_msg("fault %zu: \"%s\"", i / 2, s.ec.text);
        }
        store_deinit(&s);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_sound_store_passes_while_it_is_written_compacted_and_copied),
        cmocka_unit_test(a_pass_goes_on_after_a_restart),
        cmocka_unit_test(each_planted_fault_is_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

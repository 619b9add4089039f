/* test_lmdb_search.c - both searches find what LMDB finds, and survive any damage. */
#include <stdlib.h>

#include "base/vfs.h"
#include "engine/backend_lmdb_internal.h"
#include "engine/engine_internal.h"
#include "engine/lmdb_search.h"
#include "engine_fixture.h"

#define VALUE_BYTES_MAX 9000u

struct wanted {
    uint8_t bytes[BACKEND_FIND_MAX][RECORD_KEY_BYTES_MAX];
    struct slice keys[BACKEND_FIND_MAX];
    struct slice values[BACKEND_FIND_MAX];
};

static void write_some(struct fixture *f, unsigned *seed, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        char value[VALUE_BYTES_MAX] = {0};
        memset(value, 'v', (size_t)rand_r(seed) % (i % 20 == 0 ? sizeof(value) : 900));
        (void)(i % 9 == 8 ? fixture_delete(f, "key", "") : fixture_put(f, "key", value));
    }
    fixture_flush(f);
}

/* Some lie before the first record or behind the last, and some name a tombstone's revision. */
static void draw_keys(const struct fixture *f, unsigned *seed, bool ascending, struct wanted *w)
{
    *w = (struct wanted){0};
    int gap_max = 1 << rand_r(seed) % 6;
    struct rev rev = {0};
    for (size_t i = 0; i < BACKEND_FIND_MAX; i++) {
        rev.main = ascending && i > 0 ? rev.main + 1 + rand_r(seed) % gap_max
                                      : rand_r(seed) % (engine_revision(f->e) + 3);
        w->keys[i] = slice_of(w->bytes[i], record_key_encode(w->bytes[i], rev, false));
    }
}

static void assert_agrees(struct fixture *f, struct store_read *r, unsigned *seed)
{
    for (unsigned round = 0; round < 800; round++) {
        struct wanted w;
        bool as_run = round % 4 < 2; /* a wrong hint must not change the result */
        draw_keys(f, seed, round % 2 == 0, &w);
        store_read_ops(r)->find_records(r->read, w.keys, BACKEND_FIND_MAX, as_run, w.values);
        for (size_t i = 0; i < BACKEND_FIND_MAX; i++) {
            struct slice value = {0};
            (void)store_read_ops(r)->get(r->read, BUCKET_KEY, w.keys[i], &value);
            assert_ptr_equal(w.values[i].data, value.data);
            assert_int_equal(w.values[i].len, value.len);
        }
    }
}

static void test_agrees_with_lmdb_at_each_depth(void **state)
{
    (void)state;
    static const unsigned growth[] = {2, 60, 3000, 1};
    unsigned seed = 1;
    struct fixture f;
    fixture_init(&f, ON_LMDB);
    for (size_t i = 0; i < ARRAY_LEN(growth); i++) {
        struct store_read read = {0};
        assert_int_equal(store_read_begin(f.e, &read, NULL), OK);
        write_some(&f, &seed, growth[i]); /* the read sees neither this nor the new file */
        assert_int_equal(fixture_defrag(f.e, NULL), OK);
        assert_agrees(&f, &read, &seed);
        store_read_end(&read);
    }
    fixture_deinit(&f);
}

static struct lmdb_tree tree_of_records(struct fixture *f)
{
    struct store_read read = {0};
    struct lmdb_tree tree;
    MDB_val name = val_of(slice_str(bucket_name(BUCKET_KEY)));
    MDB_val row;
    assert_int_equal(store_read_begin(f->e, &read, NULL), OK);
    assert_int_equal(mdb_get(read.read->txn, 1, &name, &row), MDB_SUCCESS);
    memcpy(&tree, row.mv_data, sizeof(tree));
    store_read_end(&read);
    return tree;
}

static void test_damage_leads_nowhere_outside_the_map(void **state)
{
    (void)state;
    unsigned seed = 2;
    struct fixture f;
    fixture_init(&f, ON_LMDB);
    write_some(&f, &seed, 60);
    struct lmdb_tree tree = tree_of_records(&f);
    char *path = xasprintf("%s/store.mdb", f.dir);
    struct bytes file = {0};
    assert_int_equal(vfs_read_file(vfs_real(), path, 1u << 24, &file, NULL), OK);
    uint8_t *map = xalloc(file.len);
    struct store_read read = {0};
    assert_int_equal(store_read_begin(f.e, &read, NULL), OK);
    uint32_t page_bytes = read.read->env->page_bytes;
    store_read_end(&read);
    const struct lmdb_map mapped = {map, file.len / page_bytes, page_bytes, NULL};
    size_t n_found = 0;
    for (unsigned round = 0; round < 3000; round++) {
        memcpy(map, file.data, file.len);
        for (unsigned i = 0; i < round; i++) {
            map[(size_t)rand_r(&seed) % file.len] = (uint8_t)rand_r(&seed);
        }
        struct wanted w;
        bool as_run = round % 2 == 0;
        draw_keys(&f, &seed, as_run, &w);
        (as_run ? lmdb_search_run : lmdb_search)(&mapped, &tree, w.keys, BACKEND_FIND_MAX,
                                                 w.values);
        for (const struct slice *v = w.values; v < w.values + BACKEND_FIND_MAX; v++) {
            n_found += v->data != NULL;
            assert_true(v->data == NULL || (v->data >= map && v->data + v->len <= map + file.len));
        }
    }
    assert_true(n_found > 0);
    free(map);
    free(path);
    bytes_deinit(&file);
    fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_agrees_with_lmdb_at_each_depth),
        cmocka_unit_test(test_damage_leads_nowhere_outside_the_map),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

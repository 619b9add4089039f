/* test_lmdb_load.c - LMDB reads, extends and empties every tree that the loader writes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/files.h"
#include "engine/check.h"
#include "engine/record.h"
#include "recovery/migrate/lmdb_load.h"

#define STRIDE 7919u /* a prime: visits all records in a scattered order */
#define DELETES_PER_COMMIT 997u

/* Record i has smallest + i % spread bytes. Two records of 1500 bytes fill a leaf. */
static const struct row {
    const char *claim;
    size_t n, smallest, spread;
} rows[] = {
    {"no record", 0, 0, 1},
    {"one empty record", 1, 0, 1},
    {"two leaves", 3, 1500, 1},
    {"one leaf short of a full level", 286, 1500, 1},
    {"a full level", 288, 1500, 1},
    {"one leaf more", 289, 1500, 1},
    {"every size up to an overflow run of two pages", 4200, 0, 4200},
};

static struct slice key_of(size_t i, uint8_t out[RECORD_KEY_BYTES_MAX])
{
    return slice_of(out, record_key_encode(out, (struct rev){(int64_t)i + 2, 0}, i % 3 == 0));
}

static struct slice value_of(const struct row *row, size_t i)
{
    static const uint8_t text[8192] = "a value";
    return slice_of(text, row->smallest + i % row->spread);
}

static void expect_sound(const char *path, size_t n_records)
{
    struct store_check check = {0};
    struct err_ctx why = {{0}};
    if (store_check_file(path, &check, &why) != OK) {
        fail_msg("%s", why.text);
    }
    assert_true(check.has_sums);
    assert_int_equal(check.n_records, n_records);
}

static void expect_records(struct backend *b, const struct row *row)
{
    struct backend_read *read = NULL;
    assert_int_equal(b->ops->read_begin(b, &read, NULL), OK);
    for (size_t i = 0; i < row->n; i++) {
        uint8_t key[RECORD_KEY_BYTES_MAX];
        struct slice value;
        assert_int_equal(b->ops->get(read, BUCKET_KEY, key_of(i, key), &value), OK);
        assert_int_equal(record_check(key_of(i, key), value, &value), OK);
        assert_true(slice_eq(value, value_of(row, i)));
    }
    b->ops->read_end(&read);
}

static void replace_all_by_one(struct backend *b, const struct row *row, const char *path)
{
    uint8_t key[RECORD_KEY_BYTES_MAX];
    uint8_t sum[RECORD_SUM_BYTES];
    record_sum_encode(sum, key_of(row->n, key), slice_str("new"));
    assert_int_equal(b->ops->begin(b, NULL), OK);
    assert_int_equal(b->ops->put(b, BUCKET_KEY, key_of(row->n, key), slice_str("new"),
                                 slice_of(sum, sizeof(sum)), true, NULL),
                     OK);
    for (size_t i = 0; i < row->n; i++) {
        assert_int_equal(b->ops->del(b, BUCKET_KEY, key_of(i * STRIDE % row->n, key), NULL), OK);
        if (i % DELETES_PER_COMMIT == 0) {
            assert_int_equal(b->ops->commit(b, NULL), OK);
            expect_sound(path, row->n - i);
            assert_int_equal(b->ops->begin(b, NULL), OK);
        }
    }
    assert_int_equal(b->ops->commit(b, NULL), OK);
    expect_sound(path, 1);
}

static void check_row(void **state)
{
    const struct row *row = *state;
    char dir[] = "/tmp/pintle-lmdb-load-XXXXXX";
    assert_non_null(mkdtemp(dir));
    struct file_path path = files_join(dir, "store.mdb");
    struct backend *b = NULL;
    assert_int_equal(backend_lmdb_open(dir, BACKEND_MAP_BYTES_DEFAULT, true, &b, NULL), OK);
    assert_int_equal(b->ops->begin(b, NULL), OK);
    struct slice any = slice_str("any");
    assert_int_equal(b->ops->put(b, BUCKET_META, any, any, any, false, NULL), OK);
    assert_int_equal(b->ops->commit(b, NULL), OK);
    b->ops->close(&b);

    struct lmdb_loader *loader = NULL;
    assert_int_equal(lmdb_load_begin(path.text, false, &loader, NULL), OK);
    for (size_t i = 0; i < row->n; i++) {
        uint8_t key[RECORD_KEY_BYTES_MAX];
        assert_int_equal(lmdb_load_record(loader, key_of(i, key), value_of(row, i)), OK);
    }
    assert_int_equal(lmdb_load_end(&loader, OK, NULL), OK);
    expect_sound(path.text, row->n);

    assert_int_equal(backend_lmdb_open(dir, BACKEND_MAP_BYTES_DEFAULT, true, &b, NULL), OK);
    expect_records(b, row);
    replace_all_by_one(b, row, path.text);
    b->ops->close(&b);
    files_remove(dir);
}

int main(void)
{
    struct CMUnitTest tests[ARRAY_LEN(rows)];
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        tests[i] = (struct CMUnitTest){.name = rows[i].claim,
                                       .test_func = check_row,
                                       .initial_state = (void *)(uintptr_t)&rows[i]};
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}

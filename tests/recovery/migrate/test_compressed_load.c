/* test_compressed_load.c - a store that is written in either form is sound, and has the same rows. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "engine/check.h"
#include "engine/format.h"
#include "engine/stored_record.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/store_file.h"

#define N_RECORDS 1500u
#define VALUE_BYTES_MAX 12000u
#define BUMP 7u

static struct slice key_of(size_t i, uint8_t out[RECORD_KEY_BYTES_MAX])
{
    return slice_of(out, record_key_encode(out, (struct rev){(int64_t)i + 2, 0}, false));
}

/* Values have all sizes. Each tenth is random, and stays plain. */
static struct buf *record_of(size_t i)
{
    static const char text[] = "{\"name\":\"web\",\"ready\":true},";
    uint8_t value[VALUE_BYTES_MAX];
    uint64_t random = i;
    for (size_t at = 0; at < sizeof(value); at++) {
        random = random * 6364136223846793005u + 1442695040888963407u;
        value[at] = i % 10 == 0 ? (uint8_t)(random >> 56) : (uint8_t)text[at % strlen(text)];
    }
    return kv_encode_buf(
        &(struct kv_view){.key = slice_str("key"),
                          .create_revision = 2,
                          .mod_revision = (int64_t)i + 2,
                          .version = (int64_t)i + 1,
                          .value = slice_of(value, i * sizeof(value) / N_RECORDS)});
}

static struct backend *open_store(const char *dir)
{
    struct backend *b = NULL;
    assert_int_equal(backend_lmdb_open(dir, BACKEND_MAP_BYTES_DEFAULT, true, &b, NULL), OK);
    return b;
}

/* As a member writes it. Returns what the backend has counted. */
static struct savings write_original(const char *dir)
{
    struct backend *b = open_store(dir);
    assert_int_equal(b->ops->begin(b, NULL), OK);
    for (size_t i = 0; i < N_RECORDS; i++) {
        uint8_t key[RECORD_KEY_BYTES_MAX];
        struct buf *record = record_of(i);
        assert_int_equal(
            record_append(b, key_of(i, key), buf_slice(record), PACK_SMALL, &(uint64_t){0}, NULL),
            OK);
        buf_unref(&record);
    }
    struct savings savings = b->ops->savings(b);
    assert_int_equal(format_write(b, savings, NULL), OK);
    assert_int_equal(b->ops->commit(b, NULL), OK);
    b->ops->close(&b);
    return savings;
}

static enum err compare_record(void *arg, enum bucket bucket, struct slice key, struct slice value,
                               struct err_ctx *ec)
{
    (void)bucket, (void)ec;
    size_t i = (*(size_t *)arg)++;
    if (i < N_RECORDS) {
        struct buf *record = record_of(i);
        assert_true(slice_eq(key, key_of(i, (uint8_t[RECORD_KEY_BYTES_MAX]){0})));
        assert_true(slice_eq(value, buf_slice(record)));
        buf_unref(&record);
    }
    return OK;
}

static void expect_store(const char *dir, struct savings expected, size_t n_records)
{
    struct file_path path = files_join(dir, LAYOUT_STORE);
    struct store_check check = {0};
    struct err_ctx why = {{0}};
    if (store_check_file(path.text, &check, &why) != OK) {
        fail_msg("%s", why.text);
    }
    assert_true(check.has_sums);

    struct store_file file;
    size_t n_seen = 0;
    bool is_compressed = expected.length_bytes > 0;
    assert_int_equal(store_file_open(path.text, &file, NULL), OK);
    assert_int_equal(store_file_walk(&file, BUCKET_BIT(BUCKET_KEY), compare_record, &n_seen, NULL),
                     OK);
    assert_int_equal(n_seen, n_records);
    assert_int_equal(store_file_read_head(&file, NULL), OK);
    assert_int_equal(store_head_number(&file.head, BUCKET_PINTLE, ROW_FORMAT),
                     is_compressed ? FORMAT_COMPRESSED : FORMAT_PLAIN);
    store_file_close(&file);
    assert_int_equal(store_sizes_at(path.text).is_compressed, is_compressed);

    struct backend *b = open_store(dir);
    assert_int_equal(b->ops->savings(b).length_bytes, expected.length_bytes);
    assert_int_equal(b->ops->savings(b).space_bytes, expected.space_bytes);
    b->ops->close(&b);
}

static struct store_sizes copy(const char *from, const char *to, bool compresses, uint64_t bump)
{
    struct store_file file;
    assert_int_equal(mkdir(to, 0700), 0);
    assert_int_equal(store_file_open(files_join(from, LAYOUT_STORE).text, &file, NULL), OK);
    assert_int_equal(store_file_read_head(&file, NULL), OK);
    file.compresses = compresses;
    assert_int_equal(store_file_write_lmdb(&file, to, bump, NULL), OK);
    store_file_close(&file);
    return store_sizes_at(files_join(to, LAYOUT_STORE).text);
}

static void a_store_goes_to_the_plain_form_and_back(void **state)
{
    (void)state;
    char dir[] = "/tmp/pintle-compressed-load-XXXXXX";
    assert_non_null(mkdtemp(dir));
    struct savings savings = write_original(dir);
    assert_true(savings.length_bytes > 0);

    struct file_path plain_dir = files_join(dir, "plain");
    struct store_sizes plain = copy(dir, plain_dir.text, false, 0);
    expect_store(plain_dir.text, (struct savings){0}, N_RECORDS);

    struct file_path compressed_dir = files_join(dir, "compressed");
    struct store_sizes compressed = copy(plain_dir.text, compressed_dir.text, true, 0);
    expect_store(compressed_dir.text, savings, N_RECORDS);
    assert_true(compressed.file_bytes < plain.file_bytes / 4);
    assert_in_range(compressed.plain_bytes, plain.file_bytes, plain.file_bytes * 11 / 10);

    struct file_path raised_dir = files_join(dir, "raised");
    (void)copy(compressed_dir.text, raised_dir.text, true, BUMP);
    expect_store(raised_dir.text, savings, N_RECORDS + 1);
    files_remove(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_store_goes_to_the_plain_form_and_back)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

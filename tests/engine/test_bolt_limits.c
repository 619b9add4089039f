/* test_bolt_limits.c - bbolt files at the edges of the format, and a sink that fails once. */
#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "bolt_support.h"
#include "engine/bolt_internal.h"
#include "engine/bolt_store.h"

static uint8_t zeros[70000];

struct sink {
    struct bytes file;
    unsigned fail_in;
};

static enum err write_or_fail(void *arg, struct slice bytes)
{
    struct sink *sink = arg;
    assert_true(bytes.len > 0);
    bytes_add(&sink->file, bytes.data, bytes.len);
    return --sink->fail_in == 0 ? ERR_NO_DISK : OK;
}

/* Two buckets with the same pairs. The metas are written last, as a file with a known end allows. */
static enum err write_file(struct sink *sink, unsigned n, size_t key_bytes, size_t value_bytes)
{
    struct bolt_layout layout = {0};
    struct bolt_writer *w = bolt_writer_create(&layout, write_or_fail, sink);
    enum err err = OK;
    for (char name[] = "a"; err == OK && name[0] <= 'b'; name[0]++) {
        err = bolt_bucket(w, slice_str(name));
        for (unsigned i = 0; err == OK && i < n; i++) {
            uint8_t key[BOLT_PAGE_BYTES] = {(uint8_t)i};
            err = bolt_put(w, slice_of(key, key_bytes), slice_of(zeros, value_bytes));
        }
    }
    err = err == OK ? bolt_finish(w, &layout) : err;
    bolt_writer_destroy(&w);
    assert_null(w);
    bolt_writer_destroy(&w);
    if (err == OK) {
        bolt_metas_encode(&layout, sink->file.data);
    }
    return err;
}

static void expect_verdict(const struct bytes *file, enum err expected, const char *reason)
{
    const struct bolt_source source = bolt_source_of(file);
    struct bolt_info info;
    struct err_ctx ec = {{0}};
    if (bolt_check(&source, &info, &ec) != expected || strstr(ec.text, reason) == NULL) {
        fail_msg("\"%s\" instead of \"%s\"", ec.text, reason);
    }
}

static void a_single_failed_write_ends_the_file(void **state)
{
    (void)state;
    for (int is_long = 0; is_long <= 1; is_long++) {
        for (unsigned n = 1;; n++) {
            struct sink sink = {.fail_in = n};
            enum err err = is_long ? write_file(&sink, 2, 1, sizeof(zeros))
                                   : write_file(&sink, 12, 2000, 2000);
            bytes_deinit(&sink.file);
            assert_int_equal(err, sink.fail_in == 0 ? ERR_NO_DISK : OK);
            assert_true(sink.fail_in <= 1);
            if (err == OK) {
                break;
            }
        }
    }
}

static void pages_are_filled_to_their_last_byte(void **state)
{
    (void)state;
    static const struct {
        unsigned n;
        size_t key_bytes, value_bytes, n_pages; /* of one bucket */
    } rows[] = {
        {1, 8, 984, 0},      {1, 8, 985, 1},     /* the largest inline bucket */
        {10, 8, 384, 1},     {11, 8, 384, 3},    /* a full leaf */
        {1, 8, 4056, 1},     {1, 8, 4057, 2},    /* a pair of a page */
        {2, 8, 3543, 2},     {2, 8, 3544, 3},    /* the most padding that ends a leaf */
        {240, 1, 0, 1},      {241, 1, 0, 3},     /* the most pairs */
        {4, 1004, 3000, 5},  {5, 1004, 3000, 8}, /* a full branch */
        {7, 1004, 3000, 10}, {3, 2000, 2000, 5}, {4, 2000, 2000, 7},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct sink sink = {0};
        assert_int_equal(write_file(&sink, rows[i].n, rows[i].key_bytes, rows[i].value_bytes), OK);
        assert_int_equal(sink.file.len / BOLT_PAGE_BYTES,
                         BOLT_FIRST_PAGE + 1 + 2 * rows[i].n_pages);
        expect_verdict(&sink.file, OK, "");
        bytes_deinit(&sink.file);
    }
}

static void set_metas(struct bytes *file, size_t page_bytes, int at, uint64_t value, size_t n)
{
    for (size_t page = 0; page < BOLT_FIRST_PAGE; page++) {
        uint8_t *meta = file->data + page * page_bytes + BOLT_HEAD;
        le_put(meta + at, value, n);
        le_put(meta + BOLT_META_SUM, bolt_meta_sum(meta), 8);
    }
}

/* Pages 2 and 3 are leaves with three keys of one byte each. Page 4 is their branch. */
static void each_fault_has_its_reason(void **state)
{
    (void)state;
    enum {
        KEYS_OF_LEAF = BOLT_HEAD + 3 * BOLT_ELEMENT,
        KEYS_OF_BRANCH = BOLT_HEAD + 2 * BOLT_ELEMENT
    };
    static const struct {
        size_t page; /* 0: both metas */
        int at;
        uint64_t value;
        size_t n;
        const char *reason;
    } rows[] = {
        {0, BOLT_META_MAGIC, 1, 4, "invalid database"},
        {0, BOLT_META_ROOT, 1, 8, "root 1, 9 pages"},
        {0, BOLT_META_ROOT, 9, 8, "root 9, 9 pages"},
        {0, BOLT_META_FREELIST, 9, 8, "meta at byte 0"},
        {0, BOLT_META_FREELIST, 2, 8, "page 2: multiple references"},
        {0, BOLT_META_PAGE_BYTES, 512, 4, "pages of 512 bytes"},
        {2, KEYS_OF_LEAF, 1, 1, "page 2: key 1 is not above"},
        {2, BOLT_AT_OVERFLOW, 1, 4, "page 3: multiple references"},
        {2, BOLT_AT_COUNT, 255, 2, "an element out of bounds"},
        {2, BOLT_AT_COUNT, 256, 2, "more elements"},
        {2, BOLT_HEAD + BOLT_LEAF_VALUE, 2000, 4, "an element out of bounds"},
        {2, BOLT_HEAD + BOLT_LEAF_FLAGS, BOLT_FLAG_BUCKET, 4, "within a bucket"},
        {4, BOLT_AT_COUNT, 0, 2, "without children"},
        {4, KEYS_OF_BRANCH + 1, 2, 1, "page 4: key 1 is not above"},
        {4, KEYS_OF_BRANCH + 1, 4, 1, "page 3: key 0 is not above"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct sink sink = {0};
        assert_int_equal(write_file(&sink, 6, 1, 1300), OK);
        if (rows[i].page == 0) {
            set_metas(&sink.file, BOLT_PAGE_BYTES, rows[i].at, rows[i].value, rows[i].n);
        } else {
            le_put(sink.file.data + rows[i].page * BOLT_PAGE_BYTES + rows[i].at, rows[i].value,
                   rows[i].n);
        }
        bool is_nested = rows[i].at == BOLT_HEAD + BOLT_LEAF_FLAGS && rows[i].page != 0;
        expect_verdict(&sink.file, is_nested ? ERR_UNSUPPORTED : ERR_CORRUPT, rows[i].reason);
        bytes_deinit(&sink.file);
    }
    expect_verdict(&(struct bytes){zeros, BOLT_HEAD + BOLT_META_BYTES - 1, 0}, ERR_CORRUPT,
                   "too small");
    expect_verdict(&(struct bytes){zeros, BOLT_HEAD + BOLT_META_BYTES, 0}, ERR_CORRUPT, "invalid");
    expect_verdict(&(struct bytes){zeros, ((size_t)1 << 42) + 1, 0}, ERR_LIMIT, "a file of");
}

/* A file without buckets, whose root is a chain of branches with an empty leaf at its end. */
static struct bytes make_chain(size_t page_bytes, size_t depth)
{
    const struct bolt_layout layout = {BOLT_FIRST_PAGE, BOLT_FIRST_PAGE + depth};
    struct bytes file = {xcalloc(layout.n_pages, page_bytes), layout.n_pages * page_bytes, 0};
    uint8_t metas[BOLT_METAS_BYTES];
    bolt_metas_encode(&layout, metas);
    memcpy(file.data, metas, BOLT_HEAD + BOLT_META_BYTES);
    memcpy(file.data + page_bytes, metas + BOLT_PAGE_BYTES, BOLT_HEAD + BOLT_META_BYTES);
    set_metas(&file, page_bytes, BOLT_META_PAGE_BYTES, page_bytes, 4);
    for (size_t id = BOLT_FIRST_PAGE; id < layout.n_pages; id++) {
        uint8_t *page = file.data + id * page_bytes;
        bool is_branch = id + 1 < layout.n_pages;
        le_put(page + BOLT_AT_ID, id, 8);
        le_put(page + BOLT_AT_KIND, is_branch ? BOLT_PAGE_BRANCH : BOLT_PAGE_LEAF, 2);
        le_put(page + BOLT_AT_COUNT, is_branch, 2);
        le_put(page + BOLT_HEAD + BOLT_BRANCH_POS, BOLT_ELEMENT, 4);
        le_put(page + BOLT_HEAD + BOLT_BRANCH_KEY, 1, 4);
        le_put(page + BOLT_HEAD + BOLT_BRANCH_CHILD, id + 1, 8);
    }
    return file;
}

static void pages_may_have_any_size_and_trees_a_bounded_depth(void **state)
{
    (void)state;
    static const size_t rows[][2] = {
        {1024, BOLT_DEPTH_MAX}, {1024, BOLT_DEPTH_MAX + 1}, {65536, 2}, {16u << 20, 1}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct bytes file = make_chain(rows[i][0], rows[i][1]);
        bool is_deep = rows[i][1] > BOLT_DEPTH_MAX;
        expect_verdict(&file, is_deep ? ERR_CORRUPT : OK, is_deep ? "too deep" : "");
        file.data[BOLT_HEAD]++; /* the second meta has to be found without the first */
        expect_verdict(&file, is_deep ? ERR_CORRUPT : OK, "");
        bytes_deinit(&file);
    }
}

static bool one_row(void *row, size_t bucket, uint64_t i, struct slice *key, struct slice *value)
{
    *key = ((const struct slice *)row)[0];
    *value = ((const struct slice *)row)[1];
    return bucket == 0 && i == 0;
}

static void the_status_of_a_file_follows_from_its_rows(void **state)
{
    (void)state;
    const struct slice fifth = slice_of("\0\0\0\0\0\0\0\5_\0\0\0\0\0\0\0\0", 17);
    const struct slice name = slice_str("storageVersion");
    struct {
        struct slice row[2];
        bool has_version;
        int64_t compacted;
    } rows[] = {
        {{name, slice_str("3.6.000000000000000000000000000")}, true, -1},
        {{name, slice_str("3.6.0000000000000000000000000000")}, false, -1},
        {{name, slice_str("3.6.0-rc")}, false, -1},
        {{name, slice_str("3.6")}, false, -1},
        {{slice_str("scheduledCompactRev"), fifth}, false, 5},
        {{slice_str("finishedCompactRev"), fifth}, false, 5},
        {{slice_str("finishedCompactRev"), name}, false, -1},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct slice *row = rows[i].row;
        struct bytes file = {0};
        bolt_write_plan(&(struct bolt_plan){(const char *[]){"meta", NULL}, one_row, row}, &file);
        const struct bolt_source source = bolt_source_of(&file);
        struct bolt_store_status status;
        assert_int_equal(bolt_store_status(&source, &status, NULL), OK);
        assert_string_equal(status.version, rows[i].has_version ? (const char *)row[1].data : "");
        uint32_t crc = crc32c(crc32c(0, "meta", 4), row[0].data, row[0].len);
        assert_int_equal(status.hash, crc32c(crc, row[1].data, row[1].len));
        struct hash_kv hash;
        int64_t live = rows[i].compacted > 0 ? rows[i].compacted : 1;
        assert_int_equal(bolt_store_hash_kv(&source, live, &hash, NULL), OK);
        assert_int_equal(hash.compact_revision, rows[i].compacted);
        assert_int_equal(hash.live_revision, live);
        bytes_deinit(&file);
    }
}

static enum err read_or_fail(void *arg, uint64_t at, uint8_t *to, size_t n, struct err_ctx *ec)
{
    struct sink *sink = arg;
    memcpy(to, sink->file.data + at, n);
    return --sink->fail_in == 0 ? err_set(ec, ERR_IO, "planted failure") : OK;
}

static void a_freelist_may_fill_its_pages(void **state)
{
    (void)state;
    enum { PAGE = 1024, LIST_PAGES = 20, FIRST_FREE = 3 + LIST_PAGES };
    const size_t n_free = (LIST_PAGES * PAGE - BOLT_HEAD) / sizeof(uint64_t);
    struct sink sink = {.file = make_chain(PAGE, 1 + LIST_PAGES + n_free)};
    uint8_t *root = sink.file.data + (size_t)BOLT_FIRST_PAGE * PAGE;
    uint8_t *list = root + PAGE;
    le_put(root + BOLT_AT_KIND, BOLT_PAGE_LEAF, 2);
    le_put(root + BOLT_AT_COUNT, 0, 2);
    set_metas(&sink.file, PAGE, BOLT_META_FREELIST, 3, 8);
    expect_verdict(&sink.file, ERR_CORRUPT, "is not a freelist");
    le_put(list + BOLT_AT_KIND, BOLT_PAGE_FREELIST, 2);
    le_put(list + BOLT_AT_COUNT, n_free, 2);
    le_put(list + BOLT_AT_OVERFLOW, LIST_PAGES - 1, 4);
    for (size_t i = 0; i < n_free; i++) {
        le_put(list + BOLT_HEAD + 8 * i, FIRST_FREE + i, 8);
    }
    const struct bolt_source source = {read_or_fail, &sink, sink.file.len};
    for (unsigned n = 1; sink.fail_in == 0; n++) {
        struct err_ctx ec = {{0}};
        sink.fail_in = n;
        enum err err = bolt_check(&source, &(struct bolt_info){0}, &ec);
        assert_int_equal(err, sink.fail_in == 1 ? OK : ERR_IO);
    }
    bytes_deinit(&sink.file);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_single_failed_write_ends_the_file),
        cmocka_unit_test(pages_are_filled_to_their_last_byte),
        cmocka_unit_test(each_fault_has_its_reason),
        cmocka_unit_test(pages_may_have_any_size_and_trees_a_bounded_depth),
        cmocka_unit_test(the_status_of_a_file_follows_from_its_rows),
        cmocka_unit_test(a_freelist_may_fill_its_pages),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* test_compress.c - compressed records: nothing outside the file shows them, and damage stays small. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "engine/capacity.h"
#include "engine/compress.h"
#include "engine/engine_internal.h"
#include "engine/resync.h"
#include "engine/snapshot.h"
#include "tests/engine/install_support.h"

#define VALUE_BYTES_MAX 30000u
#define MIB (1u << 20)

static const struct rev some_revision = {7, 0};

/* Bytes out of `n_symbols`, none of which is 0. The fewer there are, the better they compress. */
static char *make_value(unsigned *seed, size_t n_bytes, unsigned n_symbols)
{
    char *value = xcalloc(1, n_bytes + 1);
    for (size_t i = 0; i < n_bytes; i++) {
        value[i] = (char)(1 + (unsigned)rand_r(seed) / 256 % n_symbols);
    }
    return value;
}

static void put_value(struct fixture *f, const char *key, size_t n_bytes, unsigned n_symbols)
{
    char *value = make_value(&(unsigned){1}, n_bytes, n_symbols);
    (void)fixture_put(f, key, value);
    free(value);
}

static void init_compressing(struct fixture *f, enum fixture_kind kind)
{
    fixture_init(f, kind);
    f->compresses = true;
    fixture_reopen(f);
}

/* --- one record --- */

struct sample {
    uint8_t key_bytes[RECORD_KEY_BYTES_MAX];
    struct slice key;
    struct buf *kv, *body;
};

static void sample_init(struct sample *s, size_t n_bytes, unsigned n_symbols)
{
    char *value = make_value(&(unsigned){(unsigned)n_bytes}, n_bytes, n_symbols);
    const struct kv_view kv = {slice_str("key"), 3, some_revision.main, 2, slice_str(value), -5};
    s->key = slice_of(s->key_bytes, record_key_encode(s->key_bytes, some_revision, false));
    s->kv = kv_encode_buf(&kv);
    s->body = record_compress(s->key, buf_slice(s->kv), record_sum(s->key, buf_slice(s->kv)));
    free(value);
}

static void sample_deinit(struct sample *s)
{
    buf_unref(&s->kv);
    buf_unref(&s->body);
}

static void only_what_gains_is_compressed(void **state)
{
    (void)state;
    static const struct {
        const char *claim;
        size_t n_bytes;
        unsigned n_symbols;
        bool is_promising, is_compressed;
    } rows[] = {
        {"a small value", COMPRESS_BYTES_MIN - 1, 1, false, false},
        {"the smallest one that is tried", COMPRESS_BYTES_MIN, 1, true, true},
        {"a short random value", 300, 255, false, false},
        {"a long random value", MIB, 255, false, false},
        {"base64 of random bytes", 40000, 64, true, true},
        {"it would save less than an eighth", 300, 90, true, false},
        {"it would need the same page", 4000, 64, true, false},
        {"the largest KeyValue", COMPRESS_BYTES_MAX - 100, 1, true, true},
        {"one beyond the bound of readers", COMPRESS_BYTES_MAX, 1, true, false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct sample s;
        struct kv_view kv;
        struct buf *again = NULL;
        sample_init(&s, rows[i].n_bytes, rows[i].n_symbols);
        assert_int_equal(kv_decode(buf_slice(s.kv), &kv), OK);
        if (compress_is_promising(kv.value) != rows[i].is_promising ||
            (s.body != NULL) != rows[i].is_compressed) {
            fail_msg("%s", rows[i].claim);
        }
        if (s.body != NULL) {
            assert_int_equal(record_decompress(s.key, buf_slice(s.body), &again), OK);
            assert_true(slice_eq(buf_slice(again), buf_slice(s.kv)));
        }
        buf_unref(&again);
        sample_deinit(&s);
    }
}

static void a_field_that_we_would_drop_keeps_a_record_plain(void **state)
{
    (void)state;
    struct sample s;
    struct bytes kv = {0};
    sample_init(&s, 1000, 1);
    assert_non_null(s.body);
    bytes_add(&kv, s.kv->data, s.kv->len);
    bytes_add(&kv, "\x38\x01", 2); /* field 7 */
    assert_null(record_compress(s.key, bytes_slice(&kv), record_sum(s.key, bytes_slice(&kv))));
    bytes_deinit(&kv);
    sample_deinit(&s);
}

/* This is damage that the last checksum misses, because it has happened in memory before. */
static void no_changed_bit_gives_another_value(void **state)
{
    (void)state;
    struct sample s;
    sample_init(&s, 1000, 4);
    size_t n_refused = 0;
    for (size_t bit = 0; bit < 8 * (size_t)s.body->len; bit++) {
        struct buf *again = NULL;
        s.body->data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        if (record_decompress(s.key, buf_slice(s.body), &again) == OK) {
            assert_true(slice_eq(buf_slice(again), buf_slice(s.kv))); /* a frame has unused bits */
        }
        n_refused += again == NULL;
        s.body->data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        buf_unref(&again);
    }
    assert_true(n_refused > 7 * (size_t)s.body->len);
    for (size_t n = 0; n < s.body->len; n++) {
        assert_int_equal(record_decompress(s.key, slice_of(s.body->data, n), NULL), ERR_CORRUPT);
    }
    sample_deinit(&s);
}

static void a_snapshot_cannot_bring_a_compressed_record(void **state)
{
    (void)state;
    struct sample s;
    uint64_t checksum = 0;
    struct backend *b = backend_mem_create();
    sample_init(&s, 1000, 1);
    assert_int_equal(b->ops->begin(b, NULL), OK);
    assert_int_equal(record_append(b, s.key, buf_slice(s.body), PACK_NONE, &checksum, NULL),
                     ERR_CORRUPT);
    b->ops->close(&b);
    sample_deinit(&s);
}

/* --- a store --- */

/* Checks the two rows against the records, and returns the row `format`. */
static uint64_t checked_format(struct backend *b)
{
    struct backend_read *read = NULL;
    struct backend_cursor *cursor = NULL;
    struct slice key;
    struct slice value;
    struct savings counted = {0};
    assert_int_equal(b->ops->read_begin(b, &read, NULL), OK);
    assert_int_equal(b->ops->cursor_open(read, BUCKET_KEY, (struct slice){0}, &cursor, NULL), OK);
    while (b->ops->cursor_next(cursor, &key, &value) == OK) {
        record_count_savings(&counted, 1, value);
    }
    b->ops->cursor_close(&cursor);
    struct slice row = {0};
    bool has_row = b->ops->get(read, BUCKET_PINTLE, slice_str(ROW_SAVINGS), &row) == OK;
    assert_int_equal(format_decode_savings(row).length_bytes, counted.length_bytes);
    assert_int_equal(format_decode_savings(row).space_bytes, counted.space_bytes);
    assert_int_equal(b->ops->stats(b).saved_bytes, counted.space_bytes);
    assert_int_equal(b->ops->get(read, BUCKET_PINTLE, slice_str(ROW_FORMAT), &row), OK);
    uint64_t format = be64_get(row.data);
    b->ops->read_end(&read);
    assert_int_equal(has_row, counted.length_bytes > 0);
    assert_int_equal(format, has_row ? FORMAT_COMPRESSED : FORMAT_PLAIN);
    return format;
}

static void write_some(struct fixture *f, unsigned *seed, unsigned n)
{
    static const unsigned alphabets[] = {1, 4, 16, 64, 255};
    for (unsigned i = 0; i < n; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "key-%u", (unsigned)rand_r(seed) % 60);
        size_t n_bytes = (unsigned)rand_r(seed) % (rand_r(seed) % 6 == 0 ? VALUE_BYTES_MAX : 1500);
        char *value = make_value(seed, n_bytes, alphabets[rand_r(seed) % 5]);
        (void)(rand_r(seed) % 9 == 0 ? fixture_delete(f, key, "") : fixture_put(f, key, value));
        free(value);
    }
    if (rand_r(seed) % 5 == 0) {
        (void)fixture_compact(f, engine_revision(f->e) - 20);
    }
    fixture_settle(f);
}

static void add_change(void *arg, const struct change *c)
{
    bytes_add(arg, c->kv->data, c->kv->len);
}

/* All that clients and peers can get of the store. */
static void describe(struct fixture *f, struct bytes *out)
{
    struct snapshot_info info;
    struct engine_snapshot *pairs = NULL;
    install_take(f->e, out, &info);
    assert_int_equal(engine_snapshot_open_pairs(f->e, FORM_PLAIN, &pairs, &info, NULL), OK);
    for (size_t n = 1; n > 0; out->len += n) {
        assert_int_equal(engine_snapshot_read(pairs, bytes_reserve(out, MIB), MIB, &n, NULL), OK);
    }
    engine_snapshot_close(&pairs);
    Etcdserverpb__RangeRequest all = fixture_range_request("*", "*", 0);
    for (unsigned by_value = 0; by_value < 2; by_value++) {
        all.sort_target = by_value ? ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE : 0;
        Etcdserverpb__RangeResponse *reply = fixture_range(f, &all, &(enum err){OK});
        fixture_encode(&reply->base, out);
        etcdserverpb__range_response__free_unpacked(reply, NULL);
    }
    int64_t next = 0;
    int64_t first = engine_compact_revision(f->e) > 0 ? engine_compact_revision(f->e) : 1;
    assert_int_equal(
        engine_history(f->e, first, INT64_MAX, SIZE_MAX, SIZE_MAX, add_change, out, &next, NULL),
        OK);
    const uint64_t hashes[] = {fixture_hash(f->e), fixture_hash_kv(f, 0), f->e->totals.digest,
                               f->n_passes == 0 ? 0 : f->passes[(f->n_passes - 1) % 256].hash};
    bytes_add(out, hashes, sizeof(hashes));
}

static void expect_same(struct fixture *a, struct fixture *b)
{
    struct bytes seen[2] = {{0}, {0}};
    describe(a, &seen[0]);
    describe(b, &seen[1]);
    assert_true(slice_eq(bytes_slice(&seen[0]), bytes_slice(&seen[1])));
    bytes_deinit(&seen[0]);
    bytes_deinit(&seen[1]);
}

/* The second engine gets the same entries, and stays plain. */
static void no_reader_can_tell_the_forms_apart(void **state)
{
    struct fixture f[2];
    unsigned seeds[2] = {1, 1};
    unsigned n_copies[2] = {0};
    fixture_init(&f[0], *(enum fixture_kind *)*state);
    fixture_init(&f[1], ON_MEMORY);
    for (unsigned step = 0; step < 400; step++) {
        if (step % 50 == 0) {
            f[0].compresses = !f[0].compresses;
            fixture_reopen(&f[0]);
        }
        write_some(&f[0], &seeds[0], 3);
        write_some(&f[1], &seeds[1], 3);
        bool done = false;
        assert_int_equal(engine_defrag_step(f[0].e, 4000, INT64_MAX, &done, NULL), OK);
        uint64_t format = checked_format(f[0].backend);
        if (done && step > 10) {
            assert_int_equal(format, f[0].compresses ? FORMAT_COMPRESSED : FORMAT_PLAIN);
            n_copies[f[0].compresses]++;
        }
        if (done || step % 20 == 0) {
            expect_same(&f[0], &f[1]);
        }
    }
    assert_true(n_copies[0] >= 4 && n_copies[1] >= 4);
    fixture_deinit(&f[0]);
    fixture_deinit(&f[1]);
}

static void writes_see_the_plain_value(void **state)
{
    (void)state;
    struct fixture f;
    init_compressing(&f, ON_MEMORY);
    char *value = make_value(&(unsigned){1}, 5000, 4);
    (void)fixture_put(&f, "key", value);
    fixture_flush(&f);
    struct apply_result kept = fixture_put_full(&f, "key", "", 0, true, true, false);
    assert_non_null(memmem(kept.body->data, kept.body->len, value, strlen(value)));
    buf_unref(&kept.body);
    fixture_flush(&f);
    assert_int_equal(checked_format(f.backend), FORMAT_COMPRESSED);

    Etcdserverpb__Compare same = ETCDSERVERPB__COMPARE__INIT;
    same.key = fixture_bytes("key");
    same.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE;
    same.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VALUE;
    same.value = fixture_bytes(value);
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    txn.n_compare = 1;
    txn.compare = (Etcdserverpb__Compare *[]){&same};
    struct apply_result compared = fixture_txn(&f, &txn);
    assert_true(slice_eq(buf_slice(compared.body), slice_str("\x10\x01"))); /* succeeded */
    buf_unref(&compared.body);
    free(value);
    fixture_deinit(&f);
}

static void the_format_is_raised_only_while_a_record_is_compressed(void **state)
{
    struct fixture f;
    init_compressing(&f, *(enum fixture_kind *)*state);
    put_value(&f, "key", 5000, 255);
    fixture_flush(&f);
    assert_int_equal(checked_format(f.backend), FORMAT_PLAIN);
    put_value(&f, "key", 5000, 4);
    fixture_flush(&f);
    assert_int_equal(checked_format(f.backend), FORMAT_COMPRESSED);
    assert_int_equal(fixture_compact(&f, fixture_put(&f, "key", "small")), OK);
    fixture_settle(&f);
    assert_int_equal(checked_format(f.backend), FORMAT_PLAIN);
    fixture_deinit(&f);
}

static void the_plain_size_predicts_the_plain_file(void **state)
{
    (void)state;
    static const size_t sizes[] = {400, 1400, 2100, 4100, 12000};
    for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
        struct fixture f;
        init_compressing(&f, ON_LMDB);
        for (size_t n = 0; n < 4 * MIB; n += sizes[i]) {
            put_value(&f, "key", sizes[i], 2);
        }
        fixture_flush(&f);
        int64_t predicted = backend_plain_bytes(engine_backend_stats(f.e));
        engine_set_compression(f.e, false);
        assert_int_equal(fixture_defrag(f.e, NULL), OK);
        int64_t real = engine_backend_stats(f.e).in_use_bytes;
        if (sysconf(_SC_PAGESIZE) == 4096) {
            assert_in_range(predicted, real - real / 50, real + real / 5);
        }
        assert_int_equal(checked_format(f.backend), FORMAT_PLAIN);
        fixture_deinit(&f);
    }
}

static void a_plain_copy_that_reaches_its_limit_does_not_replace_the_store(void **state)
{
    struct fixture f;
    init_compressing(&f, *(enum fixture_kind *)*state);
    for (size_t n = 0; n < 2 * MIB; n += 12000) {
        put_value(&f, "key", 12000, 2);
    }
    fixture_flush(&f);
    engine_set_compression(f.e, false);
    bool done = false;
    assert_int_equal(engine_defrag_step(f.e, 4 * MIB, (int64_t)MIB, &done, NULL), ERR_NO_SPACE);
    assert_true(done);
    assert_int_equal(checked_format(f.backend), FORMAT_COMPRESSED);
    assert_int_equal(fixture_defrag(f.e, NULL), OK);
    assert_int_equal(checked_format(f.backend), FORMAT_PLAIN);
    fixture_deinit(&f);
}

/* The quick level leaves such text plain, because it has no entropy coder. */
static void a_large_value_favours_speed_only_below_half_the_quota(void **state)
{
    (void)state;
    struct fixture f;
    init_compressing(&f, ON_MEMORY);
    f.e->quota_bytes = 2 * MIB;
    int64_t sizes[3] = {engine_backend_stats(f.e).in_use_bytes};
    for (size_t i = 1; i < ARRAY_LEN(sizes); i++) {
        put_value(&f, "key", MIB, 32);
        fixture_flush(&f);
        sizes[i] = engine_backend_stats(f.e).in_use_bytes;
    }
    assert_true(sizes[1] - sizes[0] >= MIB);
    assert_true(sizes[2] - sizes[1] < MIB * 3 / 4);
    fixture_deinit(&f);
}

static void the_quota_counts_an_eighth_of_the_plain_size(void **state)
{
    struct fixture f;
    init_compressing(&f, *(enum fixture_kind *)*state);
    engine_enforce_quota(f.e, 4 * MIB);
    for (unsigned i = 0; i < 33; i++) {
        assert_true(i == 32 || engine_quota_fits(f.e, 1));
        put_value(&f, "key", MIB, 1);
        if (i == 10) { /* pending values count the same */
            fixture_flush(&f);
        }
    }
    assert_false(engine_quota_fits(f.e, 1));
    fixture_flush(&f);
    assert_false(engine_quota_fits(f.e, 1));
    assert_in_range(engine_backend_stats(f.e).file_bytes, 1, MIB);
    assert_in_range(backend_db_size(engine_backend_stats(f.e)), 4 * MIB, 5 * MIB);
    assert_int_equal(fixture_compact(&f, engine_revision(f.e)), OK);
    fixture_settle(&f);
    assert_true(engine_quota_fits(f.e, MIB));
    fixture_deinit(&f);
}

static void flip_a_bit(struct backend *b, int64_t revision)
{
    uint8_t bytes[RECORD_KEY_BYTES_MAX];
    struct slice key = slice_of(bytes, record_key_encode(bytes, (struct rev){revision, 0}, false));
    struct backend_read *read = NULL;
    struct slice stored;
    assert_int_equal(b->ops->read_begin(b, &read, NULL), OK);
    assert_int_equal(b->ops->get(read, BUCKET_KEY, key, &stored), OK);
    struct buf *damaged = buf_copy(stored);
    b->ops->read_end(&read);
    damaged->data[damaged->len / 2] ^= 1;
    assert_int_equal(b->ops->begin(b, NULL), OK);
    assert_int_equal(
        b->ops->put(b, BUCKET_KEY, key, buf_slice(damaged), (struct slice){0}, false, NULL), OK);
    assert_int_equal(b->ops->commit(b, NULL), OK);
    buf_unref(&damaged);
}

static enum err read_key(struct fixture *f, const char *key)
{
    struct buf *kv = NULL;
    enum err e = engine_kv_at(f->e, slice_str(key), engine_revision(f->e), &kv, NULL);
    buf_unref(&kv);
    return e;
}

static void a_damaged_record_loses_one_value_and_no_conversion_hides_it(void **state)
{
    for (unsigned compresses = 0; compresses < 2; compresses++) {
        struct fixture f;
        fixture_init(&f, *(enum fixture_kind *)*state);
        engine_set_compression(f.e, compresses);
        put_value(&f, "sound", 3000, 4);
        put_value(&f, "damaged", 3000, 4);
        fixture_flush(&f);
        flip_a_bit(f.backend, engine_revision(f.e));
        for (unsigned round = 0; round < 2; round++) {
            assert_int_equal(read_key(&f, "sound"), OK);
            assert_int_equal(read_key(&f, "damaged"), ERR_CORRUPT);
            engine_set_compression(f.e, !compresses);
            assert_int_equal(fixture_defrag(f.e, NULL), OK);
        }
        assert_int_equal(checked_format(f.backend), FORMAT_COMPRESSED);
        fixture_deinit(&f);
    }
}

/* --- from one member to another --- */

static void a_snapshot_is_installed_in_the_receivers_form(void **state)
{
    (void)state;
    for (unsigned forms = 0; forms < 4; forms++) {
        struct fixture f;
        struct target t;
        struct bytes file = {0};
        struct snapshot_info info;
        fixture_init(&f, ON_MEMORY);
        engine_set_compression(f.e, forms & 1);
        install_fill(&f, 10);
        write_some(&f, &(unsigned){1}, 50);
        install_take(f.e, &file, &info);
        target_init(&t, ON_LMDB);
        t.cfg.compresses = forms & 2;
        target_install(&t, &file);
        install_expect_same(f.e, t.e);
        assert_int_equal(checked_format(t.e->home->backend),
                         t.cfg.compresses ? FORMAT_COMPRESSED : FORMAT_PLAIN);
        bytes_deinit(&file);
        target_deinit(&t);
        fixture_deinit(&f);
    }
}

static enum err ask(void *source, struct slice question, struct bytes *answer, struct err_ctx *ec)
{
    enum err e = engine_resync_answer(source, question, answer, ec);
    assert_null(memmem(answer->data, answer->len, ROW_FORMAT, strlen(ROW_FORMAT)));
    assert_null(memmem(answer->data, answer->len, ROW_SAVINGS, strlen(ROW_SAVINGS)));
    return e;
}

static void a_resync_fetches_only_what_differs_in_any_pair_of_forms(void **state)
{
    (void)state;
    for (unsigned forms = 0; forms < 4; forms++) {
        struct fixture f[2];
        for (unsigned i = 0; i < 2; i++) {
            fixture_init(&f[i], ON_MEMORY);
            engine_set_compression(f[i].e, forms >> i & 1);
            write_some(&f[i], &(unsigned){1}, 50);
            put_value(&f[i], "differs", 5000, 3 + i);
            fixture_flush(&f[i]);
        }
        struct engine_config config = {.backend = backend_mem_create(), .quota_bytes = INT64_MAX};
        struct resync r = {.ask = ask, .arg = f[1].e};
        struct engine *copy = NULL;
        assert_int_equal(engine_resync(f[0].e, &r, config.backend, NULL), OK);
        assert_int_equal(r.n_buckets, 1);
        assert_int_equal(checked_format(config.backend),
                         forms & 1 ? FORMAT_COMPRESSED : FORMAT_PLAIN);
        assert_int_equal(engine_open(&config, &copy, NULL), OK);
        assert_int_equal(fixture_hash(copy), fixture_hash(f[1].e));
        engine_close(&copy);
        fixture_deinit(&f[0]);
        fixture_deinit(&f[1]);
    }
}

static void a_store_stays_compressed_only_while_the_plain_one_does_not_fit(void **state)
{
    (void)state;
    const int64_t map_bytes = (int64_t)BACKEND_MAP_BYTES_DEFAULT;
    const struct {
        struct format_facts facts;
        enum format_choice choice;
    } rows[] = {
        {{true, false, 100, 1, 1}, CHOICE_COMPRESSED},
        {{false, false, 100, 1, 1}, CHOICE_PLAIN},
        {{false, true, 89, 100, 100}, CHOICE_PLAIN},
        {{false, true, 90, 100, 91}, CHOICE_KEPT_FOR_QUOTA},
        {{false, true, 90, 200, 100}, CHOICE_KEPT_FOR_DISK},
        {{false, true, map_bytes, INT64_MAX, INT64_MAX}, CHOICE_KEPT_FOR_QUOTA},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_int_equal(format_choose(&rows[i].facts), rows[i].choice);
    }
}

#define ON_BOTH(test)                                                                              \
    cmocka_unit_test_prestate(test, &memory), cmocka_unit_test_prestate(test, &lmdb)

int main(void)
{
    static enum fixture_kind memory = ON_MEMORY;
    static enum fixture_kind lmdb = ON_LMDB;
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_what_gains_is_compressed),
        cmocka_unit_test(a_field_that_we_would_drop_keeps_a_record_plain),
        cmocka_unit_test(no_changed_bit_gives_another_value),
        cmocka_unit_test(a_snapshot_cannot_bring_a_compressed_record),
        ON_BOTH(no_reader_can_tell_the_forms_apart),
        cmocka_unit_test(writes_see_the_plain_value),
        ON_BOTH(the_format_is_raised_only_while_a_record_is_compressed),
        cmocka_unit_test(the_plain_size_predicts_the_plain_file),
        cmocka_unit_test(a_large_value_favours_speed_only_below_half_the_quota),
        ON_BOTH(the_quota_counts_an_eighth_of_the_plain_size),
        ON_BOTH(a_plain_copy_that_reaches_its_limit_does_not_replace_the_store),
        ON_BOTH(a_damaged_record_loses_one_value_and_no_conversion_hides_it),
        cmocka_unit_test(a_snapshot_is_installed_in_the_receivers_form),
        cmocka_unit_test(a_resync_fetches_only_what_differs_in_any_pair_of_forms),
        cmocka_unit_test(a_store_stays_compressed_only_while_the_plain_one_does_not_fit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

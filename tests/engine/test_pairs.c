/* test_pairs.c - a store travels as a stream of pairs, and is staged while it arrives. */
#include "install_support.h"

#include <sys/param.h>

#include "engine/engine_internal.h"
#include "engine/snapshot.h"

#define MIB (1u << 20)

struct source {
    struct fixture f;
    enum record_form form;
    struct engine_snapshot *snapshot;
    struct snapshot_origin origin;
};

static void source_open(struct source *s)
{
    struct snapshot_info info;
    fixture_flush(&s->f);
    assert_int_equal(engine_snapshot_open_pairs(s->f.e, s->form, &s->snapshot, &info, NULL), OK);
    s->origin = (struct snapshot_origin){.index = info.index, .term = info.term, .conf = info.conf};
}

static void source_init(struct source *s, enum fixture_kind kind, int n_keys)
{
    fixture_init(&s->f, kind);
    s->form = FORM_UNCHANGED;
    install_fill(&s->f, n_keys);
    source_open(s);
}

static void source_deinit(struct source *s)
{
    engine_snapshot_close(&s->snapshot);
    fixture_deinit(&s->f);
}

/* Appends up to `n_bytes`. */
static void read_some(struct source *s, size_t n_bytes, struct bytes *out)
{
    size_t n = 0;
    uint8_t *dst = bytes_reserve(out, n_bytes);
    assert_int_equal(engine_snapshot_read(s->snapshot, dst, n_bytes, &n, NULL), OK);
    out->len += n;
}

/* Stages the stream in pieces. *out is NULL after an error. */
static enum err stage(struct target *t, struct slice stream, size_t piece_bytes,
                      const struct snapshot_origin *origin, struct staged **out)
{
    enum err e = staged_begin(&t->place, t->cfg.compresses, out, NULL);
    for (size_t at = 0; e == OK && at < stream.len; at += piece_bytes) {
        e = staged_write(*out, slice_of(stream.data + at, MIN(piece_bytes, stream.len - at)), NULL);
        e = e == OK ? staged_sync(*out, NULL) : e;
    }
    e = e == OK ? staged_end(*out, &t->cfg, origin, NULL) : e;
    if (e != OK) {
        staged_discard(out);
    }
    return e;
}

static void expect_installed(struct source *s, enum fixture_kind kind, const struct bytes *stream,
                             size_t piece_bytes)
{
    struct target t;
    struct staged *staged = NULL;
    struct snapshot_info info;
    struct bytes files[2] = {{0}, {0}};
    target_init(&t, kind);
    target_put(&t, "old", "state");
    target_flush(&t);
    assert_int_equal(stage(&t, bytes_slice(stream), piece_bytes, &s->origin, &staged), OK);
    assert_int_equal(staged_install(staged, NULL), OK);
    engine_adopt(t.e, &staged);
    install_expect_same(s->f.e, t.e);
    target_crash(&t, true);
    assert_true(target_is_installed(&t, s->origin.index));
    install_take(s->f.e, &files[0], &info);
    install_take(t.e, &files[1], &info);
    assert_true(slice_eq(bytes_slice(&files[0]), bytes_slice(&files[1])));
    bytes_deinit(&files[0]);
    bytes_deinit(&files[1]);
    target_deinit(&t);
}

static void pieces_of_any_size_give_the_same_store(void **state)
{
    enum fixture_kind kind = *(enum fixture_kind *)*state;
    static const size_t sizes[] = {1, 7, 1000, MIB};
    struct source s;
    struct bytes stream = {0};
    source_init(&s, kind, 60);
    engine_snapshot_close(&s.snapshot);
    assert_int_equal(fixture_compact(&s.f, 30), OK);
    fixture_settle(&s.f);
    install_raise_alarm(&s.f, 1, 2);
    source_open(&s);
    read_some(&s, MIB, &stream);
    assert_null(memmem(stream.data, stream.len, ROW_FORMAT, strlen(ROW_FORMAT)));
    for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
        expect_installed(&s, kind, &stream, sizes[i]);
    }
    bytes_deinit(&stream);
    source_deinit(&s);
}

static void a_seek_repeats_little_and_the_same(void **state)
{
    enum fixture_kind kind = *(enum fixture_kind *)*state;
    struct source s;
    struct bytes stream = {0};
    struct bytes again = {0};
    source_init(&s, kind, 1);
    engine_snapshot_close(&s.snapshot);
    for (int i = 0; i < 60000; i++) {
        install_put(&s.f, i, 0);
    }
    source_open(&s);
    read_some(&s, 64 * MIB, &stream);
    assert_in_range(stream.len, 3 * MIB, 63 * MIB);
    engine_snapshot_close(&s.snapshot);
    source_open(&s);
    for (int i = 0; i < 1000; i++) { /* the snapshot keeps its view */
        install_put(&s.f, i, 0);
    }
    fixture_flush(&s.f);
    /* Each row goes to an offset, and reads on from there. The first rows stay before the end. */
    const size_t rows[][2] = {{0, 5 * MIB / 2},  {2 * MIB, 10},           {MIB + 5000, MIB},
                              {1, 11 * MIB / 4}, {5 * MIB / 2, 64 * MIB}, {stream.len, 64 * MIB},
                              {0, 64 * MIB}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        size_t at = engine_snapshot_seek(s.snapshot, rows[i][0]);
        assert_in_range(rows[i][0] - at, 0, MIB + 4096);
        bytes_reset(&again);
        read_some(&s, rows[i][1], &again);
        assert_int_equal(again.len, MIN(rows[i][1], stream.len - at));
        assert_memory_equal(again.data, stream.data + at, again.len);
    }
    bytes_deinit(&again);
    bytes_deinit(&stream);
    source_deinit(&s);
}

static void no_cut_or_changed_stream_is_staged(void **state)
{
    enum fixture_kind kind = *(enum fixture_kind *)*state;
    size_t step = kind == ON_LMDB ? 37 : 1;
    struct source s;
    struct target t;
    struct staged *staged = NULL;
    struct bytes stream = {0};
    source_init(&s, ON_MEMORY, 10);
    target_init(&t, kind);
    read_some(&s, MIB, &stream);
    for (size_t at = 0; at < stream.len; at += step) {
        uint8_t bit = (uint8_t)(1u << at % 8);
        assert_int_equal(stage(&t, slice_of(stream.data, at), MIB, &s.origin, &staged),
                         ERR_CORRUPT);
        stream.data[at] ^= bit;
        assert_int_equal(stage(&t, bytes_slice(&stream), 500, &s.origin, &staged), ERR_CORRUPT);
        stream.data[at] ^= bit;
    }
    struct snapshot_origin later = s.origin;
    later.index++;
    assert_int_equal(stage(&t, bytes_slice(&stream), MIB, &later, &staged), ERR_CORRUPT);
    bytes_add(&stream, "", 1);
    assert_int_equal(stage(&t, bytes_slice(&stream), MIB, &s.origin, &staged), ERR_CORRUPT);
    assert_true(kind != ON_LMDB || !target_has_file(&t, "store.mdb.incoming"));
    assert_int_equal(engine_applied_index(t.e), 0);
    stream.len--;
    expect_installed(&s, kind, &stream, MIB);
    bytes_deinit(&stream);
    target_deinit(&t);
    source_deinit(&s);
}

static void a_damaged_record_is_not_sent(void **state)
{
    (void)state;
    struct source s;
    uint8_t key[RECORD_KEY_BYTES_MAX];
    struct slice record = slice_of(key, record_key_encode(key, (struct rev){3, 0}, false));
    struct slice rotten = slice_str("a value without its checksum");
    struct bytes stream = {0};
    source_init(&s, ON_MEMORY, 10);
    engine_snapshot_close(&s.snapshot);
    struct backend *b = s.f.backend;
    assert_int_equal(b->ops->begin(b, NULL), OK);
    assert_int_equal(b->ops->put(b, BUCKET_KEY, record, rotten, (struct slice){0}, false, NULL),
                     OK);
    assert_int_equal(b->ops->commit(b, NULL), OK);
    source_open(&s);
    uint8_t *dst = bytes_reserve(&stream, MIB);
    assert_int_equal(engine_snapshot_read(s.snapshot, dst, MIB, &stream.len, NULL), ERR_CORRUPT);
    bytes_deinit(&stream);
    source_deinit(&s);
}

/* --- compressed records --- */

enum { N_TEXTS = 40, TEXT_BYTES = 5000 };

/* A source with values that compress well. `compresses` says whether they are stored so. */
static void source_of_texts(struct source *s, bool compresses, enum record_form form)
{
    char text[TEXT_BYTES + 1] = {0};
    fixture_init(&s->f, ON_MEMORY);
    install_fill(&s->f, 10);
    fixture_flush(&s->f);
    engine_set_compression(s->f.e, compresses);
    for (int i = 0; i < N_TEXTS; i++) {
        memset(text, 'A' + i, TEXT_BYTES);
        (void)fixture_put(&s->f, "text", text);
    }
    s->form = form;
    source_open(s);
}

static void any_stream_is_installed_in_the_receivers_form(void **state)
{
    (void)state;
    for (unsigned bits = 0; bits < 8; bits++) {
        bool sender_compresses = bits & 1, is_stored = bits & 2;
        struct source s;
        struct target t;
        struct staged *staged = NULL;
        struct bytes stream = {0};
        source_of_texts(&s, sender_compresses, is_stored ? FORM_UNCHANGED : FORM_PLAIN);
        read_some(&s, 3000, &stream);
        stream.len = engine_snapshot_seek(s.snapshot, 2000);
        read_some(&s, MIB, &stream);
        assert_int_equal(stream.len < N_TEXTS * TEXT_BYTES, sender_compresses && is_stored);

        target_init(&t, ON_LMDB);
        t.cfg.compresses = bits & 4;
        assert_int_equal(stage(&t, bytes_slice(&stream), 1000, &s.origin, &staged), OK);
        assert_int_equal(staged_install(staged, NULL), OK);
        engine_adopt(t.e, &staged);
        install_expect_same(s.f.e, t.e);
        assert_int_equal(t.e->totals.digest, s.f.e->totals.digest);
        assert_int_equal(engine_backend_stats(t.e).saved_bytes > 0, t.cfg.compresses);
        bytes_deinit(&stream);
        target_deinit(&t);
        source_deinit(&s);
    }
}

/* Returns a copy of the source's last record, as it is stored. */
static struct buf *last_record(struct source *s, uint8_t key_bytes[RECORD_KEY_BYTES_MAX],
                               struct slice *key)
{
    struct backend *b = s->f.backend;
    struct backend_read *read = NULL;
    struct slice stored;
    const struct rev last = {engine_revision(s->f.e), 0};
    *key = slice_of(key_bytes, record_key_encode(key_bytes, last, false));
    assert_int_equal(b->ops->read_begin(b, &read, NULL), OK);
    assert_int_equal(b->ops->get(read, BUCKET_KEY, *key, &stored), OK);
    assert_true(record_is_compressed(stored));
    struct buf *copy = buf_copy(stored);
    b->ops->read_end(&read);
    return copy;
}

static void a_damaged_compressed_record_is_not_sent(void **state)
{
    (void)state;
    struct source s;
    uint8_t key_bytes[RECORD_KEY_BYTES_MAX];
    struct slice key;
    struct bytes stream = {0};
    source_of_texts(&s, true, FORM_UNCHANGED);
    engine_snapshot_close(&s.snapshot);
    struct buf *record = last_record(&s, key_bytes, &key);
    record->data[record->len - RECORD_SUM_BYTES - 1] ^= 1;
    struct backend *b = s.f.backend;
    assert_false(b->ops->begin(b, NULL) ||
                 b->ops->put(b, BUCKET_KEY, key, buf_slice(record), slice_str(""), false, NULL) ||
                 b->ops->commit(b, NULL));
    source_open(&s);
    uint8_t *dst = bytes_reserve(&stream, MIB);
    assert_int_equal(engine_snapshot_read(s.snapshot, dst, MIB, &stream.len, NULL), ERR_CORRUPT);
    buf_unref(&record);
    bytes_deinit(&stream);
    source_deinit(&s);
}

static enum err receive(struct slice key, struct slice stored, bool compresses)
{
    struct backend *b = backend_mem_create();
    assert_int_equal(b->ops->begin(b, NULL), OK);
    enum err e = record_append_received(b, key, stored, compresses, NULL);
    b->ops->close(&b);
    return e;
}

static void a_damaged_compressed_record_is_not_received(void **state)
{
    (void)state;
    struct source s;
    uint8_t key_bytes[RECORD_KEY_BYTES_MAX];
    struct slice key;
    source_of_texts(&s, true, FORM_UNCHANGED);
    struct buf *record = last_record(&s, key_bytes, &key);
    const struct slice body = slice_of(record->data, record->len - RECORD_SUM_BYTES);
    for (unsigned compresses = 0; compresses < 2; compresses++) {
        assert_int_equal(receive(key, buf_slice(record), compresses), OK);
        for (size_t at = 1; at < record->len; at++) {
            record->data[at] ^= 1;
            assert_int_equal(receive(key, buf_slice(record), compresses), ERR_CORRUPT);
            record->data[at] ^= 1;
        }
    }
    record->data[0] = RECORD_DICTIONARY_MAX; /* of a later release */
    record_sum_encode(record->data + body.len, key, body);
    assert_int_equal(receive(key, buf_slice(record), true), ERR_CORRUPT);
    buf_unref(&record);
    source_deinit(&s);
}

int main(void)
{
    static enum fixture_kind kinds[] = {ON_MEMORY, ON_LMDB};
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(pieces_of_any_size_give_the_same_store, &kinds[0]),
        cmocka_unit_test_prestate(pieces_of_any_size_give_the_same_store, &kinds[1]),
        cmocka_unit_test_prestate(a_seek_repeats_little_and_the_same, &kinds[0]),
        cmocka_unit_test_prestate(a_seek_repeats_little_and_the_same, &kinds[1]),
        cmocka_unit_test_prestate(no_cut_or_changed_stream_is_staged, &kinds[0]),
        cmocka_unit_test_prestate(no_cut_or_changed_stream_is_staged, &kinds[1]),
        cmocka_unit_test(a_damaged_record_is_not_sent),
        cmocka_unit_test(any_stream_is_installed_in_the_receivers_form),
        cmocka_unit_test(a_damaged_compressed_record_is_not_sent),
        cmocka_unit_test(a_damaged_compressed_record_is_not_received),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

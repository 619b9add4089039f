/* test_packed.c - a walk of a compressed snapshot decompresses each frame about once. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <zstd.h>

#include "base/assert.h"
#include "base/files.h"
#include "base/mem.h"
#include "engine/record.h"
#include "recovery/migrate/packed.h"

#define N_FRAMES 32u /* about */

static const struct row {
    const char *claim;
    size_t value_bytes;
} rows[] = {
    {"with many branches in each frame", 200},
    {"with leaves of a few pages", 5000},
    {"with the longest leaves", 30000},
    {"with values that span frames", 1500000},
};

static enum err append(void *content, struct slice bytes)
{
    bytes_add(content, bytes.data, bytes.len);
    return OK;
}

static void feed(struct bolt_writer *writer, size_t value_bytes, struct bolt_layout *layout)
{
    uint8_t *value = xalloc(value_bytes);
    assert_int_equal(bolt_bucket(writer, slice_str("key")), OK);
    for (size_t i = 0; i < N_FRAMES * PACKED_FRAME_BYTES_MAX / value_bytes; i++) {
        uint8_t key[RECORD_KEY_BYTES_MAX];
        size_t n = record_key_encode(key, (struct rev){(int64_t)i + 2, 0}, false);
        memset(value, (int)i, value_bytes);
        assert_int_equal(bolt_put(writer, slice_of(key, n), slice_of(value, value_bytes)), OK);
    }
    assert_int_equal(bolt_finish(writer, layout), OK);
    bolt_writer_destroy(&writer);
    free(value);
}

/* Returns the number of frames. */
static size_t write_frames(const char *path, struct slice content, size_t frame_bytes)
{
    FILE *file = fopen(path, "we");
    assert_non_null(file);
    size_t room = ZSTD_compressBound(frame_bytes);
    uint8_t *frame = xalloc(room);
    size_t n_frames = 0;
    for (size_t at = 0; at < content.len; at += frame_bytes, n_frames++) {
        size_t n =
            ZSTD_compress(frame, room, content.data + at, MIN(frame_bytes, content.len - at), 1);
        assert_int_equal(fwrite(frame, 1, n, file), n);
    }
    assert_int_equal(fclose(file), 0);
    free(frame);
    return n_frames;
}

static bool count(void *n_loads)
{
    ++*(size_t *)n_loads;
    return true;
}

static void check_row(void **state)
{
    const struct row *row = *state;
    char dir[] = "/tmp/pintle-packed-XXXXXX";
    assert_non_null(mkdtemp(dir));
    struct file_path path = files_join(dir, "snapshot.db.zst");
    struct bytes content = {0};
    struct bolt_layout layout;
    feed(bolt_measure_create(), row->value_bytes, &layout);
    feed(bolt_writer_create(&layout, append, &content), row->value_bytes, &layout);
    size_t n_frames = write_frames(path.text, bytes_slice(&content), PACKED_FRAME_BYTES_MAX);

    size_t n_loads = 0;
    struct packed *packed = NULL;
    struct bolt_source source;
    const struct packed_pace pace = {count, &n_loads};
    assert_int_equal(packed_open(path.text, pace, &packed, &source, NULL), OK);
    assert_int_equal(n_loads, n_frames);
    n_loads = 0;
    assert_int_equal(bolt_check(&source, &(struct bolt_info){0}, NULL), OK);
    assert_in_range(n_loads, n_frames - 1, n_frames + n_frames / 4);

    struct packed *second = packed_share(packed, &source);
    assert_int_equal(source.size, content.len);
    uint8_t *found = xalloc(content.len);
    assert_int_equal(source.read_at(source.arg, 1, found, content.len - 1, NULL), OK);
    assert_true(
        slice_eq(slice_of(found, content.len - 1), slice_of(content.data + 1, content.len - 1)));
    free(found);
    packed_close(&second);
    packed_close(&packed);

    (void)write_frames(path.text, bytes_slice(&content), PACKED_FRAME_BYTES_MAX + 1);
    assert_int_equal(packed_open(path.text, pace, &packed, &source, NULL), ERR_UNSUPPORTED);
    packed_close(&packed);
    bytes_deinit(&content);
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

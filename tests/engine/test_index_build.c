/* test_index_build.c - an index built on threads equals one built change by change. */
#include <stdio.h>
#include <stdlib.h>

#include "engine/index_build.h"
#include "engine_fixture.h"

#define KEY_BYTES 700

static struct slice draw_key(unsigned *seed, unsigned n_keys, char out[KEY_BYTES])
{
    unsigned n = (unsigned)rand_r(seed) % n_keys;
    int len = snprintf(out, KEY_BYTES, "/%u/%0*u", n % 7, n % 50 == 0 ? 600 : (int)(n % 40), n);
    return slice_of(out, (size_t)len);
}

static void assert_same_at(const struct index *built, const struct index *plain, int64_t at)
{
    const struct slice all = {0};
    struct index_cursor cursor;
    struct slice key;
    struct key_version want;
    struct key_version got;
    assert_int_equal(index_count(built, all, all, at), index_count(plain, all, all, at));
    index_cursor_init(&cursor, plain, all, all, at);
    while (index_cursor_next(&cursor, &key, &want)) {
        assert_true(index_get(built, key, at, &got));
        assert_int_equal(got.mod.main, want.mod.main);
        assert_int_equal(got.kv_bytes, want.kv_bytes);
        assert_int_equal(got.lease, want.lease);
    }
    index_cursor_deinit(&cursor);
}

static void build_and_compare(unsigned n_threads, struct slice *sample, size_t n_sample,
                              unsigned n_keys)
{
    unsigned seed = n_keys + n_threads;
    struct index *built = index_create();
    struct index *plain = index_create();
    struct index_build *build = index_build_begin(built, n_threads, sample, n_sample);
    int64_t last = 3 * (int64_t)n_keys;
    index_restore_begin(plain);
    for (int64_t revision = 1; revision <= last; revision++) {
        char room[KEY_BYTES];
        struct slice key = draw_key(&seed, n_keys, room);
        const struct key_version v = {{revision, 0}, revision,      1,
                                      seed % 999,    seed % 5 == 0, seed % 3};
        index_build_add(build, key, &v);
        index_restore_put(plain, key, &v);
    }
    index_build_end(&build);
    index_restore_end(plain);
    index_check(built);
    assert_same_at(built, plain, last / 2);
    assert_same_at(built, plain, last);
    index_compact_begin(built, last);
    assert_true(index_compact_step(built, SIZE_MAX));
    index_check(built);
    assert_same_at(built, plain, last);
    index_destroy(&built);
    index_destroy(&plain);
}

static void test_any_number_of_threads_and_keys(void **state)
{
    (void)state;
    static const unsigned sizes[] = {0, 1, 5, 300, 20000};
    struct slice sample[] = {slice_str("/5"), slice_str("/1/00"), slice_str("/3/7"),
                             slice_str("/0")};
    for (unsigned n_threads = 0; n_threads <= INDEX_BUILD_THREADS_MAX + 1; n_threads++) {
        for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
            build_and_compare(n_threads, sample, ARRAY_LEN(sample), sizes[i]);
        }
    }
}

static void test_a_bad_sample_leaves_parts_empty(void **state)
{
    (void)state;
    struct slice samples[] = {slice_str("!"), slice_str("/1/1"), slice_str("~")};
    for (size_t i = 0; i < ARRAY_LEN(samples); i++) {
        build_and_compare(3, &samples[i], 1, 5000);
    }
    build_and_compare(3, NULL, 0, 5000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_number_of_threads_and_keys),
        cmocka_unit_test(test_a_bad_sample_leaves_parts_empty),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* test_range_pull.c - a large range gives the same bytes, whatever the size of the pulls. */
#include <stdio.h>
#include <stdlib.h>

#include "base/wire.h"
#include "engine/range_internal.h"
#include "engine_fixture.h"

#define N_KEYS 1500u
#define VALUE_BYTES_MAX 70000u

/* Keys are written in a different order for each stride. The last ones stay in the tail. */
static void write_keys(struct fixture *f, unsigned stride, unsigned *seed)
{
    char *value = xalloc(VALUE_BYTES_MAX);
    for (unsigned i = 0; i < N_KEYS; i++) {
        char key[16];
        size_t len = (size_t)rand_r(seed) % (i % 100 == 0 ? VALUE_BYTES_MAX : 600);
        (void)snprintf(key, sizeof(key), "k%04u", i * stride % N_KEYS);
        memset(value, (int)('a' + i % 26), len);
        value[len] = '\0';
        (void)fixture_put(f, key, value);
        if (i == N_KEYS - 100) {
            fixture_flush(f);
        }
    }
    free(value);
}

/* The buffer has exactly `room` bytes, so that the address sanitizer sees an overrun. */
static struct range_info pull_all(struct fixture *f, const Etcdserverpb__RangeRequest *r,
                                  size_t room, struct bytes *out)
{
    struct range_read *rr = NULL;
    struct range_info info;
    uint8_t *piece = xalloc(room);
    enum err err = engine_range_open(f->e, r, f->now_ms, &rr, &info, NULL);
    for (size_t n = room; err == OK && n == room;) {
        n = engine_range_pull(rr, piece, room, &err);
        bytes_add(out, piece, n);
    }
    assert_int_equal(err, OK);
    assert_int_equal(out->len, info.kvs_bytes);
    engine_range_close(&rr);
    free(piece);
    return info;
}

static void assert_keys_ascend(struct slice kvs, int64_t n_kvs)
{
    struct wire_field field;
    struct slice before = {0};
    for (; wire_next(&kvs, &field) == OK; n_kvs--) {
        struct kv_view kv;
        assert_int_equal(kv_decode(field.bytes, &kv), OK);
        assert_true(slice_cmp(before, kv.key) < 0);
        before = kv.key;
    }
    assert_int_equal(n_kvs, 0);
}

static void assert_all_sizes_agree(struct fixture *f, const Etcdserverpb__RangeRequest *r,
                                   int64_t n_kvs)
{
    static const size_t rooms[] = {RANGE_DIRECT_BYTES_MIN - 1, RANGE_DIRECT_BYTES_MIN, 16384,
                                   RANGE_CHUNK_BYTES - 1,      RANGE_CHUNK_BYTES,      1u << 22};
    struct bytes expected = {0};
    assert_int_equal(pull_all(f, r, 2, &expected).n_kvs, n_kvs); /* no field fits in two bytes */
    if (r->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE) {
        assert_keys_ascend(bytes_slice(&expected), n_kvs);
    }
    for (size_t i = 0; i < ARRAY_LEN(rooms); i++) {
        struct bytes got = {0};
        (void)pull_all(f, r, rooms[i], &got);
        assert_true(slice_eq(bytes_slice(&got), bytes_slice(&expected)));
        bytes_deinit(&got);
    }
    bytes_deinit(&expected);
}

static void test_the_size_of_pulls_does_not_matter(void **state)
{
    (void)state;
    static const unsigned strides[] = {1, 7, 751};
    unsigned seed = 1;
    uint8_t bounds[] = "kl";
    for (size_t i = 0; i < ARRAY_LEN(strides); i++) {
        struct fixture f;
        fixture_init(&f, ON_LMDB);
        write_keys(&f, strides[i], &seed);
        Etcdserverpb__RangeRequest r = ETCDSERVERPB__RANGE_REQUEST__INIT;
        r.key = (ProtobufCBinaryData){1, bounds};
        r.range_end = (ProtobufCBinaryData){1, bounds + 1};
        assert_all_sizes_agree(&f, &r, N_KEYS);
        r.min_mod_revision = engine_revision(f.e) - 899;
        assert_all_sizes_agree(&f, &r, 900);
        r.limit = ENGINE_STEP_KEYS;
        assert_all_sizes_agree(&f, &r, r.limit);
        r.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
        assert_all_sizes_agree(&f, &r, r.limit);
        r.keys_only = true;
        assert_all_sizes_agree(&f, &r, r.limit);
        r.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE;
        assert_all_sizes_agree(&f, &r, r.limit);
        fixture_deinit(&f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_the_size_of_pulls_does_not_matter)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

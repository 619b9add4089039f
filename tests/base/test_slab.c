/* Blocks by size class: contents survive, sizes are reused, what is kept is bounded.
 * The strict build keeps and reuses nothing. */
#include "base/slab.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/strict.h"

static void test_blocks_are_reused_by_class(void **state)
{
    (void)state;
    struct slab s = {0};
    void *a = slab_malloc(10, &s);
    slab_free(a, &s);
    void *again = slab_malloc(SLAB_STEP, &s);
    assert_int_equal(again == a, !STRICT_BUILD);
    void *b = slab_malloc(SLAB_STEP + 1, &s);
    assert_ptr_not_equal(again, b);
    slab_free(again, &s);
    slab_free(b, &s);
    slab_free(NULL, &s);
    uint8_t *z = slab_calloc(5, 11, &s);
    assert_int_equal(z == again, !STRICT_BUILD);
    for (size_t i = 0; i < 55; i++) {
        assert_int_equal(z[i], 0);
    }
    slab_free(z, &s);
    assert_null(slab_calloc(SIZE_MAX, 2, &s));
    slab_deinit(&s);
}

static void test_growing_keeps_the_bytes(void **state)
{
    (void)state;
    struct slab s = {0};
    uint8_t *p = NULL;
    for (size_t n = 1; n < 5000; n += 37) {
        p = slab_realloc(p, n, &s);
        p[n - 1] = (uint8_t)n;
        for (size_t k = 1; k <= n; k += 37) {
            assert_int_equal(p[k - 1], (uint8_t)k);
        }
    }
    slab_free(p, &s);
    slab_deinit(&s);
}

static void test_what_is_kept_is_bounded(void **state)
{
    (void)state;
    struct slab s = {0};
    enum { N = 10000 };
    static void *blocks[N];
    for (size_t i = 0; i < N; i++) {
        blocks[i] = slab_malloc((size_t)SLAB_STEP * SLAB_CLASSES, &s);
        memset(blocks[i], 1, (size_t)SLAB_STEP * SLAB_CLASSES);
    }
    for (size_t i = 0; i < N; i++) {
        slab_free(blocks[i], &s);
        assert_true(s.free_bytes <= SLAB_FREE_BYTES_MAX);
    }
    assert_int_equal(s.free_bytes, STRICT_BUILD ? 0 : SLAB_FREE_BYTES_MAX);
    slab_deinit(&s);
    assert_int_equal(s.free_bytes, 0);
}

static void test_a_large_block_is_resident_only_where_it_is_written(void **state)
{
    (void)state;
    struct slab s = {0};
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    /* Without a sanitizer, each round gets the pages of the one before. */
    for (int round = 0; round < 3; round++) {
        uint8_t *p = slab_malloc(8 * page, &s);
        unsigned char resident = 1;
        assert_int_equal(mincore(p + 4 * page - (uintptr_t)p % page, page, &resident), 0);
        assert_int_equal(resident & 1, 0);
        memset(p, 1, 8 * page);
        slab_free(p, &s);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_blocks_are_reused_by_class),
        cmocka_unit_test(test_growing_keeps_the_bytes),
        cmocka_unit_test(test_what_is_kept_is_bounded),
        cmocka_unit_test(test_a_large_block_is_resident_only_where_it_is_written),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

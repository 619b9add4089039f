/* What the C library keeps of a thread's freed memory. Sanitizers replace that allocator. */
#include <malloc.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/allocated.h"
#include "base/container.h"

#define BLOCK_BYTES (1 << 20)
#define N_BLOCKS 4000
#define REPORT_BYTES_MAX 32768 /* what the counting itself allocates */

/* By default the first block gets a mapping of its own, and only the second stays in the heap. */
static void *use_blocks(void *bytes)
{
    for (int i = 0; i < 2; i++) {
        void *volatile block = malloc(*(size_t *)bytes);
        free(block);
    }
    return NULL;
}

static size_t bytes_kept_after(size_t block_bytes)
{
    size_t before = mallinfo2().arena;
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, NULL, use_blocks, &block_bytes), 0);
    assert_int_equal(pthread_join(thread, NULL), 0);
    return mallinfo2().arena - before;
}

static void a_thread_keeps_room_for_an_object_but_no_larger_block(void **state)
{
    (void)state;
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
    skip();
#endif
    memory_bound_heap_ends();
    assert_in_range(bytes_kept_after((size_t)16 * BLOCK_BYTES), 1, BLOCK_BYTES / 4);
    assert_in_range(bytes_kept_after(BLOCK_BYTES), BLOCK_BYTES / 2, (size_t)2 * BLOCK_BYTES);
}

/* Small blocks, large ones, and one with a mapping of its own. Every other one is freed. */
static void *leave_holes(void *arg)
{
    void **blocks = arg;
    for (size_t i = 0; i < N_BLOCKS; i++) {
        blocks[i] = malloc(i == 1 ? 64 * BLOCK_BYTES : i % 4 < 2 ? 100 : 3000);
    }
    for (size_t i = 0; i < N_BLOCKS; i += 2) {
        free(blocks[i]);
    }
    return NULL;
}

static void allocated_bytes_agree_with_mallinfo(void **state)
{
    (void)state;
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
    skip();
#endif
    void *blocks[N_BLOCKS];
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, NULL, leave_holes, blocks), 0);
    assert_int_equal(pthread_join(thread, NULL), 0);
    size_t in_use = mallinfo2().uordblks + mallinfo2().hblkhd;
    assert_in_range(allocated_bytes(), in_use, in_use + REPORT_BYTES_MAX);
    for (size_t i = 1; i < N_BLOCKS; i += 2) {
        free(blocks[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_thread_keeps_room_for_an_object_but_no_larger_block),
        cmocka_unit_test(allocated_bytes_agree_with_mallinfo),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

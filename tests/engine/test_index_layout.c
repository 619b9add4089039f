/* test_index_layout.c - how full the index keeps its nodes, which no answer of it shows. */
#include <endian.h>

#include "engine/index_internal.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define FULL ((uint32_t)LEAF_ITEMS_MAX) /* keys of four bytes in a leaf */

static void put_padded(struct index *x, size_t padding, uint32_t number)
{
    static uint8_t key[COUNT_LOG_CHUNK_BYTES];
    memcpy(key + padding, &(uint32_t){htobe32(number)}, sizeof(number));
    int64_t main = x->newest + 1;
    index_put(x, slice_of(key, padding + sizeof(number)),
              &(struct key_version){{main, 0}, main, 1, 1, false, 0});
    memset(key + padding, 0, sizeof(number));
}

static void compact(struct index *x, int64_t revision)
{
    index_compact_begin(x, revision);
    assert_true(index_compact_step(x, SIZE_MAX));
    index_check(x);
}

static const struct leaf *first_leaf(const struct index *x)
{
    return tree_leaf(x, slice_of(NULL, 0));
}

static size_t count_leaves(const struct index *x)
{
    size_t n = 0;
    for (const struct leaf *l = first_leaf(x); l != NULL; l = l->next) {
        n++;
    }
    return n;
}

static struct index *rising(uint32_t n_keys)
{
    struct index *x = index_create();
    for (uint32_t i = 0; i < n_keys; i++) {
        put_padded(x, 0, 2 * i);
    }
    return x;
}

static void rising_keys_leave_full_nodes_behind(void **state)
{
    (void)state;
    struct index *x = rising(FANOUT * FULL);
    assert_int_equal(count_leaves(x), FANOUT);
    assert_int_equal(x->height, 1);
    assert_true(x->appending);
    put_padded(x, 0, UINT32_MAX);
    const struct inner *root = x->root;
    assert_int_equal(x->height, 2);
    assert_int_equal(((const struct inner *)root->child[0])->n, FANOUT - 4);
    index_destroy(&x);
    index_destroy(&x);

    x = index_create();
    for (uint32_t i = 0; i < 10 * FULL; i++) {
        put_padded(x, 100, i);
        if (i % 50 == 0) {
            put_padded(x, 100, i);
        }
    }
    assert_int_equal(count_leaves(x), 11);
    index_destroy(&x);
}

static void a_key_in_the_middle_halves_the_nodes(void **state)
{
    (void)state;
    struct index *x = rising(FANOUT * FULL);
    put_padded(x, 0, 1);
    assert_false(x->appending);
    assert_int_equal(first_leaf(x)->n, (FULL + 1) / 2);
    assert_int_equal(((const struct inner *)((struct inner *)x->root)->child[1])->n, FANOUT / 2);
    index_destroy(&x);
}

static void a_leaf_stores_a_common_prefix_once(void **state)
{
    (void)state;
    struct index *x = index_create();
    for (uint32_t i = 20; i > 0; i--) {
        put_padded(x, 100, i);
    }
    assert_int_equal(first_leaf(x)->prefix_len, 103);
    assert_true(first_leaf(x)->cap < leaf_used(first_leaf(x)) + LEAF_BYTES_STEP);
    index_destroy(&x);
}

static void sparse_nodes_shrink_and_join(void **state)
{
    (void)state;
    const uint32_t n_keys = 3 * FANOUT * FULL;
    struct index *x = rising(n_keys);
    /* Each round deletes every other key. */
    for (uint32_t stride = 1; stride < n_keys; stride *= 2) {
        for (uint32_t i = stride; i < n_keys; i += 2 * stride) {
            uint32_t key = htobe32(2 * i);
            index_tombstone(x, slice_of(&key, sizeof(key)), (struct rev){x->newest + 1, 0});
        }
        compact(x, x->newest + 1);
        for (const struct leaf *l = first_leaf(x); l != NULL; l = l->next) {
            assert_true(l->cap < leaf_used(l) + (size_t)2 * LEAF_BYTES_STEP);
        }
        size_t n_leaves = count_leaves(x);
        assert_true(n_leaves <= 1 + x->keys / (FULL / 8));
        assert_true(x->height <= (n_leaves > 1 ? 1u : 0u) + (n_leaves > FANOUT / 2));
        assert_int_equal(x->log.n_chunks, 0);
    }
    index_destroy(&x);
}

static void a_history_gives_its_memory_back(void **state)
{
    (void)state;
    struct index *x = index_create();
    for (int i = 0; i < 1000; i++) {
        put_padded(x, 0, 0);
    }
    compact(x, 1);
    uint64_t before = x->bytes;
    compact(x, 995);
    assert_true(x->bytes + 980 * sizeof(struct old_version) <= before);
    index_destroy(&x);
}

static void the_log_of_counts_keeps_its_newest_chunks(void **state)
{
    (void)state;
    const size_t event_bytes = 16 + sizeof(uint32_t); /* beside the padding */
    const struct slice none = {0};
    struct index *x = index_create();
    for (uint32_t n = 1; n <= 2 * COUNT_LOG_CHUNKS_MAX + 4; n++) {
        put_padded(x, COUNT_LOG_CHUNK_BYTES / 2 - event_bytes, n);
        uint32_t n_chunks = (n + 1) / 2;
        uint32_t n_dropped = n_chunks > COUNT_LOG_CHUNKS_MAX ? n_chunks - COUNT_LOG_CHUNKS_MAX : 0;
        assert_int_equal(x->log.n_chunks, n_chunks - n_dropped);
        assert_int_equal(x->log.floor, 2 * n_dropped);
    }
    for (int64_t at = 0; at <= x->newest; at++) {
        assert_int_equal(index_count(x, none, none, at), at);
        assert_true(at < 4 || (int64_t)count_log_events(x, at) == x->newest - at / 2 * 2);
    }
    compact(x, 10);
    assert_int_equal(x->log.floor, 10);
    put_padded(x, COUNT_LOG_CHUNK_BYTES - event_bytes, 0);
    assert_int_equal(x->log.floor, 10);
    put_padded(x, COUNT_LOG_CHUNK_BYTES - event_bytes + 1, 0);
    assert_int_equal(x->log.floor, x->newest);
    index_destroy(&x);
}

static void only_numbers_beyond_32_bits_take_more_room(void **state)
{
    (void)state;
    for (int over = 0; over < 4; over++) {
        struct index *x = index_create();
        const int64_t most = UINT32_MAX;
        struct key_version v = {
            {most + 2, INDEX_SUB_MAX}, 2 - (over == 1), most + (over == 2), 1, false, 0};
        v.version = over == 3 ? 0 : v.version; /* as in the record of a raised revision */
        struct key_version got;
        index_put(x, slice_str("k"), &v);
        assert_true(index_get(x, slice_str("k"), INDEX_LATEST, &got));
        assert_memory_equal(&got, &v, offsetof(struct key_version, tombstone));
        assert_int_equal((leaf_slots(first_leaf(x))->bits & SLOT_WIDE) != 0,
                         over == 1 || over == 2);
        index_destroy(&x);
    }
}

/* Its neighbours stay full, so the inner node cannot join them and loses its last child. */
static void an_inner_node_without_children_is_released(void **state)
{
    (void)state;
    const uint32_t per_node = (FANOUT - 4) * FULL;
    struct index *x = rising(3 * per_node);
    for (uint32_t i = per_node; i < 2 * per_node; i++) {
        uint32_t key = htobe32(2 * i);
        index_tombstone(x, slice_of(&key, sizeof(key)), (struct rev){x->newest + 1, 0});
    }
    compact(x, x->newest);
    assert_int_equal(((const struct inner *)x->root)->n, 3);
    compact(x, x->newest + 1);
    assert_int_equal(((const struct inner *)x->root)->n, 2);
    index_destroy(&x);
}

static void a_full_inner_node_splits_beside_its_middle(void **state)
{
    (void)state;
    for (uint32_t child = FANOUT / 2 - 1; child <= FANOUT / 2 + 1; child++) {
        struct index *x = rising(FANOUT * FULL);
        put_padded(x, 0, 2 * child * FULL + 1);
        index_check(x);
        index_destroy(&x);
    }
}

static void a_lease_takes_more_room_only_beside_very_large_numbers(void **state)
{
    (void)state;
    const int64_t top = INT64_C(1) << LEASED_MAIN_BITS;
    const struct key_version rows[] = {
        {{top - 1, 1023}, top - 1 - UINT32_MAX, (1 << 22) - 1, (1 << 23) - 1, false, -1},
        {{top, 0}, top, 1, 1, false, 1},
        {{1, 1024}, 1, 1, 1, false, INT64_MIN},
        {{top - 1, 0}, top - 2 - UINT32_MAX, 1, 1, false, 1},
        {{1, 0}, 1, 1 << 22, 1, false, INT64_MAX},
        {{1, 0}, 1, 1, 1 << 23, false, 1},
    };
    for (const struct key_version *put = rows; put < rows + ARRAY_LEN(rows); put++) {
        struct index *x = index_create();
        struct key_version got;
        index_put(x, slice_str("k"), put);
        assert_int_equal((leaf_slots(first_leaf(x))[0].bits & SLOT_WIDE) != 0, put > rows);
        index_tombstone(x, slice_str("k"), (struct rev){top + 1, 0});
        index_check(x);
        assert_true(index_get(x, slice_str("k"), top, &got));
        assert_memory_equal(&got, put, offsetof(struct key_version, tombstone));
        assert_int_equal(got.lease, put->lease);
        compact(x, top + 1);
        index_destroy(&x);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rising_keys_leave_full_nodes_behind),
        cmocka_unit_test(a_key_in_the_middle_halves_the_nodes),
        cmocka_unit_test(a_leaf_stores_a_common_prefix_once),
        cmocka_unit_test(sparse_nodes_shrink_and_join),
        cmocka_unit_test(a_history_gives_its_memory_back),
        cmocka_unit_test(the_log_of_counts_keeps_its_newest_chunks),
        cmocka_unit_test(only_numbers_beyond_32_bits_take_more_room),
        cmocka_unit_test(a_lease_takes_more_room_only_beside_very_large_numbers),
        cmocka_unit_test(an_inner_node_without_children_is_released),
        cmocka_unit_test(a_full_inner_node_splits_beside_its_middle),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

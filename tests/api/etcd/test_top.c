/* test_top.c - the table of `top`: its bound, its sums, and what it says it may have folded. */
#include "api/etcd/top.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#define N_CLIENTS 3000u

static const char put[] = "/etcdserverpb.KV/Put";
static const char range[] = "/etcdserverpb.KV/Range";

static void count(struct top_table *table, const char *method, const char *address, const char *key,
                  uint64_t bytes)
{
    struct top_label label;
    top_label_init(&label, method, slice_str(""), slice_str(address));
    top_label_set_key(&label, slice_str(key));
    top_count(table, &label, &(struct top_counts){.calls = 1, .sent_bytes = bytes});
    assert_true(table->rows.n <= TOP_TABLE_ROWS_MAX);
}

static const Pintlepb__TopRow *find(const Pintlepb__TopResponse *top, const char *address,
                                    const char *prefix, bool other_prefixes)
{
    for (size_t i = 0; i < top->n_rows; i++) {
        const Pintlepb__TopRow *row = top->rows[i];
        if (str_eq(row->address, address) && row->other_prefixes == other_prefixes &&
            slice_eq(slice_of(row->prefix.data, row->prefix.len), slice_str(prefix))) {
            return row;
        }
    }
    return NULL;
}

static void assert_rows_add_up(const Pintlepb__TopResponse *top, uint64_t calls, uint64_t bytes)
{
    assert_int_equal(top->total->calls, calls);
    assert_int_equal(top->total->sent_bytes, bytes);
    for (size_t i = 0; i < top->n_rows; i++) {
        calls -= top->rows[i]->counts->calls;
        bytes -= top->rows[i]->counts->sent_bytes;
    }
    assert_int_equal(calls, 0);
    assert_int_equal(bytes, 0);
}

static void the_heavy_stay_among_many_light_ones(void **state)
{
    (void)state;
    struct arena *arena = xarena_create(4096);
    struct top_table table = {0};
    for (unsigned i = 0; i < 10000; i++) {
        count(&table, put, str_printf(arena, "light %u", i), "/a/b/c", 1);
        count(&table, put, "scatters", str_printf(arena, "users/%u/name", i), 1);
        count(&table, put, "scatters", str_printf(arena, "%u/name", i), 1);
        count(&table, put, "steady", "/registry/pods/default/a", 1);
        if (i == 5000) {
            count(&table, range, "huge", "/registry/secrets/", 1000000);
        }
    }
    const Pintlepb__TopResponse *top = top_finish(&table, 10, arena);
    assert_true(top->n_rows <= 11);
    assert_rows_add_up(top, 40001, 1040000);
    assert_string_equal(top->rows[0]->method, "KV/Range");
    assert_ptr_equal(top->rows[0], find(top, "huge", "/registry/secrets/", false));
    assert_int_equal(find(top, "steady", "/registry/pods/", false)->counts->calls, 10000);
    assert_in_range(find(top, "scatters", "users/", true)->counts->calls, 9000, 10000);
    assert_in_range(find(top, "scatters", "", true)->counts->calls, 9000, 11000);
    assert_true(find(top, "", "", true)->other_clients);
    top_deinit(&table);
    arena_destroy(&arena);
}

/* Each phase has other favourites, so rows are folded and come back. */
static void a_row_lacks_no_more_than_is_stated(void **state)
{
    (void)state;
    struct arena *arena = xarena_create(4096);
    uint64_t *calls = xarena_calloc(arena, N_CLIENTS, sizeof(*calls));
    struct top_table loops[2] = {0};
    uint64_t random = 1;
    for (unsigned i = 0; i < 60000; i++) {
        random = random * 6364136223846793005u + 1442695040888963407u;
        unsigned spread = (random >> 60) < 4 ? 50 : N_CLIENTS;
        unsigned client = (unsigned)((random >> 20) % spread + i / 10000 * 400) % N_CLIENTS;
        count(&loops[(random >> 50) % 2], put, str_printf(arena, "%u", client), "k", 7);
        calls[client]++;
    }
    struct top_table sum = {0};
    top_merge(&sum, &loops[0]);
    top_merge(&sum, &loops[1]);
    const Pintlepb__TopResponse *top = top_finish(&sum, TOP_ROWS_MAX, arena);
    assert_rows_add_up(top, 60000, UINT64_C(7) * 60000);
    size_t n_short = 0;
    for (unsigned client = 0; client < N_CLIENTS; client++) {
        const Pintlepb__TopRow *row = find(top, str_printf(arena, "%u", client), "", false);
        if (row != NULL) {
            assert_in_range(calls[client] - row->counts->calls, 0, top->uncertain_calls);
            assert_in_range(7 * calls[client] - row->counts->sent_bytes, 0, top->uncertain_bytes);
            n_short += row->counts->calls < calls[client];
        }
    }
    assert_true(n_short > 0);
    top_deinit(&sum);
    arena_destroy(&arena);
}

static void requests_name_their_key(void **state)
{
    (void)state;
    static const struct {
        const char *claim, *method, *request, *key;
    } rows[] = {
        {"the value may come first", put, "\x12\x01v\x0a\x01k", "k"},
        {"a cut message has none", put, "\x0a\x05k", ""},
        {"a txn has that of its compare", "/etcdserverpb.KV/Txn", "\x0a\x03\x1a\x01k", "k"},
        {"or of its first op", "/etcdserverpb.KV/Txn", "\x12\x05\x12\x03\x0a\x01k", "k"},
        {"a watch has the watched one", "/etcdserverpb.Watch/Watch", "\x0a\x03\x0a\x01k", "k"},
        {"a login has none", "/etcdserverpb.Auth/Authenticate", "\x0a\x01u\x12\x01p", ""},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (!slice_eq(top_request_key(rows[i].method, slice_str(rows[i].request)),
                      slice_str(rows[i].key))) {
            fail_msg("%s", rows[i].claim);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_heavy_stay_among_many_light_ones),
                                       cmocka_unit_test(a_row_lacks_no_more_than_is_stated),
                                       cmocka_unit_test(requests_name_their_key)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

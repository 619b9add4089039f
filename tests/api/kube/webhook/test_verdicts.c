/* test_verdicts.c - which openers of a webhook share their verdicts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/webhook/verdicts.h"
#include "tests/api/kube/arena_fixture.h"

static void loops_share_a_cache_until_they_open_it_again(void **state)
{
    static const struct {
        const char *name;
        uint32_t loop;
        int64_t
            sees; /* the row that has filled its cache; -1: it is empty, and this one fills it */
    } rows[] = {{"a", 0, -1}, {"a", 63, 0}, {"b", 1, -1}, {"a", 63, -1},
                {"a", 0, 3},  {"b", 0, 2},  {"a", 1, 0},  {"a", 1, 3}};
    struct arena *a = *state;
    struct credential_digest digest = credential_digest(slice_str("review"));
    struct verdict_table *table = verdict_table_create();
    struct verdicts *opened[ARRAY_LEN(rows)];
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        opened[i] = verdicts_open(table, rows[i].name, rows[i].loop);
        assert_int_equal(val_int_or(verdicts_get(opened[i], a, digest, 0), "", -1), rows[i].sees);
        if (rows[i].sees < 0) {
            verdicts_settle(opened[i], digest,
                            (struct verdict){.status = val_new_int(a, (int64_t)i)}, 1);
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        verdicts_close(&opened[i]);
    }
    verdict_table_destroy(&table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(loops_share_a_cache_until_they_open_it_again)};
    return cmocka_run_group_tests(tests, arena_setup, arena_teardown);
}

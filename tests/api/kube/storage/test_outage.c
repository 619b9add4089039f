/* Which watches an outage refuses, and when it gives a change up. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/storage/outage.h"

static void only_readers_before_the_change_are_refused_and_only_briefly(void **state)
{
    struct outage outage = {0};
    assert_null(outage_refusal(&outage, *state, 0, 9));
    assert_int_equal(outage_note(&outage, *state, 0, 9, 10, "down")->code, 429);
    assert_non_null(strstr(outage_refusal(&outage, *state, 999, 9)->message, "down"));
    assert_null(outage_refusal(&outage, *state, 999, 10));
    assert_null(outage_refusal(&outage, *state, 1000, 9));
    outage_deinit(&outage);
}

static void a_change_that_keeps_failing_is_given_up(void **state)
{
    struct outage outage = {0};
    assert_int_equal(outage_note(&outage, *state, 0, 9, 10, "")->code, 429);
    assert_int_equal(outage_note(&outage, *state, OUTAGE_PATIENCE_MS - 1, 9, 15, "")->code, 429);
    assert_int_equal(outage_note(&outage, *state, OUTAGE_PATIENCE_MS, 9, 15, "")->code, 410);
    /* A reader that got past it has met another outage. */
    assert_int_equal(outage_note(&outage, *state, OUTAGE_PATIENCE_MS, 15, 16, "")->code, 429);
    outage_deinit(&outage);
}

static void a_lost_store_refuses_everyone_and_expires_nothing(void **state)
{
    struct outage outage = {0};
    for (uint64_t now_ms = 0; now_ms < OUTAGE_REMEMBER_MS; now_ms += 1000) {
        assert_int_equal(outage_note(&outage, *state, now_ms, 9, OUTAGE_OF_STORE, "")->code, 429);
        assert_non_null(outage_refusal(&outage, *state, now_ms, 99));
    }
    outage_deinit(&outage);
}

int main(void)
{
    struct arena *a = xarena_create(0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(only_readers_before_the_change_are_refused_and_only_briefly, a),
        cmocka_unit_test_prestate(a_change_that_keeps_failing_is_given_up, a),
        cmocka_unit_test_prestate(a_lost_store_refuses_everyone_and_expires_nothing, a),
    };
    int n_failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return n_failed;
}

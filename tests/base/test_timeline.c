/* test_timeline.c - times of values, before and after points merge. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/timeline.h"

static void nothing_is_known_outside_the_points(void **state)
{
    (void)state;
    struct timeline t = {0};
    assert_int_equal(timeline_value_before(&t, 5), 0);
    timeline_add(&t, 100, 7);
    timeline_add(&t, 150, 7);
    timeline_add(&t, 200, 8);
    timeline_add(&t, 200, 9);
    assert_int_equal(timeline_value_before(&t, 100), 0);
    assert_int_equal(timeline_value_before(&t, 200), 7);
    assert_int_equal(timeline_value_before(&t, 201), 9);
    assert_int_equal(timeline_time_of(&t, 7), 0);
    assert_int_equal(timeline_time_of(&t, 8), 200);
    assert_int_equal(timeline_time_of(&t, 10), 0);
    timeline_deinit(&t);
}

static void an_answer_is_never_late_and_early_by_a_share_of_its_age(void **state)
{
    (void)state;
    const uint64_t step_ms = 500, end_ms = UINT64_C(7) * 24 * 3600 * 1000;
    struct timeline t = {0};
    for (uint64_t ms = step_ms; ms <= end_ms; ms += step_ms) {
        timeline_add(&t, ms, (int64_t)ms);
    }
    for (uint64_t age_ms = 1; age_ms < end_ms - step_ms; age_ms += age_ms / 50 + 1) {
        uint64_t ms = end_ms - age_ms;
        uint64_t found = (uint64_t)timeline_value_before(&t, ms);
        assert_in_range(ms - found, 1, step_ms + age_ms / TIMELINE_PRECISION);
    }
    timeline_deinit(&t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nothing_is_known_outside_the_points),
        cmocka_unit_test(an_answer_is_never_late_and_early_by_a_share_of_its_age),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* test_timeline.c - times of values, before and after points merge. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/timeline.h"

/* The last point before `ms`. */
static const struct timeline_point *point_before(const struct timeline *t, uint64_t ms)
{
    size_t n = t->n;
    while (n > 0 && t->points[n - 1].time_ms >= ms) {
        n--;
    }
    return n == 0 ? NULL : &t->points[n - 1];
}

static void nothing_is_known_outside_the_points(void **state)
{
    (void)state;
    struct timeline t = {0};
    timeline_confirm(&t, 5);
    assert_int_equal(t.n, 0);
    timeline_add(&t, 100, 7);
    timeline_add(&t, 150, 7);
    timeline_add(&t, 200, 8);
    timeline_add(&t, 200, 9);
    assert_null(point_before(&t, 100));
    assert_int_equal(point_before(&t, 200)->value, 7);
    assert_int_equal(point_before(&t, 201)->value, 9);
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
        uint64_t found = (uint64_t)point_before(&t, ms)->value;
        assert_in_range(ms - found, 1, step_ms + age_ms / TIMELINE_PRECISION);
    }
    timeline_deinit(&t);
}

static void four_hours_of_constant_growth_keep_their_points_and_confirmations_close(void **state)
{
    (void)state;
    const uint64_t hour_ms = 3600000, end_ms = 24 * hour_ms;
    struct timeline t = {0};
    for (uint64_t ms = 50; ms <= end_ms; ms += 50) {
        timeline_add(&t, ms, (int64_t)ms);
        timeline_confirm(&t, ms % 1000 == 0 ? ms : 0);
    }
    uint64_t confirmed_ms = 0;
    for (const struct timeline_point *p = t.points; p + 1 < t.points + t.n; p++) {
        confirmed_ms = p->confirmed_ms > confirmed_ms ? p->confirmed_ms : confirmed_ms;
        assert_true(confirmed_ms <= (uint64_t)p->value);
        if (p->time_ms >= end_ms - 4 * hour_ms) {
            assert_in_range(p[1].time_ms - confirmed_ms, 1, 1000 + TIMELINE_MERGE_MS);
        }
    }
    timeline_deinit(&t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nothing_is_known_outside_the_points),
        cmocka_unit_test(an_answer_is_never_late_and_early_by_a_share_of_its_age),
        cmocka_unit_test(four_hours_of_constant_growth_keep_their_points_and_confirmations_close),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* test_back_off.c - pauses double between their first value and their limit. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/back_off.h"

static void a_pause_doubles_between_its_bounds(void **state)
{
    (void)state;
    assert_int_equal(back_off_next(0, 10, 75), 10);
    assert_int_equal(back_off_next(2, 10, 75), 10);
    assert_int_equal(back_off_next(37, 10, 75), 74);
    assert_int_equal(back_off_next(38, 10, 75), 75);
    assert_int_equal(back_off_next(0, 10, 5), 5);
    assert_int_equal(back_off_next(UINT64_MAX - 1, 10, UINT64_MAX), UINT64_MAX);
}

static void a_count_of_failures_gives_the_same_pauses(void **state)
{
    (void)state;
    assert_int_equal(back_off_after(0, 10, 75), 0);
    assert_int_equal(back_off_after(1, 10, 75), 10);
    assert_int_equal(back_off_after(3, 10, 75), 40);
    assert_int_equal(back_off_after(UINT64_MAX, 10, 75), 75);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pause_doubles_between_its_bounds),
        cmocka_unit_test(a_count_of_failures_gives_the_same_pauses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

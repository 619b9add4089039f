/* test_clock_step.c - which readings of a wall clock count as a step. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/clock_step.h"

static void each_step_is_told_once(void **state)
{
    static const struct {
        uint64_t before_s, after_s;
        int64_t wall_s, step_s;
    } readings[] = {
        {5, 5, 9005, 0},       /* the first */
        {900, 900, 9900, 0},   /* time passes */
        {900, 960, 9900, 0},   /* a slow reply */
        {970, 970, 9990, 0},   /* a small step */
        {980, 980, 10020, 40}, /* and another */
        {990, 990, 10030, 0},  {990, 990, 0, -10030}, {995, 995, 5, 0},
    };
    (void)state;
    struct clock_step s = {0};
    for (size_t i = 0; i < sizeof(readings) / sizeof(*readings); i++) {
        assert_int_equal(clock_step_see(&s, readings[i].before_s * 1000, readings[i].wall_s * 1000,
                                        readings[i].after_s * 1000),
                         readings[i].step_s * 1000);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_step_is_told_once)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* test_lag.c - the age of the entries that wait for the bucket, against their true times. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/assert.h"
#include "recovery/offsite/lag.h"
#include "tests/recovery/offsite/draw.h"

#define SEEDS 300u

static void the_lag_is_never_understated_and_ends(void **state)
{
    (void)state;
    assert_true(lag_update(&(struct lag){0}, 5, 0, 1000) > 0);
    for (uint64_t seed = first_seed(); seed - first_seed() < SEEDS; seed++) {
        uint64_t random = seed;
        uint64_t applied_ms[1000];
        uint64_t applied = 0;
        uint64_t safe = 0;
        uint64_t odds = seed % 2 == 0 ? 2 : 200;
        struct lag lag = {0};
        assert_int_equal(lag_update(&lag, 0, 0, 1000), 0);
        for (uint64_t now_ms = 2000; applied + 1 < ARRAY_LEN(applied_ms); now_ms += 1000) {
            if (draw(&random, 4) > 0) {
                applied_ms[applied++] = now_ms - draw(&random, 1000);
            }
            safe += draw(&random, odds) == 0 ? draw(&random, applied - safe + 1) : 0;
            uint64_t age_ms = safe < applied ? now_ms - applied_ms[safe] : 0;
            uint64_t excess_ms = safe == applied ? 0 : odds == 2 ? 1000 : now_ms;
            assert_in_range(lag_update(&lag, applied, safe, now_ms), age_ms, age_ms + excess_ms);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_lag_is_never_understated_and_ends),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

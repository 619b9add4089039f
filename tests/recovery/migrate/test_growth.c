/* test_growth.c - which conversions count as filling the quota. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "recovery/migrate/growth.h"

static void only_a_store_that_was_writable_becomes_full(void **state)
{
    (void)state;
    static const struct {
        const char *claim;
        struct store_growth growth;
        int64_t quota, reserve;
        enum quota_fit fit;
    } rows[] = {
        {"growth within four fifths", {600, 799, {0}, 0, false}, 1000, 0, QUOTA_FIT_AMPLE},
        {"nearly full still converts", {740, 989, {0}, 0, false}, 1000, 0, QUOTA_FIT_TIGHT},
        {"the last hundredth is full", {740, 990, {0}, 0, false}, 1000, 0, QUOTA_FIT_BECOMES_FULL},
        {"unless etcd was there too", {999, 995, {0}, 0, false}, 1000, 0, QUOTA_FIT_TIGHT},
        {"the log's rest counts", {700, 900, {0}, 100, false}, 1000, 0, QUOTA_FIT_BECOMES_FULL},
        {"an alarm has stopped etcd", {820, 1100, {0}, 0, true}, 1000, 0, QUOTA_FIT_STAYS_FULL},
        {"etcd is over its quota", {1000, 1300, {0}, 0, false}, 1000, 0, QUOTA_FIT_STAYS_FULL},
        {"free pages are left behind", {1200, 300, {0}, 0, false}, 1000, 0, QUOTA_FIT_AMPLE},
        {"a reserve takes no objects",
         {700, 920, {0}, 0, false},
         1000,
         100,
         QUOTA_FIT_BECOMES_FULL},
        {"the quota is off", {820, 1100, {0}, 0, false}, INT64_MAX, 0, QUOTA_FIT_AMPLE},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (store_growth_fit(&rows[i].growth, rows[i].quota, rows[i].reserve) != rows[i].fit) {
            fail_msg("%s", rows[i].claim);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_store_that_was_writable_becomes_full),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

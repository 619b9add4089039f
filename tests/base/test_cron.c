/* test_cron.c - schedules, and time zones against the C library. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#include "base/cron.h"
#include "base/timestamp.h"

static void zones_agree_with_the_c_library(void **state)
{
    static const char *const names[] = {
        "Europe/Berlin",    "Europe/Dublin",  "America/New_York", "America/Nuuk",
        "America/Santiago", "Asia/Kathmandu", "Asia/Jerusalem",   "Australia/Lord_Howe",
        "Pacific/Chatham",  "Etc/GMT+5",
    };
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        const struct time_zone *zone = NULL;
        assert_null(time_zone_load(*state, names[i], &zone));
        assert_int_equal(setenv("TZ", names[i], 1), 0);
        tzset();
        /* The files list transitions up to 2037 at most. Later ones follow from a rule. */
        for (time_t t = INT64_C(2080000000); t < INT64_C(2240000000); t += 3599) {
            struct tm local;
            assert_int_equal(time_zone_offset(zone, t), localtime_r(&t, &local)->tm_gmtoff);
        }
    }
}

static void a_zone_name_stays_in_its_directory(void **state)
{
    const struct time_zone *zone = NULL;
    assert_string_equal(time_zone_load(*state, "../zoneinfo/Asia/Tokyo", &zone),
                        "time: invalid location name");
    assert_string_equal(time_zone_load(*state, "Europe", &zone), "unknown time zone Europe");
}

static void a_schedule_gives_its_next_time_or_a_message(void **state)
{
    static const struct {
        const char *claim, *schedule, *after, *expected;
    } rows[] = {
        {"the next time is later", "*/15 * * * *", "2024-01-01T00:15:00Z", "2024-01-01T00:30:00Z"},
        {"a step runs to the maximum", "50/4 * * * *", "2024-01-01T00:54:01Z",
         "2024-01-01T00:58:00Z"},
        {"one of two day fields suffices", "0 0 20 * FRI", "2024-01-01T00:00:00Z",
         "2024-01-05T00:00:00Z"},
        {"a star leaves the other day field", "0 0 20 * ?", "2024-01-01T00:00:00Z",
         "2024-01-20T00:00:00Z"},
        {"a leap day is found", "0 0 29 feb *", "2024-03-01T00:00:00Z", "2028-02-29T00:00:00Z"},
        {"an impossible day never comes", "0 0 30 2 *", "2024-01-01T00:00:00Z", "never"},
        {"a skipped hour does not fire", "TZ=Europe/Berlin 30 2 * * *", "2024-03-30T02:00:00Z",
         "2024-04-01T00:30:00Z"},
        {"a repeated hour fires again", "TZ=Europe/Berlin 30 2 * * *", "2024-10-27T00:30:00Z",
         "2024-10-27T01:30:00Z"},
        {"a descriptor takes a zone", "CRON_TZ=Asia/Kathmandu @weekly", "2024-01-01T00:00:00Z",
         "2024-01-06T18:15:00Z"},
        {"an interval counts from now", "@every 90m", "2024-01-01T00:00:07Z",
         "2024-01-01T01:30:07Z"},
        {"Sunday is not 7", "0 0 * * 7", "", "end of range (7) above maximum (6): 7"},
        {"a step is positive", "*/0 * * * *", "", "step of range should be a positive number: */0"},
        {"a zone is no schedule", "TZ=UTC", "", "expected exactly 5 fields, found 0: []"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct cron schedule;
        const char *result = cron_parse(*state, rows[i].schedule, NULL, &schedule);
        if (result == NULL) {
            int64_t after_us = 0;
            assert_true(timestamp_parse(slice_str(rows[i].after), TIMESTAMP_SECONDS, &after_us));
            int64_t next_s = cron_next(&schedule, after_us / TIMESTAMP_SECOND);
            char *text = xarena_alloc(*state, TIMESTAMP_BYTES);
            if (next_s != CRON_NEVER) {
                timestamp_format(next_s * TIMESTAMP_SECOND, TIMESTAMP_SECONDS, text);
            }
            result = next_s == CRON_NEVER ? "never" : text;
        }
        if (!str_eq(result, rows[i].expected)) {
            fail_msg("%s: %s", rows[i].claim, result);
        }
    }
}

int main(void)
{
    struct arena *a = xarena_create(4096);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(zones_agree_with_the_c_library, a),
        cmocka_unit_test_prestate(a_zone_name_stays_in_its_directory, a),
        cmocka_unit_test_prestate(a_schedule_gives_its_next_time_or_a_message, a),
    };
    int n_failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return n_failed;
}

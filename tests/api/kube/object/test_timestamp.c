/* test_timestamp.c - times against the C library, and the messages for bad ones. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#include "api/kube/object/timestamp.h"

static void the_calendar_agrees_with_the_c_library(void **state)
{
    for (time_t t = INT64_C(-30000000000); t < INT64_C(253402300800); t += 9999991) {
        struct tm parts;
        char expected[TIMESTAMP_BYTES];
        assert_true(strftime(expected, sizeof(expected), "%FT%T.000007Z", gmtime_r(&t, &parts)) >
                    0);
        int64_t time_us = 0;
        assert_true(timestamp_parse(slice_str(expected), TIMESTAMP_MICROS, &time_us));
        assert_int_equal(time_us, t * TIMESTAMP_SECOND + 7);
        assert_string_equal(timestamp_text(*state, time_us, TIMESTAMP_MICROS), expected);
        assert_int_equal(civil_from_seconds(t).weekday, parts.tm_wday);
    }
}

static void a_text_gives_utc_or_the_message_of_go(void **state)
{
    static const struct {
        enum timestamp_form form;
        const char *text, *ending;
    } rows[] = {
        {TIMESTAMP_SECONDS, "2024-03-01T01:00:00.999999999999+02:30", "2024-02-29T22:30:00Z"},
        {TIMESTAMP_SECONDS, "2024-03-01T1:00:00,5Z", "2024-03-01T01:00:00Z"},
        {TIMESTAMP_SECONDS, "2023-02-29T00:00:00Z", ": day out of range"},
        {TIMESTAMP_SECONDS, "2023-02-01T00:00:60Z", ": second out of range"},
        {TIMESTAMP_SECONDS, "9999-12-31T23:59:59-01:00", ": year out of range"},
        {TIMESTAMP_SECONDS, "2023-02-01", "cannot parse \"\" as \"T\""},
        {TIMESTAMP_SECONDS, "2023-02-01T00:00:00Zx", ": extra text: \"x\""},
        {TIMESTAMP_MICROS, "2023-02-01T00:00:00Z", "cannot parse \"Z\" as \".000000\""},
        {TIMESTAMP_MICROS, "2023-02-01T00:00:00.1234567Z", "cannot parse \"7Z\" as \"Z07:00\""},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        int64_t time_us = 0;
        const char *result = timestamp_parse(slice_str(rows[i].text), rows[i].form, &time_us)
                                 ? timestamp_text(*state, time_us, rows[i].form)
                                 : timestamp_error(*state, slice_str(rows[i].text), rows[i].form);
        if (!str_ends(result, rows[i].ending)) {
            fail_msg("%s gives %s", rows[i].text, result);
        }
    }
}

static void an_age_loses_precision_as_it_grows(void **state)
{
    static const struct {
        int64_t seconds;
        const char *text;
    } rows[] = {
        {-2, "<invalid>"}, {-1, "0s"},      {119, "119s"},      {120, "2m"},
        {599, "9m59s"},    {10799, "179m"}, {10860, "3h1m"},    {172799, "47h"},
        {176400, "2d1h"},  {694800, "8d"},  {63158400, "2y1d"}, {260000000, "8y"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_string_equal(timestamp_duration(*state, rows[i].seconds * TIMESTAMP_SECOND),
                            rows[i].text);
    }
}

int main(void)
{
    struct arena *a = xarena_create(4096);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(the_calendar_agrees_with_the_c_library, a),
        cmocka_unit_test_prestate(a_text_gives_utc_or_the_message_of_go, a),
        cmocka_unit_test_prestate(an_age_loses_precision_as_it_grows, a),
    };
    int n_failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return n_failed;
}

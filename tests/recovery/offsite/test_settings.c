/* test_settings.c - the log that a retention keeps has to fit into a listing of the bucket. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/assert.h"
#include "recovery/offsite/inventory.h"
#include "recovery/offsite/settings.h"

static void only_a_long_retention_lengthens_the_interval(void **state)
{
    (void)state;
    static const struct {
        const char *retention, *interval;
        uint64_t interval_ms;
    } rows[] = {
        {"", "3s", 3000},     {"7d", "1s", 1000},     {"50d", "1500ms", 1500},
        {"120d", "3s", 3000}, {"121d", "3s", 3025},   {"365d", "3s", 9125},
        {"60d", "1s", 1500},  {"365d", "30s", 30000}, {"99999d", "3s", 2499975},
    };
    struct arena *a = arena_create(4096, 1u << 20);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct uploader_config config = {.recipients = "",
                                               .schedule = "6h",
                                               .retention = 5,
                                               .bucket_retention = rows[i].retention,
                                               .bucket_interval = rows[i].interval};
        struct plan_settings settings;
        struct age_recipients recipients = {0};
        struct err_ctx ec = {{0}};
        assert_int_equal(offsite_settings_read(a, &config, &settings, &recipients, &ec), OK);
        assert_int_equal(settings.interval_ms, rows[i].interval_ms);
        assert_true(settings.policy.span_s * 1000 / settings.interval_ms < INVENTORY_OBJECTS_MAX);
    }
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_long_retention_lengthens_the_interval),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

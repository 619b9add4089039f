/* test_flow_series.c - series and levels end with their last holder, and a full family goes on. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "api/kube/serve/flow_series.h"

static bool shows(struct metrics *metrics, const char *part)
{
    struct bytes page = {0};
    metrics_render(metrics, &page);
    bytes_add(&page, "", 1);
    bool found = strstr((const char *)page.data, part) != NULL;
    bytes_deinit(&page);
    return found;
}

static void a_request_keeps_the_series_and_the_level_of_deleted_objects(void **state)
{
    (void)state;
    struct seats seats = {0};
    struct flow_series series = {.metrics = metrics_create(), .seats = &seats};
    struct flow_account *of_route = flow_series_hold(&series, "tenant", "gold");
    struct flow_account *of_request = flow_series_hold(&series, "tenant", "gold");
    struct flow_account *other = flow_series_hold(&series, "tenant-2", "silver");
    flow_series_count_refusal(&series, of_request, FLOW_TIME_OUT);
    of_route->level->is_deleted = true;
    flow_series_review_levels(&series);
    flow_series_release(&series, of_route);
    assert_true(shows(series.metrics, "\"gold\",reason=\"time-out\"} 1"));
    assert_int_equal(seats.levels.n, 2);

    flow_series_release(&series, of_request);
    assert_false(shows(series.metrics, "gold"));
    assert_int_equal(seats.levels.n, 1);
    flow_series_release(&series, other);
    assert_false(shows(series.metrics, "tenant"));
    assert_true(shows(series.metrics, "silver"));
    flow_series_deinit(&series);
    seats_deinit(&seats);
    metrics_destroy(&series.metrics);
}

static void schemas_beyond_a_full_family_share_one_series(void **state)
{
    (void)state;
    struct seats seats = {0};
    struct flow_series series = {.metrics = metrics_create(), .seats = &seats};
    struct flow_account *last = NULL;
    for (int i = 0; i < 16384 + 3; i++) {
        char name[16];
        (void)snprintf(name, sizeof(name), "s%05d", i);
        last = flow_series_hold(&series, name, "gold");
        counter_add(last->dispatched, 1);
    }
    flow_series_release(&series, last);
    assert_true(shows(series.metrics, "dispatched_requests_total{overflow=\"true\"} 3\n"));
    flow_series_deinit(&series);
    seats_deinit(&seats);
    metrics_destroy(&series.metrics);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_request_keeps_the_series_and_the_level_of_deleted_objects),
        cmocka_unit_test(schemas_beyond_a_full_family_share_one_series),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

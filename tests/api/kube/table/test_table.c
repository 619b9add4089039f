/* test_table.c - what the recorded scripts cannot show: ages, custom and empty objects. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "api/kube/object/timestamp.h"
#include "api/kube/schema/resource.h"
#include "api/kube/table/table.h"

#define JSON(...) kube_json_parse(*state, slice_str(#__VA_ARGS__), NULL)
#define NOW_US (300 * TIMESTAMP_SECOND)

static const char *cells(struct arena *a, const struct kube_table *table, const struct val *object)
{
    return kube_json_text(a, val_at(kube_table_row(a, table, object, NOW_US), "cells"));
}

static void an_empty_object_fills_every_column(void **state)
{
    for (size_t i = 0; i < KUBE_RESOURCE_COUNT; i++) {
        const struct kube_table *table =
            kube_table_find(kube_resources[i].group, kube_resources[i].kind);
        const struct val *row = kube_table_row(*state, table, JSON({}), NOW_US);
        assert_int_equal(val_count(row, "cells"),
                         kube_table_columns(*state, table)->len + (i == KUBE_RESOURCE_ipaddresses));
    }
}

static void a_pod_shows_its_latest_restart(void **state)
{
    const struct val *pod = JSON({
        "status" : {
            "containerStatuses" : [
                {
                    "restartCount" : 2,
                    "lastState" : {"terminated" : {"finishedAt" : "1970-01-01T00:04:00Z"}}
                },
                {
                    "restartCount" : 1,
                    "lastState" : {"terminated" : {"finishedAt" : "1970-01-01T00:01:00Z"}}
                }
            ]
        }
    });
    assert_non_null(strstr(cells(*state, kube_table_find("", "Pod"), pod), "\"3 (60s ago)\""));
}

static void a_custom_cell_has_its_declared_type_or_is_null(void **state)
{
    const struct val *columns = JSON([
        {"name" : "S", "type" : "string", "jsonPath" : ".x"},
        {"name" : "I", "type" : "integer", "jsonPath" : ".x"},
        {"name" : "B", "type" : "boolean", "jsonPath" : ".x"},
        {"name" : "D", "type" : "date", "jsonPath" : ".t"}
    ]);
    const struct kube_table *table = kube_table_custom(*state, columns);
    assert_string_equal(cells(*state, table, JSON({"x" : 2.5})), "[\"\",\"2.5\",2,null,null]");
    assert_string_equal(cells(*state, table, JSON({"x" : true})), "[\"\",\"true\",null,true,null]");
    assert_string_equal(cells(*state, table, JSON({"t" : "1970-01-01T00:00:30Z"})),
                        "[\"\",null,null,null,\"4m30s\"]");
}

int main(void)
{
    struct arena *a = xarena_create(4096);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(an_empty_object_fills_every_column, a),
        cmocka_unit_test_prestate(a_pod_shows_its_latest_restart, a),
        cmocka_unit_test_prestate(a_custom_cell_has_its_declared_type_or_is_null, a),
    };
    int n_failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return n_failed;
}

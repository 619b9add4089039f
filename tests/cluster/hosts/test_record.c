/* test_record.c - a record keeps what other releases have written. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "cluster/record/record.h"

#define HEAD "{\"id\":\"x\",\"serviceRanges\":\"10.96.0.0/16\",\"domain\":\"d\","
#define STORED                                                                                     \
    HEAD "\"names\":\"\",\"features\":[],\"later\":{\"a\":1},\"servers\":["                        \
         "{\"name\":\"a\",\"url\":\"\",\"enrolled\":false,\"leaving\":false,\"later\":2},"         \
         "{\"name\":\"b\",\"url\":\"https://"                                                      \
         "192.0.2.2:6443\",\"enrolled\":true,\"nodeUID\":\"u\"}]}"

/* Otherwise two releases would rewrite the record in turns, forever. */
static void an_unchanged_record_has_the_same_json(void **state)
{
    struct arena *a = *state;
    const struct cluster_record *record = record_copy(a, record_parse(a, slice_str(STORED)));
    assert_string_equal(kube_json_text(a, record_encode(a, record)), STORED);
}

static void a_change_keeps_unknown_members_and_drops_emptied_ones(void **state)
{
    struct arena *a = *state;
    struct cluster_record *record = record_parse(a, slice_str(STORED));
    record_server(record, "a")->leaving = true;
    record_server(record, "b")->node_uid = "";
    record_add_server(a, record)->name = "c";
    const struct val *tree = record_encode(a, record);
    assert_int_equal(val_int(tree, "later.a"), 1);
    assert_string_equal(
        kube_json_text(a, val_at(tree, "servers")),
        "[{\"name\":\"a\",\"url\":\"\",\"enrolled\":false,\"leaving\":true,\"later\":2},"
        "{\"name\":\"b\",\"url\":\"https://192.0.2.2:6443\",\"enrolled\":true},"
        "{\"name\":\"c\",\"url\":\"\",\"enrolled\":false}]");
    record_drop_server(record, record_server(record, "a"));
    assert_string_equal(str_join(a, record_urls(a, record, NULL), " "), "https://192.0.2.2:6443");
    assert_null(record_server(record, "a"));
}

static void damage_is_no_record(void **state)
{
    struct arena *a = *state;
    const char *crowd = "{}";
    for (unsigned i = 0; i < RECORD_SERVERS_MAX; i++) {
        crowd = str_printf(a, "%s,{}", crowd);
    }
    STRINGS_EACH (text, STRINGS("", "[]", "{\"id\":\"x\"}", HEAD "\"servers\":[1]}",
                                str_printf(a, HEAD "\"servers\":[%s]}", crowd))) {
        assert_null(record_parse(a, slice_str(*text)));
    }
}

int main(void)
{
    struct arena *a = xarena_create(0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(an_unchanged_record_has_the_same_json, a),
        cmocka_unit_test_prestate(a_change_keeps_unknown_members_and_drops_emptied_ones, a),
        cmocka_unit_test_prestate(damage_is_no_record, a),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return failed;
}

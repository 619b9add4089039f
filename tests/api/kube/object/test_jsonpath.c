/* test_jsonpath.c - what a path selects first. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "api/kube/object/jsonpath.h"

#define JSON(...) kube_json_parse(*state, slice_str(#__VA_ARGS__), NULL)

static void a_path_gives_a_value_or_a_message(void **state)
{
    static const struct {
        const char *path, *expected;
    } rows[] = {
        {".map.a\\.b/c", "1"},
        {".map['a\\.b/c']", "1"},
        {".map.*", "1"},
        {".missing.x", "null"},
        {".list[1].n", "5"},
        {".list[-1].n", "7"},
        {".list[3]", "null"},
        {".list[1:].n", "5"},
        {".list[2,0].n", "7"},
        {".list[*].on", "true"},
        {"..on", "true"},
        {".list[?(@.type==\"B\")].n", "5"},
        {".list[?(@.type != 'A')].n", "5"},
        {".list[?(@.n>5)].n", "7"},
        {".list[?(@.on)].n", "7"},
        {".list[?(@.n=='5')].n", "null"},
        {".list[?(@.type==B)].n", "null"},
        {".list[?(@.type='B')].n", "null"},
        {".list[0", "unterminated array"},
        {".list[?(@.n", "unterminated filter"},
    };
    const struct val *object = JSON({
        "map" : {"a.b/c" : 1},
        "list" : [ {"type" : "A", "n" : 3}, {"type" : "B", "n" : 5}, {"n" : 7, "on" : true} ]
    });
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct jsonpath *path = NULL;
        const char *error = jsonpath_parse(*state, rows[i].path, &path);
        const char *result =
            error != NULL ? error : kube_json_text(*state, jsonpath_first(path, object));
        if (!str_eq(result, rows[i].expected)) {
            fail_msg("%s gives %s", rows[i].path, result);
        }
    }
}

static void an_exponential_search_ends(void **state)
{
    struct val *root = val_new_map(*state);
    struct val *inner = root;
    for (int i = 0; i < 100; i++) {
        inner = val_add(inner, "a", val_new_map(*state));
    }
    const struct jsonpath *path = NULL;
    assert_null(jsonpath_parse(*state, "..a..a..a..a..a..a..a..a..a..a..a..a..b", &path));
    assert_null(jsonpath_first(path, root));
}

int main(void)
{
    struct arena *a = xarena_create(4096);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(a_path_gives_a_value_or_a_message, a),
        cmocka_unit_test_prestate(an_exponential_search_ends, a),
    };
    int n_failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return n_failed;
}

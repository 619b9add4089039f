/* test_selector.c - the forms of a selector select the same labels. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "api/kube/object/selector.h"

#define JSON(...) kube_json_parse(*state, slice_str(#__VA_ARGS__), NULL)

static void text_is_matched_and_printed_in_order(void **state)
{
    static const struct {
        const char *text, *printed;
        bool matches;
    } rows[] = {
        {" ", "", true},
        {"size>9, app == web", "app==web,size>9", true},
        {"size<10", "size<10", false},
        {"app>1", "app>1", false},
        {"app in (web,db,web)", "app in (db,web)", true},
        {"empty in ()", "empty in ()", true},
        {"other=", "other=", false},
        {"other!=x,in notin (in),!old", "in notin (in),!old,other!=x", true},
    };
    const struct val *labels = JSON({"app" : "web", "empty" : "", "size" : "10"});
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct selector s;
        assert_null(selector_parse_labels(*state, rows[i].text, &s));
        assert_string_equal(selector_text(*state, &s), rows[i].printed);
        assert_int_equal(selector_matches(&s, labels), rows[i].matches);
    }
}

static void an_object_matches_alike_compiled_or_not(void **state)
{
    const struct val *objects = JSON([
        null, {}, {"matchLabels" : {"b" : "2", "a" : "1"}},
        {"matchExpressions" : [ {"key" : "a", "operator" : "In", "values" : [ "3", "1" ]} ]},
        {"matchExpressions" : [ {"key" : "a", "operator" : "NotIn", "values" : ["1"]} ]},
        {"matchExpressions" : [ {"key" : "b", "operator" : "Exists"} ]},
        {"matchExpressions" : [ {"key" : "b", "operator" : "DoesNotExist"} ]}
    ]);
    const struct val *label_sets = JSON([ {}, {"a" : "1", "b" : "2"}, {"a" : "3"} ]);
    const char *expected = "000 111 010 011 101 010 101 ";
    VAL_EACH (object, objects) {
        struct selector s;
        assert_null(selector_from_object(*state, object, &s));
        VAL_EACH (labels, label_sets) {
            assert_int_equal(selector_matches(&s, labels), *expected - '0');
            assert_int_equal(selector_object_matches(object, labels), *expected++ - '0');
        }
        expected++;
    }
    assert_string_equal(expected, "");
}

static void a_field_value_is_unescaped(void **state)
{
    struct selector s;
    assert_null(selector_parse_fields(*state, "b!=1,,a==x\\,y\\=\\\\", &s));
    assert_string_equal(selector_exact(&s, "a"), "x,y=\\");
    assert_null(selector_exact(&s, "b"));
}

static void a_bad_selector_matches_nothing(void **state)
{
    struct selector s;
    assert_non_null(selector_parse_labels(*state, "!a,", &s));
    assert_false(selector_matches(&s, NULL));
}

int main(void)
{
    struct arena *a = xarena_create(4096);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(text_is_matched_and_printed_in_order, a),
        cmocka_unit_test_prestate(an_object_matches_alike_compiled_or_not, a),
        cmocka_unit_test_prestate(a_field_value_is_unescaped, a),
        cmocka_unit_test_prestate(a_bad_selector_matches_nothing, a),
    };
    int n_failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return n_failed;
}

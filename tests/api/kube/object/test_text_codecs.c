/* JSON, YAML and normalization. A row is a claim, an input, and the JSON or the error. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <math.h>

#include "api/kube/object/json.h"
#include "api/kube/object/limits.h"
#include "api/kube/object/normalize.h"
#include "api/kube/object/yaml.h"
#include "tests/api/kube/arena_fixture.h"

typedef struct val *parse_fn(struct arena *a, struct slice text, const char **error);

static const char *outcome(struct arena *a, parse_fn *parse, const char *text)
{
    const char *error = NULL;
    const struct val *v = parse(a, slice_str(double_quoted(a, text)), &error);
    return v == NULL ? error : kube_json_text(a, v);
}

static void json_follows_go(void **state)
{
    static const char *const rows[][3] = {
        {"the last of equal keys counts", "{'a':1,'b':2,'a':3}", "{'a':3,'b':2}"},
        {"integers are exact", "[-9223372036854775808]", "[-9223372036854775808]"},
        {"larger ones are doubles", "9223372036854775808", "9223372036854776000"},
        {"exponents start at -7 and 21", "[1e-6,1e-7,1e21,1.50]", "[0.000001,1e-7,1e+21,1.5]"},
        {"HTML is escaped", "'<a>&\xe2\x80\xa8'", "'\\u003ca\\u003e\\u0026\\u2028'"},
        {"surrogates are joined", "'\\ud83d\\ude00'", "'\xf0\x9f\x98\x80'"},
        {"broken characters are replaced", "'\\ud83d\xff'", "'\xef\xbf\xbd\xef\xbf\xbd'"},
        {"a NUL is kept", "'a\\u0000b'", "'a\\u0000b'"},
        {"no final comma", "[1,]", "invalid character ']' looking for beginning of value"},
        {"no leading zero", "01", "invalid character '1' after top-level value"},
        {"no line feed in a string", "'\n'", "invalid character '\\n' in string literal"},
        {"a cut text is named", "{'a':", "unexpected end of JSON input"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_claim(*state, rows[i][0], outcome(*state, kube_json_parse, rows[i][1]), rows[i][2]);
    }
}

static void doubles_read_back_exactly(void **state)
{
    uint64_t seed = 1;
    for (int i = 0; i < 5000; i++) {
        seed = seed * 6364136223846793005u + 1442695040888963407u;
        double real = ldexp((double)(seed >> 11), i % 200 - 150);
        const struct val *v = kube_json_parse(
            *state, kube_json_encode(*state, val_new_double(*state, real), NULL), NULL);
        assert_true((v->type == VAL_INT ? (double)v->integer : v->real) == real);
    }
}

static void yaml_follows_version_1_1(void **state)
{
    static const char *const rows[][3] = {
        {"words are booleans", "[y, Off, 'no', ~, yEs]", "[true,false,'no',null,'yEs']"},
        {"numbers have bases", "[0644, 0x1F, -0b11, 1_000, 09, 2.0]", "[420,31,-3,1000,9,2]"},
        {"numbers may be large or small", "[18446744073709551615, 1e-7, 1_0.5, {1e21: a, .10: b}]",
         "[18446744073709552000,1e-7,10.5,{'0.1':'b','1e+21':'a'}]"},
        {"a merge replaces earlier keys", "{a: 1, <<: {a: 2}}", "{'a':2}"},
        {"a list is no key", "{[a]: 1}", "yaml: invalid map key: array"},
        {"times stay text", "[2026-01-02, 1:30, 1.2.3]", "['2026-01-02','1:30','1.2.3']"},
        {"keys become text", "{on: a, 80: b}", "{'80':'b','true':'a'}"},
        {"tags count", "[!!str 1, !!int '2', !!binary aGk=]", "['1',2,'hi']"},
        {"the first merged map wins", "<<: [{a: 1}, {a: 2, b: 2}]\nb: 3", "{'a':1,'b':3}"},
        {"an anchor outlives its key", "a: &x 1\na: 2\nb: *x", "{'a':2,'b':1}"},
        {"an alias cannot hold itself", "&x [*x]", "yaml: unknown anchor 'x' referenced"},
        {"Windows files are read", "\xef\xbb\xbfk: |\r\n  a\r\n\r\n", "{'k':'a\\n'}"},
        {"only the first document counts", "a: 1\n---\nb: 2", "{'a':1}"},
        {"JSON has no infinity", ".inf", "json: unsupported value: +Inf"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_claim(*state, rows[i][0], outcome(*state, kube_yaml_parse, rows[i][1]), rows[i][2]);
    }
    assert_int_equal(
        val_int(kube_yaml_parse(*state, slice_of("\xff\xfek\0:\0 \0\x37", 10), NULL), "k"), 7);
}

static void yaml_output_quotes_what_would_change_its_type(void **state)
{
    struct bytes out = {0};
    kube_yaml_write(
        &out,
        kube_yaml_parse(*state, slice_str("{a10: ['no', '1', '', 1:30, x], a2: \"p\\nq\"}"), NULL));
    assert_claim(*state, "as go-yaml", str_take_bytes(*state, &out),
                 "a2: |-\n  p\n  q\na10:\n- 'no'\n- '1'\n- ''\n- '1:30'\n- x\n");
}

static const char *repeated(struct arena *a, const char *head, const char *part, size_t n)
{
    struct bytes out = {0};
    bytes_add_str(&out, head);
    for (size_t i = 0; i < n; i++) {
        bytes_add_str(&out, part);
    }
    return str_take_bytes(a, &out);
}

static void input_past_a_limit_is_refused(void **state)
{
    struct arena *a = *state;
    parse_fn *const parsers[] = {kube_json_parse, kube_yaml_parse};
    for (size_t i = 0; i < ARRAY_LEN(parsers); i++) {
        assert_non_null(strstr(outcome(a, parsers[i], repeated(a, "", "[", 100000)), "max depth"));
        assert_non_null(strstr(outcome(a, parsers[i], repeated(a, "[", "0,", KUBE_VALUES_MAX + 2)),
                               "more than"));
        arena_reset(a);
    }
    assert_string_equal(
        outcome(a, kube_yaml_parse,
                repeated(a, "- &a [aaaaaaaaaaaaaaaaaaaa]\n", "- &a [*a, *a]\n", 40)),
        "yaml: document contains excessive aliasing");
}

/* The controllers accept answers of this size from aggregated servers. */
static void a_key_too_long_for_a_tree_is_refused(void **state)
{
    size_t len = VAL_KEY_BYTES_MAX + 1 + strlen("{\"\":0}");
    char *text = xarena_alloc(*state, len + 1);
    memset(stpcpy(text, "{\""), 'k', VAL_KEY_BYTES_MAX + 1);
    memcpy(text + len - 4, "\":0}", 5);
    const char *error = NULL;
    assert_null(kube_json_parse(*state, slice_of(text, len), &error));
    assert_string_equal(error, "an object key is too long");
    arena_reset(*state);
}

static void normalization_follows_go(void **state)
{
    static const char *const rows[][3] = {
        {"only pointers keep a zero", "{'status':{'phase':''},'spec':{'priority':0}}",
         "{'spec':{'priority':0}}[]"},
        {"quantities are canonical", "{'spec':{'overhead':{'b':0.5,'a':null}}}",
         "{'spec':{'overhead':{'a':'0','b':'500m'}}}[]"},
        {"times are in UTC", "{'status':{'startTime':'2026-01-01T01:00:00.5+01:00'}}",
         "{'status':{'startTime':'2026-01-01T00:00:00Z'}}[]"},
        {"names are case-sensitive", "{'spec':{'volumes':[{'Name':'a'}]}}",
         "{'spec':{'volumes':[{}]}}['unknown field \\'spec.volumes[0].Name\\'']"},
        {"repeated objects are joined", "{'metadata':{'name':'a'},'metadata':{'uid':'b'}}",
         "{'metadata':{'name':'a','uid':'b'}}['duplicate field \\'metadata\\'']"},
        {"gated fields go silently", "{'spec':{'schedulingGroup':{}}}", "{}[]"},
        {"int32 has a range", "{'spec':{'priority':2147483648}}",
         "json: cannot unmarshal number 2147483648 into Go struct field PodSpec.spec.priority of "
         "type int32"},
    };
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct val *v = kube_json_parse_body(a, slice_str(double_quoted(a, rows[i][1])), NULL);
        struct val *findings = val_new_list(a);
        const char *error = kube_normalize(a, v, KUBE_TYPE(core_v1_Pod), findings);
        assert_claim(a, rows[i][0],
                     error != NULL
                         ? error
                         : str_printf(a, "%s%s", kube_json_text(a, v), kube_json_text(a, findings)),
                     rows[i][2]);
    }
}

/* Strings are copied in words of several sizes, and a single byte takes none of those ways. */
static void each_byte_is_written_alike_at_each_place(void **state)
{
    static const char filler[] = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";
    (void)state;
    struct arena *a = xarena_create(0);
    for (unsigned code = 0; code <= UINT8_MAX; code++, arena_reset(a)) {
        const uint8_t byte = (uint8_t)code;
        const char *alone = kube_json_text(a, val_new_slice(a, slice_of(&byte, 1)));
        for (int len = 1; len < (int)sizeof(filler); len++) {
            for (int at = 0; at < len; at++) {
                char *text = str_copy(a, filler);
                text[at] = (char)byte;
                struct slice string = slice_of(text, (size_t)len);
                const char *json = kube_json_text(a, val_new_slice(a, string));
                assert_string_equal(json, str_printf(a, "\"%.*s%.*s%.*s\"", at, filler,
                                                     (int)strlen(alone) - 2, alone + 1,
                                                     len - at - 1, filler));
                const struct val *map =
                    kube_json_parse(a, slice_str(str_printf(a, "{%s:%s}", json, json)), NULL);
                assert_true(code >= 0x80 ||
                            slice_eq(val_slice(val_get_slice(map, string), ""), string));
            }
        }
    }
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(json_follows_go),
        cmocka_unit_test(each_byte_is_written_alike_at_each_place),
        cmocka_unit_test(doubles_read_back_exactly),
        cmocka_unit_test(yaml_follows_version_1_1),
        cmocka_unit_test(yaml_output_quotes_what_would_change_its_type),
        cmocka_unit_test(input_past_a_limit_is_refused),
        cmocka_unit_test(a_key_too_long_for_a_tree_is_refused),
        cmocka_unit_test(normalization_follows_go),
    };
    return cmocka_run_group_tests(tests, arena_setup, arena_teardown);
}

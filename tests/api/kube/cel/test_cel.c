/* test_cel.c - expressions: their results, errors, estimates and limits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/cel/device.h"
#include "api/kube/object/json.h"

#define TOO_COSTLY "operation cancelled: actual cost limit exceeded"

static const char schema[] =
    "{'type':'object','properties':{'a-b':{'type':'number'},'if':{'type':'boolean'},"
    "'name':{'type':'string','maxLength':25},'gone':{'type':'string'},"
    "'span':{'type':'string','format':'duration'},'day':{'type':'string','format':'date'},"
    "'set':{'type':'array','maxItems':10,'x-kubernetes-list-type':'set','items':{'type':'integer'}}"
    ","
    "'ports':{'type':'array','x-kubernetes-list-type':'map','x-kubernetes-list-map-keys':['n'],"
    "'items':{'type':'object','properties':{'n':{'type':'integer'}}}}}}";
static const char object[] = "{'a-b':1,'if':true,'name':'a,b','gone':null,'span':'2 days',"
                             "'day':'2024-02-29','set':[1,2],'ports':[{'n':1},{'n':2}]}";

struct row {
    const char *claim, *expression;
    const char *error; /* a part of it; NULL: the result is true */
};

static const struct row rows[] = {
    {"operators have their precedence", "1 + 2 * 3 - 4 / 2 % 3 == 5 || false && false", NULL},
    {"numbers compare across types", "-1 < 0u && 2u > 1.5 && dyn(1) == 1.0", NULL},
    {"a deciding operand absorbs an error", "1 / 0 == 1 || [0, 1].exists(x, 1 / x == 1)", NULL},
    {"another operand does not", "1 / 0 == 1 && true", "division by zero"},
    {"integers do not wrap", "-9223372036854775808 / -1", "integer overflow"},
    {"an inner variable hides an outer one", "[[1]].all(x, x.all(x, x == 1))", NULL},
    {"large maps find equal numbers", "lists.range(20).transformMap(i, v, -v)[dyn(12.0)] == -12",
     NULL},
    {"entries may not repeat", "[1, 1].transformMapEntry(i, v, {v: i})", "key 1 already exists"},
    {"sorting is stable", "['bb', 'c', 'aa'].sortBy(s, size(s)) == ['c', 'bb', 'aa']", NULL},
    {"lists are reshaped", "[[1, 2], [2, 3]].flatten().distinct().reverse().slice(0, 2) == [3, 2]",
     NULL},
    {"an empty sum has the elements' type", "type([1.0].filter(x, false).sum()) == double", NULL},
    {"optionals chain", "{'a': [1]}.?b[0].orValue(7) == 7 && [?[1].last(), ?[1][?1]] == [1]", NULL},
    {"a plain value counts as present",
     "dyn([1]).orValue([]) == [1] && dyn(2).or(optional.of(3)) == dyn(2)", NULL},
    {"positions count characters", "'äöü'.substring(1).indexOf('ü') == 1", NULL},
    {"an empty separator is everywhere", "'äb'.replace('', '-') + 'äb'.split('')[1] == '-ä-b-b'",
     NULL},
    {"empty matches advance", "'baab'.findAll('a*') == ['', 'aa', '']", NULL},
    {"format sorts keys as printed", "'%s'.format([{6: 1, 'a': 2}]) == '{\"a\":2, 6:1}'", NULL},
    {"format has clauses", "'%s %x %.1f'.format([['a'], -255, 1234.5]) == '[\"a\"] -ff 1,234.5'",
     NULL},
    {"times keep nanoseconds", "string(timestamp(0) - duration('1ns')).endsWith('59.999999999Z')",
     NULL},
    {"a URL has a host", "url('https://u@[::1]:80/').getHostname() == '::1' && !isURL('a/b')",
     NULL},
    {"a URL's path is escaped", "url('/a b?k=v+w#f').getEscapedPath() == '/a%20b'", NULL},
    {"a URL's query is decoded", "url('/?k=v+w&k=%41#f').getQuery() == {'k': ['v w', 'A']}", NULL},
    {"ambiguous addresses are refused", "!isIP('01.2.3.4') && !isIP('::ffff:1.2.3.4')", NULL},
    {"a range does not contain a wider one", "!cidr('10.0.0.0/9').containsCIDR('10.0.0.0/8')",
     NULL},
    {"quantities are amounts", "quantity('1Ki').sub(24) == quantity('1k')", NULL},
    {"prereleases come first", "semver('1.0.0-rc.10').isLessThan(semver('v1', true))", NULL},
    {"their numbers are numbers", "semver('1.0.0-rc.10').isGreaterThan(semver('1.0.0-rc.9'))",
     NULL},
    {"formats name faults",
     "format.named('byte').value().validate('?').value() == ['invalid base64']", NULL},
    {"a NUL does not end a string", "int('1\\x00')", "type conversion error"},
    {"properties are escaped", "self.a__dash__b + 0.5 == 1.5 && self.__if__", NULL},
    {"or quoted", "{'a.b/c': 1}.`a.b/c` == 1", NULL},
    {"a null field is absent", "!has(self.gone)", NULL},
    {"formats give times", "self.day + self.span == timestamp('2024-03-02T00:00:00Z')", NULL},
    {"a set has no order", "self.set == [2, 1] && self.set != [1, 1] && size(self.set + [2]) == 2",
     NULL},
    {"nor has a list with keys", "self.ports == self.ports.reverse()", NULL},
    {"errors have a place", "true &&\n self.x",
     "<input>:2:6: undefined field 'x'\n |  self.x\n | .....^"},
    {"overloads are checked", "'a'.contains(1)", "applied to 'string.(int)'"},
    {"dyn is checked when it runs", "dyn('a') + 1", "no such overload"},
    {"literals have one type", "[1, 'a']", "expected type 'int' but found 'string'"},
    {"patterns are checked", "'a'.matches('(')", "invalid matches argument"},
    {"patches are for mutations", "Object{}", "undeclared reference to 'Object'"},
    {"strings must end", "'a\\", "token recognition error"},
    {"the cost limit is not absorbed", "lists.range(999).all(x, lists.range(999) != []) || true",
     TOO_COSTLY},
    {"a huge range is not built", "lists.range(9223372036854775807)", TOO_COSTLY},
};

/* JSON with single quotes. */
static const struct val *parse(struct arena *a, const char *text)
{
    return kube_json_parse(a, slice_str(str_join(a, str_split(a, text, '\''), "\"")), NULL);
}

static const struct cel_type *self_type(struct arena *a)
{
    return cel_type_of_schema(&(struct dict){.arena = a}, parse(a, schema), false);
}

static const struct cel_program *compile(struct arena *a, const char *expression)
{
    return cel_compile(a, &(struct cel_environment){.variables = {{"self", self_type(a)}}},
                       slice_str(expression));
}

/* `steps` is how many the run has left. */
static void verify(struct arena *a, struct row row, uint64_t steps)
{
    struct cel_run run = {.arena = a, .steps = CEL_STEPS_MAX - steps};
    struct cel_value self = cel_import(&run, parse(a, object), self_type(a));
    struct cel_value result = cel_evaluate(&run, compile(a, row.expression), &self);
    const char *error = result.kind == CEL_ERROR ? result.error : "";
    if (row.error != NULL ? strstr(error, row.error) == NULL : !cel_is_true(result)) {
        fail_msg("%s: %.300s", row.claim, error);
    }
    arena_reset(a);
}

static void expressions_have_their_results(void **state)
{
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        verify(*state, rows[i], CEL_STEPS_MAX);
    }
}

static void growth_is_bounded(void **state)
{
    static const struct {
        const char *claim, *start, *repeated;
        int times;
        const char *end, *error;
    } growths[] = {
        {"length", "", " ", 100000, "1", "size exceeds limit"},
        {"nesting", "", "([", 5000, "", "recursion limit"},
        {"chains", "1", "+1", 5000, "", "recursion limit"},
        {"alternatives are no chain", "", "false||", 5000, "true", NULL},
        {"types", "[1]", ".map(x, {x: x})", 60, "", "too complex"},
        {"strings", "['a']", ".map(x, x + x)", 60, "", TOO_COSTLY},
        {"lists", "[[1]]", ".map(x, x + x)", 60, "", TOO_COSTLY},
        {"comparisons", "[1]", ".map(x, dyn([x, x]))", 60, ".all(x, x != x)", TOO_COSTLY},
        {"printing", "'%s'.format([1]", ".map(x, dyn([x, x]))", 60, ")", TOO_COSTLY},
        {"flattening", "[[]]", ".map(x, dyn([x, x]))", 60, ".flatten(99)", TOO_COSTLY},
    };
    for (size_t i = 0; i < ARRAY_LEN(growths); i++) {
        struct bytes text = {0};
        bytes_add_str(&text, growths[i].start);
        for (int n = 0; n < growths[i].times; n++) {
            bytes_add_str(&text, growths[i].repeated);
        }
        bytes_add_str(&text, growths[i].end);
        verify(*state,
               (struct row){growths[i].claim, str_take_bytes(*state, &text), growths[i].error},
               100000);
    }
}

static void estimates_follow_the_schema(void **state)
{
    struct arena *a = *state;
    const struct cel_type *self = self_type(a);
    assert_int_equal(cel_estimate(compile(a, "self.set.all(x, x > 0)"), self), 2 + 10 * 5 + 1);
    assert_int_equal(cel_estimate(compile(a, "self.name.matches('^[a-z]+$')"), self), 2 + 11 * 2);
    /* The parts of a URL are no longer than it is, and an escaped path at most three times. */
    assert_int_equal(cel_estimate(compile(a, "url(self.name).getHost().contains('a')"), self),
                     2 + 10 + 1 + 10);
    assert_int_equal(
        cel_estimate(compile(a, "url(self.name).getEscapedPath().contains('a')"), self),
        2 + 10 + 1 + 30);
    assert_true(cel_estimate(compile(a, "url(self.name).getQuery().all(k, k != '')"), self) < 1000);
    assert_true(cel_estimate(compile(a, "self.ports.all(x, x in self.ports)"), self) > 10000000);
}

static void devices_are_grouped_by_domain(void **state)
{
    static const char expression[] =
        "cel.bind(own, device.attributes[device.driver], own.cores == 8 && own.v.major() == 2) && "
        "!has(device.attributes['none'].x) && device.capacity['b.io'].memory == quantity('1Ki')";
    struct arena *a = *state;
    const struct val *device =
        parse(a, "{'attributes':{'cores':{'int':8},'a.io/v':{'version':'2.0.0'}},"
                 "'capacity':{'b.io/memory':{'value':'1024'}}}");
    const struct cel_program *selector = cel_device_compile(a, slice_str(expression), true);
    bool matches = false;
    assert_null(cel_device_matches(a, selector, "a.io", device, &matches, &(uint64_t){0}));
    assert_true(matches);
    assert_true(cel_estimate(selector, NULL) < 1000000);
    assert_string_equal(cel_device_matches(a, selector, "c.io", device, &matches, &(uint64_t){0}),
                        "no such key: v");
}

static void count_pause(void *n_pauses)
{
    ++*(unsigned *)n_pauses;
}

static void only_a_long_run_pauses(void **state)
{
    const char *const sources[] = {"[1, 2].all(x, x > 0)",
                                   "lists.range(200).all(x, lists.range(200).all(y, y >= 0))"};
    for (size_t i = 0; i < ARRAY_LEN(sources); i++) {
        unsigned n_pauses = 0;
        struct cel_run run = {.arena = *state, .pause = count_pause, .pause_arg = &n_pauses};
        const struct cel_program *program =
            cel_compile(*state, &(struct cel_environment){0}, slice_str(sources[i]));
        assert_true(cel_is_true(cel_evaluate(&run, program, NULL)));
        assert_true(i == 0 ? n_pauses == 0 : n_pauses >= 10);
    }
}

static int set_up(void **state)
{
    *state = xarena_create(4096);
    return 0;
}

static int tear_down(void **state)
{
    arena_destroy(&(struct arena *){*state});
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(expressions_have_their_results),
        cmocka_unit_test(growth_is_bounded),
        cmocka_unit_test(only_a_long_run_pauses),
        cmocka_unit_test(estimates_follow_the_schema),
        cmocka_unit_test(devices_are_grouped_by_domain),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}

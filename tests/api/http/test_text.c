/* Queries, header fields and routes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/http/fields.h"
#include "api/http/route.h"
#include "base/assert.h"
#include "base/url_escape.h"

static void test_queries_are_read_as_go_reads_them(void **state)
{
    (void)state;
    static const struct {
        const char *claim, *query, *expected;
    } rows[] = {
        {"keys repeat, in order", "a=1&b=2&a=3", "[a|1][b|2][a|3]"},
        {"a plus is a space", "a+b=c+%2B", "[a b|c +]"},
        {"only the first equals sign separates", "s=app%3dweb=x", "[s|app=web=x]"},
        {"a value or a key may be missing", "watch&=x&b=", "[watch|][|x][b|]"},
        {"empty parameters are skipped", "&&a=1&", "[a|1]"},
        {"a bad escape drops its parameter", "a=%zz&b=2&c=%4&%=1", "[b|2]"},
        {"a semicolon drops its parameter", "a=1;b=2&c=%3B", "[c|;]"},
    };
    struct arena *a = arena_create(1024, SIZE_MAX);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct bytes got = {0};
        const char *query = rows[i].query;
        for (struct url_param param; url_query_next(a, &query, &param);) {
            bytes_printf(&got, "[%s|%s]", param.key.data, param.value.data);
        }
        if (!slice_eq(bytes_slice(&got), slice_str(rows[i].expected))) {
            fail_msg("%s: %.*s", rows[i].claim, (int)got.len, got.data);
        }
        bytes_deinit(&got);
    }
    arena_destroy(&a);
}

static void test_every_byte_survives_escaping(void **state)
{
    (void)state;
    uint8_t all[256];
    for (size_t i = 0; i < sizeof(all); i++) {
        all[i] = (uint8_t)i;
    }
    struct arena *a = arena_create(1024, SIZE_MAX);
    for (enum url_part part = URL_PATH; part <= URL_QUERY; part++) {
        struct bytes text = {0};
        struct slice back;
        url_escape(&text, slice_of(all, sizeof(all)), part);
        assert_true(url_unescape(a, bytes_slice(&text), part, &back));
        assert_true(slice_eq(back, slice_of(all, sizeof(all))));
        bytes_add(&text, "", 1);
        assert_null(strpbrk((char *)text.data, part == URL_PATH ? " ?#\r\n\"" : " &=;#/"));
        bytes_deinit(&text);
    }
    arena_destroy(&a);
}

static void test_a_value_cannot_add_a_field(void **state)
{
    (void)state;
    struct bytes lines = {0};
    struct bytes fields = {0};
    http_lines_add(&lines, "X-One", "a\r\nX-Two: b");
    bytes_add(&lines, "", 1);
    http_fields_add_lines(&fields, (char *)lines.data);
    assert_string_equal(http_fields_get(bytes_slice(&fields), "X-ONE"), "a  X-Two: b");
    assert_string_equal(http_fields_get(bytes_slice(&fields), "x-two"), "");
    bytes_deinit(&lines);
    bytes_deinit(&fields);
}

static void test_the_first_matching_route_wins(void **state)
{
    (void)state;
    static const struct http_route routes[] = {{"/a/b", "GET, HEAD"}, {"/a/*", NULL}};
    assert_ptr_equal(HTTP_ROUTE_FIND(routes, "/a/b"), &routes[0]);
    assert_ptr_equal(HTTP_ROUTE_FIND(routes, "/a/bc"), &routes[1]);
    assert_ptr_equal(HTTP_ROUTE_FIND(routes, "/a/*x"), &routes[1]);
    assert_null(HTTP_ROUTE_FIND(routes, "/a"));
    assert_true(http_route_allows(&routes[0], "HEAD"));
    assert_false(http_route_allows(&routes[0], "GETS"));
    assert_true(http_route_allows(&routes[1], "BREW"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_queries_are_read_as_go_reads_them),
        cmocka_unit_test(test_every_byte_survives_escaping),
        cmocka_unit_test(test_a_value_cannot_add_a_field),
        cmocka_unit_test(test_the_first_matching_route_wins),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

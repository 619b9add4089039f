/* Quoting as Go does it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/assert.h"
#include "base/quote.h"

static void assert_quoted(void (*quote)(struct bytes *, struct slice), struct slice raw,
                          const char *wanted)
{
    struct bytes text = {0};
    quote(&text, raw);
    bytes_add(&text, "", 1);
    assert_string_equal((const char *)text.data, wanted);
    bytes_deinit(&text);
}

static void both_forms_escape_what_go_escapes(void **state)
{
    (void)state;
    static const struct {
        const char *raw;
        size_t n;
        const char *quoted, *json;
    } rows[] = {
        {"plain", 5, "\"plain\"", "\"plain\""},
        {"a\"b\\", 4, "\"a\\\"b\\\\\"", "\"a\\\"b\\\\\""},
        {"\0\x1b\x7f", 3, "\"\\x00\\x1b\\x7f\"", "\"\\u0000\\u001b\x7f\""},
        {"\n\t\a", 3, "\"\\n\\t\\a\"", "\"\\n\\t\\u0007\""},
        {"\xff\xc3", 2, "\"\\xff\\xc3\"", "\"\\ufffd\\ufffd\""},
        {"\xc3\xa9\xe2\x80\x8b", 5, "\"\xc3\xa9\\u200b\"", "\"\xc3\xa9\xe2\x80\x8b\""},
        {"<&>\xe2\x80\xa8", 6, "\"<&>\\u2028\"", "\"\\u003c\\u0026\\u003e\\u2028\""},
        {"\xed\xa0\x80", 3, "\"\\xed\\xa0\\x80\"", "\"\\ufffd\\ufffd\\ufffd\""},
        {"\xf3\xb0\x80\x80", 4, "\"\\U000f0000\"", "\"\xf3\xb0\x80\x80\""},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_quoted(quote_go, slice_of(rows[i].raw, rows[i].n), rows[i].quoted);
        assert_quoted(quote_json, slice_of(rows[i].raw, rows[i].n), rows[i].json);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(both_forms_escape_what_go_escapes)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* The framing of HTTP/1.1 requests, whole and cut at every byte. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "api/http/h1_syntax.h"
#include "base/assert.h"

#define HEAD "POST / HTTP/1.1\r\nA: b\r\n\r\n"

/* How many bytes pass, in pieces of `step`. Every body is chunked. */
static size_t scan(struct slice text, size_t step)
{
    struct h1_syntax s = {0};
    bool in_body = false;
    size_t at = 0;
    for (size_t n = 1; n > 0; at += n) {
        n = h1_syntax_scan(&s,
                           slice_of(text.data + at, text.len - at < step ? text.len - at : step));
        if (s.part == H1_PART_END && !in_body) {
            in_body = true;
            h1_syntax_begin_body(&s, true);
        }
    }
    return at;
}

static void test_the_scanner_stops_at_the_first_wrong_byte(void **state)
{
    (void)state;
    static const struct {
        const char *claim, *sound, *rest;
    } rows[] = {
        {"chunks with extensions and trailers pass",
         HEAD "A ;x=y\r\n01234\r6\n89\r\n0\r\nT: v\r\n\r\n", "GET"},
        {"a head may end its lines with LF", "\r\nGET / HTTP/1.0\nA: b\n\n", ""},
        {"the protocol is HTTP", "GET / H", "XYZ/1.1\r\n"},
        {"a target has no tab", "GET /", "\tx HTTP/1.1\r\n"},
        {"the head ends with CRLF", "GET / HTTP/1.1\r\n\r", "X"},
        {"fields are not folded", "GET / HTTP/1.1\r\nA:\r\n", " b\r\n"},
        {"a size ends with CRLF", HEAD "1\r", "Xa\r\n"},
        {"a size is not empty", HEAD "\r", "\n\r\n"},
        {"a size comes before its extension", HEAD, ";a\r\n"},
        {"a size is one number", HEAD "1 ", "2\r\n"},
        {"a size has 64 bits", HEAD "1000000000000000", "0\r\n"},
        {"an extension has no LF", HEAD "5;a", "\nzz\r\n"},
        {"data ends with CRLF", HEAD "1\r\na", "xx0\r\n"},
        {"data does not end with LF", HEAD "1\r\na", "\n0\r\n"},
        {"the last chunk ends with CRLF", HEAD "0\r\n\r", "X"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct bytes text = {0};
        bytes_printf(&text, "%s%s", rows[i].sound, rows[i].rest);
        for (size_t step = 1; step <= text.len; step++) {
            if (scan(bytes_slice(&text), step) != strlen(rows[i].sound)) {
                fail_msg("%s: in pieces of %zu", rows[i].claim, step);
            }
        }
        bytes_deinit(&text);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_scanner_stops_at_the_first_wrong_byte),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

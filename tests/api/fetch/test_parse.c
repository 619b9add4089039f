/* URLs, and answers that arrive in pieces of every size. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/fetch/answer.h"
#include "api/fetch/proxy.h"
#include "api/fetch/url.h"
#include "base/assert.h"

static void test_urls(void **state)
{
    (void)state;
    static const struct {
        const char *url, *parts; /* "": refused */
    } rows[] = {
        {"https://a.example", "a.example 443 "},
        {"HTTP://a:/x?y#z", "a 80 /x?y"},
        {"https://[2001:db8::1]:65535?q", "2001:db8::1 65535 ?q"},
        {"https://a:65536/", ""},
        {"https://a:4294967297/", ""},
        {"https://user@a/", ""},
        {"https://[::1/", ""},
        {"https:///x", ""},
        {"https://a/x y", ""},
        {"https://a/x\r\n", ""},
        {"ftp://a/", ""},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct fetch_url url;
        char parts[512] = "";
        if (fetch_url_parse(rows[i].url, &url)) {
            (void)snprintf(parts, sizeof(parts), "%s %d %.*s", url.address.host, url.address.port,
                           (int)url.target.len, url.target.data);
        }
        assert_string_equal(parts, rows[i].parts);
    }
}

static enum err feed_in_steps(struct fetch_answer *answer, const char *text, size_t step)
{
    enum err e = OK;
    while (e == OK && !answer->complete) {
        size_t n = strnlen(text, step);
        e = fetch_answer_feed(answer, slice_of(text, n), NULL);
        text += n;
    }
    return e;
}

#define OK_HEAD "HTTP/1.1 200 OK\r\n"
#define CHUNKED "Transfer-Encoding: chunked\r\n"

static void test_answers(void **state)
{
    (void)state;
    static const struct {
        const char *claim, *text;
        const char *body; /* NULL: a failure */
        bool reusable;
    } rows[] = {
        {"a length", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi", "hi", true},
        {"chunks and trailers",
         "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\nA: b\r\n\r\n", "hi",
         true},
        {"a body until the end", "HTTP/1.0 200 OK\r\n\r\nhi", "hi", false},
        {"an interim answer is skipped",
         "HTTP/1.1 100 Continue\r\nA: b\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi",
         "hi", true},
        {"304 has no body", "HTTP/1.1 304 Same\r\nContent-Length: 9\r\n\r\n", "", true},
        {"a tunnel", "HTTP/1.1 101 Go\r\nUpgrade: x\r\n\r\nraw", "raw", false},
        {"a cut body", "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nhi", NULL, false},
        {"cut chunks", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n", NULL,
         false},
        {"a status below 100", "HTTP/1.1 0 OK\r\n\r\n", NULL, false},
        {"another protocol", "SSH-2.0\r\n", NULL, false},
        {"LF alone ends lines of the head", "HTTP/1.1  200\nContent-Length: 2 \n\nhi", "hi", true},
        {"close", OK_HEAD "Connection: x, Close\r\nContent-Length: 0\r\n\r\n", "", false},
        {"HTTP/1.0 may be kept",
         "HTTP/1.0 200 OK\r\nConnection: keep-alive\r\nContent-Length: 0\r\n\r\n", "", true},
        {"HTTP/1.0 has no chunks", "HTTP/1.0 200 OK\r\n" CHUNKED "\r\nhi", "hi", false},
        {"equal lengths", OK_HEAD "Content-Length: 2\r\ncontent-length: 2\r\n\r\nhi", "hi", true},
        {"unequal lengths", OK_HEAD "Content-Length: 2\r\nContent-Length: 1\r\n\r\nhi", NULL,
         false},
        {"a length with a sign", OK_HEAD "Content-Length: +2\r\n\r\nhi", NULL, false},
        {"a length of 64 bits", OK_HEAD "Content-Length: 9223372036854775808\r\n\r\n", NULL, false},
        {"chunks win over a length",
         OK_HEAD "Content-Length: 1\r\n" CHUNKED "\r\n2\t\r\nhi\r\n0\r\n\r\n", "hi", false},
        {"a name with a blank means nothing", OK_HEAD "Content-Length : 1\r\n\r\nhi", "hi", false},
        {"another coding", OK_HEAD "Transfer-Encoding: gzip\r\n\r\nhi", NULL, false},
        {"two codings", OK_HEAD CHUNKED CHUNKED "\r\n0\r\n\r\n", NULL, false},
        {"a field without a colon", OK_HEAD "A\r\n\r\n", NULL, false},
        {"the first field is not folded", OK_HEAD " A: b\r\n\r\n", NULL, false},
        {"a CR in a value", OK_HEAD "A: b\rC: d\r\n\r\n", NULL, false},
        {"a chunk that is too long", OK_HEAD CHUNKED "\r\n1\r\naxx0\r\n\r\n", NULL, false},
        {"LF alone after a size", OK_HEAD CHUNKED "\r\n1\na\r\n0\r\n\r\n", NULL, false},
        {"an empty size", OK_HEAD CHUNKED "\r\n\r\n\r\n", NULL, false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        for (size_t step = 1; step <= strlen(rows[i].text); step++) {
            struct fetch_answer answer = {0};
            enum err e = feed_in_steps(&answer, rows[i].text, step);
            if ((e == OK) != (rows[i].body != NULL) || answer.reusable != rows[i].reusable ||
                (e == OK && !slice_eq(bytes_slice(&answer.body), slice_str(rows[i].body)))) {
                fail_msg("%s, in steps of %zu", rows[i].claim, step);
            }
            fetch_answer_deinit(&answer);
        }
    }
}

static void test_fields_are_unfolded_and_trimmed(void **state)
{
    (void)state;
    static const char fields[] = "A\0b c\0Empty\0\0Late\0d";
    const char *text = OK_HEAD "A:  b \r\n\t c\r\nServer : x\r\nEmpty:\r\nLate:\r\n d\r\n\r\n";
    struct fetch_answer answer = {0};
    assert_int_equal(feed_in_steps(&answer, text, 1), OK);
    assert_true(slice_eq(bytes_slice(&answer.fields), slice_of(fields, sizeof(fields))));
    fetch_answer_deinit(&answer);
}

static void test_the_caller_sets_the_limit_of_the_head(void **state)
{
    (void)state;
    struct bytes text = {0};
    bytes_printf(&text, OK_HEAD "A: %0200000d\r\n\r\n", 0);
    const size_t limits[] = {0, text.len - 1, text.len};
    for (size_t i = 0; i < ARRAY_LEN(limits); i++) {
        struct fetch_answer answer = {.head_bytes_max = limits[i]};
        assert_int_equal(fetch_answer_feed(&answer, bytes_slice(&text), NULL),
                         limits[i] == text.len ? OK : ERR_LIMIT);
        fetch_answer_deinit(&answer);
    }
    bytes_deinit(&text);
}

static void test_exceptions_from_a_proxy(void **state)
{
    (void)state;
    static const struct {
        const char *exceptions, *server;
        bool direct;
    } rows[] = {
        {"", "a.example", false},
        {"", "localhost", true},
        {"", "127.0.0.2", true},
        {"", "[::1]", true},
        {"b, ,*", "a.example", true},
        {"b, ,", "a.example", false},
        {"b, A.example ", "a.EXAMPLE", true},
        {"a.example", "b.a.example", true},
        {"a.example", "ba.example", false},
        {"long.a.example", "a.example", false},
        {".a.example", "a.example", false},
        {"*.a.example", "b.a.example", true},
        {"a.example:443", "a.example", true},
        {"a.example:8443", "a.example", false},
        {"2.7", "192.0.2.7", false},
        {"192.0.2.7:443", "192.0.2.7", true},
        {"192.0.2.0/24", "192.0.2.7", true},
        {"192.0.2.0/30,2001:db8::/32", "192.0.2.7", false},
        {"192.0.2.0/24", "a.example", false},
        {"2001:db8:0::1", "[2001:db8::1]", true},
        {"[2001:db8::1]:80", "[2001:db8::1]", false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct fetch_address server;
        struct fetch_proxy proxy;
        assert_true(fetch_address_parse(slice_str(rows[i].server), 443, &server));
        assert_null(fetch_proxy_choose("proxy:3128", rows[i].exceptions, &server, &proxy));
        if (fetch_proxy_is_set(&proxy) == rows[i].direct) {
            fail_msg("%s with NO_PROXY=%s", rows[i].server, rows[i].exceptions);
        }
    }
}

static void test_urls_of_a_proxy(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"", " 0 "},
        {"p:3128", "p 3128 "},
        {"HTTP://p/", "p 80 "},
        {"http://a:%40b@p", "p 80 Proxy-Authorization: Basic YTpAYg==\r\n"},
        {"a@p", "p 80 Proxy-Authorization: Basic YTo=\r\n"},
        {"socks5://p", "refused"},
        {"http://p:port", "refused"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct fetch_proxy proxy;
        char parts[1024] = "refused";
        if (fetch_proxy_choose(rows[i][0], "", &(struct fetch_address){"a", 443}, &proxy) == NULL) {
            (void)snprintf(parts, sizeof(parts), "%s %d %s", proxy.address.host, proxy.address.port,
                           proxy.lines);
        }
        assert_string_equal(parts, rows[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_urls),
        cmocka_unit_test(test_exceptions_from_a_proxy),
        cmocka_unit_test(test_urls_of_a_proxy),
        cmocka_unit_test(test_answers),
        cmocka_unit_test(test_fields_are_unfolded_and_trimmed),
        cmocka_unit_test(test_the_caller_sets_the_limit_of_the_head),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

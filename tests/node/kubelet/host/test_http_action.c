/* test_http_action.c - what a probe or hook sends, and where redirects lead it or a webhook. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/url_reference.h"
#include "node/kubelet/probe/http_action.h"
#include "tests/node/kubelet/host/scratch.h"

#define AGENT "User-Agent: kube-probe/1.37|"
#define ACCEPT "Accept: */*|"
#define CLOSE "Connection: close|"

/* "METHOD URL HOST BODY|FIELD|...", without the parts that are not set. */
static const char *shown(struct arena *a, const struct fetch_request *r)
{
    const char *head = str_printf(
        a, "%s %s %s%s %.*s", str_or(r->method, ""), r->url, r->host != NULL ? "host=" : "",
        str_or(r->host, ""), (int)r->body.len, r->body.len > 0 ? (const char *)r->body.data : "");
    const char *lines = str_join(a, str_split(a, r->headers, '\r'), "");
    return str_printf(a, "%s|%s", str_trim(a, head), str_join(a, str_split(a, lines, '\n'), "|"));
}

static void a_path_is_read_as_a_url(void **state)
{
    static const char *const rows[][2] = {
        {"", ""},
        {"live?a=b#c", "/live?a=b"},
        {"?a", "?a"},
        {"/a?", "/a?"},
        {"/a/../b/./", "/a/../b/./"},
        {"/{a}|b?q={c}", "/%7Ba%7D%7Cb?q={c}"},
        {"/a%2Fb[1]!", "/a%2Fb[1]!"},
        {"/a%2Fb[1]! ", "/a/b%5B1%5D%21%20"},
        {"/\xc3\xa9?\xc3\xa9", "/%C3%A9?\xc3\xa9"},
        {"/100%?x", "/100%25%3Fx"},
        {"/a?100%", "/a?100%"},
        {"/a?b#%", "/a%3Fb%23%25"},
        {"/a?b\n", "/a%3Fb%0A"},
        {"1:a?b", "/1:a%3Fb"},
        {"http://shop:80/live", "/live"},
        {"http://shop:x/live", "/http://shop:x/live"},
        {"//live", ""},
        {"///live", "///live"},
        /* Upstream can send neither of these. */
        {"/a?b c", "/a?b%20c"},
        {"shop:80/live", "/shop:80/live"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_string_equal(url_reference_at(*state, "http", "h:1", rows[i][0]),
                            str_printf(*state, "http://h:1%s", rows[i][1]));
    }
}

/* The examples of RFC 3986, section 5.4, and what Go adds. */
static void a_location_is_resolved_against_its_request(void **state)
{
    static const char *const rows[][2] = {
        {"g", "http://a/b/c/g"},
        {"./g", "http://a/b/c/g"},
        {"g/", "http://a/b/c/g/"},
        {"/g", "http://a/g"},
        {"//g", "http://g"},
        {"?y", "http://a/b/c/d;p?y"},
        {"?", "http://a/b/c/d;p?"},
        {"#s", "http://a/b/c/d;p?q"},
        {"g?y#s", "http://a/b/c/g?y"},
        {".", "http://a/b/c/"},
        {"..", "http://a/b/"},
        {"../g", "http://a/b/g"},
        {"../..", "http://a/"},
        {"../../../../g", "http://a/g"},
        {"/./g", "http://a/g"},
        {"/../g", "http://a/g"},
        {"g..", "http://a/b/c/g.."},
        {"./g/.", "http://a/b/c/g/"},
        {"g;x=1/../y", "http://a/b/c/y"},
        {"g?y/../x", "http://a/b/c/g?y/../x"},
        {"g//../h", "http://a/b/c/g/h"},
        {"%2E%2E/g", "http://a/b/c/%2E%2E/g"},
        {"g h/{i}", "http://a/b/c/g%20h/%7Bi%7D"},
        {"/g:h", "http://a/g:h"},
        {"HTTPS://i:1/x/../y", "https://i:1/y"},
        {"//i/x/../y", "http://i/y"},
        {"g:h", "g:h"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_string_equal(url_reference_resolve(*state, "http://a/b/c/d;p?q", rows[i][0]),
                            rows[i][1]);
    }
    assert_string_equal(url_reference_resolve(*state, "http://a", "g"), "http://a/g");
}

static struct fetch_trail begin(struct arena *a, const char *fields)
{
    return http_action_begin(a, yaml(a, str_printf(a, "{%s}", fields)), "h:1", "probe");
}

static void the_pods_headers_are_sent_as_go_sends_them(void **state)
{
    static const char *const rows[][2] = {
        {"", "|" AGENT ACCEPT CLOSE},
        {"{name: x-API-key, value: ' k '}, {name: X-Api-Key, value: ''}",
         "|" AGENT "X-Api-Key: k|X-Api-Key: |" ACCEPT CLOSE},
        {"{name: user-agent, value: a}, {name: User-Agent, value: b}",
         "|User-Agent: a|" ACCEPT CLOSE},
        {"{name: User-Agent, value: ''}", "|" ACCEPT CLOSE},
        {"{name: Accept, value: a}, {name: accept, value: b}",
         "|" AGENT "Accept: a|Accept: b|" CLOSE},
        {"{name: Accept, value: ''}, {name: Accept, value: b}", "|" AGENT CLOSE},
        {"{name: host, value: a}, {name: Host, value: b}", " host=a|" AGENT ACCEPT CLOSE},
        {"{name: Host, value: ''}", "|" AGENT ACCEPT CLOSE},
        {"{name: Host, value: a/b}", " host=|" AGENT ACCEPT CLOSE},
        {"{name: Content-Length, value: '1'}, {name: Trailer, value: a}, "
         "{name: Transfer-Encoding, value: chunked}",
         "|" AGENT ACCEPT CLOSE},
        {"{name: Connection, value: Close}", "|" AGENT "Connection: Close|" ACCEPT},
        {"{name: Connection, value: keep-alive}", "|" AGENT "Connection: keep-alive|" ACCEPT CLOSE},
        {"{name: Connection, value: Upgrade}, {name: Upgrade, value: a}",
         "|" AGENT "Connection: Upgrade|Upgrade: a|" ACCEPT},
        {"{name: A, value: \"b\\nC: d\"}", "|" AGENT "A: b C: d|" ACCEPT CLOSE},
    };
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct fetch_trail trail = begin(a, str_printf(a, "httpHeaders: [%s]", rows[i][0]));
        assert_string_equal(shown(a, &trail.request), str_printf(a, "http://h:1%s", rows[i][1]));
    }
    struct fetch_trail trail = begin(a, "scheme: HTTPS, path: '//u:p@other/x'");
    assert_string_equal(shown(a, &trail.request),
                        "https://h:1/x|" AGENT ACCEPT CLOSE "Authorization: Basic dTpw|");
}

/* `answers` reads "302 /a,307 /b". Returns the last request, or how the trail has ended. */
static const char *walk(struct arena *a, struct fetch_request first, enum fetch_reach reach,
                        const char *answers)
{
    struct fetch_trail trail = fetch_trail_begin(a, &first, reach);
    STRINGS_EACH (answer, str_split(a, answers, ',')) {
        if (!fetch_trail_follow(a, &trail, (int)strtol(*answer, NULL, 10),
                                *answer + strlen("302 "))) {
            return str_or(trail.error, "last");
        }
    }
    return shown(a, &trail.request);
}

#define THREE "302 a,302 a,302 a"

static void a_probe_follows_redirects_on_its_host(void **state)
{
    static const char *const rows[][2] = {
        {"300 /b", "last"},
        {"304 /b", "last"},
        {"305 /b", "last"},
        {"201 /b", "last"},
        {"302 ", "last"},
        {"301 /b", "GET http://h:1/b host=shop|Cookie: c|Referer: http://h:1/a|"},
        {"303 /b,308 c", "GET http://h:1/c host=shop|Cookie: c|Referer: http://h:1/b|"},
        {"307 //h:2/b", "http://h:2/b host=shop|Cookie: c|Content-Type: t|Referer: http://h:1/a|"},
        {"302 https://h/b,302 c", "GET https://h/c|Cookie: c|Referer: https://h/b|"},
        {"302 https://h/b,302 http://h/c", "GET http://h/c|Cookie: c|"},
        {"302 //u@h/b,302 c",
         "GET http://h/c host=shop|Cookie: c|Referer: http://h/b|Authorization: Basic dTo=|"},
        {"302 http://shop/b", "last"},
        {"302 http://H:1/b", "last"},
        {"302 mailto:h", "last"},
        {"302 http:/b", "last"},
        {"302 /%", "failed to parse Location header \"/%\": invalid URL escape \"%\""},
        {THREE "," THREE "," THREE, "GET http://h:1/a host=shop|Cookie: c|Referer: http://h:1/a|"},
        {THREE "," THREE "," THREE ",302 a", "stopped after 10 redirects"},
        {THREE "," THREE "," THREE ",302 //i", "last"},
    };
    struct fetch_request first = {
        .url = "http://h:1/a", .host = "shop", .headers = "Cookie: c\r\nContent-Type: t\r\n"};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_string_equal(walk(*state, first, FETCH_WITHIN_HOST, rows[i][0]), rows[i][1]);
    }
    first =
        (struct fetch_request){.url = "http://h:1/a", .host = "h:1", .headers = "Referer: r\r\n"};
    assert_string_equal(walk(*state, first, FETCH_WITHIN_HOST, "307 //h:2"),
                        "http://h:2|Referer: r|");
}

static void a_webhook_keeps_its_credentials_for_its_own_server(void **state)
{
    static const char *const rows[][2] = {
        {"307 ../b",
         "POST https://h/b  body|Authorization: t|Content-Type: j|Referer: https://h/x/a|"},
        {"302 b", "GET https://h/x/b|Authorization: t|Referer: https://h/x/a|"},
        {"303 b,307 c", "GET https://h/x/c|Authorization: t|Referer: https://h/x/b|"},
        {"308 https://H:443/",
         "POST https://H:443/  body|Authorization: t|Content-Type: j|Referer: https://h/x/a|"},
        {"302 https://h:2/", "GET https://h:2/|Referer: https://h/x/a|"},
        {"302 //i/,302 //h/", "GET https://h/|Referer: https://i/|"},
        {"307 http://h/", "the redirect to \"http://h/\" leads to no https URL"},
    };
    const struct fetch_request first = {.method = "POST",
                                        .url = "https://h/x/a",
                                        .body = slice_str("body"),
                                        .headers = "Authorization: t\r\nContent-Type: j\r\n"};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_string_equal(walk(*state, first, FETCH_ANY_SECURE, rows[i][0]), rows[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_path_is_read_as_a_url),
        cmocka_unit_test(a_location_is_resolved_against_its_request),
        cmocka_unit_test(the_pods_headers_are_sent_as_go_sends_them),
        cmocka_unit_test(a_probe_follows_redirects_on_its_host),
        cmocka_unit_test(a_webhook_keeps_its_credentials_for_its_own_server),
    };
    return cmocka_run_group_tests(tests, scratch_open, scratch_close);
}

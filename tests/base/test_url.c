/* URLs by the rules of Go. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdlib.h>

#include "base/text.h"
#include "base/url.h"

/* "scheme|opaque|user|name|port|path|query|fragment", or the reason of the refusal. */
static const char *outcome(struct arena *a, const char *text, enum url_rules rules)
{
    struct url url;
    struct err_ctx ec = {{0}};
    if (url_parse(slice_str(text), rules, &url, &ec) != OK) {
        return str_copy(a, ec.text);
    }
    const struct slice parts[] = {url.scheme,    url.opaque, url.user,  url.host.name,
                                  url.host.port, url.path,   url.query, url.fragment};
    const char *texts[ARRAY_LEN(parts) + 1] = {0};
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        texts[i] = str_of_slice(a, parts[i]);
    }
    return str_join(a, texts, "|");
}

static void urls_are_split_or_refused(void **state)
{
    (void)state;
    static const struct {
        enum url_rules rules;
        const char *text, *outcome;
    } rows[] = {
        {URL_ANY, "HTTPS://u:p@w@a.b:8/c%20d?e=%#f?", "HTTPS||u:p@w|a.b|8|/c%20d|e=%|f?"},
        {URL_ANY, "http://[fe80::1%25eth0]:1", "http|||fe80::1%25eth0|1|||"},
        {URL_ANY, "http://a:b:1", "http|||a:b|1|||"},
        {URL_ANY, "http://%c3%a4:", "http|||%c3%a4||||"},
        {URL_ANY, "mailto:a@b?c", "mailto|a@b|||||c|"},
        {URL_ANY, "unix:///run/a", "unix|||||/run/a||"},
        {URL_ANY, "//a/b", "|||a||/b||"},
        {URL_ANY, "///a", "|||||///a||"},
        {URL_ANY, "a/b:c", "|||||a/b:c||"},
        {URL_ANY, "", "|||||||"},
        {URL_ANY, ":a", "missing protocol scheme"},
        {URL_ANY, "10.0.0.1:80", "first path segment in URL cannot contain colon"},
        {URL_ANY, "http://a\n", "net/url: invalid control character in URL"},
        {URL_ANY, "http://a:x", "invalid port \":x\" after host"},
        {URL_ANY, "http://[::1]x", "invalid port \"x\" after host"},
        {URL_ANY, "http://[::1:2", "missing ']' in host"},
        {URL_ANY, "http://[1.2.3.4]", "invalid host: only an IPv6 address stands in brackets"},
        {URL_ANY, "http://a b", "invalid character \" \" in host name"},
        {URL_ANY, "http://a%20", "invalid URL escape \"%20\""},
        {URL_ANY, "http://[fe80::1%eth0]", "invalid URL escape \"%et\""},
        {URL_ANY, "http://%H:1", "invalid URL escape \"%H:\""},
        {URL_ANY, "http://u^@a", "net/url: invalid userinfo"},
        {URL_ANY, "/a%2", "invalid URL escape \"%2\""},
        {URL_ANY, "/#%zz", "invalid URL escape \"%zz\""},
        {URL_REQUEST, "//a/b#c", "|||||//a/b#c||"},
        {URL_REQUEST, "*", "|||||*||"},
        {URL_REQUEST, "", "empty url"},
        {URL_REQUEST, "a/b", "invalid URI for request"},
        {URL_REQUEST, "http://a#b", "invalid character \"#\" in host name"},
        {URL_OF_MEMBER, "http://u^@[fe80::1%eth0]:1", "http||u^|fe80::1%eth0|1|||"},
    };
    struct arena *a = xarena_create(4096);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_string_equal(outcome(a, rows[i].text, rows[i].rules), rows[i].outcome);
    }
    arena_destroy(&a);
}

static void addresses_give_their_host_and_port(void **state)
{
    (void)state;
    static const struct {
        const char *text, *host, *port;
        bool has_form;
    } rows[] = {
        {"a:1", "a", "1", true},
        {"https://[::1]:2", "::1", "2", true},
        {":", "", "", true},
        {"::1:2", "::1", "2", false},
        {"[::1]", "::1", "none", false},
        {"http://a", "a", "none", false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *port = NULL;
        char *host = url_host_copy(rows[i].text, &port);
        struct url_host parts = url_split_host(slice_str(url_address(rows[i].text)));
        assert_string_equal(host, rows[i].host);
        assert_string_equal(port != NULL ? port : "none", rows[i].port);
        assert_int_equal(url_host_has_form(&parts), rows[i].has_form);
        free(host);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(urls_are_split_or_refused),
        cmocka_unit_test(addresses_give_their_host_and_port),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

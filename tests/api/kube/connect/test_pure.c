/* Link rewriting, SPDY frames, and the addresses that the proxy may use. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/kube/connect/internal.h"
#include "api/kube/connect/rewrite.h"
#include "api/kube/connect/status_guard.h"
#include "base/assert.h"

static void test_only_global_unicast_addresses_are_allowed(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        bool allowed;
    } rows[] = {
        {"10.244.0.7", true},        {"192.0.2.1", true},
        {"fd00::1", true},           {"127.0.0.2", false},
        {"::ffff:127.0.0.1", false}, {"::1", false},
        {"0.0.0.0", false},          {"::", false},
        {"169.254.1.1", false},      {"fe80::1", false},
        {"239.1.1.1", false},        {"ff05::1", false},
        {"255.255.255.255", false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct ip ip;
        if (!ip_parse(slice_str(rows[i].text), &ip) || connect_ip_allowed(&ip) != rows[i].allowed) {
            fail_msg("%s", rows[i].text);
        }
    }
}

static void test_links_are_rewritten_however_the_page_is_cut(void **state)
{
    (void)state;
    static const struct rewrite_rule rule = {"/P", "pod:80"};
    static const struct {
        const char *claim, *page, *expected; /* NULL: unchanged */
    } rows[] = {
        {"an absolute path", "<a href=\"/x?y\">/z</a>", "<a href=\"/P/x?y\">/z</a>"},
        {"any case and quotes", "<IMG alt='>' ismap SRC = '/x' usemap=/y>",
         "<IMG alt='>' ismap SRC = '/P/x' usemap=/P/y>"},
        {"the server's own host", "<form action=http://pod:80/x >", "<form action=/P/x >"},
        {"another host", "<a href=//other/x><a href=http://pod:8080/x>", NULL},
        {"relative and empty links", "<a href=x><a href=''><a href=>", NULL},
        {"a link that has the prefix", "<a href=/P/x>", NULL},
        {"attributes that are no links", "<div href=/x><a data-href=/x>", NULL},
        {"text", "1 < a href=/x >", NULL},
        {"a comment", "<!-- > <a href=/x> ---><a href=/y>", "<!-- > <a href=/x> ---><a href=/P/y>"},
        {"a script", "<script src=/s>'<a href=/x>'</SCRIPT><a href=/y>",
         "<script src=/P/s>'<a href=/x>'</SCRIPT><a href=/P/y>"},
        {"a page that ends in a link", "<a href=\"/x", NULL},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        for (size_t cut = 0; cut <= strlen(rows[i].page); cut++) {
            struct rewrite_html page = {0};
            struct bytes out = {0};
            rewrite_html(&page, &rule, slice_of(rows[i].page, cut), &out);
            rewrite_html(&page, &rule, slice_str(rows[i].page + cut), &out);
            bytes_add(&out, page.held.data, page.held.len);
            const char *expected = rows[i].expected != NULL ? rows[i].expected : rows[i].page;
            if (!slice_eq(bytes_slice(&out), slice_str(expected))) {
                fail_msg("%s: %.*s", rows[i].claim, (int)out.len, out.data);
            }
            bytes_deinit(&page.held);
            bytes_deinit(&out);
        }
    }
}

static void test_frames_are_read_in_pieces_of_every_size(void **state)
{
    (void)state;
    struct bytes wire = {0};
    spdy_write_open(&wire, 3, "stdout", true);
    spdy_write_data(&wire, 3, slice_str("hello"), false);
    spdy_write_ping(&wire, 2);
    spdy_write_data(&wire, 3, slice_str("world"), true);
    spdy_write_data(&wire, 5, slice_str(""), true);
    for (size_t step = 1; step <= wire.len; step++) {
        struct spdy_reader reader = {0};
        struct bytes got = {0};
        for (size_t at = 0; at < wire.len; at += step) {
            struct slice in = slice_of(wire.data + at, wire.len - at < step ? wire.len - at : step);
            for (struct spdy_event event; spdy_read(&reader, &in, &event);) {
                bytes_add(&got, event.data.data, event.data.len);
                if (event.type != SPDY_DATA || event.ends) {
                    bytes_printf(&got, "[%u %u]", event.type, event.id);
                }
            }
        }
        assert_true(slice_eq(bytes_slice(&got), slice_str("[1 3]hello[6 2]world[0 3][0 5]")));
        bytes_deinit(&got);
    }
    bytes_deinit(&wire);
}

static void test_only_an_error_stream_gets_a_space(void **state)
{
    (void)state;
    static const char wire[] = "\x80\3\0\2\0\0\0\5\0\0\0\1h" /* SYN_REPLY */
                               "\0\0\0\1\0\0\0\2{}";
    STRINGS_EACH (type, STRINGS("error", "stdin", "stdout", "stderr", "resize")) {
        for (size_t cut = 0; cut < sizeof(wire); cut++) {
            struct status_guard guard = {.is_waiting = true};
            struct bytes out = {0};
            spdy_write_open(&out, 1, *type, true);
            spdy_write_open(&out, 3, "error", false);
            status_guard_from_client(&guard, slice_of(out.data, cut));
            status_guard_from_client(&guard, slice_of(out.data + cut, out.len - cut));
            bytes_reset(&out);
            status_guard_from_server(&guard, slice_of(wire, cut), &out);
            status_guard_from_server(&guard, slice_of(wire + cut, sizeof(wire) - 1 - cut), &out);
            struct bytes data = {0};
            struct spdy_reader reader = {0};
            struct slice in = bytes_slice(&out);
            for (struct spdy_event event; spdy_read(&reader, &in, &event);) {
                bytes_add(&data, event.data.data, event.data.len);
            }
            assert_true(
                slice_eq(bytes_slice(&data), slice_str(str_eq(*type, "error") ? " {}" : "{}")));
            bytes_deinit(&data);
            bytes_deinit(&out);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_global_unicast_addresses_are_allowed),
        cmocka_unit_test(test_links_are_rewritten_however_the_page_is_cut),
        cmocka_unit_test(test_frames_are_read_in_pieces_of_every_size),
        cmocka_unit_test(test_only_an_error_stream_gets_a_space),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* test_name_files.c - which names are asked for, and what the hosts file answers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/srv/name_files.h"
#include "base/assert.h"

#define L10 "abcdefghij"
#define L61 L10 L10 L10 L10 L10 L10 "k"
#define L63 L61 "lm"
#define L251 L63 "." L63 "." L61 "." L61
#define L253 L63 "." L63 "." L63 "." L61

/* `found` has a space behind each word. */
static void expect_words(const char *claim, struct bytes *found, const char *wanted)
{
    struct slice words = slice_of(found->data, found->len - (found->len > 0));
    if (!slice_eq(words, slice_str(wanted))) {
        fail_msg("%s: got \"%.*s\"", claim, (int)words.len, (const char *)words.data);
    }
    bytes_deinit(found);
}

static const struct {
    const char *claim, *conf, *host, *name, *asked;
} searches[] = {
    {"a short name is tried last", "search a b", "h", "db", "db.a. db.b. db."},
    {"a name with a dot is tried first", "search a", "h", "db.x", "db.x. db.x.a."},
    {"an absolute name is not searched", "search a\noptions ndots:5", "h", "db.", "db."},
    {"the root is no search domain", "search .", "h", "db", "db."},
    {"nor among others", "search a . b.\noptions ndots:5", "h", "d.x", "d.x.a. d.x.b. d.x."},
    {"ndots 0", "search a\noptions ndots:0", "h", "db", "db. db.a."},
    {"ndots is reached", "search a\noptions edns0 ndots:2", "h", "d.x.y", "d.x.y. d.x.y.a."},
    {"domain takes one name", "search a\ndomain b c", "h", "db", "db.b. db."},
    {"the last line counts", "domain b\nsearch a\nsearch c", "h", "db", "db.c. db."},
    {"the root as the domain", "domain .", "h", "db", "db."},
    {"the host's domain is the default", "", "h.site", "db", "db.site. db."},
    {"also behind the root alone", "search .", "h.site", "db", "db.site. db."},
    {"a list replaces it", "search a", "h.site", "db", "db.a. db."},
    {"a name is asked for once", "search a A. b a", "h", "db", "db.a. db.b. db."},
    {"CRLF and tabs", " search\ta  b\r\noptions ndots:2\r\n", "h", "d.x", "d.x.a. d.x.b. d.x."},
    {"comments", "search a\n#search b\n; search c\n", "h", "db", "db.a. db."},
    {"a malformed domain spoils no other", "search a..b .c d", "h", "db", "db.d. db."},
    {"a domain that makes it too long", "search ab c", "h", L251, L251 ". " L251 ".c."},
    {"the longest name", "search a", "h", L253, L253 "."},
    {"the longest absolute name", "search a", "h", L253 ".", L253 "."},
    {"a longer name", "search a", "h", L253 "x", ""},
    {"a long label", "search a", "h", L63 "x", ""},
    {"an empty label", "search a", "h", "db..x", ""},
    {"no name", "search a", "h", "", ""},
    {"a mistyped address", "search a", "h", "10.0.0.256", ""},
    {"an escape", "search a", "h", "d\\.b", ""},
    {"a service", "search a", "h", "_etcd._tcp.x", "_etcd._tcp.x. _etcd._tcp.x.a."},
    {"onion names stay off the DNS", "search onion", "h", "db", "db."},
};

static void names_are_searched_in_the_order_of_go(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(searches); i++) {
        struct resolv_conf conf;
        struct search_list list;
        struct bytes asked = {0};
        resolv_conf_parse(slice_str(searches[i].conf), searches[i].host, &conf);
        resolv_conf_search(&conf, searches[i].name, &list);
        for (size_t k = 0; k < list.n; k++) {
            bytes_printf(&asked, "%s ", list.names[k]);
        }
        expect_words(searches[i].claim, &asked, searches[i].asked);
    }
}

static void servers_and_options_have_defaults_and_limits(void **state)
{
    (void)state;
    static const struct {
        const char *conf, *read; /* servers, then ndots, timeout, attempts, rotate and TCP */
    } rows[] = {
        {"", "127.0.0.1 ::1 1 5 2 0 0"},
        {"nameserver dns\nnameserver 192.0.2.1 # first\r\nnameserver fe80::1%eth0\r\n"
         "nameserver ::2\nnameserver ::3",
         "192.0.2.1 fe80::1%eth0 ::2 1 5 2 0 0"},
        {"options ndots:99999999999 timeout:0 attempts:x", "127.0.0.1 ::1 15 1 1 0 0"},
        {"options timeout:12 rotate\noptions attempts:3 use-vc", "127.0.0.1 ::1 1 12 3 1 1"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct resolv_conf c;
        struct bytes read = {0};
        resolv_conf_parse(slice_str(rows[i].conf), "h", &c);
        for (size_t k = 0; k < c.n_servers; k++) {
            bytes_printf(&read, "%s ", c.servers[k]);
        }
        bytes_printf(&read, "%u %u %u %d %d ", c.ndots, c.timeout_s, c.attempts, c.rotate,
                     c.tcp_only);
        expect_words(rows[i].conf, &read, rows[i].read);
    }
}

static void the_hosts_file_gives_every_address_of_a_name(void **state)
{
    (void)state;
    static const char hosts[] = "192.0.2.1\tdb.test db # old\r\n#192.0.2.2 db\n"
                                "nonsense db\n\n2001:db8::1 DB.Test.\r\n192.0.2.3 last";
    static const struct {
        const char *name, *addresses;
    } rows[] = {
        {"db", "192.0.2.1"},
        {"db.test", "192.0.2.1 2001:db8::1"},
        {"db.TEST.", "192.0.2.1 2001:db8::1"},
        {"last", "192.0.2.3"},
        {"db.", ""},
        {"old", ""},
        {"", ""},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct bytes found = {0};
        char ip[IP_TEXT_BYTES];
        for (struct slice text = slice_str(hosts); hosts_next_address(&text, rows[i].name, ip);) {
            bytes_printf(&found, "%s ", ip);
        }
        expect_words(rows[i].name, &found, rows[i].addresses);
    }
}

static void the_hosts_file_gives_every_name_of_an_address(void **state)
{
    (void)state;
    static const char hosts[] = "192.0.2.1 a b # old\r\n192.0.2.10 other\n#192.0.2.1 off\n"
                                "2001:DB8:0::1 six\nfe80::1%eth0 link\n192.0.2.1\tc.test";
    static const struct {
        const char *address, *names;
    } rows[] = {
        {"192.0.2.1", "a b c.test"}, {"2001:db8::1", "six"}, {"fe80::1", "link"},
        {"192.0.2.2", ""},           {"nonsense", ""},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct bytes found = {0};
        hosts_add_names(slice_str(hosts), rows[i].address, &found);
        for (size_t k = 0; k < found.len; k++) {
            found.data[k] = found.data[k] == '\0' ? ' ' : found.data[k];
        }
        expect_words(rows[i].address, &found, rows[i].names);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(names_are_searched_in_the_order_of_go),
        cmocka_unit_test(servers_and_options_have_defaults_and_limits),
        cmocka_unit_test(the_hosts_file_gives_every_address_of_a_name),
        cmocka_unit_test(the_hosts_file_gives_every_name_of_an_address),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

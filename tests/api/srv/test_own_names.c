/* The names of a host that go into its certificate. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/srv/own_names.h"

static void a_host_has_its_short_and_full_names(void **state)
{
    (void)state;
    static const struct {
        const char *claim, *host_name, *hosts, *resolver, *names;
    } rows[] = {
        {"a short name stands alone", "a", "127.0.0.1 localhost a", "", "a"},
        {"a full name gives its first label too", "A.Example.com", "", "", "a a.example.com"},
        {"the hosts file has the full name", "a", "127.0.1.1 a.example.com a db", "",
         "a a.example.com"},
        {"another host's line does not count", "a", "10.0.0.1 a\n10.0.0.2 a.other.example", "",
         "a"},
        {"each search domain gives a name", "a", "", "search one.test two.test.",
         "a a.one.test a.two.test"},
        {"the root domain gives none", "a", "", "search .", "a"},
        {"an underscore is invalid", "my_host", "", "search one.test", ""},
        {"so is a byte outside ASCII", "b\xc3\xbcro", "", "", ""},
        {"so is a hyphen at an end", "a-", "", "", ""},
        {"an IP address is no name", "10.0.0.1", "", "", ""},
        {"the kernel's default is no name", "(none)", "", "", ""},
        {"nor is an empty one", "", "", "search one.test", ""},
    };
    struct arena *a = xarena_create(0);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct resolv_conf conf;
        resolv_conf_parse(slice_str(rows[i].resolver), rows[i].host_name, &conf);
        const char *const *names =
            own_names_of(a, rows[i].host_name, slice_str(rows[i].hosts), &conf);
        const char *text = names != NULL ? str_join(a, names, " ") : "";
        if (!str_eq(text, rows[i].names)) {
            fail_msg("%s: %s", rows[i].claim, text);
        }
    }
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_host_has_its_short_and_full_names)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

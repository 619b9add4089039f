/* Where a host's own commands dial its server. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/client/detour.h"

static void the_advertised_url_leads_to_a_listener(void **state)
{
    (void)state;
    static const struct {
        const char *claim, *advertised, *listening, *url, *target;
    } rows[] = {
        {"a listener at that address needs none", "https://10.0.0.1:1",
         "https://127.0.0.1:1,https://10.0.0.1:1", "https://10.0.0.1:1", ""},
        {"a wildcard is reached on loopback", "https://a.test:1", "https://[::]:2",
         "https://a.test:1", "127.0.0.1:2"},
        {"an inner address is reached itself", "https://[2001:db8::1]:1", "https://[fd00::1]:1",
         "[2001:db8::1]:1", "[fd00::1]:1"},
        {"a path does not matter", "https://a.test:1", "https://10.0.0.1:1",
         "https://a.test:1/metrics", "10.0.0.1:1"},
        {"another port is another server", "https://a.test:12", "https://0.0.0.0:12",
         "https://a.test:1", ""},
        {"so is another host", "https://a.test:1", "https://0.0.0.0:1", "https://b.test:1", ""},
        {"listeners of other schemes, and names, are skipped", "https://a.test:1, https://b.test:1",
         "http://127.0.0.1:2, unixs://s:3, https://c.test:4, https://10.0.0.1:5",
         "https://a.test:1", "10.0.0.1:5"},
        {"no settings give none", "", "", "https://a.test:1", ""},
    };
    struct arena *a = xarena_create(0);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *detour = detour_between(a, rows[i].advertised, rows[i].listening);
        const char *target = str_or(detour_target(detour, rows[i].url), "");
        if (!str_eq(target, rows[i].target)) {
            fail_msg("%s: %s", rows[i].claim, target);
        }
    }
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_advertised_url_leads_to_a_listener)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

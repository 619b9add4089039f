/* test_blocks.c - lists of ipBlocks, and the intervals that they become. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/yaml.h"
#include "node/netpol/internal.h"

static void blocks_become_one_set(void **state)
{
    (void)state;
    static const struct {
        const char *claim, *blocks, *set;
    } rows[] = {
        {"neighbors merge", "{cidr: 10.0.1.0/24}, {cidr: 10.0.0.0/24}", "{10.0.0.0-10.0.1.255}"},
        {"an inner block adds nothing",
         "{cidr: 10.0.0.0/8}, {cidr: 10.1.0.0/16}, {cidr: 11.0.0.1/32}",
         "{10.0.0.0-10.255.255.255,11.0.0.1}"},
        {"another block fills a hole",
         "{cidr: 10.0.0.0/24, except: [10.0.0.8/29]}, {cidr: 10.0.0.8/30}",
         "{10.0.0.0-10.0.0.11,10.0.0.16-10.0.0.255}"},
        {"holes overlap, and lie at both ends of all addresses",
         "{cidr: 0.0.0.0/0, except: [255.0.0.0/8, 0.1.0.0/16, 0.0.0.0/8, 0.0.0.0/8]}",
         "{1.0.0.0-254.255.255.255}"},
        {"nothing follows the last address", "{cidr: 0.0.0.0/0}, {cidr: 255.255.255.255/32}",
         "{0.0.0.0-255.255.255.255}"},
        {"holes leave nothing", "{cidr: 10.0.0.0/31, except: [10.0.0.1/32, 10.0.0.0/32]}", NULL},
        {"IPv6 borrows across bytes", "{cidr: 'fd00::/16', except: ['fd00:8000::/17']}",
         "{fd00::-fd00:7fff:ffff:ffff:ffff:ffff:ffff:ffff}"},
    };
    struct arena *a = xarena_create(0);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct val *blocks =
            kube_yaml_parse(a, slice_str(str_printf(a, "[%s]", rows[i].blocks)), NULL);
        bool ipv6 = strstr(rows[i].blocks, "::") != NULL;
        const char *set = netpol_blocks_set(a, &svc_families[ipv6], blocks);
        if (!str_eq(str_or(set, ""), str_or(rows[i].set, ""))) {
            fail_msg("%s: %s", rows[i].claim, str_or(set, "empty"));
        }
        assert_null(netpol_blocks_set(a, &svc_families[!ipv6], blocks));
    }
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(blocks_become_one_set)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

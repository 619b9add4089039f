/* test_service_ranges.c - a ServiceCIDR passes the checks that a flag has to pass. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "cluster/record/ranges.h"

static void a_range_is_refused_for_what_it_would_cut_off(void **state)
{
    (void)state;
    static const struct {
        const char *range, *refusal;
    } rows[] = {
        {"10.97.0.0/16", NULL},
        {"10.96.0.0/12", NULL},
        {"fd00:1::/112", NULL},
        {"10.0.0.0/8", "its pods in 10.244.0.0/16"},
        {"10.244.7.0/24", "its pods in 10.244.0.0/16"},
        {"192.168.0.0/16", "the subnet"},
        {"172.20.0.0/16", NULL},
        {"169.254.1.0/24", "link-local"},
        {"0.0.0.0/0", "wider than /8"},
    };
    struct arena *a = xarena_create(0);
    const struct cluster_record record = {.service_ranges = "10.96.0.0/16",
                                          .pod_ranges = "10.244.0.0/16"};
    struct network_use route = {.kind = NETWORK_OTHER, .text = "a route"};
    struct network_use subnet = {.next = &route, .kind = NETWORK_SUBNET, .text = "the subnet"};
    assert_true(cidr_parse(slice_str("172.20.1.0/24"), &route.range));
    assert_true(cidr_parse(slice_str("192.168.1.0/24"), &subnet.range));
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *refusal = ranges_check_service_cidr(a, &record, rows[i].range, &subnet);
        if (rows[i].refusal == NULL ? refusal != NULL
                                    : strstr(str_or(refusal, ""), rows[i].refusal) == NULL) {
            fail_msg("%s: %s", rows[i].range, str_or(refusal, "passes"));
        }
    }
    /* The cluster's own range stays valid, whatever a host has put there since. */
    assert_true(cidr_parse(slice_str("10.96.1.0/24"), &subnet.range));
    assert_null(ranges_check_service_cidr(a, &record, "10.96.0.0/16", &subnet));
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_range_is_refused_for_what_it_would_cut_off),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Addresses and ranges: spellings and arithmetic. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/ip.h"

static void ranges_are_read_and_printed(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    static const char *const rows[][3] = {
        {"host bits go", "10.1.255.3/17", "10.1.128.0/17"},
        {"leading zeros are decimal", "010.0.0.0/08", "10.0.0.0/8"},
        {"a mapped range is IPv4", "::ffff:1.2.3.0/120", "1.2.3.0/24"},
        {"the first of equal gaps is shortened", "A:0:0:1:0:0:1:1/128", "a::1:0:0:1:1/128"},
        {"a single zero is not shortened", "1::2:3:4:5:6:7/128", "1:0:2:3:4:5:6:7/128"},
        {"IPv6 is never dotted", "::1.2.3.4/128", "::102:304/128"},
        {"the prefix fits the family", "1.2.3.4/33", "refused"},
        {"the prefix has no sign", "1.2.3.4/+8", "refused"},
        {"IPv4 has four parts", "1.2.3/8", "refused"},
        {"zones are refused", "fe80::1%lo/64", "refused"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct cidr range;
        const char *text =
            cidr_parse(slice_str(rows[i][1]), &range) ? cidr_text(a, &range) : "refused";
        if (!str_eq(text, rows[i][2])) {
            fail_msg("%s: %s", rows[i][0], text);
        }
    }
    arena_destroy(&a);
}

static void a_range_ends_at_its_size(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    struct cidr range;
    assert_true(cidr_parse(slice_str("10.0.254.9/23"), &range));
    struct ip last = cidr_address(&range, cidr_size(&range) - 1);
    struct ip beyond = cidr_address(&range, cidr_size(&range));
    assert_string_equal(ip_text(a, &beyond), "10.1.0.0");
    assert_true(cidr_contains(&range, &last));
    assert_false(cidr_contains(&range, &beyond));
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ranges_are_read_and_printed),
        cmocka_unit_test(a_range_ends_at_its_size),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

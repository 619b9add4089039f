/* test_prober.c - which addresses get probes. No pass runs here, so nothing is sent. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"
#include "cluster/system/prober.h"

static void only_the_address_of_another_host_is_probed(void **state)
{
    (void)state;
    static const struct {
        const char *address;
        int64_t port;
        bool is_probed;
    } rows[] = {
        {"192.0.2.1", 10250, true},
        {"2001:db8::1", 10250, true},
        {"192.0.2.1", 0, false},
        {"192.0.2.1", 65536 + 22, false},
        {"127.0.0.2", 10250, false},
        {"::1", 10250, false},
        {"::ffff:127.0.0.1", 10250, false},
        {"0.0.0.0", 10250, false},
        {"169.254.1.1", 10250, false},
        {"fe80::1", 10250, false},
        {"224.0.0.1", 10250, false},
        {"ff02::1", 10250, false},
        {"0177.0.0.1", 10250, false},
        {"node.example", 10250, false},
        {"", 10250, false},
    };
    struct prober *p = xcalloc(1, sizeof(*p));
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct probed *to = prober_target(p, "n");
        prober_aim(p, to, rows[i].address, rows[i].port);
        assert_int_equal(to->address.len != 0, rows[i].is_probed);
    }
    prober_deinit(p);
    free(p);
}

static void answers_count_only_for_their_address(void **state)
{
    (void)state;
    struct prober *p = xcalloc(1, sizeof(*p));
    struct probed *to = prober_target(p, "n");
    prober_aim(p, to, "192.0.2.1", 10250);
    failover_hear(&to->target, 1000);
    prober_aim(p, to, "192.0.2.1", 10250);
    assert_int_equal(failover_pulse(&to->target, 1000), PULSE_ANSWERING);
    prober_aim(p, to, "192.0.2.2", 10250);
    assert_int_equal(failover_pulse(&to->target, 1000), PULSE_UNKNOWN);
    prober_deinit(p);
    free(p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_address_of_another_host_is_probed),
        cmocka_unit_test(answers_count_only_for_their_address),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

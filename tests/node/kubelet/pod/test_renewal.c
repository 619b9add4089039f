/* test_renewal.c - the times of a pod certificate. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/kubelet/pod/renewal.h"

#define S TIMESTAMP_SECOND

static struct renewal_time at(int64_t seconds)
{
    return (struct renewal_time){seconds * S, (uint64_t)seconds * 1000u};
}

/* It looks only when the last step asks for that, so a missing alarm shows. */
static void a_silent_signer_leads_to_each_warning_once(void **state)
{
    static const struct {
        int64_t at_s;
        bool is_due, overdue, expired;
        const char *state;
    } looks[] = {
        {0, false, false, false, "fresh"},
        {1807, true, false, false, "fresh"},
        {2407, false, true, false, "overdue_for_refresh"},
        {3600, false, false, true, "expired"},
    };
    (void)state;
    struct pod_renewal r = {0};
    assert_true(renewal_is_due(&r, at(0)));
    renewal_take(&r, at(0), 1800 * S, 3600 * S, (uint64_t)(RENEWAL_JITTER_US + 7 * S));
    int64_t next_us = 0;
    for (size_t i = 0; i < sizeof(looks) / sizeof(*looks); i++) {
        struct renewal_time now = at(looks[i].at_s);
        assert_int_equal(next_us, now.wall_us);
        assert_int_equal(renewal_is_due(&r, now), looks[i].is_due);
        r.stage = looks[i].is_due ? RENEWAL_ASKED : r.stage;
        struct renewal_step step = renewal_review(&r, now);
        assert_int_equal(step.tells_overdue, looks[i].overdue);
        assert_int_equal(step.tells_expired, looks[i].expired);
        assert_string_equal(renewal_state(&r, now.wall_us), looks[i].state);
        next_us = step.look_again_us;
    }
    assert_int_equal(next_us, INT64_MAX);
}

static void a_pause_outlasts_a_jump_of_the_wall_clock(void **state)
{
    (void)state;
    struct pod_renewal r = {0};
    renewal_take(&r, at(0), 1800 * S, 9000 * S, 0);
    struct renewal_time jumped = {5000 * S, 20000};
    assert_false(renewal_is_due(&r, jumped));
    assert_int_equal(renewal_review(&r, jumped).look_again_us, 5040 * S);
    renewal_retry(&r, at(5040));
    assert_false(renewal_is_due(&r, at(5049)));
    assert_true(renewal_is_due(&r, at(5050)));
}

static void a_clock_that_is_set_back_renews_once(void **state)
{
    (void)state;
    struct pod_renewal r = {0};
    renewal_take(&r, at(9000), 10800 * S, 12600 * S, 0);
    assert_false(renewal_is_due(&r, (struct renewal_time){8990 * S, 9100000}));
    assert_int_equal(renewal_review(&r, (struct renewal_time){0, 9020000}).look_again_us, 40 * S);
    const struct renewal_time back = {40 * S, 9060000};
    assert_true(renewal_is_due(&r, back));
    renewal_take(&r, back, 10860 * S, 12660 * S, 0);
    assert_false(renewal_is_due(&r, (struct renewal_time){140 * S, 9160000}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_silent_signer_leads_to_each_warning_once),
        cmocka_unit_test(a_pause_outlasts_a_jump_of_the_wall_clock),
        cmocka_unit_test(a_clock_that_is_set_back_renews_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

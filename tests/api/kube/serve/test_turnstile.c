/* test_turnstile.c - the bound on a turn, and the order of waiters. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/serve/turnstile.h"

#define N TURNSTILE_STARTS_MAX

static unsigned drain_turn(struct turnstile *t)
{
    unsigned n = 0;
    for (turnstile_turn(t); turnstile_next(t) != NULL;) {
        n++;
    }
    return n;
}

static void a_heartbeat_passes_a_flood(void **state)
{
    (void)state;
    struct turnstile t;
    turnstile_init(&t);
    struct turnstile_waiter flood[3 * N];
    for (unsigned i = 0; i < 3 * N; i++) {
        turnstile_enter(&t, "workload", &flood[i]);
        assert_int_equal(flood[i].passed, i < N);
    }
    struct turnstile_waiter heartbeat;
    turnstile_enter(&t, "node", &heartbeat);
    assert_false(heartbeat.passed);
    assert_null(turnstile_next(&t));

    assert_int_equal(drain_turn(&t), N);
    assert_true(heartbeat.passed);
    for (unsigned i = 0; i < 3 * N; i++) {
        assert_int_equal(flood[i].passed, i < 2 * N - 1);
    }
    assert_int_equal(drain_turn(&t), N);
    assert_int_equal(drain_turn(&t), 1);
    turnstile_deinit(&t);
}

static void released_waiters_count_towards_their_turn(void **state)
{
    (void)state;
    struct turnstile t;
    turnstile_init(&t);
    struct turnstile_waiter waiters[2 * N + 1];
    for (unsigned round = 0; round < 2; round++) { /* the second one reuses an emptied lane */
        for (unsigned i = 0; i < 2 * N - 1; i++) {
            turnstile_enter(&t, "level", &waiters[i]);
        }
        assert_int_equal(drain_turn(&t), N - 1);
        turnstile_enter(&t, "level", &waiters[2 * N - 1]);
        turnstile_enter(&t, "level", &waiters[2 * N]);
        assert_true(waiters[2 * N - 1].passed);
        assert_false(waiters[2 * N].passed);
        assert_int_equal(drain_turn(&t), 1);
        assert_int_equal(drain_turn(&t), 0);
    }
    turnstile_deinit(&t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_heartbeat_passes_a_flood),
        cmocka_unit_test(released_waiters_count_towards_their_turn),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

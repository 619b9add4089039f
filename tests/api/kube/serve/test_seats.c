/* test_seats.c - limits, loans and turns. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/kube/serve/seats.h"

static void flows_take_turns_and_queues_are_bounded(void **state)
{
    (void)state;
    struct seats seats = {0};
    struct seat_level *level = seats_level(&seats, "level");
    level->limits = (struct seat_limits){.seats = 1, .waiting_max = 4, .flow_waiting_max = 3};
    struct seat_ticket t[6] = {0};
    for (int i = 0; i < 4; i++) {
        assert_true(seats_enter(&seats, level, "flood", &t[i]));
    }
    assert_false(seats_enter(&seats, level, "flood", &t[5]));
    assert_true(seats_enter(&seats, level, "modest", &t[4]));
    assert_false(seats_enter(&seats, level, "third", &t[5]));
    seats_leave(&t[2]); /* it gives up waiting */
    struct seat_ticket *const order[] = {&t[0], &t[1], &t[4], &t[3], NULL};
    for (int i = 0; order[i] != NULL; i++) {
        assert_null(seats_next(&seats));
        seats_leave(order[i]);
        assert_ptr_equal(seats_next(&seats), order[i + 1]);
    }
    seats_deinit(&seats);
}

static void a_lender_keeps_its_own_seats(void **state)
{
    (void)state;
    struct seats seats = {0};
    struct seat_level *busy = seats_level(&seats, "busy");
    struct seat_level *calm = seats_level(&seats, "calm");
    busy->limits = (struct seat_limits){.seats = 1, .borrowable = 9};
    calm->limits = (struct seat_limits){.seats = 2, .lendable = 1};
    struct seat_ticket t[5] = {0};
    assert_true(seats_enter(&seats, busy, "", &t[0]));
    assert_true(seats_enter(&seats, busy, "", &t[1]));
    assert_false(seats_enter(&seats, busy, "", &t[4]));
    assert_true(seats_enter(&seats, calm, "", &t[2]));
    assert_true(seats_enter(&seats, calm, "", &t[3]));
    seats_leave(&t[1]);
    assert_false(seats_enter(&seats, busy, "", &t[1]));
    seats_deinit(&seats);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(flows_take_turns_and_queues_are_bounded),
        cmocka_unit_test(a_lender_keeps_its_own_seats),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

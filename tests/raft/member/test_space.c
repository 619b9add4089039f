/* test_space.c - the rules for a disk that fills up. */
#include "base/assert.h"
#include "raft/member/space.h"
#include "tests/raft/member/fixture.h"

static void levels_and_reserve_follow_the_room(void **state)
{
    (void)state;
    static const struct {
        const char *claim;
        int64_t disk, reusable, pending; /* MiB */
        enum space_level before, level;
        int64_t reserve; /* MiB */
        bool fits;
    } rows[] = {
        {"the limit itself is ample", 32, 0, 0, SPACE_AMPLE, SPACE_AMPLE, 16, true},
        {"low comes before the reserve is touched", 31, 0, 0, SPACE_AMPLE, SPACE_LOW, 16, true},
        {"pending bytes count twice", 40, 0, 5, SPACE_AMPLE, SPACE_LOW, 16, true},
        {"a little more room does not end low", 47, 0, 0, SPACE_LOW, SPACE_LOW, 16, true},
        {"half as much again does", 48, 0, 0, SPACE_LOW, SPACE_AMPLE, 16, true},
        {"free pages of the store are room", 20, 30, 0, SPACE_LOW, SPACE_AMPLE, 16, true},
        {"the log cannot use them", 7, 500, 0, SPACE_AMPLE, SPACE_LOW, 5, true},
        {"the reserve gives what a commit needs", 16, 0, 3, SPACE_LOW, SPACE_LOW, 8, true},
        {"a full member still commits", 3, 0, 0, SPACE_LOW, SPACE_FULL, 1, true},
        {"half the slack is enough for a commit", 1, 0, 0, SPACE_FULL, SPACE_FULL, 0, true},
        {"a commit that cannot fit waits", 16, 0, 8, SPACE_AMPLE, SPACE_FULL, 0, false},
        {"a little more room does not end full", 5, 0, 0, SPACE_FULL, SPACE_FULL, 3, true},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct space s = {rows[i].disk * SPACE_MIB, rows[i].reusable * SPACE_MIB,
                                rows[i].pending * SPACE_MIB};
        if (space_level(&s, rows[i].before) != rows[i].level ||
            space_reserve(&s, 0) != rows[i].reserve * SPACE_MIB ||
            space_fits_commit(&s) != rows[i].fits) {
            fail_msg("%s", rows[i].claim);
        }
    }
    const struct space only_reserve = {.disk_bytes = SPACE_RESERVE_BYTES};
    assert_int_equal(space_reserve(&only_reserve, 10 * SPACE_MIB), 4 * SPACE_MIB);
}

static void the_alarm_stands_while_no_quorum_has_room(void **state)
{
    (void)state;
    static const struct {
        const char *claim;
        struct space_census census;
        bool before, after;
    } rows[] = {
        {"a single member raises it at once", {1, 0, 1, false}, false, true},
        {"one of three does not", {3, 2, 1, true}, false, false},
        {"two of five do not", {5, 3, 2, true}, false, false},
        {"two of three do", {3, 1, 2, false}, false, true},
        {"one of three does while another is down", {3, 1, 1, true}, false, true},
        {"a new leader waits for the answers", {3, 1, 1, false}, false, false},
        {"a new leader does not clear it unseen", {3, 1, 0, false}, true, true},
        {"members that are down are not full", {3, 1, 0, true}, false, false},
        {"a quorum with room clears it", {3, 2, 1, false}, true, false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (space_alarm(&rows[i].census, rows[i].before) != rows[i].after) {
            fail_msg("%s", rows[i].claim);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(levels_and_reserve_follow_the_room),
                                       cmocka_unit_test(the_alarm_stands_while_no_quorum_has_room)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

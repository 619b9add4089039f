/* test_budget.c - how much the backups may take, and which of them give way. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/assert.h"
#include "recovery/backup/budget.h"
#include "recovery/backup/undo_log.h"

#define MIB(n) ((uint64_t)(n) << 20)
#define NO_QUOTA ((uint64_t)INT64_MAX)

static void the_budget_leaves_the_store_its_room(void **state)
{
    (void)state;
    const struct {
        const char *claim;
        struct budget_input
            in;            /* free, held, scheduled, snapshot, shared, store, copy, quota, undo */
        struct budget out; /* bytes, disk, log, missing */
    } rows[] = {
        {"a disk of their own is theirs, but for 64 MiB",
         {MIB(1064), 0, 0, MIB(100), false, MIB(500), 0, MIB(2048), 0},
         {MIB(1000), MIB(1000), MIB(400), 0}},
        {"what the backups hold counts as theirs",
         {MIB(64), MIB(1000), 0, MIB(100), false, MIB(500), 0, MIB(2048), 0},
         {MIB(1000), MIB(1000), MIB(400), 0}},
        {"older scheduled snapshots shorten the log",
         {MIB(764), MIB(300), MIB(200), MIB(100), false, MIB(500), 0, MIB(2048), 0},
         {MIB(1000), MIB(1000), MIB(300), 0}},
        {"a shared disk keeps room for growth, a copy and the write-ahead log",
         {MIB(64 + 1500 + 2000 + 256 + 1000), 0, 0, MIB(100), true, MIB(500), 0, MIB(2000), 0},
         {MIB(1000), MIB(4756), MIB(400), 0}},
        {"a copy that is under way needs only the rest of its room",
         {MIB(64 + 1500 + 1700 + 256 + 1000), 0, 0, MIB(100), true, MIB(500), MIB(300), MIB(2000),
          0},
         {MIB(1000), MIB(4456), MIB(400), 0}},
        {"a store beyond its quota keeps room for a copy of its real size",
         {MIB(64 + 3000 + 256 + 1000), 0, 0, MIB(100), true, MIB(3000), 0, MIB(2000), 0},
         {MIB(1000), MIB(4256), MIB(400), 0}},
        {"a store without a quota may double",
         {MIB(64 + 500 + 1000 + 256 + 1000), 0, 0, MIB(100), true, MIB(500), 0, NO_QUOTA, 0},
         {MIB(1000), MIB(2756), MIB(400), 0}},
        {"two snapshots with the smallest logs fit exactly",
         {MIB(64 + 264), 0, 0, MIB(100), false, MIB(500), 0, MIB(2000), 0},
         {MIB(264), MIB(264), MIB(32), 0}},
        {"one byte less is a shortfall",
         {MIB(64 + 264) - 1, 0, 0, MIB(100), false, MIB(500), 0, MIB(2000), 0},
         {MIB(264), MIB(264) - 1, MIB(32), 1}},
        {"two snapshots take the store's room, and that is a shortfall",
         {MIB(64 + 3756), 0, 0, MIB(400), true, MIB(500), 0, MIB(2000), 0},
         {MIB(1000), MIB(3756), MIB(100), MIB(1000)}},
        {"undo logs give way, so they shorten neither the budget nor themselves",
         {MIB(764), 0, 0, MIB(100), false, MIB(500), 0, MIB(2048), MIB(300)},
         {MIB(1000), MIB(700), MIB(400), 0}},
        {"a full disk has nothing to give",
         {MIB(10), MIB(5), 0, 0, false, 0, 0, MIB(2000), 0},
         {MIB(64), 0, MIB(32), MIB(64)}},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct budget budget = budget_make(&rows[i].in);
        if (memcmp(&budget, &rows[i].out, sizeof(budget)) != 0) {
            fail_msg("%s", rows[i].claim);
        }
    }
    const struct budget_input endless = {UINT64_MAX, MIB(100), .quota_bytes = NO_QUOTA};
    assert_true(budget_make(&endless).bytes > MIB(1u << 30));
}

/* Each snapshot takes 100 bytes, and each log 10. A backup is (s)cheduled, (e)xtra or (n)eeded. It
 * loses its (l)og, (b)oth files, or nothing (-). */
static void the_oldest_logs_go_first_and_scheduled_snapshots_last(void **state)
{
    (void)state;
    const struct {
        const char *kinds;
        uint64_t wanted_bytes;
        const char *losses;
        uint64_t freed_bytes;
    } rows[] = {
        {"ssn", 0, "---", 0},       {"ssn", 10, "l--", 10},     {"ssn", 11, "ll-", 20},
        {"ssn", 21, "bl-", 120},    {"ssn", 121, "bb-", 220},   {"ssn", 999, "bb-", 220},
        {"esn", 1, "b--", 110},     {"sesn", 120, "lb--", 120}, {"sesn", 130, "lbl-", 130},
        {"sesn", 131, "bbl-", 230}, {"nen", 999, "-b-", 110},   {"n", 1, "-", 0},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct budget_backup backups[4];
        char losses[ARRAY_LEN(backups) + 1] = "";
        size_t n = strlen(rows[i].kinds);
        for (size_t k = 0; k < n; k++) {
            backups[k] = (struct budget_backup){100, 10, .is_scheduled = rows[i].kinds[k] == 's',
                                                .is_needed = rows[i].kinds[k] == 'n'};
        }
        assert_int_equal(budget_choose(backups, n, rows[i].wanted_bytes), rows[i].freed_bytes);
        for (size_t k = 0; k < n; k++) {
            losses[k] = "-l?b"[backups[k].loses_log + 2 * backups[k].loses_snapshot];
        }
        assert_string_equal(losses, rows[i].losses);
    }
}

static void the_undo_log_goes_just_before_pods_are_evicted(void **state)
{
    (void)state;
    static const struct {
        const char *claim;
        uint64_t free, store, eviction, log, allowed; /* in MiB, on a disk of 10000 */
        uint64_t budget, shortage;
    } rows[] = {
        {"an eighth is enough if pods are evicted at 5 %", 1200, 4, 500, 1, 9000, 500, 0},
        {"it is not if they are at 15 %", 1200, 4, 1500, 1, 9000, 0, 400},
        {"a small log stays until 1 % before the eviction", 600, 4, 500, 400, 9000, 400, 0},
        {"and then goes", 599, 4, 500, 400, 9000, 399, 1},
        {"without pods, the store and its next snapshot keep their room", 1200, 504, 0, 1, 9000, 0,
         100},
        {"large logs take half of the spare room", 5600, 4, 500, 1000, 9000, 3000, 0},
        {"and no more than the backups' budget has", 5600, 4, 500, 1000, 64, 64, 0},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct undo_disk disk = {MIB(10000),         MIB(rows[i].free),
                                       MIB(rows[i].store), MIB(rows[i].eviction),
                                       MIB(rows[i].log),   MIB(rows[i].allowed)};
        if (undo_budget(disk) != MIB(rows[i].budget) ||
            undo_shortage(disk) != MIB(rows[i].shortage)) {
            fail_msg("%s", rows[i].claim);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_budget_leaves_the_store_its_room),
        cmocka_unit_test(the_oldest_logs_go_first_and_scheduled_snapshots_last),
        cmocka_unit_test(the_undo_log_goes_just_before_pods_are_evicted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* test_budget.c - how much the backups may take, and which of them give way. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/assert.h"
#include "recovery/backup/budget.h"

#define MIB(n) ((uint64_t)(n) << 20)
#define NO_QUOTA ((uint64_t)INT64_MAX)

static void the_budget_leaves_the_store_its_room(void **state)
{
    (void)state;
    const struct {
        const char *claim;
        struct budget_input in; /* free, held, scheduled, snapshot, is_shared, store, copy, quota */
        struct budget out;      /* bytes, disk, log, missing */
    } rows[] = {
        {"a disk of their own is theirs, but for 64 MiB",
         {MIB(1064), 0, 0, MIB(100), false, MIB(500), 0, MIB(2048)},
         {MIB(1000), MIB(1000), MIB(400), 0}},
        {"what the backups hold counts as theirs",
         {MIB(64), MIB(1000), 0, MIB(100), false, MIB(500), 0, MIB(2048)},
         {MIB(1000), MIB(1000), MIB(400), 0}},
        {"older scheduled snapshots shorten the log",
         {MIB(764), MIB(300), MIB(200), MIB(100), false, MIB(500), 0, MIB(2048)},
         {MIB(1000), MIB(1000), MIB(300), 0}},
        {"a shared disk keeps room for growth, a copy and the write-ahead log",
         {MIB(64 + 1500 + 2000 + 256 + 1000), 0, 0, MIB(100), true, MIB(500), 0, MIB(2000)},
         {MIB(1000), MIB(4756), MIB(400), 0}},
        {"a copy that is under way needs only the rest of its room",
         {MIB(64 + 1500 + 1700 + 256 + 1000), 0, 0, MIB(100), true, MIB(500), MIB(300), MIB(2000)},
         {MIB(1000), MIB(4456), MIB(400), 0}},
        {"a store beyond its quota keeps room for a copy of its real size",
         {MIB(64 + 3000 + 256 + 1000), 0, 0, MIB(100), true, MIB(3000), 0, MIB(2000)},
         {MIB(1000), MIB(4256), MIB(400), 0}},
        {"a store without a quota may double",
         {MIB(64 + 500 + 1000 + 256 + 1000), 0, 0, MIB(100), true, MIB(500), 0, NO_QUOTA},
         {MIB(1000), MIB(2756), MIB(400), 0}},
        {"two snapshots with the smallest logs fit exactly",
         {MIB(64 + 264), 0, 0, MIB(100), false, MIB(500), 0, MIB(2000)},
         {MIB(264), MIB(264), MIB(32), 0}},
        {"one byte less is a shortfall",
         {MIB(64 + 264) - 1, 0, 0, MIB(100), false, MIB(500), 0, MIB(2000)},
         {MIB(264), MIB(264) - 1, MIB(32), 1}},
        {"two snapshots take the store's room, and that is a shortfall",
         {MIB(64 + 3756), 0, 0, MIB(400), true, MIB(500), 0, MIB(2000)},
         {MIB(1000), MIB(3756), MIB(100), MIB(1000)}},
        {"a full disk has nothing to give",
         {MIB(10), MIB(5), 0, 0, false, 0, 0, MIB(2000)},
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_budget_leaves_the_store_its_room),
        cmocka_unit_test(the_oldest_logs_go_first_and_scheduled_snapshots_last),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

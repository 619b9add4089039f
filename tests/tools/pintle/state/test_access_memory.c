/* test_access_memory.c - which facts a store has to lose, and what a host remembers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/string_list.h"
#include "tools/pintle/state/access_memory.h"

struct row_store {
    uint64_t history, order;
    const char *facts; /* sorted, and separated by commas */
};

static struct access store_of(struct arena *a, struct row_store row)
{
    const char **facts = str_split(a, row.facts, ',');
    return (struct access){.history = row.history,
                           .cluster_id = 7,
                           .order = row.order,
                           .facts = facts,
                           .n_facts = string_list_count(facts)};
}

static const char *facts_of(struct arena *a, const char *const *lines)
{
    const char *const *facts = NULL;
    STRINGS_EACH (line, lines) {
        facts = string_list_with(a, facts, access_fact_in(*line));
    }
    return str_join(a, facts, ",");
}

#define BOTH ",user a,user b"

static void test_what_a_store_has_to_lose(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    const struct access memory = {.history = 1,
                                  .cluster_id = 7,
                                  .order = 40,
                                  .withdrawn = STRINGS("1 0 open", "1 20 user a", "1 30 user b")};
    const char *until_20 = access_settle(a, 1, NULL, 20);
    const struct {
        const char *claim;
        struct row_store store;
        const char *revived;
    } rows[] = {
        {"an old store loses what was withdrawn", {1, 10, "user a,user b"}, "user a,user b"},
        {"so does another history, however far it is", {2, 99, "user a"}, "user a"},
        {"a user that the host has never seen stays", {2, 10, "user z"}, ""},
        {"a user that was added again later stays", {1, 41, "user a"}, ""},
        {"also while the history has no name", {0, 41, "user a"}, ""},
        {"but not if a mend has raised the order",
         {1, 41, "role " NOTE_MENDED "5,user a"},
         "user a"},
        {"a restore has settled the earlier one",
         {2, 99, str_printf(a, "%s" BOTH, until_20)},
         "user b"},
        {"a second restore settles only its own history",
         {3, 99, str_printf(a, "%s" BOTH, access_settle(a, 2, NULL, 98))},
         "user a,user b"},
        {"a host that knew less has settled only what it knew",
         {2, 99, str_printf(a, "%s" BOTH, access_settle(a, 0, "1 32 user b", 40))},
         "user a"},
        {"an administrator has overruled both", {2, 99, "role " NOTE_CHOSEN "5" BOTH}, ""},
        {"a store arrives without authentication", {2, 99, "open"}, "open"},
        {"an administrator has turned it off", {1, 41, "open"}, ""},
        {"or has done so after a restore", {2, 99, str_printf(a, "open,%s", until_20)}, ""},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct access store = store_of(a, rows[i].store);
        const char *revived = facts_of(a, access_revived(a, &memory, &store));
        if (!str_eq(revived, rows[i].revived)) {
            fail_msg("%s: got \"%s\"", rows[i].claim, revived);
        }
    }
    arena_destroy(&a);
}

static void test_a_host_without_the_file_goes_by_its_record(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"user a,user b", "user b"}, {"open", "open"}, {"open,role " NOTE_CA "5", ""}};
    struct arena *a = xarena_create(0);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct access store = store_of(a, (struct row_store){1, 10, rows[i][0]});
        const struct access memory = access_assume(a, &store, STRINGS("b"), true);
        assert_string_equal(facts_of(a, access_revived(a, &memory, &store)), rows[i][1]);
        const struct access adopted = access_assume(a, &store, NULL, false);
        assert_null(access_revived(a, &adopted, &store)[0]);
    }
    arena_destroy(&a);
}

static void test_what_a_host_remembers(void **state)
{
    (void)state;
    static const struct {
        const char *claim;
        struct row_store store;
        const char *withdrawn;
    } steps[] = {
        {"authentication was never off",
         {1, 10, "role pintle/x,user a,user b,user root"},
         "1 0 open"},
        {"a note and root are never withdrawn", {1, 20, "user a"}, "1 0 open,1 20 user b"},
        {"a user that is back is not withdrawn", {1, 30, "open,user a,user b"}, ""},
        {"the switch is withdrawn like a right", {1, 31, "user a,user b"}, "1 31 open"},
        {"what another store lacks is not withdrawn", {2, 50, "user a"}, "1 31 open"},
    };
    struct arena *a = xarena_create(0);
    struct access memory = {0};
    for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
        const struct access store = store_of(a, steps[i].store);
        memory = access_follow(a, &memory, &store);
        memory.is_live = false; /* the member restarts */
        if (!str_eq(str_join(a, memory.withdrawn, ","), steps[i].withdrawn)) {
            fail_msg("%s: got \"%s\"", steps[i].claim, str_join(a, memory.withdrawn, ","));
        }
    }
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_what_a_store_has_to_lose),
        cmocka_unit_test(test_a_host_without_the_file_goes_by_its_record),
        cmocka_unit_test(test_what_a_host_remembers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* test_access_memory.c - which facts a store has to lose, and what a host remembers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/string_list.h"
#include "tools/pintle/state/access_memory.h"

struct row_store {
    uint64_t history, settled, order;
    const char *facts; /* sorted, and separated by commas */
};

static struct access store_of(struct arena *a, struct row_store row)
{
    const char **facts = str_split(a, row.facts, ',');
    return (struct access){.history = row.history,
                           .cluster_id = 7,
                           .settled = row.settled,
                           .order = row.order,
                           .facts = facts,
                           .n_facts = string_list_count(facts)};
}

static void test_what_a_store_has_to_lose(void **state)
{
    (void)state;
    static const struct {
        const char *claim;
        struct row_store store;
        const char *revived;
    } rows[] = {
        {"an old store loses what was withdrawn", {1, 0, 10, "user a,user b"}, "user a,user b"},
        {"so does another history, however far it is", {2, 0, 99, "user a"}, "user a"},
        {"a user that the host has never seen stays", {2, 0, 10, "user z"}, ""},
        {"a user that was added again later stays", {1, 0, 41, "user a"}, ""},
        {"also while the history has no name", {0, 0, 41, "user a"}, ""},
        {"a restore has settled the earlier withdrawal", {2, 20, 99, "user a,user b"}, "user b"},
        {"an administrator has overruled both", {2, 1000, 1010, "user a,user b"}, ""},
        {"a store arrives without authentication", {2, 0, 99, "open"}, "open"},
        {"an administrator has turned it off", {1, 0, 41, "open"}, ""},
        {"or has done so after a restore", {2, 20, 99, "open"}, ""},
    };
    struct arena *a = xarena_create(0);
    const struct access memory = {.history = 1,
                                  .cluster_id = 7,
                                  .order = 40,
                                  .withdrawn = STRINGS("1 open", "20 user a", "30 user b")};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct access store = store_of(a, rows[i].store);
        const char *revived = str_join(a, access_revived(a, &memory, &store), ",");
        if (!str_eq(revived, rows[i].revived)) {
            fail_msg("%s: got \"%s\"", rows[i].claim, revived);
        }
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
        {"authentication was never off", {1, 0, 10, "role pintle/x,user a,user b"}, "1 open"},
        {"a deleted note is no withdrawal", {1, 0, 20, "user a"}, "1 open,20 user b"},
        {"a user that is back is not withdrawn", {1, 0, 30, "open,user a,user b"}, ""},
        {"the switch is withdrawn like a right", {1, 0, 31, "user a,user b"}, "31 open"},
        {"what another store lacks is not withdrawn", {2, 31, 50, "user a"}, "31 open"},
    };
    struct arena *a = xarena_create(0);
    struct access memory = {0};
    for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
        const struct access store = store_of(a, steps[i].store);
        assert_false(access_is_behind(&memory, &store));
        memory = access_follow(a, &memory, &store, NULL);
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
        cmocka_unit_test(test_what_a_host_remembers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* test_install_plan.c - which files an archive replaces, and which it leaves alone. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "cluster/install/install_plan.h"

#define UNIT INSTALL_UNITS "/pintle-kube-host.service"
#define RUNC INSTALL_PREFIX "/lib/pintle-kube/bin/runc"
#define PAGE INSTALL_PREFIX "/share/man/man1/pintle-kube.1"

static const char *outcome_of(const struct install_plan *plan)
{
    return plan->changes != NULL ? (plan->changes->wanted != NULL ? "write" : "remove")
           : plan->notes != NULL ? "note"
                                 : "";
}

static void each_file_has_its_outcome(void **state)
{
    static const struct {
        const char *path, *wanted, *present, *listed, *outcome;
        enum install_effect effect;
        bool stays_listed;
    } rows[] = {
        {RUNC, "new", NULL, NULL, "write", INSTALL_UPGRADE, true},
        {RUNC, "new", "old", "old", "write", INSTALL_UPGRADE, true},
        {RUNC, "new", "damaged", "new", "write", INSTALL_UPGRADE, true},
        {RUNC, "new", "new", "new", "", INSTALL_NOTHING, true},
        {RUNC, "new", "new", NULL, "", INSTALL_QUIET, true},
        {RUNC, NULL, "old", "old", "remove", INSTALL_UPGRADE, false},
        {RUNC, NULL, NULL, "old", "", INSTALL_QUIET, false},
        {PAGE, "new", "old", "old", "write", INSTALL_QUIET, true},
        {UNIT, "new", "old", "old", "write", INSTALL_UPGRADE, true},
        {UNIT, "new", "new", NULL, "", INSTALL_QUIET, true},
        {UNIT, "new", "edited", "old", "note", INSTALL_QUIET, false},
        {UNIT, "new", "edited", NULL, "note", INSTALL_NOTHING, false},
        {UNIT, NULL, "edited", "old", "note", INSTALL_QUIET, false},
        {INSTALL_KUBECTL, "new", NULL, NULL, "write", INSTALL_QUIET, true},
        {INSTALL_KUBECTL, "new", "old", "old", "write", INSTALL_QUIET, true},
        {INSTALL_KUBECTL, "new", "theirs", NULL, "note", INSTALL_NOTHING, false},
        {INSTALL_KUBECTL, "new", "theirs", "old", "note", INSTALL_QUIET, false},
        {INSTALL_KUBECTL, "new", "new", NULL, "", INSTALL_NOTHING, false},
        {INSTALL_KUBECTL, NULL, "theirs", "old", "", INSTALL_QUIET, false},
    };
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct install_file file = {.path = rows[i].path,
                                          .wanted = rows[i].wanted,
                                          .present = rows[i].present,
                                          .source = "/tmp/x"};
        const char *list = rows[i].listed != NULL
                               ? str_printf(a, "version 1\n%s %s\n", rows[i].listed, file.path)
                               : "version 1\n";
        const struct install_plan plan =
            install_plan(a, &(struct install_facts){
                                .files = &file, .list = list, .version = "1", .has_service = true});
        const char *found = str_printf(a, "%zu %s %d %d", i, outcome_of(&plan), plan.effect,
                                       strstr(plan.list_after, file.path) != NULL);
        assert_string_equal(found, str_printf(a, "%zu %s %d %d", i, rows[i].outcome, rows[i].effect,
                                              rows[i].stays_listed));
    }
}

static void a_killed_upgrade_leaves_no_unit_that_seems_edited(void **state)
{
    struct arena *a = *state;
    struct install_file file = {.path = UNIT, .wanted = "two", .present = "one"};
    struct install_facts facts = {
        .files = &file, .list = "version 1\none " UNIT "\n", .version = "2", .has_service = true};
    facts.list = install_plan(a, &facts).list_during;
    file.wanted = "three";
    STRINGS_EACH (present, STRINGS("one", "two")) {
        file.present = *present;
        assert_non_null(install_plan(a, &facts).changes);
    }
    file.present = file.wanted;
    facts.is_stale = true;
    assert_int_equal(install_plan(a, &facts).effect, INSTALL_UPGRADE);
}

static void nothing_is_hidden_or_downgraded_silently(void **state)
{
    struct arena *a = *state;
    const struct install_file kubectl = {.path = INSTALL_KUBECTL, .wanted = "new", .source = "/x"};
    struct install_facts facts = {
        .files = &kubectl, .list = "", .version = "0.1.9", .other_kubectl = "/usr/bin/kubectl"};
    struct install_plan plan = install_plan(a, &facts);
    assert_string_equal(outcome_of(&plan), "note");
    facts.package = "/usr/bin/pintle-kube";
    assert_non_null(strstr(install_plan(a, &facts).refusal, "/usr/bin/pintle-kube up"));
    facts.list = "version 0.1.9\n"; /* the package came later */
    assert_non_null(strstr(install_plan(a, &facts).notes[0], "not the package's"));
    facts.list = "version 0.1.10\n";
    assert_non_null(strstr(install_plan(a, &facts).refusal, "--downgrade"));
    facts.may_downgrade = true;
    assert_null(install_plan(a, &facts).refusal);
}

static void a_damaged_list_names_no_other_file(void **state)
{
    const char *list = "version 1\n\nx\nx /etc/passwd\nx /usr/local/../bin/sh\nx " RUNC "\ny " RUNC;
    assert_string_equal(str_join(*state, install_listed_paths(*state, list), " "), RUNC);
}

static int create_arena(void **state)
{
    *state = xarena_create(0);
    return 0;
}

static int destroy_arena(void **state)
{
    struct arena *a = *state;
    arena_destroy(&a);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_file_has_its_outcome),
        cmocka_unit_test(a_killed_upgrade_leaves_no_unit_that_seems_edited),
        cmocka_unit_test(nothing_is_hidden_or_downgraded_silently),
        cmocka_unit_test(a_damaged_list_names_no_other_file),
    };
    return cmocka_run_group_tests(tests, create_arena, destroy_arena);
}

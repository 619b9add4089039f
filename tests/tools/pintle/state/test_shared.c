/* test_shared.c - which note of the shared settings holds, and when members agree. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/string_list.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/state/shared.h"

#define SMALL "quota-backend-bytes=1"
#define LARGE "quota-backend-bytes=2"

static void expect(const char *claim, const char *got, const char *wanted)
{
    if (!str_eq(got, wanted)) {
        fail_msg("%s: got \"%s\"", claim, got);
    }
}

static void the_newest_note_holds(void **state)
{
    (void)state;
    const struct {
        const char *claim, *own[2], *clusters[3], *wanted;
    } rows[] = {
        {"nobody has one", {0}, {0}, ""},
        {"a pending change", {"3/a"}, {"2/b"}, "3/a"},
        {"a deleted note comes back", {"3/a"}, {0}, "3/a"},
        {"the cluster has changed meanwhile", {"3/b"}, {"3/a"}, "3/a"},
        {"numbers are not compared as texts", {"9/a"}, {"10/a", "9/b"}, "10/a"},
        {"two changes at once", {0}, {"3/a", "3/b"}, "3/b"},
        {"the same in the other order", {0}, {"3/b", "3/a"}, "3/b"},
        {"a role without a number is no note", {0}, {"mine"}, ""},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        expect(rows[i].claim, str_or(shared_choose(rows[i].own, rows[i].clusters), ""),
               rows[i].wanted);
    }
}

static void a_change_makes_the_next_note(void **state)
{
    const char *note = "4/" SMALL "&later=x";
    const char *odd = "snapshot-url=s3://b/p?a=1&b=%2F +;";
    assert_ptr_equal(shared_after(*state, note, STRINGS(SMALL)), note);
    assert_string_equal(shared_after(*state, note, STRINGS(LARGE)), "5/" LARGE "&later=x");
    assert_string_equal(shared_settings_of(*state, shared_after(*state, NULL, STRINGS(odd)))[0],
                        odd);
}

static void members_agree_only_if_all_have_told(void **state)
{
    struct known_member unstarted = {.id = 0xc, .name = ""};
    struct known_member b = {0xb, "b", .next = &unstarted};
    const struct known_member a = {0xa, "a", .next = &b};
    const struct {
        const char *claim, *offers[4], *wanted;
    } rows[] = {
        {"b runs 0.7", {"a/" SMALL}, "unknown"},
        {"both agree", {"a/" SMALL, "b/" SMALL}, ""},
        {"they disagree", {"a/" SMALL, "b/" LARGE}, "--quota-backend-bytes"},
        {"a removed member does not count", {"a/" SMALL, "b/" SMALL, "d/" LARGE}, ""},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *const *flags = NULL;
        bool is_known = shared_compare(*state, STRINGS(SMALL), rows[i].offers, &a, &flags);
        expect(rows[i].claim, is_known ? str_join(*state, flags, " ") : "unknown", rows[i].wanted);
    }
}

static void a_long_note_counts_only_when_it_is_whole(void **state)
{
    struct arena *a = *state;
    const char *const *values = STRINGS(str_printf(a, "2/%0700d", 1), str_printf(a, "2/%0700d", 2));
    const char **roles =
        string_list_concat(a, notes_split(a, values[0]), notes_split(a, values[1]));
    size_t n = string_list_count(roles);
    qsort(roles, n, sizeof(*roles), string_list_order);
    const char *const *joined = notes_joined(a, roles, "");
    assert_int_equal(string_list_count(joined), 2);
    assert_true(str_in(values[0], joined) && str_in(values[1], joined));
    for (size_t lost = 0; lost < n; lost++) {
        const char **rest = string_list_concat(a, roles, NULL);
        memmove(rest + lost, rest + lost + 1, (n - lost) * sizeof(*rest));
        assert_int_equal(string_list_count(notes_joined(a, rest, "")), 1);
    }
}

static void only_a_smaller_quota_must_fit(void **state)
{
    (void)state;
    assert_true(shared_quota_is_refused(10, 20, 10));
    assert_false(shared_quota_is_refused(10, 20, 9));
    assert_false(shared_quota_is_refused(10, 10, 15));
}

int main(void)
{
    struct arena *a = xarena_create(0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_newest_note_holds),
        cmocka_unit_test_prestate(a_change_makes_the_next_note, a),
        cmocka_unit_test_prestate(members_agree_only_if_all_have_told, a),
        cmocka_unit_test_prestate(a_long_note_counts_only_when_it_is_whole, a),
        cmocka_unit_test(only_a_smaller_quota_must_fit),
    };
    int failures = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return failures;
}

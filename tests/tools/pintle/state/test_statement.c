/* test_statement.c - the table under "One cluster serves" in tools/pintle/up/README.md. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/assert.h"
#include "tools/pintle/state/statement.h"

/* The member ID1 of cluster ID and history ID2, at revision 9. */
#define MEMBER(id, standing) id " " id "1 " id "2 9 " standing " https://c https://p\n"
#define STARTING(id) MEMBER(id, "0")
#define NEW(id) MEMBER(id, "1")
#define SERVING(id) MEMBER(id, "2")
#define REPLACED(id) "pintle/replaced/" id "\n"
#define RESTORED_FROM(id) "pintle/restored-from/00000000000000" id "2\n"
#define VERDICT(old, successor) "verdict " old " " successor " 0 0 - -\n"
#define CALLS_IT_GONE(began) "pintle/began/" began "\npintle/gone/https://c\n"

static struct statement parsed(struct arena *a, const char *text)
{
    struct statement s;
    assert_true(statement_parse(a, slice_str(text), &s));
    return s;
}

static void test_what_a_member_concludes(void **state)
{
    (void)state;
    static const struct {
        const char *name, *own, *other;
        uint64_t successor; /* 0: the member serves */
    } rows[] = {
        {"a peer", SERVING("a"), SERVING("a"), 0},
        {"its cluster is given up", SERVING("a"), NEW("b") REPLACED("a"), 0xb},
        {"a restore of 0.7", STARTING("a"), SERVING("b") RESTORED_FROM("a"), 0xb},
        {"its history", SERVING("a"), NEW("b") "pintle/gave-up/00000000000000a2/1/5/4/0/f\n", 0xb},
        {"its id", SERVING("a"), NEW("b") "pintle/gave-up/00000000000000f2/1/5/4/0/f,a1\n", 0xb},
        {"a third one is given up", SERVING("a"), SERVING("b") REPLACED("c"), 0},
        {"each names the other", SERVING("a") REPLACED("b"), SERVING("b") REPLACED("a"), 0},
        {"the one that it gave up", NEW("b") REPLACED("a"), SERVING("a"), 0},
        {"new, beside one that serves", NEW("c"), SERVING("b"), 0xb},
        {"serving, beside a new one", SERVING("b"), NEW("c"), 0},
        {"the lower of two new ones", NEW("b"), NEW("c"), 0xc},
        {"the higher of two new ones", NEW("c"), NEW("b"), 0},
        {"new, beside one without a quorum", NEW("b"), STARTING("c"), 0},
        {"new, beside a replaced one", NEW("b"), SERVING("c") VERDICT("c", "b"), 0},
        {"a peer's verdict", SERVING("a"), SERVING("a") VERDICT("a", "b"), 0xb},
        {"a peer's past", SERVING("b"), SERVING("b") VERDICT("a", "c"), 0},
        {"a stranger's verdict", SERVING("a"), SERVING("c") VERDICT("a", "b"), 0},
        {"a later restore has called its host gone", SERVING("a") CALLS_IT_GONE("5"),
         SERVING("b") CALLS_IT_GONE("6"), 0xb},
        {"a member that joins knows no restore yet", STARTING("a"), SERVING("b") CALLS_IT_GONE("6"),
         0},
        {"an earlier one", SERVING("b") CALLS_IT_GONE("6"), SERVING("a") CALLS_IT_GONE("5"), 0},
        {"a later one that has never served", SERVING("a") CALLS_IT_GONE("5"),
         NEW("b") CALLS_IT_GONE("6"), 0},
        {"that one stands back", NEW("b") CALLS_IT_GONE("6"), SERVING("a") CALLS_IT_GONE("5"), 0xa},
        {"a later one that has stood back", SERVING("a") CALLS_IT_GONE("5"),
         SERVING("b") CALLS_IT_GONE("6") VERDICT("b", "a"), 0},
    };
    struct arena *a = xarena_create(0);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct statement own = parsed(a, rows[i].own), other = parsed(a, rows[i].other);
        own.verdicts = statement_hear(a, &own, &other);
        own = parsed(a, statement_text(a, &own));
        const struct verdict *v = verdict_against(a, own.verdicts, own.cluster_id);
        if ((v != NULL ? v->successor_id : 0) != rows[i].successor) {
            fail_msg("%s", rows[i].name);
        }
        assert_ptr_equal(statement_hear(a, &own, &other), own.verdicts);
    }
    arena_destroy(&a);
}

static void test_a_sole_member_is_a_stray_unless_its_restore_gave_the_callers_up(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    const struct statement caller = parsed(a, SERVING("a")), plain = parsed(a, SERVING("b")),
                           restored = parsed(a, SERVING("b") RESTORED_FROM("a")),
                           unrelated = parsed(a, SERVING("b") RESTORED_FROM("c"));
    assert_true(statement_is_stray(a, &plain, 0xa, &caller));
    assert_true(statement_is_stray(a, &plain, 0xa, NULL));
    assert_true(statement_is_stray(a, &unrelated, 0xa, &caller));
    assert_false(statement_is_stray(a, &restored, 0xa, &caller));
    assert_false(statement_is_stray(a, &restored, 0xa, NULL));
    const struct statement named = parsed(a, "b b1 b2 9 2 https://c https://p operator-x\n");
    assert_false(statement_is_stray(a, &named, 0xa, NULL));
    assert_true(statement_is_related(&named, &named));
    assert_false(statement_is_related(&named, &plain));
    arena_destroy(&a);
}

static void test_malformed_statements_are_refused(void **state)
{
    (void)state;
    static const char *const texts[] = {"",
                                        "404 page not found\n",
                                        MEMBER("a", "3"),
                                        "0 1 2 9 2 c p",
                                        "a 1 2 9 2 c",
                                        "a 1 2 9 2 c\tc p"};
    struct arena *a = xarena_create(0);
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        struct statement s;
        assert_false(statement_parse(a, slice_str(texts[i]), &s));
    }
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_what_a_member_concludes),
        cmocka_unit_test(test_a_sole_member_is_a_stray_unless_its_restore_gave_the_callers_up),
        cmocka_unit_test(test_malformed_statements_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

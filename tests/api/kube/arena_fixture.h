/* arena_fixture.h - one arena for a group of tests, and JSON that is easy to write in C.
 *
 * What        cmocka's setup and teardown; *state is the arena.
 * Callers     tests of api/kube.
 * Thread      the test's.
 */
#ifndef TESTS_API_KUBE_ARENA_FIXTURE_H
#define TESTS_API_KUBE_ARENA_FIXTURE_H

#include "base/assert.h"
#include "base/text.h"

static inline int arena_setup(void **state)
{
    *state = arena_create(0, SIZE_MAX);
    return 0;
}

static inline int arena_teardown(void **state)
{
    struct arena *a = *state;
    arena_destroy(&a);
    return 0;
}

/* `text` with each ' replaced by ". */
static inline char *double_quoted(struct arena *a, const char *text)
{
    char *copy = arena_dup(a, text, strlen(text) + 1);
    for (char *at = strchr(copy, '\''); at != NULL; at = strchr(at, '\'')) {
        *at = '"';
    }
    return copy;
}

/* Fail with the row's claim unless the texts are equal; ' and " count as the same. */
#define assert_claim(a, claim, actual, expected)                                                   \
    do {                                                                                           \
        const char *got = double_quoted(a, actual);                                                \
        if (!str_eq(got, double_quoted(a, expected))) {                                            \
            fail_msg("%s: got %s", claim, got);                                                    \
        }                                                                                          \
    } while (0)

#endif

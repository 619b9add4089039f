/* trees.h - JSON literals and seeded numbers for the tests of patches and field ownership.
 *
 * What        Literals use ' in the place of ", which keeps the rows of a table readable.
 * Callers     tests/api/kube.
 * Thread      the test's.
 */
#ifndef TESTS_API_KUBE_TREES_H
#define TESTS_API_KUBE_TREES_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "base/assert.h"

/* A test whose state is a fresh arena. */
#define TREE_TEST(test) cmocka_unit_test_setup_teardown(test, tree_set_up, tree_tear_down)

static inline int tree_set_up(void **state)
{
    *state = xarena_create(4096);
    return 0;
}

static inline int tree_tear_down(void **state)
{
    struct arena *a = *state;
    arena_destroy(&a);
    return 0;
}

static inline struct val *tree(struct arena *a, const char *literal)
{
    char *json = str_copy(a, literal);
    for (char *quote = strchr(json, '\''); quote != NULL; quote = strchr(quote, '\'')) {
        *quote = '"';
    }
    struct val *v = kube_json_parse(a, slice_str(json), NULL);
    ASSERT(v != NULL);
    return v;
}

static inline void tree_expect(struct arena *a, const char *claim, const struct val *got,
                               const struct val *wanted)
{
    if (!val_equal(got, wanted)) {
        fail_msg("%s: got %s, wanted %s", claim, kube_json_text(a, got), kube_json_text(a, wanted));
    }
}

/* The next number below `n` of the sequence in *seed. */
static inline unsigned tree_draw(uint64_t *seed, unsigned n)
{
    *seed = *seed * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (unsigned)(*seed >> 33) % n;
}

/* Some of the variables v0 to v5 of a container, in any order and with any values. */
static inline struct val *tree_draw_env(struct arena *a, uint64_t *seed)
{
    struct val *env = val_new_list(a);
    for (unsigned n = 1 + tree_draw(seed, 6); n > 0; n--) {
        const char *name = str_printf(a, "v%u", tree_draw(seed, 6));
        if (val_find(env, "name", name) == NULL) {
            val_push(env, tree(a, str_printf(a, "{'name':'%s','value':'%u'}", name,
                                             tree_draw(seed, 2))));
        }
    }
    return env;
}

#endif

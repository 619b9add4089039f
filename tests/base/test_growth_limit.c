/* test_growth_limit.c - how far a process may grow. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/assert.h"
#include "base/growth_limit.h"

#define MIB (UINT64_C(1) << 20)

static const struct scene {
    const char *claim;
    struct growth_facts facts;
    uint64_t allowed;
} scenes[] = {
    {"an eighth is spared", {.available = 800 * MIB}, 700 * MIB},
    {"swap counts", {.available = 400 * MIB, .free_swap = 400 * MIB}, 700 * MIB},
    {"a full host still lets it work", {.available = MIB}, GROWTH_BYTES_MIN},
    {"a tighter cgroup counts", {8000 * MIB, 0, 1000 * MIB, 200 * MIB}, 700 * MIB},
    {"a looser one does not", {800 * MIB, 0, 8000 * MIB, 200 * MIB}, 700 * MIB},
    {"an overfull one lets it work", {800 * MIB, 0, 100 * MIB, 200 * MIB}, GROWTH_BYTES_MIN},
};

static void test_allowed_growth(void **state)
{
    (void)state;
    for (const struct scene *s = scenes; s < scenes + ARRAY_LEN(scenes); s++) {
        if (growth_allowed(&s->facts) != s->allowed) {
            fail_msg("%s", s->claim);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_allowed_growth)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

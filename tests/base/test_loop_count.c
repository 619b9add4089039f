/* The number of event loops for given cores and memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/assert.h"
#include "base/loop_count.h"

static void loops_follow_the_cores_within_the_memory(void **state)
{
    (void)state;
    static const struct {
        const char *claim;
        unsigned cores, memory_mib, of_store, of_api;
    } rows[] = {
        {"one core has a loop", 1, 0, 1, 1},
        {"the second core is left to the writes", 2, 0, 1, 1},
        {"the third core gets a loop", 3, 0, 2, 2},
        {"so does each further one", 16, 0, 15, 15},
        {"a large host meets the caps", 64, 0, 32, 16},
        {"an ample limit changes nothing", 64, 1u << 30, 32, 16},
        {"memory adds no loops", 2, 65536, 1, 1},
        {"a limit bounds the loops", 64, 512, 16, 2},
        {"a part of a share gets no loop", 64, 511, 15, 1},
        {"a tiny limit leaves one", 64, 1, 1, 1},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        uint64_t bytes = (uint64_t)rows[i].memory_mib << 20;
        if (loop_count(LOOPS_OF_STORE, rows[i].cores, bytes) != rows[i].of_store ||
            loop_count(LOOPS_OF_API, rows[i].cores, bytes) != rows[i].of_api) {
            fail_msg("%s", rows[i].claim);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(loops_follow_the_cores_within_the_memory)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* test_hang.c - which children count as hung. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/assert.h"
#include "cluster/host/hang.h"

#define NEVER 0u
#define LOOKS_MAX 3600u

static const struct scene {
    const char *claim;
    char letter;
    uint64_t gap_ms, cpu_ms; /* between two looks */
    unsigned beats_every;    /* looks; 0: it has never beaten */
    unsigned aborted_at;     /* the number of that look */
} scenes[] = {
    {"a deadlock is a hang", 'S', 1000, 0, LOOKS_MAX, 60},
    {"a stopped process hangs", 'T', 1000, 0, LOOKS_MAX, 60},
    {"an endless loop is a hang", 'R', 1000, 1000, LOOKS_MAX, 60},
    {"busy threads beside it do not shorten the minute", 'R', 1000, 8000, LOOKS_MAX, 60},
    {"on a busy CPU, a loop gets its whole minute", 'R', 1000, 50, LOOKS_MAX, 1200},
    {"a process that gets no CPU does not hang", 'R', 1000, 0, LOOKS_MAX, NEVER},
    {"a long start is no hang", 'R', 1000, 1000, 0, NEVER},
    {"a slow disk is no hang", 'D', 1000, 0, LOOKS_MAX, NEVER},
    {"a debugger causes no hang", 't', 1000, 0, LOOKS_MAX, NEVER},
    {"a suspended machine is no hang", 'S', 86400000, 0, 10, NEVER},
    {"long turns do not add up", 'R', 1000, 1000, 59, NEVER},
};

static unsigned play(const struct scene *s)
{
    struct hang_watch watch = {0};
    for (unsigned i = 0; i < LOOKS_MAX; i++) {
        const struct hang_look look = {.now_ms = 1 + i * s->gap_ms,
                                       .late_beat =
                                           s->beats_every != 0 ? 1 + i / s->beats_every : 0,
                                       .state = hang_state_of(s->letter),
                                       .cpu_ms = i * s->cpu_ms};
        if (hang_step(&watch, look) == HANG_ABORT) {
            return i;
        }
    }
    return NEVER;
}

static void test_only_time_that_the_child_could_use_counts(void **state)
{
    (void)state;
    for (const struct scene *s = scenes; s < scenes + ARRAY_LEN(scenes); s++) {
        if (play(s) != s->aborted_at) {
            fail_msg("%s: aborted at %u", s->claim, play(s));
        }
    }
}

static void test_an_aborted_child_is_killed_five_seconds_later(void **state)
{
    (void)state;
    struct hang_watch watch = {0};
    struct hang_look look = {.now_ms = 1, .late_beat = 1};
    while (hang_step(&watch, look) != HANG_ABORT) {
        look.now_ms += HANG_LOOK_MS;
    }
    assert_int_equal(hang_step(&watch, (struct hang_look){.now_ms = look.now_ms + 4999}),
                     HANG_WAIT);
    assert_int_equal(hang_step(&watch, (struct hang_look){.now_ms = look.now_ms + 5000}),
                     HANG_KILL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_time_that_the_child_could_use_counts),
        cmocka_unit_test(test_an_aborted_child_is_killed_five_seconds_later),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

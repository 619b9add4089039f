/* test_stack.c - a stack keeps its locals across switches, and leaves nothing mapped behind. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/stack.h"

#define STACK_BYTES ((size_t)256 << 10)
#define N_STACKS 500u

struct counter {
    struct task_stack *stack;
    const unsigned *count; /* a local variable on that stack */
};

static void count_entries(void *arg)
{
    struct counter *counter = arg;
    unsigned count = 0;
    counter->count = &count;
    for (;;) {
        count++;
        task_stack_leave(counter->stack);
    }
}

static size_t mapped_bytes(void)
{
    char pages[32] = "";
    FILE *file = fopen("/proc/self/statm", "r");
    assert_non_null(fgets(pages, sizeof(pages), file));
    assert_int_equal(fclose(file), 0);
    return strtoul(pages, NULL, 10) * (size_t)sysconf(_SC_PAGESIZE);
}

/* In the strict build that includes the second stack, on which the sanitizer keeps the locals. */
static void a_destroyed_stack_is_unmapped(void **state)
{
    (void)state;
    size_t before = mapped_bytes();
    for (unsigned i = 0; i < N_STACKS; i++) {
        struct counter counter = {0};
        counter.stack = task_stack_create(STACK_BYTES, count_entries, &counter);
        task_stack_enter(counter.stack);
        task_stack_enter(counter.stack);
        assert_int_equal(*counter.count, 2);
        task_stack_destroy(&counter.stack);
    }
    assert_true(mapped_bytes() < before + N_STACKS * STACK_BYTES / 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_destroyed_stack_is_unmapped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

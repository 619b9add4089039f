/* test_crash_report.c - the report of a thread whose stack cannot be read without a fault. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <ucontext.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/crash.h"

#define STACK_BYTES ((size_t)256 << 10)

static void end_as_a_sanitizer(int number)
{
    _exit(number);
}

static void trap(void)
{
    __builtin_trap();
}

/* As in a thread that has only just started, there are too few frames to trust the unwinder. The
 * search for callers then runs past the top of the stack, where nothing can be read. */
static _Noreturn void crash_at_the_top_of_a_stack(void)
{
    char *stack = mmap(NULL, 2 * STACK_BYTES, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    ucontext_t context;
    ASSERT(mprotect(stack, STACK_BYTES, PROT_READ | PROT_WRITE) == 0 && getcontext(&context) == 0);
    context.uc_stack = (stack_t){.ss_sp = stack, .ss_size = STACK_BYTES};
    context.uc_link = NULL;
    makecontext(&context, trap, 0);
    (void)setcontext(&context);
    _exit(1);
}

static void the_report_is_whole_although_another_handler_has_sigsegv(void **state)
{
    (void)state;
    FILE *output = tmpfile();
    assert_non_null(output);
    (void)fflush(NULL);
    pid_t child = fork();
    if (child == 0) {
        (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0});
        (void)dup2(fileno(output), STDERR_FILENO);
        (void)signal(SIGILL, SIG_DFL);
        (void)signal(SIGSEGV, end_as_a_sanitizer);
        crash_install("test", "1.0", "commit");
        crash_at_the_top_of_a_stack();
    }
    int status = -1;
    char report[4096] = "";
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(pread(fileno(output), report, sizeof(report) - 1, 0) > 0);
    assert_non_null(strstr(report, "the callers are guessed"));
    assert_non_null(strstr(report, "end of the report"));
    assert_true(WIFSIGNALED(status) && (WTERMSIG(status) == SIGILL || WTERMSIG(status) == SIGTRAP));
    assert_int_equal(fclose(output), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_report_is_whole_although_another_handler_has_sigsegv),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

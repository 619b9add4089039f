/* test_child.c - real programs, run from a task on a running loop. */
#include <setjmp.h>
#include <spawn.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <unistd.h>

#include "api/task/child.h"
#include "base/text.h"

struct run {
    const char *const *words;
    const char *input;
    uint64_t timeout_ms;
    enum err result;
    struct err_ctx ec;
};

static void run_it(struct task *task, void *arg)
{
    struct run *run = arg;
    run->result =
        task_run_program(task, run->words, slice_str(run->input), run->timeout_ms, &run->ec);
    loop_stop(task_loop(task));
}

static void expect(struct run run, enum err result, const char *text)
{
    struct loop *loop = loop_create(0);
    struct task_pool *pool = task_pool_create(loop);
    task_start(pool, run_it, &run);
    loop_run(loop);
    task_pool_destroy(&pool);
    loop_destroy(&loop);
    assert_string_equal(run.ec.text, text);
    assert_int_equal(run.result, result);
}

static struct run shell(const char *script, uint64_t timeout_ms)
{
    static const char *const words[] = {"sh", NULL};
    return (struct run){.words = words, .input = script, .timeout_ms = timeout_ms};
}

static void each_ending_is_told_apart(void **state)
{
    (void)state;
    expect(shell("echo unheard", 60000), OK, "");
    expect(shell("echo one; echo two >&2; exit 3", 60000), ERR_INVALID, "sh failed: one\ntwo");
    expect(shell("exit 3", 60000), ERR_IO, "sh failed: no output");
    expect(shell("exec sleep 3600", 20), ERR_IO, "sh failed: no output");
}

static void an_absent_program_is_named(void **state)
{
    (void)state;
    pid_t pid = 0;
    if (posix_spawn(&pid, "/absent/tool", NULL, NULL, (char *[]){"tool", NULL}, NULL) == 0) {
        skip(); /* qemu-user makes a fork of the vfork that would report it */
    }
    expect((struct run){.words = STRINGS("/absent/tool"), .input = "", .timeout_ms = 60000},
           ERR_UNSUPPORTED, "run tool: No such file or directory");
    /* One that exists and cannot be started is not absent. */
    static char too_long[4 << 20];
    memset(too_long, 'x', sizeof(too_long) - 1);
    expect((struct run){.words = STRINGS("sh", too_long), .input = "", .timeout_ms = 60000}, ERR_IO,
           "run sh: Argument list too long");
}

static void a_child_gets_no_file_and_no_blocked_signal(void **state)
{
    (void)state;
    assert_int_equal(dup2(STDERR_FILENO, 77), 77);
    expect(shell("test ! -e /proc/self/fd/77", 60000), OK, "");
    close(77);
    /* The loop's thread blocks SIGPIPE. */
    const char *const *words = STRINGS("grep", "-qE", "^SigBlk:\\s0+$", "/proc/self/status");
    expect((struct run){.words = words, .input = "", .timeout_ms = 60000}, OK, "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_ending_is_told_apart),
        cmocka_unit_test(an_absent_program_is_named),
        cmocka_unit_test(a_child_gets_no_file_and_no_blocked_signal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* A background thread gets a longer slice and loses nothing else. */
#include "base/background.h"

#include <linux/sched/types.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

static struct sched_attr own_attributes(void)
{
    struct sched_attr attributes = {0};
    assert_int_equal(syscall(SYS_sched_getattr, 0, &attributes, sizeof(attributes), 0), 0);
    return attributes;
}

static void the_slice_grows_and_the_nice_value_stays(void **state)
{
    (void)state;
    assert_int_equal(setpriority(PRIO_PROCESS, 0, 19), 0);
    struct sched_attr before = own_attributes();
    background_thread();
    struct sched_attr after = own_attributes();
    assert_int_equal(after.sched_nice, 19);
    assert_int_equal(after.sched_policy, before.sched_policy);
    if (before.sched_runtime == 0 || before.sched_policy != 0) {
        skip(); /* Linux before 6.12, or a policy that is left alone */
    }
    assert_true(after.sched_runtime > before.sched_runtime);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_slice_grows_and_the_nice_value_stays)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* The limits of a process, from files that stand in for /proc and /sys, and the budgets. */
#include "base/container.h"

#include <limits.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/budget.h"
#include "base/files.h"
#include "base/text.h"

#define MIB (UINT64_C(1) << 20)
#define NO_QUOTA UINT_MAX
#define V2(root) "9 1 0:2 " root " /cg rw shared:4 - cgroup2 cgroup2 rw\n"
#define V1(root)                                                                                   \
    "6 1 0:3 " root " /cpuset rw - cgroup cgroup rw,cpuset\n"                                      \
    "7 1 0:4 " root " /cpu rw - cgroup cgroup rw,cpu,cpuacct\n"                                    \
    "8 1 0:5 " root " /mem rw - cgroup cgroup rw,memory\n"

struct row {
    const char *claim;
    unsigned cores;
    uint64_t memory_bytes;
    const char *groups, *mounts;
    const char *files[8]; /* "PATH=TEXT" */
};

static const struct row rows[] = {
    {"nothing can be read", NO_QUOTA, 0, "", "", {0}},
    {"max is no limit",
     NO_QUOTA,
     0,
     "0::/a\n",
     V2("/"),
     {"cg/a/cpu.max=max 100000\n", "cg/a/memory.max=max\n"}},
    {"a part of a core counts",
     3,
     4096,
     "0::/a\n",
     V2("/"),
     {"cg/a/cpu.max=250000 100000\n", "cg/a/memory.max=4096\n"}},
    {"the tightest ancestor counts, and no sibling",
     4,
     500,
     "0::/a/b/c\n",
     V2("/"),
     {"cg/a/b/c/cpu.max=8 1\n", "cg/a/cpu.max=4 1\n", "cg/a/b/memory.max=500\n",
      "cg/a/memory.max=900\n", "cg/a/d/memory.max=100\n"}},
    {"a namespace shows the own cgroup at the top",
     2,
     700,
     "0::/\n",
     V2("/"),
     {"cg/cpu.max=2000 1000\n", "cg/memory.max=700\n"}},
    {"a namespace may keep the host's mount, which hides its path",
     NO_QUOTA,
     0,
     "0::/\n",
     V2("/../.."),
     {"cg/memory.max=700\n"}},
    {"a process outside the namespace has other ancestors",
     NO_QUOTA,
     0,
     "0::/../a\n",
     V2("/"),
     {"cg/memory.max=700\n", "a/memory.max=700\n"}},
    {"version 1 has other files",
     6,
     800,
     "4:memory:/m\n3:cpuset:/b\n2:cpu,cpuacct:/a\n",
     V1("/"),
     {"cpu/a/cpu.cfs_quota_us=600000\n", "cpu/a/cpu.cfs_period_us=100000\n",
      "mem/m/memory.limit_in_bytes=800\n", "mem/a/memory.limit_in_bytes=1\n"}},
    {"version 1 has other words for no limit",
     NO_QUOTA,
     0,
     "4:memory:/\n2:cpu:/\n",
     V1("/"),
     {"cpu/cpu.cfs_quota_us=-1\n", "cpu/cpu.cfs_period_us=100000\n",
      "mem/memory.limit_in_bytes=9223372036854771712\n"}},
    {"without a namespace, the mount begins at the container",
     NO_QUOTA,
     300,
     "4:memory:/docker/x/sub\n",
     V1("/docker/x"),
     {"mem/sub/memory.limit_in_bytes=300\n", "mem/docker/memory.limit_in_bytes=1\n"}},
    {"version 1 tells of hidden ancestors",
     NO_QUOTA,
     600,
     "4:memory:/pod/x\n",
     V1("/pod/x"),
     {"mem/memory.limit_in_bytes=900\n",
      "mem/memory.stat=rss 1\nhierarchical_memory_limit 600\nhierarchical_memsw_limit 2\n"}},
    {"a longer name is another cgroup", NO_QUOTA, 0, "0::/ab\n", V2("/a"), {"cg/memory.max=1\n"}},
    {"a mount's root is escaped",
     NO_QUOTA,
     200,
     "0::/a\\x2db:c\n",
     V2("/a\\134x2db:c"),
     {"cg/memory.max=200\n"}},
    {"a hybrid host has each controller in one version",
     5,
     400,
     "2:cpu:/\n0::/a\n",
     V1("/") V2("/"),
     {"cpu/cpu.cfs_quota_us=5\n", "cpu/cpu.cfs_period_us=1\n", "cg/a/cpu.max=1 1\n",
      "cg/a/memory.max=400\n"}},
    {"odd values are no limits",
     NO_QUOTA,
     0,
     "0::/a/b/c\n",
     V2("/"),
     {"cg/a/b/c/cpu.max=5 0\n", "cg/a/b/cpu.max=5\n", "cg/a/b/c/memory.max=12M\n",
      "cg/a/b/memory.max=-4\n", "cg/a/memory.max=99999999999999999999\n", "cg/memory.max=0\n"}},
    {"odd lines are skipped",
     NO_QUOTA,
     100,
     "x\n:\n0::/\n",
     "\n - cgroup2\n\\\n" V2("/"),
     {"cg/memory.max=100\n"}},
};

static void put(struct arena *a, const char *root, const char *name, const char *text)
{
    const char *path = str_printf(a, "%s/%s", root, name);
    assert_int_equal(replace_file(path, slice_str(text), 0644, NULL), OK);
}

static void the_tightest_limits_count(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    for (const struct row *row = rows; row < rows + ARRAY_LEN(rows); row++) {
        const char *root = mkdtemp(str_copy(a, "/tmp/container-XXXXXX"));
        put(a, root, "proc/self/cgroup", row->groups);
        put(a, root, "proc/self/mountinfo", row->mounts);
        STRINGS_EACH (file, row->files) {
            const char **parts = str_split(a, *file, '=');
            put(a, root, parts[0], parts[1]);
        }
        unsigned cores = cores_quota(root);
        uint64_t bytes = memory_limit(root);
        files_remove(root);
        if (cores != row->cores || bytes != row->memory_bytes) {
            fail_msg("%s: %u cores, %llu bytes", row->claim, cores, (unsigned long long)bytes);
        }
    }
    arena_destroy(&a);
}

static void the_affinity_mask_counts(void **state)
{
    (void)state;
    cpu_set_t one;
    CPU_ZERO(&one);
    CPU_SET((size_t)sched_getcpu(), &one);
    assert_int_equal(sched_setaffinity(0, sizeof(one), &one), 0);
    assert_int_equal(cores_usable(), 1);
}

static void a_budget_lies_between_its_floor_and_its_usual_value(void **state)
{
    (void)state;
    assert_int_equal(budget_of(0, BUDGET_CACHE, 256 * MIB), 256 * MIB);
    assert_int_equal(budget_of(8192 * MIB, BUDGET_CACHE, 256 * MIB), 256 * MIB);
    assert_int_equal(budget_of(384 * MIB, BUDGET_CACHE, 256 * MIB), 24 * MIB);
    assert_int_equal(budget_of(384 * MIB, BUDGET_CALLS, SIZE_MAX), 96 * MIB);
    assert_int_equal(budget_of(1, BUDGET_CACHE, 256 * MIB), 4 * MIB);
    assert_int_equal(budget_of(1, BUDGET_CACHE, MIB), MIB);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_tightest_limits_count),
        cmocka_unit_test(the_affinity_mask_counts),
        cmocka_unit_test(a_budget_lies_between_its_floor_and_its_usual_value),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

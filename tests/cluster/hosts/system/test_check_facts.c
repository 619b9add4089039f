/* test_check_facts.c - the files of kernels that this machine does not have. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "cluster/checks/act/check_facts.h"
#include "node/kubelet/host/files.h"

#define V2 "sys/fs/cgroup/cgroup.controllers="

/* Each of `files` is PATH=CONTENT. */
static const char *make_root(struct arena *a, const char *const *files)
{
    char *root = mkdtemp(str_copy(a, "/tmp/pintle-root-XXXXXX"));
    assert_non_null(root);
    STRINGS_EACH (file, files) {
        char *content = str_printf(a, "%s/%s", root, *file);
        const char *path = strsep(&content, "=");
        const char *folder = str_of_slice(a, slice_of(path, (size_t)(strrchr(path, '/') - path)));
        assert_null(file_make_dirs(a, folder, 0700));
        assert_null(file_write(a, path, slice_str(content), 0600));
    }
    return root;
}

static void a_missing_controller_is_named_with_its_fix(void **state)
{
    struct arena *a = *state;
    const struct {
        const char *const *files;
        const char *words; /* NULL: no fault */
    } rows[] = {
        {STRINGS(V2 "cpuset cpu io memory pids\n"), NULL},
        {STRINGS(V2 "cpuset io memory pids\n"), "controller cpu is missing"},
        {STRINGS(V2 "cpuset cpu io pids\n", "proc/cmdline=ro cgroup_disable=memory\n"),
         "memory is missing.\n  Fix: remove `cgroup_disable=memory`"},
        {STRINGS(V2 "cpu pids\n", "boot/cmdline.txt=moved", "boot/firmware/cmdline.txt=ro"),
         "in /boot/firmware/cmdline.txt, and reboot"},
        {STRINGS(V2 "cpu pids\n", "sys/fs/cgroup/cgroup.type=domain\n"), "this container"},
        {STRINGS("sys/fs/cgroup/cpu/tasks=", "sys/fs/cgroup/memory/tasks="), NULL},
        {STRINGS("sys/fs/cgroup/cpu/tasks=", "sys/fs/cgroup/pids/tasks="), "memory is missing"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *root = make_root(a, rows[i].files);
        const struct check_facts facts = {.machine.cgroups = check_facts_cgroups(a, root)};
        assert_null(host_remove_tree(a, root));
        const char *failure = findings_failure(a, checks_run(a, &facts));
        if (rows[i].words == NULL ? failure != NULL
                                  : strstr(str_or(failure, ""), rows[i].words) == NULL) {
            fail_msg("row %zu: %s", i, str_or(failure, "no fault"));
        }
    }
}

int main(void)
{
    struct arena *a = xarena_create(0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(a_missing_controller_is_named_with_its_fix, a),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return failed;
}

/* runtime_light.c - gives a new host crun and shared shims, if its programs allow that. */
#include <sys/statvfs.h>

#include "api/task/child.h"
#include "base/files.h"
#include "controllers/cluster/host/act/datadir.h"
#include "controllers/cluster/system/runtime.h"
#include "tools/lib/host/bundle.h"

#define ASK_MS 60000u
/* containerd's folder for programs, which the `reset` of every release removes. */
#define CRUN_COPY RUNTIME_ROOT "/" RUNTIME_OPT_PLUGIN "/bin/crun"

/* "" if the program is missing or cannot run here. */
static const char *version_of(struct arena *a, struct task *task, const char *name)
{
    struct bytes printed = {0};
    struct err_ctx ec = {{0}};
    const struct task_program program = {
        .words = STRINGS(name, "--version"), .output = &printed, .timeout_ms = ASK_MS};
    enum err e = task_ask_program(task, &program, &ec);
    const char *text = str_take_bytes(a, &printed);
    return e == OK ? text : "";
}

const char *runtime_choose_light(struct arena *a, const struct host *host)
{
    struct statvfs disk;
    const struct runtime_light_facts facts = {
        .containerd = version_of(a, host->task, "containerd"),
        .crun = version_of(a, host->task, "crun"),
        .has_cgroup_v2 = files_exist("/sys/fs/cgroup/cgroup.controllers"),
        .has_split_cgroups =
            str_trim(a, file_read(a, "/sys/fs/cgroup/unified/cgroup.controllers"))[0] != '\0',
        .has_systemd = files_exist(RUNTIME_SYSTEMD_SOCKET),
        .forbids_programs = statvfs(RUNTIME_ROOT, &disk) != 0 || (disk.f_flag & ST_NOEXEC) != 0,
        .holds_pods = runtime_holds_pods(a, RUNTIME_ROOT),
    };
    return runtime_suits_light(&facts) ? private_file_write(a, RUNTIME_LIGHT, slice_str("")) : NULL;
}

const char *runtime_crun(struct arena *a)
{
    if (!files_exist(RUNTIME_LIGHT)) {
        return NULL;
    }
    return bundle_path(a, "bin/crun") != NULL || files_exist(CRUN_COPY) ? CRUN_COPY : "crun";
}

bool runtime_crun_is_outdated(struct arena *a)
{
    const char *source = bundle_path(a, "bin/crun");
    return source != NULL && files_exist(RUNTIME_LIGHT) &&
           !slice_eq(file_read_bytes(a, source), file_read_bytes(a, CRUN_COPY));
}

const char *runtime_copy_crun(struct arena *a)
{
    if (!runtime_crun_is_outdated(a)) {
        return NULL;
    }
    const struct slice program = file_read_bytes(a, str_or(bundle_path(a, "bin/crun"), ""));
    if (program.len == 0) {
        return "cannot read " BUNDLE_FOLDER "/bin/crun";
    }
    struct err_ctx ec = {{0}};
    return replace_file(CRUN_COPY, program, 0755, &ec) == OK ? NULL : str_copy(a, ec.text);
}

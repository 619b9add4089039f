/* runtime_light.c - provides crun for a light host. See docs/decisions/0115-whole-host.md. */
#include "base/files.h"
#include "controllers/cluster/host/act/datadir.h"
#include "controllers/cluster/system/bundle.h"
#include "controllers/cluster/system/runtime.h"

/* containerd's folder for programs, which the `reset` of every release removes. */
#define CRUN_COPY RUNTIME_ROOT "/" RUNTIME_OPT_PLUGIN "/bin/crun"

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

/* runtime_light.c - provides crun for a light host. See cluster/README.md, "Light hosts". */
#include "base/files.h"
#include "cluster/host/act/datadir.h"
#include "cluster/runtime/act/runtime.h"
#include "cluster/system/bundle.h"

/* Both are in containerd's own folder for programs, because `reset` removes that in every
 * release. Without a copy, the wrapper takes the host's crun. */
#define CRUN_COPY RUNTIME_ROOT "/" RUNTIME_OPT_PLUGIN "/bin/crun"
#define CRUN_WRAPPER RUNTIME_ROOT "/" RUNTIME_OPT_PLUGIN "/crun"

/* containerd repeats the cleanup of a container after a timeout, and its shim accepts a `kill` or
 * `delete` of a container that is already gone only if the error has runc's words. The wrapper
 * adds them if crun fails and no argument names a container with a state. Every call reaches crun,
 * and in all other cases crun replaces the shell, so that the shim's signals reach it. */
static const char wrapper[] =
    "#!/bin/sh\n"
    "PATH=${0%/*}/bin:$PATH\n"
    "case \"$*\" in '--root '*' kill '*|'--root '*' delete '*)\n"
    "    for word; do [ -e \"$2/$word/status\" ] && exec crun \"$@\"; done\n"
    "    crun \"$@\" && exit\n"
    "    echo 'container does not exist' >&2\n"
    "    exit 1\n"
    "esac\n"
    "exec crun \"$@\"\n";

const char *runtime_crun(void)
{
    return files_exist(RUNTIME_LIGHT) ? CRUN_WRAPPER : NULL;
}

bool runtime_crun_is_outdated(struct arena *a)
{
    const char *source = bundle_path(a, "bin/crun");
    const char *error = NULL; /* runtime_copy_crun reports it */
    return source != NULL && files_exist(RUNTIME_LIGHT) &&
           !file_holds(CRUN_COPY, file_read(a, source, &error));
}

const char *runtime_copy_crun(struct arena *a)
{
    struct err_ctx ec = {{0}};
    if (files_exist(RUNTIME_LIGHT) && !file_holds(CRUN_WRAPPER, slice_str(wrapper)) &&
        replace_file(CRUN_WRAPPER, slice_str(wrapper), 0755, &ec) != OK) {
        return str_copy(a, ec.text);
    }
    if (!runtime_crun_is_outdated(a)) {
        return NULL;
    }
    const char *error = NULL;
    const struct slice program = file_read(a, str_or(bundle_path(a, "bin/crun"), ""), &error);
    if (program.len == 0) {
        return str_or(error, BUNDLE_FOLDER "/bin/crun is missing or empty");
    }
    return replace_file(CRUN_COPY, program, 0755, &ec) == OK ? NULL : str_copy(a, ec.text);
}

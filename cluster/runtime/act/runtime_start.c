/* runtime_start.c - the command `runtime`, which prepares the host and then executes Pintle's own
 * containerd. */
#include "cluster/runtime/act/runtime.h"

#include <dirent.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/task/child.h"
#include "base/files.h"
#include "cluster/host/act/datadir.h"
#include "cluster/runtime/act/pause.h"
#include "cluster/runtime/act/registries.h"
#include "cluster/runtime/act/runtime_repair.h"
#include "cluster/runtime/runtime_config.h"
#include "cluster/runtime/toml.h"
#include "cluster/system/bundle.h"
#include "node/kubelet/cri/containerd.h"
#include "node/kubelet/network/cni_file.h"

#define STAMP RUNTIME_STATE "/started-with"
#define PROBE RUNTIME_ROOT "/" RUNTIME_PROBE
#define CGROUPS "/sys/fs/cgroup"
/* The limit on open files, which containers inherit. It must not be huge, because some programs
 * allocate memory for each file that they may open. */
#define FILES_MAX 1048576u
#define CHECK_MS 60000u

static bool has_snapshots(struct arena *a, const char *snapshotter, const char **error)
{
    const char *path =
        str_printf(a, RUNTIME_ROOT "/io.containerd.snapshotter.v1.%s/snapshots", snapshotter);
    return file_list(a, path, error)[0] != NULL;
}

/* Whether the file system reports d_type. An old XFS does not. overlayfs can be mounted on it, but
 * containerd refuses to use it. */
static bool has_entry_types(const char *path)
{
    DIR *folder = opendir(path);
    bool has_types = folder != NULL;
    for (const struct dirent *entry; has_types && (entry = readdir(folder)) != NULL;) {
        has_types = entry->d_type != DT_UNKNOWN;
    }
    if (folder != NULL) {
        (void)closedir(folder);
    }
    return has_types;
}

/* Tests overlayfs in RUNTIME_ROOT with a real mount. It also has to be writable, because on a file
 * system that lacks features the mount may succeed read-only. */
static bool overlay_works(struct arena *a)
{
    bool works = true;
    STRINGS_EACH (name, STRINGS("lower", "upper", "work", "merged")) {
        works = works && file_make_dirs(a, path_join(a, PROBE, *name), 0700) == NULL;
    }
    works =
        works && has_entry_types(PROBE) &&
        mount("overlay", PROBE "/merged", "overlay", 0,
              "lowerdir=" PROBE "/lower,upperdir=" PROBE "/upper,workdir=" PROBE "/work") == 0 &&
        access(PROBE "/merged", W_OK) == 0;
    (void)umount2(PROBE "/merged", MNT_DETACH); /* it may not be mounted */
    files_remove(PROBE);
    return works;
}

/* A snapshotter that already has snapshots is kept, because existing containers need the one that
 * created them. */
static const char *choose_snapshotter(struct arena *a, const char **error)
{
    return has_snapshots(a, "overlayfs", error) ||
                   (!has_snapshots(a, "native", error) && overlay_works(a))
               ? "overlayfs"
               : "native";
}

static struct runtime_settings fixed_settings(void)
{
    return (struct runtime_settings){
        .root = RUNTIME_ROOT,
        .state = RUNTIME_STATE,
        .socket = RUNTIME_SOCKET,
        .plugins = RUNTIME_PLUGINS,
        .registries = REGISTRIES_HOSTS,
        .snapshotter = "overlayfs",
        .sandbox_image = pause_is_built_in() ? RUNTIME_PAUSE_IMAGE : "registry.k8s.io/pause:3.10",
        .crun = runtime_crun(),
        .shares_shims = files_exist(RUNTIME_SHARED_SHIMS),
    };
}

const char *runtime_add_drop_ins(struct arena *a, struct val *config)
{
    const char *error = NULL;
    STRINGS_EACH (name, file_list(a, RUNTIME_DROP_INS, &error)) {
        const char *path = path_join(a, RUNTIME_DROP_INS, *name);
        struct slice text;
        struct err_ctx ec = {{0}};
        if (!runtime_is_drop_in(*name)) {
            continue;
        }
        if (str_read_file(a, path, &text, &ec) != OK) {
            return str_copy(a, ec.text);
        }
        error = runtime_config_add(a, config, text);
        if (error != NULL) {
            return str_printf(a, "%s: %s", path, error);
        }
    }
    return error;
}

/* Returns the configuration without the settings that are detected at each start. It is saved in
 * STAMP, so that runtime_is_outdated can notice changes. */
static const char *describe(struct arena *a, const char **text)
{
    const struct runtime_settings settings = fixed_settings();
    struct val *config = runtime_config_make(a, &settings);
    const char *error = runtime_add_drop_ins(a, config);
    *text = toml_write(a, config);
    return error;
}

const char *runtime_check_drop_ins(struct arena *a, const struct host *host)
{
    const char *text = "";
    const char *error = describe(a, &text);
    if (error != NULL || file_list(a, RUNTIME_DROP_INS, &error)[0] == NULL) {
        return error;
    }
    struct bytes dump = {0};
    struct err_ctx ec = {{0}};
    const struct task_program program = {.words = STRINGS("containerd", "--log-level=fatal",
                                                          "--config=/dev/stdin", "config", "dump"),
                                         .input = slice_str(text),
                                         .output = &dump,
                                         .timeout_ms = CHECK_MS};
    enum err e = task_ask_program(host->task, &program, &ec);
    bytes_deinit(&dump);
    return e == OK
               ? NULL
               : str_printf(a, "containerd refuses the files in " RUNTIME_DROP_INS ": %s", ec.text);
}

bool runtime_is_outdated(struct arena *a, const struct host *host)
{
    char program[PATH_MAX] = "";
    const char *text = "";
    pid_t pid = runtime_listener(RUNTIME_SOCKET);
    if (pid < 0 || describe(a, &text) != NULL) {
        return false;
    }
    (void)!readlink(str_printf(a, "/proc/%d/exe", pid), program, sizeof(program) - 1);
    return str_ends(program, " (deleted)") || !file_holds(STAMP, slice_str(text)) ||
           runtime_crun_is_outdated(a) || registries_need_restart(a, host->config.data_dir);
}

const char *runtime_link_plugins(struct arena *a)
{
    struct val *targets = val_new_map(a);
    const char *error = NULL;
    STRINGS_EACH (folder, STRINGS(str_or(bundle_path(a, "cni"), ""), CNI_PLUGIN_FOLDERS)) {
        STRINGS_EACH (name, file_list(a, *folder, &error)) {
            if (**name != '.' && val_get(targets, *name) == NULL) {
                val_put(a, targets, *name, val_new_str(a, path_join(a, *folder, *name)));
            }
        }
    }
    error = error != NULL ? error : file_make_dirs(a, RUNTIME_PLUGINS, 0755);
    VAL_EACH (target, error == NULL ? targets : NULL) {
        const char *link = path_join(a, RUNTIME_PLUGINS, target->key);
        if (!files_same(link, target->string)) {
            (void)unlink(link); /* there may be none */
            if (symlink(target->string, link) != 0 && errno != EEXIST) {
                return file_error(a, "create", link);
            }
        }
    }
    return error;
}

/* Protects containerd from the OOM killer. Returns whether that is allowed here, and so whether
 * sandboxes can be given such a low score too. */
static bool lower_oom_score(struct arena *a)
{
    return file_write(a, "/proc/self/oom_score_adj", slice_str("-999"), 0644) == NULL;
}

static void bound_files(void)
{
    struct rlimit limit = {FILES_MAX, FILES_MAX};
    if (setrlimit(RLIMIT_NOFILE, &limit) != 0 && getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        /* The hard limit is below FILES_MAX and cannot be raised here, so use all of it. */
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

/* Inside a container on cgroup v2, moves all processes from the top cgroup into a child. A cgroup
 * can enable controllers for its children only while it has no processes itself. The machine's real
 * root cgroup is exempt from that rule, and is recognised by its lack of cgroup.type. */
static const char *vacate_top_cgroup(struct arena *a)
{
    if (!files_exist(CGROUPS "/cgroup.type")) {
        return NULL;
    }
    const char *error = NULL;
    STRINGS_EACH (pid,
                  str_split(a, str_trim(a, file_read_kernel(a, CGROUPS "/cgroup.procs")), '\n')) {
        error = error != NULL ? error : file_make_dirs(a, CGROUPS "/init", 0755);
        /* This fails if the process has exited since. */
        (void)!file_write(a, CGROUPS "/init/cgroup.procs", slice_str(*pid), 0644);
    }
    return error;
}

static const char *write_config(struct arena *a, const struct host *host,
                                const struct runtime_settings *settings)
{
    struct val *config = runtime_config_make(a, settings);
    const struct registries_setup registries =
        registries_prepare(a, host->config.data_dir, RUNTIME_CRI_TABLE ".registry");
    if (registries.error != NULL) {
        log_warn(host->log, "cannot apply " REGISTRIES_FILE, F_STR("error", registries.error));
    }
    STRINGS_EACH (variable, registries.environment) {
        ASSERT(putenv(str_copy(a, *variable)) == 0);
    }
    const char *stamp = "";
    const char *error = describe(a, &stamp);
    if (error != NULL) {
        return error;
    }
    error = toml_merge(a, config, slice_str(registries.credentials));
    if (error != NULL) {
        return error;
    }
    error = runtime_add_drop_ins(a, config);
    if (error != NULL) {
        return error;
    }
    const char *text = str_printf(
        a, "# Written at each start. Add settings in " RUNTIME_DROP_INS "/NAME.toml.\n%s",
        toml_write(a, config));
    error = private_file_write(a, RUNTIME_CONFIG, slice_str(text));
    if (error != NULL) {
        return error;
    }
    return private_file_write(a, STAMP, slice_str(stamp));
}

/* Adapts the settings to containerd's version. If that cannot be read, they are the ones that work
 * with every version. */
static void fit_to_version(struct arena *a, struct task *task, struct runtime_settings *settings)
{
    struct bytes output = {0};
    const struct task_program ask = {
        .words = STRINGS("containerd", "--version"), .output = &output, .timeout_ms = CHECK_MS};
    (void)!task_ask_program(task, &ask, &(struct err_ctx){{0}});
    const char *version = str_take_bytes(a, &output);
    settings->takes_bin_dirs = containerd_has(version, CONTAINERD_TAKES_BIN_DIRS);
    settings->shares_shims = settings->shares_shims &&
                             containerd_has(version, CONTAINERD_SHARES_SHIMS) &&
                             !containerd_has(version, CONTAINERD_IS_UNTESTED);
    if (!containerd_has(version, CONTAINERD_SYNCS_LAYERS)) {
        settings->layer_program = task_own_program(xarena_alloc(a, PATH_MAX));
    }
}

const char *runtime_execute(struct arena *a, const struct host *host)
{
    if (runtime_listener(RUNTIME_SOCKET) >= 0) {
        return "Pintle's containerd already runs, at " RUNTIME_SOCKET;
    }
    /* Containers and other users have to be able to traverse containerd's folders. */
    (void)umask(022);
    const char *error = file_make_dirs(a, RUNTIME_ROOT, 0711);
    if (error != NULL) {
        return error;
    }
    error = runtime_link_plugins(a);
    if (error != NULL) {
        return error;
    }
    error = runtime_copy_crun(a);
    if (error != NULL) {
        return error;
    }
    error = runtime_repair(a, host->log);
    if (error != NULL) {
        return error;
    }
    struct runtime_settings settings = fixed_settings();
    fit_to_version(a, host->task, &settings);
    /* This process has already consumed a signal to stop, which containerd would never see. */
    if (*host->stopping) {
        return NULL;
    }
    settings.snapshotter = choose_snapshotter(a, &error);
    settings.systemd_cgroups = file_find(a, RUNTIME_SYSTEMD_SOCKET, &error);
    settings.keeps_oom_score = !lower_oom_score(a);
    if (error != NULL) {
        return error;
    }
    error = settings.systemd_cgroups ? NULL : vacate_top_cgroup(a);
    if (error != NULL) {
        return error;
    }
    error = write_config(a, host, &settings);
    if (error != NULL) {
        return error;
    }
    bound_files();
    (void)signal(SIGPIPE, SIG_DFL);
    (void)execvp("containerd",
                 (char *const *)(uintptr_t)STRINGS("containerd", "--config", RUNTIME_CONFIG));
    return file_error(a, "execute", "containerd");
}

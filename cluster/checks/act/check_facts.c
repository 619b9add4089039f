/* check_facts.c - see check_facts.h. */
#include "cluster/checks/act/check_facts.h"

#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "base/string_list.h"
#include "cluster/runtime/act/runtime.h"
#include "cluster/runtime/act/runtime_repair.h"
#include "cluster/system/bundle.h"
#include "node/kubelet/cri/containerd.h"
#include "node/kubelet/cri/cri.h"
#include "node/kubelet/housekeeping/stats.h"
#include "node/kubelet/housekeeping/thresholds.h"
#include "node/kubelet/network/cni_file.h"

#define CGROUPS "/sys/fs/cgroup"
#define RUNTIME_MS 10000u

static bool exists(const char *path)
{
    return access(path, F_OK) == 0;
}

/* Returns "" for a file that cannot be read. The checks only give advice, so they skip such a
 * file. */
static const char *text_for_check(struct arena *a, const char *path)
{
    const char *unread = NULL;
    return file_read_text(a, path, &unread);
}

/* Tests the mode bits. access(2) would also fail on a noexec mount, which has a check of its
 * own. */
static bool is_program(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 && S_ISREG(status.st_mode) && (status.st_mode & S_IXUSR) != 0;
}

/* Those of `names` that none of `folders` has. */
static const char *const *missing_in(struct arena *a, const char *const *folders,
                                     const char *const *names)
{
    const char *const *missing = NULL;
    STRINGS_EACH (name, names) {
        bool found = false;
        STRINGS_EACH (folder, folders) {
            found = found || is_program(path_join(a, *folder, *name));
        }
        missing = found ? missing : string_list_with(a, missing, *name);
    }
    return missing;
}

static bool is_noexec(struct arena *a, const char *path)
{
    struct statvfs disk;
    return statvfs(path_nearest(a, path), &disk) == 0 && (disk.f_flag & ST_NOEXEC) != 0;
}

/* --- the kernel --- */

struct cgroup_facts check_facts_cgroups(struct arena *a, const char *root)
{
    const char *groups = str_printf(a, "%s" CGROUPS, root);
    const char *list = path_join(a, groups, "cgroup.controllers");
    struct cgroup_facts facts = {
        .is_v2 = exists(list),
        .is_nested = exists(path_join(a, groups, "cgroup.type")),
        .kernel_flags = text_for_check(a, str_printf(a, "%s/proc/cmdline", root)),
    };
    const char *const *offered = str_split(a, str_trim(a, text_for_check(a, list)), ' ');
    STRINGS_EACH (name, STRINGS("cpu", "memory", "pids")) {
        if (facts.is_v2 ? !str_in(*name, offered) : !exists(path_join(a, groups, *name))) {
            facts.missing = string_list_with(a, facts.missing, *name);
        }
    }
    STRINGS_EACH (file, STRINGS("/boot/cmdline.txt", "/boot/firmware/cmdline.txt")) {
        facts.boot_file = exists(str_printf(a, "%s%s", root, *file)) ? *file : facts.boot_file;
    }
    return facts;
}

static const char *module_folder(struct arena *a)
{
    struct utsname system = {0};
    (void)uname(&system); /* it cannot fail */
    return path_join(a, "/lib/modules", system.release);
}

static bool is_listed(struct arena *a, const char *list, const char *module)
{
    return strstr(text_for_check(a, path_join(a, module_folder(a), list)),
                  str_printf(a, "/%s.ko", module)) != NULL;
}

/* The needed modules that are neither loaded nor built in. On a kernel without module support there
 * is no way to tell what it has, so the list is empty. */
static const char *const *unloaded_modules(struct arena *a, const struct check_needs *needs)
{
    const char *const *unloaded = NULL;
    STRINGS_EACH (module, STRINGS("overlay", "nf_tables", "nf_conntrack", "nf_nat",
                                  needs->cni_dir != NULL ? "veth" : NULL)) {
        if (exists("/proc/modules") && !exists(path_join(a, "/sys/module", *module)) &&
            !is_listed(a, "modules.builtin", *module)) {
            unloaded = string_list_with(a, unloaded, *module);
        }
    }
    return unloaded;
}

void check_facts_load_modules(struct arena *a, struct task *task, const struct check_needs *needs)
{
    STRINGS_EACH (module, str_in("modules", needs->skipped) ? NULL : unloaded_modules(a, needs)) {
        if (is_listed(a, "modules.dep", *module)) {
            (void)!host_run(task, a, STRINGS("modprobe", *module));
        }
    }
}

static void read_modules(struct arena *a, const struct check_needs *needs,
                         struct machine_facts *facts)
{
    STRINGS_EACH (module, unloaded_modules(a, needs)) {
        if (!is_listed(a, "modules.dep", *module)) {
            facts->missing_modules = string_list_with(a, facts->missing_modules, *module);
        }
    }
    facts->absent_module_folder = exists(module_folder(a)) ? NULL : module_folder(a);
}

/* --- the runtime --- */

/* What a runtime reports about itself. Only containerd includes its configuration. */
struct runtime_view {
    const struct val *config;
    const char *image_folder; /* may be NULL */
};

static struct runtime_view ask_runtime(struct arena *a, struct task *task, const bool *stopping,
                                       struct cri_facts *facts)
{
    struct rpc_channel *channel = rpc_channel_create(task_loop(task), facts->socket, RUNTIME_MS);
    const struct rpc_options options = {.cancel = stopping};
    struct val *verbose = val_new_map(a);
    val_set_bool(a, verbose, "verbose", true);
    const struct rpc_result status = rpc_call_with(channel, task, a, &cri_status, verbose, options);
    facts->answer = status.code == 0                   ? RUNTIME_ANSWERS
                    : status.code == RPC_UNIMPLEMENTED ? RUNTIME_LACKS_CRI
                                                       : RUNTIME_SILENT;
    facts->error = status.description;
    const struct val *disks =
        status.code == 0 ? rpc_call_with(channel, task, a, &cri_image_fs_info, NULL, options).reply
                         : NULL;
    if (facts->is_own && status.code == 0) {
        const struct val *told = rpc_call_with(channel, task, a, &cri_version, NULL, options).reply;
        facts->may_ignore_credentials =
            containerd_has(val_str(told, "runtime_version"), CONTAINERD_MAY_IGNORE_CREDENTIALS) &&
            strstr(text_for_check(a, RUNTIME_CONFIG), ".auth]") != NULL;
        facts->damaged_state = runtime_damaged_state(a);
    }
    rpc_channel_destroy(&channel);
    const char *folder = cri_image_disk_of(a, disks).mount_point;
    return (struct runtime_view){
        .config = kube_json_parse(a, val_slice(status.reply, "info.config"), NULL),
        .image_folder = folder[0] != '\0' ? folder
                        : facts->is_own   ? RUNTIME_ROOT
                                          : NULL};
}

static const char *const *needed_programs(struct arena *a, const struct cri_facts *runtime)
{
    if (runtime->is_own) {
        return str_split(a, "nft containerd containerd-shim-runc-v2 ctr runc", ' ');
    }
    bool has_to_start =
        runtime->answer == RUNTIME_SILENT && str_eq(runtime->socket, RUNTIME_SYSTEM_SOCKET);
    return str_split(a, has_to_start ? "nft containerd" : "nft", ' ');
}

static bool is_same_folder(const char *x, const char *y)
{
    return str_eq(x, y) || files_same(x, y);
}

static void read_cni(struct arena *a, const char *cni_dir, const struct val *config,
                     struct machine_facts *facts)
{
    struct cni_facts *cni = &facts->cni;
    const char *read_from = val_str(config, "cni.confDir");
    cni->folder = cni_dir;
    cni->runtime_folder =
        read_from[0] != '\0' && !is_same_folder(read_from, cni_dir) ? read_from : NULL;
    cni->earlier_file = cni_earlier_file(a, cni_dir);
    cni->is_replaced =
        cni->earlier_file != NULL && strstr(text_for_check(a, cni->earlier_file), "pintle") == NULL;

    const char *const *plugins = STRINGS(
        "ptp", "host-local", val_bool(config, "cni.useInternalLoopback") ? NULL : "loopback");
    const char *const *usual = STRINGS(CNI_PLUGIN_FOLDERS, bundle_path(a, "cni"));
    const char *const *folders =
        facts->runtime.is_own ? usual : cni_plugin_folders(a, val_at(config, "cni"));
    if (folders == NULL) {
        return;
    }
    cni->missing = missing_in(a, folders, plugins);
    cni->plugin_folder = facts->runtime.is_own ? NULL : folders[0];
    STRINGS_EACH (folder, usual) {
        if (cni->spare_folder == NULL && missing_in(a, STRINGS(*folder), plugins) == NULL) {
            cni->spare_folder = *folder;
        }
    }
    STRINGS_EACH (folder, folders) {
        if (is_program(path_join(a, *folder, "ptp")) && is_noexec(a, *folder)) {
            facts->noexec_folders = string_list_with(a, facts->noexec_folders, *folder);
        }
    }
}

/* --- disks --- */

static void add_disk(struct arena *a, const struct thresholds *thresholds, const char *path,
                     enum eviction_signal bytes, enum eviction_signal inodes,
                     struct machine_facts *facts)
{
    const struct disk_stats disk = node_stats_of_disk(path_nearest(a, path));
    if (disk.size.bytes > 0) {
        facts->disks[facts->n_disks++] =
            (struct disk_facts){path, eviction_signals[bytes].name, false, disk.free.bytes,
                                thresholds_hard(thresholds, bytes, disk.size.bytes)};
    }
    if (disk.size.inodes > 0) {
        facts->disks[facts->n_disks++] =
            (struct disk_facts){path, eviction_signals[inodes].name, true, disk.free.inodes,
                                thresholds_hard(thresholds, inodes, disk.size.inodes)};
    }
}

static void read_disks(struct arena *a, const struct node_config *settings, const char *images,
                       struct machine_facts *facts)
{
    const struct thresholds thresholds = thresholds_of(settings->config);
    add_disk(a, &thresholds, settings->root_dir, SIGNAL_NODE_BYTES, SIGNAL_NODE_INODES, facts);
    facts->noexec_volumes = is_noexec(a, settings->root_dir) ? settings->root_dir : NULL;
    if (images == NULL) {
        return;
    }
    add_disk(a, &thresholds, images, SIGNAL_IMAGE_BYTES, SIGNAL_IMAGE_INODES, facts);
    if (is_noexec(a, images)) {
        facts->noexec_folders = string_list_with(a, facts->noexec_folders, images);
    }
}

struct machine_facts check_facts_read(struct arena *a, struct task *task,
                                      const struct check_needs *needs, const bool *stopping)
{
    const struct val *config = needs->settings->config;
    const char *socket = runtime_socket_of(val_str(config, "containerRuntimeEndpoint"));
    const char *resolver = val_str(config, "resolvConf");
    struct machine_facts facts = {
        .os_release = text_for_check(a, exists("/etc/os-release") ? "/etc/os-release"
                                                                  : "/usr/lib/os-release"),
        .cgroups = check_facts_cgroups(a, ""),
        .runtime = {.socket = socket, .is_own = str_eq(socket, RUNTIME_SOCKET)},
        .absent_resolver_file = resolver[0] != '\0' && !exists(resolver) ? resolver : NULL,
    };
    read_modules(a, needs, &facts);
    const struct runtime_view view = ask_runtime(a, task, stopping, &facts.runtime);
    facts.missing_programs = missing_in(a, str_split(a, str_or(getenv("PATH"), ""), ':'),
                                        needed_programs(a, &facts.runtime));
    if (needs->cni_dir != NULL) {
        read_cni(a, needs->cni_dir, view.config, &facts);
    } else {
        const char *folder =
            str_or(val_get_str(val_get(view.config, "cni"), "confDir"), CNI_FOLDER);
        const char *usable = cni_is_managed(a, needs->settings->root_dir)
                                 ? cni_foreign_file(a, folder)
                                 : cni_active_file(a, folder);
        facts.cni.awaits_add_on = view.config != NULL && usable == NULL;
    }
    read_disks(a, needs->settings, view.image_folder, &facts);
    return facts;
}

/* --- ports --- */

void check_facts_add_port(struct machine_facts *facts, const char *address, struct port_facts port)
{
    const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    char service[24];
    (void)snprintf(service, sizeof(service), "%d", (int)port.port);
    if (port.port == 0 || facts->n_taken_ports == CHECK_PORTS_MAX ||
        getaddrinfo(address, service, &hints, &found) != 0) {
        return;
    }
    int on = 1;
    int fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
        bind(fd, found->ai_addr, found->ai_addrlen) != 0 && errno == EADDRINUSE) {
        facts->taken_ports[facts->n_taken_ports++] = port;
    }
    file_close(fd);
    freeaddrinfo(found);
}

void check_facts_add_node_ports(struct machine_facts *facts, const struct check_needs *needs)
{
    static const char *const ports[][4] = {
        {"address", "port", "the kubelet", "--node-flag=--port"},
        {"address", "readOnlyPort", "the kubelet", "--node-flag=--read-only-port"},
        {"healthzBindAddress", "healthzPort", "the kubelet's health check",
         "--node-flag=--healthz-port"},
    };
    const struct val *config = needs->settings->config;
    for (size_t i = 0; i < ARRAY_LEN(ports); i++) {
        check_facts_add_port(facts, val_get_str(config, ports[i][0]),
                             (struct port_facts){val_int(val_get(config, ports[i][1]), ""),
                                                 ports[i][2], ports[i][3]});
    }
}

/* checks_machine.c - the checks that need no running node. */
#include <inttypes.h>

#include "base/shell_word.h"
#include "base/string_list.h"
#include "cluster/checks/checks_internal.h"

#define CNI_FOLDER_FLAG "--node-flag=--cni-conf-dir="
#define NOEXEC "%s is mounted with noexec, so "
#define NOEXEC_FIX "mount it without that option, also in /etc/fstab"
#define MIB (INT64_C(1) << 20)

/* How each family of distributions installs packages, and what it calls those with the CNI plugins
 * and with `ctr`. The other packages have the same names everywhere. */
static const struct packager {
    const char *systems; /* values of ID or ID_LIKE in os-release */
    const char *command, *plugins, *ctr;
} packagers[] = {
    {"debian ubuntu raspbian", "apt-get install", "containernetworking-plugins", "containerd"},
    {"fedora rhel centos", "dnf install", "containernetworking-plugins", "containerd"},
    {"suse opensuse sles", "zypper install", "cni-plugins", "containerd-ctr"},
    {"arch", "pacman -S", "cni-plugins", "containerd"},
    {"alpine", "apk add", "cni-plugins", "containerd-ctr"},
};

/* --- the kernel --- */

static const char *cgroup_fix(struct arena *a, const struct cgroup_facts *cgroups, const char *name)
{
    if (cgroups->is_nested) {
        return str_printf(a, "let the manager of this container pass the controller %s on to it",
                          name);
    }
    if (cgroups->boot_file != NULL && str_eq(name, "memory")) {
        return str_printf(a,
                          "add `cgroup_enable=memory cgroup_memory=1` to the kernel command "
                          "line in %s, and reboot",
                          cgroups->boot_file);
    }
    STRINGS_EACH (flag, str_split(a, str_trim(a, str_or(cgroups->kernel_flags, "")), ' ')) {
        if (str_starts(*flag, "cgroup_disable=") &&
            str_in(name, str_split(a, strchr(*flag, '=') + 1, ','))) {
            return str_printf(a, "remove `%s` from the kernel command line, and reboot", *flag);
        }
    }
    return str_printf(a, "boot a kernel that has it, with `cgroup_enable=%s` on its command line",
                      name);
}

/* With cgroup v1, only the memory controller is indispensable. A node can do without cpu and pids
 * if its runtime can, so those are only suspects. */
void checks_cgroups(struct arena *a, const struct check_facts *facts, struct findings *out)
{
    const struct cgroup_facts *cgroups = &facts->machine.cgroups;
    STRINGS_EACH (name, cgroups->missing) {
        ADD_FINDING(out,
                    cgroups->is_v2 || str_eq(*name, "memory") ? FINDING_FAULT : FINDING_SUSPECT,
                    str_printf(a, "the cgroup controller %s is missing", *name),
                    cgroup_fix(a, cgroups, *name));
    }
}

void checks_modules(struct arena *a, const struct check_facts *facts, struct findings *out)
{
    const struct machine_facts *machine = &facts->machine;
    if (string_list_count(machine->missing_modules) == 0) {
        return;
    }
    ADD_FINDING(
        out, FINDING_SUSPECT,
        str_printf(a, "the kernel seems to lack %s", checks_listed(a, machine->missing_modules)),
        machine->absent_module_folder != NULL
            ? str_printf(a,
                         "reboot if the kernel was upgraded, since %s is absent; in a "
                         "container, load the modules on its host",
                         machine->absent_module_folder)
            : "install the package with this kernel's extra modules, or boot another kernel");
}

/* --- programs --- */

static const char *const *os_values(struct arena *a, const char *os_release, const char *key)
{
    STRINGS_EACH (line, str_split(a, str_or(os_release, ""), '\n')) {
        if (str_starts(*line, key)) {
            const char *value = *line + strlen(key);
            value += strspn(value, "\"'");
            return str_split(a, str_of_slice(a, slice_of(value, strcspn(value, "\"'\r"))), ' ');
        }
    }
    return NULL;
}

static const struct packager *packager_of(struct arena *a, const char *os_release)
{
    STRINGS_EACH (key, STRINGS("ID=", "ID_LIKE=")) {
        STRINGS_EACH (system, os_values(a, os_release, *key)) {
            for (size_t i = 0; i < ARRAY_LEN(packagers); i++) {
                if (str_in(*system, str_split(a, packagers[i].systems, ' '))) {
                    return &packagers[i];
                }
            }
        }
    }
    return NULL;
}

/* A finding whose fix installs `programs`, or the CNI plugins if that is NULL. */
static struct finding installation(struct arena *a, const struct check_facts *facts,
                                   const char *const *programs)
{
    const struct packager *packager = packager_of(a, facts->machine.os_release);
    const char *const *packages = NULL;
    if (programs == NULL) {
        packages = string_list_with(a, NULL, packager != NULL ? packager->plugins : "them");
    }
    STRINGS_EACH (program, programs) {
        const char *name = str_eq(*program, "nft")                       ? "nftables"
                           : str_eq(*program, "ctr") && packager != NULL ? packager->ctr
                           : str_eq(*program, "ctr") || str_starts(*program, "containerd")
                               ? "containerd"
                               : *program;
        packages = str_in(name, packages) ? packages : string_list_with(a, packages, name);
    }
    if (packager == NULL) {
        return (struct finding){.fix = str_printf(a,
                                                  "install %s with the host's package manager, "
                                                  "or use Pintle's release archive",
                                                  checks_listed(a, packages))};
    }
    const char *command = str_printf(a, "%s %s", packager->command, str_join(a, packages, " "));
    return (struct finding){.fix = "use Pintle's release archive, or run as root",
                            .commands = string_list_with(a, NULL, command)};
}

void checks_programs(struct arena *a, const struct check_facts *facts, struct findings *out)
{
    const char *const *missing = facts->machine.missing_programs;
    if (string_list_count(missing) > 0) {
        struct finding finding = installation(a, facts, missing);
        finding.weight = FINDING_FAULT;
        finding.text = str_printf(a, "%s %s missing", checks_listed(a, missing),
                                  missing[1] != NULL ? "are" : "is");
        findings_add(out, finding);
    }
}

/* A port that is in use is only a suspect, and does not keep `up` from starting. The program that
 * has it may be a unit that systemd stops when it starts this one, such as pintle-kube.service. */
void checks_ports(struct arena *a, const struct check_facts *facts, struct findings *out)
{
    for (size_t i = 0; i < facts->machine.n_taken_ports; i++) {
        const struct port_facts *taken = &facts->machine.taken_ports[i];
        ADD_FINDING(out, FINDING_SUSPECT,
                    str_printf(a, "another program has port %" PRId64 ", which %s needs",
                               taken->port, taken->purpose),
                    str_printf(a,
                               "stop the program that `ss -ltnp sport = :%" PRId64
                               "` shows, or choose another port with %s",
                               taken->port, taken->flag));
    }
}

/* --- the runtime --- */

void checks_runtime(struct arena *a, const struct check_facts *facts, struct findings *out)
{
    const struct cri_facts *runtime = &facts->machine.runtime;
    if (runtime->answer == RUNTIME_LACKS_CRI) {
        ADD_FINDING(
            out, FINDING_FAULT,
            str_printf(a, "the container runtime at %s does not serve CRI v1", runtime->socket),
            runtime->is_own
                ? "see why its CRI plugin has failed in `journalctl -eu pintle-kube-runtime`"
                : "remove the CRI plugin from disabled_plugins in /etc/containerd/config.toml, and "
                  "restart containerd; it has to be version 1.6 or later");
    } else if (runtime->answer == RUNTIME_SILENT) { /* a suspect, as it may be starting */
        ADD_FINDING(
            out, FINDING_SUSPECT,
            str_printf(a, "the container runtime at %s does not answer: %s", runtime->socket,
                       runtime->error),
            runtime->is_own
                ? "run `systemctl restart pintle-kube-runtime`, and see `journalctl "
                  "-eu pintle-kube-runtime`; if its database is damaged, a reboot replaces it"
                : "start it, as with `systemctl restart containerd`");
    }
}

void checks_images(struct arena *a, const struct check_facts *facts, struct findings *out)
{
    const struct cri_facts *runtime = &facts->machine.runtime;
    if (runtime->damaged_state != NULL) {
        ADD_FINDING(
            out, FINDING_WARNING,
            "containerd's database was damaged, so it has started again without its images",
            str_printf(
                a,
                "check the disk; unless you need an image that exists nowhere else, run `rm -r %s`",
                shell_word(a, runtime->damaged_state)));
    }
    if (runtime->may_ignore_credentials) {
        ADD_FINDING(out, FINDING_WARNING,
                    "this version of containerd may ignore the credentials in registries.yaml",
                    "use imagePullSecrets, or the containerd of Pintle's release archive");
    }
}

void checks_cni_plugins(struct arena *a, const struct check_facts *facts, struct findings *out)
{
    const struct cni_facts *cni = &facts->machine.cni;
    if (string_list_count(cni->missing) == 0) {
        return;
    }
    struct finding finding = installation(a, facts, NULL);
    if (cni->plugin_folder != NULL && cni->spare_folder != NULL) {
        const char *folder = shell_word(a, cni->plugin_folder);
        finding = (struct finding){
            .fix = "run as root",
            .commands = string_list_with(a, NULL, str_printf(a, "mkdir -p %s", folder))};
        STRINGS_EACH (plugin, cni->missing) {
            const char *source = shell_word(a, str_printf(a, "%s/%s", cni->spare_folder, *plugin));
            finding.commands = string_list_with(a, finding.commands,
                                                str_printf(a, "ln -sf %s %s/", source, folder));
        }
    }
    bool may_be_unused = cni->earlier_file != NULL || cni->runtime_folder != NULL;
    finding.weight = may_be_unused ? FINDING_SUSPECT : FINDING_FAULT;
    finding.text =
        str_printf(a, "%s lacks the CNI plugin%s %s", str_or(cni->plugin_folder, "this host"),
                   cni->missing[1] != NULL ? "s" : "", checks_listed(a, cni->missing));
    findings_add(out, finding);
}

void checks_cni_files(struct arena *a, const struct check_facts *facts, struct findings *out)
{
    const struct cni_facts *cni = &facts->machine.cni;
    if (cni->runtime_folder != NULL) {
        ADD_FINDING(out, FINDING_SUSPECT,
                    str_printf(a,
                               "the runtime reads its CNI configuration from %s, and not from %s",
                               cni->runtime_folder, cni->folder),
                    str_printf(a, "give `up` the flag " CNI_FOLDER_FLAG "%s",
                               shell_word(a, cni->runtime_folder)));
    }
    if (cni->awaits_add_on) {
        ADD_FINDING(out, FINDING_WARNING,
                    "only pods with hostNetwork can start, because the built-in pod network is off",
                    CHECK_INSTALL_NETWORK, .stays_off_node = true);
    }
    if (cni->earlier_file != NULL) {
        bool competes = cni->is_replaced && facts->smoke_test.stage == SMOKE_TEST_STARTED;
        ADD_FINDING(
            out, competes ? FINDING_WARNING : FINDING_SUSPECT,
            str_printf(a, "the runtime uses the pod network of %s in place of Pintle's",
                       cni->earlier_file),
            "remove that file if it is a leftover; else run `pintle-kube up --disable=pod-network` "
            "on a server");
    }
}

/* --- files and disks --- */

void checks_noexec(struct arena *a, const struct check_facts *facts, struct findings *out)
{
    STRINGS_EACH (folder, facts->machine.noexec_folders) {
        ADD_FINDING(
            out, FINDING_SUSPECT,
            str_printf(a, NOEXEC "the runtime may be unable to run programs from it", *folder),
            NOEXEC_FIX);
    }
}

void checks_volumes(struct arena *a, const struct check_facts *facts, struct findings *out)
{
    if (facts->machine.noexec_volumes != NULL) {
        ADD_FINDING(out, FINDING_WARNING,
                    str_printf(a, NOEXEC "pods cannot run programs from their volumes",
                               facts->machine.noexec_volumes),
                    NOEXEC_FIX, .stays_off_node = true);
    }
}

/* The kubelet reads the host's resolver file for each pod. The smoke test cannot show that it is
 * missing, because the test pod has a fixed DNS configuration. */
void checks_resolver(struct arena *a, const struct check_facts *facts, struct findings *out)
{
    if (facts->machine.absent_resolver_file != NULL) {
        ADD_FINDING(out, FINDING_FAULT,
                    str_printf(a, "no pod starts while %s cannot be read",
                               facts->machine.absent_resolver_file),
                    "create that file, which may be empty, or give `up` the flag "
                    "--node-flag=--resolv-conf=");
    }
}

/* Only the worst shortage is reported, since several of the rows often describe the same disk. */
void checks_disks(struct arena *a, const struct check_facts *facts, struct findings *out)
{
    const struct disk_facts *worst = NULL;
    for (size_t i = 0; i < facts->machine.n_disks; i++) {
        const struct disk_facts *disk = &facts->machine.disks[i];
        if (disk->available < disk->limit &&
            (worst == NULL || disk->limit - disk->available > worst->limit - worst->available)) {
            worst = disk;
        }
    }
    if (worst == NULL) {
        return;
    }
    int64_t scale = worst->counts_inodes ? 1 : MIB;
    ADD_FINDING(out, FINDING_FAULT,
                str_printf(a,
                           "the disk of %s has %" PRId64 " %s free, and below %" PRId64
                           " the node evicts pods and turns new ones away",
                           worst->path, worst->available / scale,
                           worst->counts_inodes ? "inodes" : "MiB", worst->limit / scale),
                str_printf(a,
                           "free space on that disk, or lower %s with the flag "
                           "--node-flag=--eviction-hard of `up`",
                           worst->signal),
                .stays_off_node = true);
}

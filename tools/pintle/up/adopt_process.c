/* adopt_process.c - finds the old member among this host's processes; see adopt.h. */
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/string_list.h"
#include "recovery/migrate/layout.h"
#include "tools/pintle/up/adopt.h"

#define BY_HAND "docs/migrate.md says how to convert it by hand."
#define STAT_START_FIELD 20 /* of /proc/PID/stat, counted from behind the program's name */

static const char *proc_text(struct arena *a, const char *pid, const char *name)
{
    return file_read_kernel(a, str_printf(a, "/proc/%s/%s", pid, name));
}

/* "" if the process has ended. */
static const char *proc_link(struct arena *a, const char *pid, const char *name)
{
    char target[PATH_MAX];
    ssize_t n = readlink(str_printf(a, "/proc/%s/%s", pid, name), target, sizeof(target));
    return str_of_slice(a, slice_of(target, n > 0 ? (size_t)n : 0));
}

/* Reads a file whose texts each end with a NUL. */
static const char *const *proc_list(struct host *h, const char *pid, const char *name)
{
    const char *error = NULL;
    struct slice all = file_read(h->arena, str_printf(h->arena, "/proc/%s/%s", pid, name), &error);
    if (error != NULL) {
        host_fail(h, "%s", error);
    }
    const char *const *list = NULL;
    for (size_t at = 0; at < all.len; at += strlen((const char *)all.data + at) + 1) {
        list = string_list_with(h->arena, list, (const char *)all.data + at);
    }
    return list;
}

static const char *parent_of(struct arena *a, const char *pid)
{
    return str_printf(a, "%d", (int)file_number_in(proc_text(a, pid, "status"), "PPid:"));
}

/* The innermost service among the process's control groups, or "". */
static const char *unit_of(struct arena *a, const char *pid)
{
    const char *unit = "";
    STRINGS_EACH (line, str_split(a, proc_text(a, pid, "cgroup"), '\n')) {
        STRINGS_EACH (part, str_split(a, *line, '/')) {
            unit = str_ends(*part, ".service") ? *part : unit;
        }
    }
    return unit;
}

/* The member's store that the process has open, or NULL. */
static const char *store_of(struct arena *a, const char *pid)
{
    STRINGS_EACH (fd, file_list(a, str_printf(a, "/proc/%s/fd", pid), NULL)) {
        const char *link = str_printf(a, "fd/%s", *fd);
        const char *target = proc_link(a, pid, link);
        if (str_ends(target, "/" LAYOUT_ETCD_STORE) || str_ends(target, "/" LAYOUT_STORE)) {
            return str_printf(a, "/proc/%s/%s", pid, link);
        }
    }
    return NULL;
}

/* A member's child processes have its name and its store too. */
static bool is_member(struct arena *a, const char *pid, const char *unit)
{
    const char *name = proc_text(a, pid, "comm");
    bool is_named = unit[0] != '\0' ? str_eq(unit_of(a, pid), unit)
                                    : str_eq(name, "pintle\n") ||
                                          (str_starts(name, "etcd") &&
                                           !str_in(name, STRINGS("etcdctl\n", "etcdutl\n")));
    return is_named && store_of(a, pid) != NULL &&
           !str_eq(proc_link(a, parent_of(a, pid), "exe"), proc_link(a, pid, "exe"));
}

static void check_service(struct host *h, const char *pid, const char *unit)
{
    struct arena *a = h->arena;
    bool is_contained = !files_same(str_printf(a, "/proc/%s/root", pid), "/");
    STRINGS_EACH (space, STRINGS("ns/pid", "ns/net")) {
        is_contained |= !str_eq(proc_link(a, pid, *space), proc_link(a, "self", *space));
    }
    if (is_contained) {
        host_fail(h,
                  "the member with the process id %s runs in a container or a static pod. Replace "
                  "its image instead, as docs/migrate.md says under \"In a container or a static "
                  "pod\".",
                  pid);
    }
    const char *const *facts =
        unit[0] == '\0'
            ? NULL
            : str_split(a,
                        host_systemctl(h, STRINGS("systemctl", "show", "-p",
                                                  "MainPID,BoundBy,DynamicUser,Transient", unit)),
                        '\n');
    /* A process that a login or a supervisor has started is in their unit, which must not be
     * stopped. A shell script between systemd and the member does no harm. */
    const char *main_pid = str_or(setting_in(facts, "MainPID"), "");
    const char *shell = str_split(a, str_printf(a, "%s ", proc_link(a, main_pid, "exe")),
                                  ' ')[0]; /* without " (deleted)" */
    bool is_wrapped = str_eq(main_pid, parent_of(a, pid)) &&
                      (str_ends(shell, "/bash") || str_ends(shell, "/dash"));
    if ((!str_eq(main_pid, pid) && !is_wrapped) || str_in("Transient=yes", facts)) {
        host_fail(h, "the member with the process id %s has no systemd unit of its own. " BY_HAND,
                  pid);
    }
    if (str_in("DynamicUser=yes", facts)) {
        host_fail(h, "%s has DynamicUser=, so no other unit can reach its files. " BY_HAND, unit);
    }
    if (str_or(setting_in(facts, "BoundBy"), "")[0] != '\0') {
        host_fail(h, "%s would stop with %s for good. First take out its BindsTo=.",
                  setting_in(facts, "BoundBy"), unit);
    }
}

static int64_t start_time_ms(struct arena *a, const char *pid)
{
    const char **fields = str_split(a, str_or(strrchr(proc_text(a, pid, "stat"), ')'), ""), ' ');
    int64_t ticks = string_list_count(fields) > STAT_START_FIELD
                        ? strtoll(fields[STAT_START_FIELD], NULL, 10)
                        : 0;
    struct timespec up;
    ASSERT(clock_gettime(CLOCK_BOOTTIME, &up) == 0);
    int64_t boot_ms =
        (int64_t)(clock_wall_ns(clock_real()) / 1000000u) - up.tv_sec * 1000 - up.tv_nsec / 1000000;
    return boot_ms + (ticks + 1) * 1000 / sysconf(_SC_CLK_TCK);
}

struct old_process adopt_find_process(struct host *h)
{
    struct arena *a = h->arena;
    const char *unit = flag_text(&h->flags, OPT_UNIT);
    unit = unit[0] == '\0' || str_ends(unit, ".service") ? unit : str_printf(a, "%s.service", unit);
    const char *const *found = NULL, *const *units = NULL;
    STRINGS_EACH (pid, file_list(a, "/proc", NULL)) {
        if (str_to_int(*pid, &(int64_t){0}) && is_member(a, *pid, unit)) {
            found = string_list_with(a, found, *pid);
            units = string_list_with(a, units, str_printf(a, "%s %s", *pid, unit_of(a, *pid)));
        }
    }
    if (found == NULL) {
        host_fail(h,
                  "no member of etcd runs %s%s. Start it, because its settings are read from its "
                  "process. If its program has another name, give --unit.",
                  unit[0] != '\0' ? "in " : "on this host", unit);
    }
    if (found[1] != NULL) {
        host_fail(h, "several members run here (%s), and the service can be only one. Give --unit.",
                  str_join(a, units, ", "));
    }
    const char *pid = found[0];
    check_service(h, pid, unit_of(a, pid));
    const char *status = proc_text(a, pid, "status");
    const char *groups = str_or(strstr(status, "\nGroups:"), "\nGroups:") + strlen("\nGroups:");
    return (struct old_process){
        .pid = (pid_t)strtol(pid, NULL, 10),
        .unit = unit_of(a, pid),
        .directory = proc_link(a, pid, "cwd"),
        .store = str_or(store_of(a, pid), ""),
        .words = proc_list(h, pid, "cmdline"),
        .variables = proc_list(h, pid, "environ"),
        .groups = str_split(
            a, str_trim(a, str_of_slice(a, slice_of(groups, strcspn(groups, "\n")))), ' '),
        .user = {(uid_t)file_number_in(status, "Uid:"), (gid_t)file_number_in(status, "Gid:"), 0},
        .started_ms = start_time_ms(a, pid)};
}

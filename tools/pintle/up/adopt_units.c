/* adopt_units.c - the files that make systemd run the service in the old unit's place; see adopt.h.
 *
 * Both units get a condition on the file HOST_ADOPTED. So one rename decides which of them can start,
 * whichever are enabled, and whoever asks for it.
 */
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/task/child.h"
#include "api/task/systemctl.h"
#include "base/env_file.h"
#include "base/string_list.h"
#include "tools/pintle/up/adopt.h"

#define UNITS_DIR "/etc/systemd/system"
#define DROP_IN "zz-pintle-adopt.conf" /* the last one wins */
#define HEADING "# `pintle up --adopt` has written this file.\n"
#define FORMER_OVERRIDES SYSTEM_SETTINGS_DIR "/before-adoption.env"

static const char *drop_in_of(struct host *h, const char *unit)
{
    return str_printf(h->arena, UNITS_DIR "/%s.d/" DROP_IN, unit);
}

static void put(struct host *h, const char *path, const char *text, mode_t mode)
{
    host_write_as_root(h);
    char *parent = path_parent(path);
    host_make_directory(h, parent, 0755);
    free(parent);
    host_check(h, replace_file(path, slice_str(text), mode, &h->ec));
    host_write_as_service(h);
}

static void erase(struct host *h, const char *path)
{
    host_write_as_root(h);
    if (files_exist(path)) {
        host_check(h, unlink(path) == 0 ? files_sync_parent(path, &h->ec)
                                        : files_fail("remove", path, &h->ec));
    }
    host_write_as_service(h);
}

/* --- the drop-ins --- */

static const char *unit_path(struct host *h, const char *path)
{
    if (strpbrk(path, " \t\n\"'\\%") != NULL) {
        host_fail(h, "a unit cannot name %s, because of its spaces, quotes or '%%'", path);
    }
    return path;
}

static const char *group_name(struct arena *a, gid_t id)
{
    const struct group *group = getgrgid(id);
    return group != NULL ? str_copy(a, group->gr_name) : str_printf(a, "%u", id);
}

static const char *own_unit_drop_in(struct host *h)
{
    char room[PATH_MAX];
    return str_printf(h->arena,
                      HEADING "[Service]\nEnvironmentFile=\nEnvironmentFile=" SYSTEM_SETTINGS
                              "\nEnvironmentFile=-%s\nUnsetEnvironment=\n"
                              "UnsetEnvironment=ETCD_CONFIG_FILE ETCD_FORCE_NEW_CLUSTER\n"
                              "ExecStart=\nExecStart=%s\n"
                              "ReadWritePaths=-" SYSTEM_STATE_DIR " -" SYSTEM_BACKUPS "\n",
                      h->overrides_file, unit_path(h, task_own_program(room)));
}

const char *adopt_drop_in(struct host *h, const struct old_process *old)
{
    struct arena *a = h->arena;
    if (str_eq(old->unit, HOST_UNIT)) {
        return own_unit_drop_in(h);
    }
    const char *dirs = str_printf(a, "%s %s", unit_path(h, h->data_dir),
                                  unit_path(h, host_setting(h, OPT_WAL_DIR)));
    const struct passwd *user = getpwuid(old->user.user);
    struct bytes text = {0};
    bytes_printf(&text,
                 HEADING "[Unit]\nConditionPathExists=" HOST_ADOPTED "\n"
                         "# What waits for the old unit now waits for this one.\nBefore=%s\n"
                         "RequiresMountsFor=%s\n\n[Service]\n"
                         "# The old unit's user can read the certificates, also after a renewal.\n"
                         "User=%s\n",
                 old->unit, dirs,
                 user != NULL ? user->pw_name : str_printf(a, "%u", old->user.user));
    bytes_printf(&text, "Group=%s\n", group_name(a, old->user.group));
    STRINGS_EACH (id, old->groups) {
        bytes_printf(&text, "SupplementaryGroups=%s\n",
                     group_name(a, (gid_t)strtoul(*id, NULL, 10)));
    }
    if (old->user.user == 0) {
        bytes_add_str(&text, "CapabilityBoundingSet=CAP_DAC_OVERRIDE CAP_CHOWN CAP_FOWNER\n");
    }
    /* These may be all that guards a member without TLS, or hold its sockets. */
    const char *copied = "IPAddressAllow,IPAddressDeny,RuntimeDirectory";
    STRINGS_EACH (
        line, str_split(a, host_systemctl(h, STRINGS("systemctl", "show", "-p", copied, old->unit)),
                        '\n')) {
        if ((*line)[0] != '\0' && !str_ends(*line, "=")) {
            bytes_printf(&text, "%s\n", *line);
        }
    }
    /* Without its settings, the service must fail, and not serve an empty store. */
    bytes_printf(&text,
                 "EnvironmentFile=\nEnvironmentFile=" SYSTEM_SETTINGS "\nEnvironmentFile=-%s\n"
                 "ExecStartPre=\nStateDirectory=\nStateDirectory=pintle-state\n"
                 "WorkingDirectory=-%s\nReadWritePaths=%s\n",
                 h->overrides_file, unit_path(h, old->directory), dirs);
    const char *paths = str_printf(a, "=%s/ %s", old->directory, str_join(a, h->settings, " "));
    if (strstr(paths, "=/home/") != NULL || strstr(paths, "=/root/") != NULL) {
        bytes_add_str(&text, "ProtectHome=read-only\n");
    }
    return str_take_bytes(a, &text);
}

/* --- the variables --- */

/* The server also reads variables that are no settings. Those go where the operator would put them. */
static void carry_variables(struct host *h, const struct old_process *old)
{
    struct arena *a = h->arena;
    const char *error = NULL;
    const char *present = file_read_text(a, h->overrides_file, &error);
    struct bytes more = {0};
    STRINGS_EACH (variable, old->variables) {
        const char *name = str_of_slice(a, slice_of(*variable, strcspn(*variable, "=")));
        bool is_read = str_starts(name, "AWS_") || str_starts(name, "SSL_CERT_") ||
                       str_ends(str_lower(a, name), "_proxy") || str_eq(name, "TZ");
        if (is_read && !str_starts(name, "ETCD_") && (*variable)[strlen(name)] == '=' &&
            strstr(present, str_printf(a, "\n%s=", name)) == NULL) {
            env_file_add(&more, name, *variable + strlen(name) + 1);
        }
    }
    if (error != NULL) {
        host_fail(h, "%s", error);
    }
    if (more.len > 0) {
        put(h, h->overrides_file, str_printf(a, "%s\n%s", present, str_take_bytes(a, &more)), 0600);
    }
}

/* Returns the content of `from`, which is empty if there is no such file. Unless `to` is NULL, it
 * copies the content and the mode there. */
static struct slice copy(struct host *h, const char *from, const char *to)
{
    const char *error = NULL;
    const struct slice text = file_read(h->arena, from, &error);
    if (error != NULL) {
        host_fail(h, "%s", error);
    }
    struct stat found;
    if (to != NULL) {
        put(h, to, str_of_slice(h->arena, text),
            stat(from, &found) == 0 ? found.st_mode & 0777 : 0600);
    }
    return text;
}

/* Takes the settings of a member that was set up by hand in HOST_UNIT out of the overrides file, and
 * then out of the unit. In the other order, a start in between would get the variables that a
 * configuration file had made it ignore. */
static void take_over_unit(struct host *h)
{
    struct arena *a = h->arena;
    const struct slice former =
        copy(h, h->overrides_file, files_exist(FORMER_OVERRIDES) ? NULL : FORMER_OVERRIDES);
    struct bytes text = {0};
    bytes_add_str(&text, "# These variables override " SYSTEM_SETTINGS
                         ". The former ones are in " FORMER_OVERRIDES ".\n");
    STRINGS_EACH (variable, env_file_parse(a, former).variables) {
        const char *name = str_of_slice(a, slice_of(*variable, strcspn(*variable, "=")));
        if (!str_starts(name, "ETCD_")) {
            env_file_add(&text, name, *variable + strlen(name) + 1);
        }
    }
    put(h, h->overrides_file, str_take_bytes(a, &text), 0600);
    put(h, drop_in_of(h, HOST_UNIT), own_unit_drop_in(h), 0644);
    host_systemctl(h, STRINGS("systemctl", "daemon-reload"));
}

/* --- Debian's package --- */

static bool run_apt_mark(struct host *h, const char *verb, struct bytes *output)
{
    const struct task_program program = {.words = STRINGS("apt-mark", verb, ADOPT_PACKAGE),
                                         .output = output,
                                         .timeout_ms = SYSTEMCTL_WAIT_MS};
    return task_ask_program(NULL, &program, &h->ec) == OK;
}

bool adopt_is_in_package(const struct host *h)
{
    return files_exist("/var/lib/dpkg/info/" ADOPT_PACKAGE ".postrm") &&
           str_starts(str_printf(h->arena, "%s/", h->data_dir), "/var/lib/etcd/");
}

bool adopt_needs_hold(struct host *h)
{
    struct bytes held = {0};
    if (adopt_is_in_package(h) && !run_apt_mark(h, "showhold", &held)) {
        host_fail(h, "cannot tell whether the package " ADOPT_PACKAGE " is on hold: %s",
                  h->ec.text);
    }
    bool is_free = adopt_is_in_package(h) && held.len == 0;
    bytes_deinit(&held);
    return is_free || adopt_read_unit(h, HOST_ADOPTING).holds_package;
}

static void mark_package(struct host *h, struct old_unit unit, const char *verb)
{
    if (unit.holds_package && !run_apt_mark(h, verb, NULL)) {
        host_fail(h, "cannot %s the package " ADOPT_PACKAGE ", so repeat this command: %s", verb,
                  h->ec.text);
    }
}

/* --- the switch --- */

struct old_unit adopt_read_unit(struct host *h, const char *path)
{
    const char *error = NULL;
    const struct env_file file = env_file_parse(h->arena, file_read(h->arena, path, &error));
    struct old_unit unit = {.name = env_file_get(&file, "UNIT"),
                            .is_etcd = str_eq(str_or(env_file_get(&file, "PROGRAM"), ""), "etcd"),
                            .holds_package = env_file_get(&file, "HOLDS") != NULL};
    if (error != NULL ||
        (files_exist(path) &&
         (unit.name == NULL ||
          !str_to_int(str_or(env_file_get(&file, "QUOTA_BYTES"), ""), &unit.quota_bytes)))) {
        host_fail(h, "%s", str_or(error, str_printf(h->arena, "%s is damaged", path)));
    }
    return unit;
}

void adopt_prepare_units(struct host *h, const struct old_process *old, struct old_unit unit)
{
    struct bytes text = {0};
    bytes_add_str(&text, HEADING "# Under the name " HOST_ADOPTED ", it lets " HOST_UNIT
                                 " start, and not the old unit.\n");
    env_file_add(&text, "UNIT", unit.name);
    bytes_printf(&text, "PROGRAM=%s\nQUOTA_BYTES=%" PRId64 "\n", unit.is_etcd ? "etcd" : "pintle",
                 unit.quota_bytes);
    bytes_add_str(&text, unit.holds_package ? "HOLDS=" ADOPT_PACKAGE "\n" : "");
    put(h, HOST_ADOPTING, str_take_bytes(h->arena, &text), 0644);
    mark_package(h, unit, "hold");
    if (!str_eq(unit.name, HOST_UNIT)) {
        put(h, drop_in_of(h, HOST_UNIT), adopt_drop_in(h, old), 0644);
        put(h, drop_in_of(h, unit.name), HEADING "[Unit]\nConditionPathExists=!" HOST_ADOPTED "\n",
            0644);
        host_systemctl(h, STRINGS("systemctl", "daemon-reload"));
        carry_variables(h, old);
    }
}

/* systemctl does not sync the links that it makes. */
void adopt_set_enabled(struct host *h, const char *verb, const char *unit)
{
    host_systemctl(h, STRINGS("systemctl", verb, "--no-reload", unit));
    int fd = open(UNITS_DIR, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    host_check(h, fd >= 0 && syncfs(fd) == 0 ? OK : files_fail("sync", UNITS_DIR, &h->ec));
    file_close(fd);
}

void adopt_stop_old_unit(struct host *h, struct old_unit unit)
{
    host_systemctl(h, STRINGS("systemctl", "stop", "--job-mode=ignore-dependencies", unit.name));
}

void adopt_switch(struct host *h, struct old_unit unit, bool to_service)
{
    adopt_set_enabled(h, "enable", to_service ? HOST_UNIT : unit.name);
    if (to_service && str_eq(unit.name, HOST_UNIT)) {
        take_over_unit(h);
    }
    if (to_service) {
        adopt_stop_old_unit(h, unit);
    }
    host_write_as_root(h);
    host_check(h, to_service ? files_move(HOST_ADOPTING, HOST_ADOPTED, &h->ec)
                             : files_move(HOST_ADOPTED, HOST_ADOPTING, &h->ec));
    host_write_as_service(h);
}

void adopt_remove_files(struct host *h, struct old_unit unit)
{
    struct arena *a = h->arena;
    if (!str_eq(unit.name, HOST_UNIT)) {
        /* This comes before the drop-in goes, or a boot would start an empty member. */
        adopt_set_enabled(h, "disable", HOST_UNIT);
    }
    erase(h, drop_in_of(h, HOST_UNIT));
    if (files_exist(FORMER_OVERRIDES)) {
        /* Without this, a start would combine the former variables with the erased drop-in. */
        host_systemctl(h, STRINGS("systemctl", "daemon-reload"));
        (void)copy(h, FORMER_OVERRIDES, h->overrides_file);
    }
    STRINGS_EACH (path, STRINGS(FORMER_OVERRIDES, drop_in_of(h, unit.name), SYSTEM_SETTINGS)) {
        erase(h, *path);
    }
    STRINGS_EACH (name, file_list(a, h->state_dir, NULL)) {
        const char *path = path_join(a, h->state_dir, *name);
        struct stat found;
        /* Pintle makes no folder there, so one such as lost+found is not ours to remove. */
        if (lstat(path, &found) != 0 || !S_ISDIR(found.st_mode)) {
            erase(h, path);
        }
    }
    host_systemctl(h, STRINGS("systemctl", "daemon-reload"));
    host_systemctl(h, STRINGS("systemctl", "start", "--no-block", unit.name));
    mark_package(h, unit, "unhold");
    erase(h, HOST_ADOPTING);
}

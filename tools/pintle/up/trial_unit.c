/* trial_unit.c - has systemd run a trial (trial.h) as it would run the member; see host.h.
 *
 * The trial's unit is a copy of the service's, with its drop-ins, but with another command. It
 * exists only for one question. `systemd-run` would need the system bus, and takes no unit file.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/task/systemctl.h"
#include "base/string_list.h"
#include "tools/pintle/up/host.h"
#include "tools/pintle/up/trial.h"

#define RUNTIME_UNITS "/run/systemd/system"

/* The end of a trial must run none of the service's commands, and delete none of its files. */
#define TRIAL_SETTINGS                                                                             \
    "[Unit]\nDefaultDependencies=no\nCollectMode=inactive-or-failed\nFailureAction=none\n"         \
    "[Service]\nType=oneshot\nRemainAfterExit=no\nRestart=no\nRestartForceExitStatus=\n"           \
    "TimeoutStartSec=120\nRuntimeDirectoryPreserve=yes\nPIDFile=\nStandardError=journal\n"         \
    "ExecCondition=\nExecStartPre=\nExecStart=\nExecStartPost=\nExecStop=\nExecStopPost=\n"
/* systemd would create the service's directories, or give existing ones to its user. */
#define DRY_SETTINGS "StateDirectory=\nReadWritePaths=-/var/lib\n"

/* A reload also applies the edits of all other units, so a dry run avoids it if it can. */
static bool needs_reload(struct host *h)
{
    const char *const *question = STRINGS("systemctl", "show", "-p", "NeedDaemonReload", HOST_UNIT);
    return !h->is_dry_run || strstr(host_systemctl(h, question), "=yes") != NULL;
}

/* systemd ignores sections whose names begin with "X-". [Unit] becomes one, so that a trial starts
 * and stops no other unit. So does the text of a drop-in before its first section. */
static const char *copy_unit(struct host *h, const char *settings_file, const char **program)
{
    struct arena *a = h->arena;
    if (h->unit == NULL) { /* a start reloads the unit too, so this is the one that will run */
        if (needs_reload(h)) {
            host_systemctl(h, STRINGS("systemctl", "daemon-reload"));
        }
        h->unit = host_systemctl(h, STRINGS("systemctl", "cat", HOST_UNIT));
    }
    struct bytes copy = {0};
    STRINGS_EACH (raw,
                  str_split(a, str_printf(a, "%s\n%s", h->unit, str_or(h->drop_in, "")), '\n')) {
        const char *line = str_trim(a, *raw);
        STRINGS_EACH (word, str_starts(line, "ExecStart=") ? str_split(a, line, ' ') : NULL) {
            *program = str_ends(*word, "/pintle") ? strchr(*word, '/') : *program;
        }
        if (str_eq(line, "[Unit]") ||
            (str_starts(line, "# /") && strstr(line, "service.d/") != NULL &&
             files_exist(line + 2))) {
            line = "[X-Ignored]";
        } else if (str_starts(line, "EnvironmentFile") && str_ends(line, SYSTEM_SETTINGS)) {
            line = str_printf(a, "EnvironmentFile=%s", settings_file);
        }
        bytes_printf(&copy, "%s\n", line);
    }
    return str_take_bytes(a, &copy);
}

const char *host_ask_service(struct host *h, const char *question, const char *argument)
{
    struct arena *a = h->arena;
    const char *name = str_printf(a, "pintle-trial-%d-%u.service", (int)getpid(), h->n_trials++);
    const char *unit = path_join(a, RUNTIME_UNITS, name);
    const char *settings = str_printf(a, "%s.env", unit), *output = str_printf(a, "%s.out", unit);
    const char *program = "pintle";
    /* Without the host's lock, another command may be using the service's directories. */
    bool may_change = h->is_service && !h->is_dry_run;
    const char *text = copy_unit(h, settings, &program);
    text = str_printf(a, "%s\n" TRIAL_SETTINGS "%sStandardOutput=file:%s\nExecStart=%s %s %s %s\n",
                      text, may_change ? "" : DRY_SETTINGS, output, program, TRIAL_COMMAND,
                      question, str_base64(a, slice_str(argument), BASE64_URL_UNPADDED));
    const char *const *made = STRINGS(unit, settings, output);
    STRINGS_EACH (path, STRINGS(SYSTEM_DATA_DIR, SYSTEM_STATE_DIR)) { /* by StateDirectory= */
        made = !may_change || files_exist(*path) ? made : string_list_with(a, made, *path);
    }
    host_write_as_root(h);
    const char *variables = h->settings != NULL ? host_settings_text(h) : "";
    const char *error = file_write(a, settings, slice_str(variables), 0600);
    error = error != NULL ? error : file_write(a, output, slice_str(""), 0600);
    error = error != NULL ? error : file_write(a, unit, slice_str(text), 0644);
    error = error != NULL ? error : systemctl_run(a, NULL, STRINGS("systemctl", "start", name));
    const char *answer = file_read_text(a, output, &error);
    STRINGS_EACH (path, made) {
        (void)remove(*path); /* a directory that has got files stays */
    }
    host_write_as_service(h);
    if (error != NULL) {
        host_fail(h, "systemd cannot run %s with the settings of " HOST_UNIT ": %s%s", program,
                  error, host_journal(h, name));
    }
    return answer;
}

int host_directory_error(struct host *h, const char *path, bool is_own)
{
    char *rest = str_copy(
        h->arena, host_ask_service(h, is_own ? TRIAL_OWN_DIRECTORY : TRIAL_DIRECTORY, path));
    int error = (int)strtol(rest, &rest, 10);
    uintmax_t device = strtoull(rest, &rest, 10);
    uintmax_t inode = strtoull(rest, &rest, 10);
    const char *found = rest + strspn(rest, " ");
    /* The service must have found what this process finds, or a directory that systemd has made for
     * it. If it was stopped on the way, the directory that stopped it tells a sandbox from a lack of
     * permission. */
    struct stat own;
    bool is_same = stat(error != 0 ? found : path_nearest(h->arena, path), &own) == 0 &&
                   own.st_dev == device && own.st_ino == inode;
    return is_same || !files_exist(found) ? error : ENOENT;
}

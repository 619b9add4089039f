/* diagnose_fix.c - turns the steps of a fix into text. Tests run the commands exactly as they are
 * printed here. */
#include "base/shell_word.h"
#include "base/string_list.h"
#include "cluster/checks/checks.h"
#include "cluster/status/diagnose_internal.h"

#define UNIT "pintle-kube-host"

static const char *listed(struct arena *a, const char *const *names, const char *otherwise)
{
    return string_list_count(names) > 0 ? checks_listed(a, names) : otherwise;
}

static const char *run(struct arena *a, const struct fix *fix, const char *command)
{
    const char *flag = str_starts(command, "pintle-kube ") ? str_or(fix->data_dir_flag, "") : "";
    return str_printf(a, "run `%s%s` on %s", command, flag, listed(a, fix->hosts, "a server"));
}

static const char *join(struct arena *a, const struct fix *fix, const char *flag)
{
    return str_printf(
        a, "run `pintle-kube invite%s` on %s, and what it prints on %s%s", flag,
        listed(a, fix->names, "a server"), listed(a, fix->hosts, "a new host"),
        fix->text != NULL ? str_printf(a, ", with --name %s", shell_word(a, fix->text)) : "");
}

static const char *step_text(struct arena *a, const struct fix *fix)
{
    const char *hosts = listed(a, fix->hosts, "the servers");
    const char *names = "";
    STRINGS_EACH (name, fix->names) {
        names = str_printf(a, "%s%s%s", names, is_set(names) ? "," : "", shell_word(a, *name));
    }
    const char *gone = is_set(names) ? str_printf(a, " --gone %s", names) : "";
    switch (fix->kind) {
    case FIX_NONE:
        break;
    case FIX_STATUS:
        return run(a, fix, "pintle-kube status");
    case FIX_STATUS_GONE:
        return run(a, fix, str_printf(a, "pintle-kube status --gone %s", names));
    case FIX_UP:
        return run(a, fix, "pintle-kube up");
    case FIX_STOP:
        return run(a, fix, "systemctl stop " UNIT);
    case FIX_RESTART:
        return run(a, fix, "systemctl restart " UNIT);
    case FIX_RESET:
        return run(a, fix, "pintle-kube reset");
    case FIX_RESET_FORCE:
        return run(a, fix, "pintle-kube reset --force");
    case FIX_JOIN_SERVER:
        return join(a, fix, " --server");
    case FIX_JOIN_WORKER:
        return join(a, fix, "");
    case FIX_REMOVE:
        return run(a, fix, str_printf(a, "pintle-kube remove %s", names));
    case FIX_RESTORE:
        return run(a, fix, str_printf(a, "pintle-kube restore%s", gone));
    case FIX_RESTORE_FORCE:
        return run(a, fix, "pintle-kube restore --force");
    case FIX_RESTORE_FILE:
        return str_printf(a, "run `pintle-kube restore FILE%s%s` on %s, with the newest backup",
                          gone, str_or(fix->data_dir_flag, ""),
                          listed(a, fix->hosts, "a new host"));
    case FIX_RESTORE_AGAIN:
        return str_printf(a, "repeat the restore on %s, with the same file and flags", hosts);
    case FIX_SET_CLOCK:
        return run(a, fix, "timedatectl set-ntp true");
    case FIX_COMMAND:
        return run(a, fix, fix->text);
    case FIX_WAIT:
        return str_printf(a, "wait until %s", fix->text);
    case FIX_BRING_BACK:
        return str_printf(a, "switch %s on, or repair the network to there", hosts);
    case FIX_CONNECT:
        return str_printf(a, "open TCP port %s between %s", fix->text, hosts);
    case FIX_MOUNT:
        return run(a, fix, str_printf(a, "mount %s", shell_word(a, fix->text)));
    case FIX_MOVE_STORE:
        return str_printf(
            a,
            "on %s, back up the files on that volume, since they may hold writes that "
            "no server has, replace them with those in %s, and mount it",
            hosts, fix->text);
    case FIX_FREE_DISK:
        return str_printf(a, "free space in %s on %s, or enlarge that disk", fix->text, hosts);
    case FIX_ACT:
        return fix->hosts != NULL ? str_printf(a, "on %s, %s", hosts, fix->text) : fix->text;
    }
    return "";
}

const char *fault_fix_text(struct arena *a, const struct fault *fault)
{
    const char *text = step_text(a, &fault->steps[0]);
    if (fault->steps_for != NULL) {
        text = str_printf(a, "choose a side: %s, %s", fault->steps_for, text);
    }
    for (size_t i = 1; i < FIX_STEPS_MAX && fault->steps[i].kind != FIX_NONE; i++) {
        text = str_printf(a, "%s; then %s", text, step_text(a, &fault->steps[i]));
    }
    if (fault->if_gone.kind != FIX_NONE) {
        const char *what =
            fault->kind == FAULT_STORE_LOST ? "the store is lost for good"
            : is_set(fault->host)
                ? "the host is gone for good, was reset, or has joined another cluster"
                : "they are gone for good, were reset, or have joined another cluster";
        text = str_printf(a, "%s. If %s, %s", text, str_or(fault->if_gone_means, what),
                          step_text(a, &fault->if_gone));
    }
    if (fault->instead.kind != FIX_NONE) {
        text = str_printf(a, "%s. Or, %s, %s", text, str_or(fault->instead_for, "instead"),
                          step_text(a, &fault->instead));
    }
    return text;
}

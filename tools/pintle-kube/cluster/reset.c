/* reset.c - the command `reset`: this host leaves its cluster. */
#include "cluster/members/reset.h"

#include <stdio.h>
#include <unistd.h>

#include "cluster/host/act/datadir.h"
#include "cluster/host/act/execute.h"
#include "cluster/host/act/state_files.h"
#include "cluster/runtime/act/runtime_service.h"
#include "cluster/system/install.h"
#include "tools/pintle-kube/cluster/commands.h"

static void reset_host(struct program *p, const struct host_state *state)
{
    struct arena *a = p->arena;
    bool keeps_data = option_on(p->flags, OPT_KEEP_DATA);
    bool force = option_on(p->flags, OPT_FORCE);
    const struct host_plan plan =
        keeps_data ? reset_plan_keeping_data(state, force) : reset_plan(state, force);
    options_check(plan.refusal);
    const char *unread = NULL; /* the step that removes the runtime reports it */
    bool drops_images = runtime_is_claimed(a, &p->host, &unread);
    size_t failed = 0;
    struct host_payload done = {0};
    const char *error = host_execute(a, &p->host, &plan, &done, &failed);
    if (error != NULL && plan.actions[failed].kind == HOST_LEAVE) {
        options_fail("nothing was reset: %s. Add --force to go on.", error);
    }
    if (error != NULL) {
        options_fail("%s. Repair that and reset again%s.", error,
                     plan.actions[failed].kind == HOST_CLEAN_NODE ? ", or add --force to leave them"
                                                                  : "");
    }
    if (keeps_data) {
        options_check(runtime_stop(a, &p->host));
        printf("This host is stopped, and stays in its cluster. %s starts it again.\n",
               option_on(p->flags, OPT_UNINSTALL) ? "`up` of an archive" : "`pintle-kube up`");
        return;
    }
    printf(
        "%s. %s%s were kept.\n",
        reset_knows_standing(state)
            ? "This host is out of its cluster"
            : "This host is reset, but its cluster was not told. If a server still lists it, run "
              "`pintle-kube remove` there",
        done.has_dropped_backups ? "Its backups were deleted, since they held the keys. Local"
        : drops_images           ? "Backups and local"
                                 : "Backups, local",
        drops_images ? " volumes" : " volumes and images");
}

/* The programs serve the default data directory, so another one must not decide their removal. */
static const char *check_uninstall(const struct host *host)
{
    if (!install_exists()) {
        return "--uninstall: no archive is installed in " INSTALL_PREFIX
               ". For a Debian package, use `apt-get remove pintle-kube`.";
    }
    if (geteuid() != 0) {
        return "--uninstall needs root: use sudo";
    }
    return str_in(host->config.data_dir, STRINGS(DATADIR_DEFAULT, DATADIR_DEFAULT "/"))
               ? NULL
               : "--uninstall cannot be combined with another --data-dir";
}

static void run_reset(struct program *p)
{
    bool uninstalls = option_on(p->flags, OPT_UNINSTALL);
    options_check(uninstalls ? check_uninstall(&p->host) : NULL);
    struct host_state state;
    options_check(host_state_salvage(p->arena, &p->host, &state));
    status_print_unread(&state);
    if (!uninstalls || reset_is_needed(&state)) {
        reset_host(p, &state);
    }
    if (uninstalls) {
        const char *const *notes = NULL;
        options_check(install_remove(p->arena, &p->host, &notes));
        STRINGS_EACH (note, notes) {
            printf("%s\n", *note);
        }
        printf("Pintle's programs and units were removed.\n");
    }
}

static const struct option_group own_options = {.flags = reset_flags};
static const struct option_group *const groups[] = {&own_options, &datadir_options, NULL};

const struct kube_command reset_command = {
    .name = "reset",
    .summary = "Leave the cluster, and remove this host's pods, network, keys and store.",
    .options = groups,
    .run = run_reset,
    .brief = true,
};

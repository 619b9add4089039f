/* reset.c - the command `reset`: this host leaves its cluster. */
#include "controllers/hosts/reset.h"

#include <stdio.h>

#include "tools/cli/flags.h"
#include "tools/lib/host/execute.h"
#include "tools/lib/host/state.h"
#include "tools/pintle-kube/cluster/commands.h"

static const struct flag flags[] = {
    {"force", 0, FLAG_BOOL, NULL, "go on although this is the last server, or no server answers"},
    {0},
};

static void run_reset(struct program *p)
{
    struct arena *a = p->arena;
    struct host_state state;
    options_check(host_state_load(a, &p->host, &state));
    const struct host_plan plan = reset_plan(&state, option_on(p->flags, "force"));
    options_check(plan.refusal);
    size_t failed = 0;
    const char *fault = host_execute(a, &p->host, &plan, &(struct host_parcel){0}, &failed);
    if (fault != NULL && plan.actions[failed].kind == HOST_LEAVE) {
        options_fail("nothing was reset: %s. Add --force to go on.", fault);
    }
    if (fault != NULL) {
        options_fail("%s. Repair that and reset again%s.", fault,
                     plan.actions[failed].kind == HOST_CLEAN_NODE ? ", or add --force to leave them"
                                                                  : "");
    }
    printf("This host is out of its cluster. Backups, local volumes and images were kept.\n");
}

static const struct option_group own_options = {.flags = flags};
static const struct option_group *const groups[] = {&own_options, &datadir_options, NULL};

const struct kube_command reset_command = {
    .name = "reset",
    .summary = "Leave the cluster, and remove this host's pods, network, keys and store.",
    .options = groups,
    .run = run_reset,
    .brief = true,
};

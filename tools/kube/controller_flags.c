/* controller_flags.c - the flags that tune the controllers. */
#include "tools/cli/flags.h"
#include "tools/kube/controller_manager.h"

static const struct flag flags[] = {
    {"controllers", 0, FLAG_STRINGS, "*",
     "* for the default ones, NAME to add, -NAME to leave out"},
    {0},
};

const struct option_group controller_options = {
    .flags = flags,
    .ignored =
        "cluster-cidr service-cluster-ip-range root-ca-file "
        "service-account-private-key-file cluster-signing-cert-file cluster-signing-key-file",
    .ignored_switches = "allocate-node-cidrs",
};

void controller_manager_configure(struct program *p, struct controller_settings *settings)
{
    (void)p;
    (void)settings;
}

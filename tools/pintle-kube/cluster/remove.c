/* remove.c - the command `remove`. */
#include "tools/lib/host/remove.h"

#include <stdio.h>

#include "api/kube/object/names.h"
#include "tools/cli/flags.h"
#include "tools/pintle-kube/cluster/commands.h"

static const struct flag flags[] = {
    {"unbar", 0, FLAG_BOOL, NULL,
     "instead accept kubeadm's node certificates for this removed name again"},
    {0},
};

static void run_remove(struct program *p)
{
    struct arena *a = p->arena;
    const char *name = str_lower(a, options_argument(p->flags));
    if (!name_is_valid(NAME_DNS_SUBDOMAIN, name)) {
        options_fail("%s is no host's name", str_quote(a, name));
    }
    if (option_on(p->flags, "unbar")) {
        options_check(host_unbar(a, &p->host, name));
        printf("Node certificates for %s that no join has made are accepted, old ones too.\n",
               name);
        return;
    }
    options_check(host_remove(a, &p->host, name, false));
    printf("Removed %s. If that host still exists, run `pintle-kube reset` there.\n", name);
    const char *const *tokens = host_live_tokens(a, &p->host);
    if (tokens != NULL && tokens[0] != NULL) {
        printf("Whoever has kept a token can still join with a new key. To revoke the tokens:\n"
               "  kubectl -n kube-system delete secret %s\n",
               str_join(a, tokens, " "));
    }
}

static const struct option_group own_options = {.flags = flags};
static const struct option_group *const groups[] = {&own_options, &home_options, NULL};

const struct kube_command remove_command = {
    .name = "remove",
    .summary = "Take a host out of the cluster, and lock it out.",
    .argument = "HOST",
    .options = groups,
    .run = run_remove,
    .brief = true,
};

/* remove.c - the command `remove`. */
#include <stdio.h>

#include "api/kube/object/names.h"
#include "base/linked.h"
#include "cluster/host/act/call.h"
#include "cluster/keys/act/invite.h"
#include "cluster/members/act/join.h"
#include "cluster/status/act/inspect.h"
#include "tools/pintle-kube/cluster/commands.h"

/* A worker that removes itself may not list them. */
static void print_tokens(const struct host *host)
{
    struct access_session session = {0};
    struct val *rows = NULL;
    const char *error = access_session_open(&session, host);
    error = error != NULL ? error : access_describe(&session, &rows);
    VAL_EACH (row, error == NULL ? rows : NULL) {
        if (val_str_is(row, "kind", "token") && val_str_is(row, "state", "valid")) {
            printf("A %s token is still valid, and lets it join with a new key: `pintle-kube "
                   "revoke%s %s`\n",
                   val_str(row, "role"), datadir_flag(host->arena, host), val_str(row, "id"));
        }
    }
    access_session_close(&session);
}

static void run_remove(struct program *p)
{
    struct arena *a = p->arena;
    const char *name = str_lower(a, options_argument(p->flags));
    if (!name_is_valid(NAME_DNS_SUBDOMAIN, name)) {
        options_fail("%s is no host's name", str_quote(a, name));
    }
    if (option_on(p->flags, OPT_UNBAR)) {
        options_check(
            cluster_ask(a, &p->host, "DELETE", str_printf(a, ROUTE_BARS "%s", name)).error);
        printf("Node certificates for %s that no join has made are accepted, old ones too.\n",
               name);
        return;
    }
    const struct volume_facts *volumes = inspect_volumes(a, &p->host, name);
    options_check(host_remove(a, &p->host, name, false));
    printf("Removed %s. If that host still exists, run `pintle-kube reset` there.\n", name);
    LINKED_EACH (volume, volumes) {
        status_print_volume(a, volume,
                            "stays there, out of the pods' reach; see `pintle-kube status`");
    }
    print_tokens(&p->host);
}

static const struct option_group own_options = {.flags = remove_flags};
static const struct option_group *const groups[] = {&own_options, &datadir_options, NULL};

const struct kube_command remove_command = {
    .name = "remove",
    .summary = "Take a host out of the cluster, and lock it out.",
    .argument = "HOST",
    .options = groups,
    .run = run_remove,
    .brief = true,
};

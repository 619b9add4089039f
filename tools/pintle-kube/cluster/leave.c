/* leave.c - the commands `remove`, for another host, and `reset`, for this one. */
#include <stdio.h>
#include <unistd.h>

#include "api/kube/object/names.h"
#include "api/task/child.h"
#include "controllers/kubelet/host/files.h"
#include "tools/cli/flags.h"
#include "tools/lib/host/call.h"
#include "tools/lib/host/keys.h"
#include "tools/lib/migrate/files.h"
#include "tools/lib/migrate/layout.h"
#include "tools/pintle-kube/cluster/bucket.h"
#include "tools/pintle-kube/cluster/commands.h"
#include "tools/pintle-kube/cluster/record.h"
#include "tools/pintle-kube/server.h"

#define PATIENCE_MS 30000u
#define LOOK_MS 100u
#define CLEANUP_MS 180000u

static const char *const own_files[] = {
    DATADIR_RESTORING, "authority",     "pki",        "admin.kubeconfig", "node",
    DATADIR_FLAGS,     DATADIR_RECORD,  DATADIR_HOST, "up.lock",          DATADIR_SERVED,
    BUCKET_KEYS_SUM,   BUCKET_DOWNLOAD, NULL};

/* Returns NULL once the host is gone. `proof` shows that the name is still the caller's. */
static const char *remove_host(struct program *p, const char *name, const struct val *proof)
{
    struct arena *a = p->arena;
    struct kube_client client = {0};
    options_check(cluster_connect(p->arena, &p->host, &client));
    const char *const *urls = cluster_urls(a, &p->host);
    const char *path = str_printf(a, ROUTE_HOSTS "%s", name);
    uint64_t end_ms = loop_now_ms(p->loop) + PATIENCE_MS;
    struct api_reply reply = cluster_call(&client, p->task, a, urls, "DELETE", path, proof);
    for (bool marked = false; (marked || reply.code == 200 || reply.code == 503) &&
                              reply.code / 100 != 4 && !val_bool(reply.object, "gone") &&
                              loop_now_ms(p->loop) < end_ms &&
                              !task_await_for(p->task, &p->stopping, LOOK_MS);) {
        marked = marked || reply.code == 200;
        reply = cluster_call(&client, p->task, a, urls, "DELETE", path, proof);
    }
    kube_client_deinit(&client);
    if (val_bool(reply.object, "gone") ||
        (proof != NULL && (reply.code == 401 || reply.code == 404))) {
        return NULL;
    }
    return reply.fault != NULL ? reply.fault
                               : "the server is marked, and goes once the others have a majority "
                                 "without it; see `pintle-kube status`";
}

static void run_remove(struct program *p)
{
    const char *name = str_lower(p->arena, options_argument(p->flags));
    if (!name_is_valid(NAME_DNS_SUBDOMAIN, name)) {
        options_fail("%s is no host's name", str_quote(p->arena, name));
    }
    options_check(remove_host(p, name, NULL));
    printf("Removed %s. If that host still exists, run `pintle-kube reset` there.\n", name);
}

static void leave(struct program *p, struct enrolment host, const struct val *record)
{
    struct arena *a = p->arena;
    const char *fault = NULL;
    if (host.name == NULL || (host.is_server && val_count(record, "servers") < 2 &&
                              (record == NULL || tree_record_server(record, host.name) != NULL))) {
        fault = datadir_has_store(a, &p->host) || record != NULL
                    ? "this may be the only copy of the cluster"
                    : NULL;
    } else {
        fault = remove_host(p, host.name, request_or_fail(a, p, host.name, "", ""));
    }
    if (fault != NULL && !option_on(p->flags, "force")) {
        options_fail("nothing was reset: %s. Add --force to go on.", fault);
    }
}

static void clean_node(struct program *p, const struct val *saved_flags)
{
    pid_t pid = supervise_spawn_node(p->arena, p, saved_flags, "--cleanup");
    if (task_reap(p->task, pid, CLEANUP_MS) != 0 && !option_on(p->flags, "force")) {
        options_fail("the pods were not removed. Repair that and reset again, or add --force to "
                     "leave them.");
    }
}

/* The store goes first, so a reset that is cut short leaves nothing that could serve. A plain
 * server keeps its scheduled backups there. */
static void remove_files(struct program *p)
{
    struct arena *a = p->arena;
    const char *store = datadir_path(a, &p->host, "store");
    VAL_EACH (name, host_list(a, store)) {
        if (!str_starts(name->string, LAYOUT_BACKUPS)) {
            files_remove(path_join(a, store, name->string));
        }
    }
    (void)rmdir(store); /* unless it has backups, or is a mount point */
    STRINGS_EACH (name, own_files) {
        files_remove(datadir_path(a, &p->host, *name));
    }
    VAL_EACH (name, host_list(a, datadir_path(a, &p->host, ""))) {
        if (str_starts(name->string, KEYS_REPLACED)) {
            files_remove(datadir_path(a, &p->host, name->string));
        }
    }
}

static void run_reset(struct program *p)
{
    struct arena *a = p->arena;
    const char *directory = flag_text(p->flags, "data-dir");
    const struct enrolment host = home_enrolment(a, p);
    const struct val *record = home_record(a, p);
    const struct val *saved_flags = home_flags(a, p);
    if (host.name == NULL && record == NULL && !datadir_has(a, &p->host, "authority/ca.crt") &&
        !datadir_has(a, &p->host, DATADIR_KEY ".key") &&
        !datadir_has(a, &p->host, DATADIR_RESTORING)) {
        options_fail("%s belongs to no cluster, or needs sudo", directory);
    }
    leave(p, host, record);
    options_check(service_stop(a, &p->host, true));
    (void)plane_lock(p);
    if (host.name != NULL && record != NULL && val_bool_or(saved_flags, "node", true)) {
        clean_node(p, saved_flags);
    }
    remove_files(p);
    printf("This host is out of its cluster. Backups, local volumes and images were kept.\n");
}

static const struct flag reset_flags[] = {
    {"force", 0, FLAG_BOOL, NULL, "go on although this is the last server, or no server answers"},
    {0},
};
static const struct option_group reset_options = {.flags = reset_flags};
static const struct option_group *const reset_groups[] = {&reset_options, &home_options, NULL};
static const struct option_group *const remove_groups[] = {&home_options, NULL};

const struct kube_command remove_command = {
    .name = "remove",
    .summary = "Take a host out of the cluster, and lock it out.",
    .argument = "HOST",
    .options = remove_groups,
    .run = run_remove,
    .brief = true,
};

const struct kube_command reset_command = {
    .name = "reset",
    .summary = "Leave the cluster, and remove this host's pods, network, keys and store.",
    .options = reset_groups,
    .run = run_reset,
    .brief = true,
};

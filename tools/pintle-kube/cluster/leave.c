/* leave.c - the command `reset`. */
#include <stdio.h>
#include <unistd.h>

#include "api/kube/object/names.h"
#include "api/task/child.h"
#include "controllers/kubelet/host/files.h"
#include "tools/cli/flags.h"
#include "tools/lib/host/keys.h"
#include "tools/lib/host/remove.h"
#include "tools/lib/migrate/files.h"
#include "tools/lib/migrate/layout.h"
#include "tools/pintle-kube/cluster/bucket.h"
#include "tools/pintle-kube/cluster/commands.h"
#include "tools/pintle-kube/cluster/record.h"
#include "tools/pintle-kube/server.h"

#define CLEANUP_MS 180000u

static const char *const own_files[] = {
    DATADIR_RESTORING, "authority",     "pki",        "admin.kubeconfig", "node",
    DATADIR_FLAGS,     DATADIR_RECORD,  DATADIR_HOST, "up.lock",          DATADIR_SERVED,
    BUCKET_KEYS_SUM,   BUCKET_DOWNLOAD, NULL};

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
        fault = host_remove(a, &p->host, host.name, true);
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

const struct kube_command reset_command = {
    .name = "reset",
    .summary = "Leave the cluster, and remove this host's pods, network, keys and store.",
    .options = reset_groups,
    .run = run_reset,
    .brief = true,
};

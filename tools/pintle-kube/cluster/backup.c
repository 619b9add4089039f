/* backup.c - the command `backup`. */
#include "cluster/system/backup.h"

#include <stdio.h>

#include "api/kube/object/json.h"
#include "cluster/system/scheduled_backups.h"
#include "cluster/up/act/flags_file.h"
#include "tools/pintle-kube/cluster/commands.h"

static uint16_t store_port(struct program *p, const struct val *saved)
{
    const struct val *port = val_at(saved, "store-port");
    if (port != NULL) {
        option_default(p->flags, OPT_STORE_PORT,
                       val_is(port, VAL_STRING) ? port->string : kube_json_text(p->arena, port));
    }
    return (uint16_t)option_number(p->flags, OPT_STORE_PORT, 1, UINT16_MAX);
}

/* A server whose disk has failed makes no backup, but its earlier ones can often still be read. */
static _Noreturn void fail(struct program *p, const struct val *saved, const char *error)
{
    const char *folder = scheduled_folder(p->arena, &p->host, saved);
    const char *newest = folder != NULL ? scheduled_newest(p->arena, folder) : NULL;
    if (newest == NULL) {
        options_fail("%s", error);
    }
    options_fail("%s\nThe newest scheduled backup is %s. If this host is failing, copy that folder "
                 "to another host. `pintle-kube status` checks the disks.",
                 error, newest);
}

static void run_backup(struct program *p)
{
    struct val *saved = NULL;
    struct host_backup backup;
    const char *error = flags_file_load(p->arena, &p->host, &saved);
    if (error == NULL) {
        error = host_back_up(p->arena, &p->host, store_port(p, saved), options_argument(p->flags),
                             &backup);
    }
    if (error != NULL) {
        fail(p, saved, error);
    }
    if (!backup.confirmed) {
        options_fail(
            "no quorum has confirmed that this server's data is current. %s holds that data "
            "and the cluster's keys, but may lack later writes: back up on another server "
            "if one still works",
            backup.path);
    }
    printf("Saved %s. It holds the cluster's keys: keep it safe, and on another host.\n",
           backup.path);
}

static const struct option_group own_options = {.flags = backup_flags};
static const struct option_group *const groups[] = {&own_options, &datadir_options, NULL};

const struct kube_command backup_command = {
    .name = "backup",
    .summary = "Save the cluster's objects, keys and settings in one file.",
    .argument = "FILE",
    .options = groups,
    .run = run_backup,
    .brief = true,
};

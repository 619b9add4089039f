/* scheduled_backups.h - find the backups that this host's server has made by its schedule.
 *
 * What        It only reads files, so the server need not run.
 * Callers     the commands `status`, `backup` and `undelete`.
 * Thread      the arena's owner. The calls block.
 */
#ifndef CLUSTER_SYSTEM_SCHEDULED_BACKUPS_H
#define CLUSTER_SYSTEM_SCHEDULED_BACKUPS_H

#include "api/kube/object/val.h"
#include "cluster/host/act/host.h"

/* Returns the folder of the scheduled backups, according to the saved `flags`. Returns NULL if it
 * does not exist. */
const char *scheduled_folder(struct arena *a, const struct host *host, const struct val *flags);
/* Returns the path of the newest backup that is confirmed and has the cluster's keys, or NULL. The
 * labels' sequence decides which is the newest, because a name may come from a wrong clock. */
const char *scheduled_newest(struct arena *a, const char *folder);

#endif

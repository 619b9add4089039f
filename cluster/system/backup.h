/* backup.h - a packed snapshot of this host's member, with the cluster's keys attached.
 *
 * What        The file appears whole or not at all. One that no quorum has confirmed is marked, and
 *             replaces no other file.
 * Callers     the command `backup`.
 * Thread      the loop's, in the main task. It blocks.
 */
#ifndef CLUSTER_SYSTEM_BACKUP_H
#define CLUSTER_SYSTEM_BACKUP_H

#include "cluster/host/act/host.h"

struct host_backup {
    const char *path; /* where it is */
    bool confirmed;   /* it has every write that was acknowledged before the call */
};

MUST_CHECK const char *host_back_up(struct arena *a, const struct host *host, uint16_t store_port,
                                    const char *path, struct host_backup *out);

#endif

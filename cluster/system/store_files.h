/* store_files.h - replace the store of a stopped server.
 *
 * What        A backup is unpacked beside the store, on its disk, and gets its name by one rename.
 * Callers     execute.c, restore.c.
 * Thread      the arena's owner. The calls block.
 */
#ifndef CLUSTER_SYSTEM_STORE_FILES_H
#define CLUSTER_SYSTEM_STORE_FILES_H

#include "cluster/host/act/host.h"
#include "cluster/restore/plan.h"

MUST_CHECK const char *store_files_read(struct arena *a, const char *file,
                                        struct restore_content *out);
/* Make the only member of a new cluster from a snapshot. The server may run meanwhile. */
MUST_CHECK const char *store_files_stage(struct arena *a, const struct host *host, const char *file,
                                         bool has_checksum, bool compresses, uint64_t bump);
void store_files_unstage(struct arena *a, const struct host *host);
MUST_CHECK const char *store_files_install(struct arena *a, const struct host *host);
/* *aside is the new path of the member's files, or NULL if there are none. */
MUST_CHECK const char *store_files_set_aside(struct arena *a, const struct host *host,
                                             const char **aside);
/* Make this member the only one of a new cluster. *aside is the path of its former store. */
MUST_CHECK const char *store_files_refound(struct arena *a, const struct host *host, uint64_t bump,
                                           const char **aside, int64_t *revision);
/* A plain server keeps its scheduled backups in the store's folder. Those stay. */
MUST_CHECK const char *store_files_drop(struct arena *a, const struct host *host);

#endif

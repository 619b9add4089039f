/* store_files.h - replaces the store of a stopped server, for a restore or a reset.
 *
 * What        A backup is first *staged*: it is unpacked beside the store, on the same disk. One
 *             rename then installs it.
 * Callers     execute.c, supervisor.c, cluster/restore/act, revocations_file.c.
 * Thread      the arena's owner. The calls block.
 */
#ifndef CLUSTER_SYSTEM_STORE_FILES_H
#define CLUSTER_SYSTEM_STORE_FILES_H

#include "cluster/host/act/host.h"
#include "cluster/restore/plan.h"

MUST_CHECK const char *store_files_read(struct arena *a, const char *file,
                                        struct restore_content *out);
/* The same for a scheduled backup, at the end of its archived log if it has one. `scratch` is a new
 * folder, which is removed again. */
MUST_CHECK const char *store_files_read_latest(struct arena *a, const char *snapshot,
                                               const char *scratch, struct restore_content *out);
/* The same for this host's stopped store, with its whole log applied. If only that log fails, as
 * for lack of room, *out is filled in without it, and the error is returned too. */
MUST_CHECK const char *store_files_read_own(struct arena *a, const struct host *host,
                                            struct restore_content *out);
/* Stages a store from a snapshot, as the only member of a new cluster. The server may run
 * meanwhile. */
MUST_CHECK const char *store_files_stage(struct arena *a, const struct host *host, const char *file,
                                         bool has_checksum, bool compresses, uint64_t bump);
void store_files_unstage(struct arena *a, const struct host *host);
MUST_CHECK const char *store_files_install(struct arena *a, const struct host *host);
/* Renames the member's folder out of the way. *aside is its new path, or NULL if there was none. */
MUST_CHECK const char *store_files_set_aside(struct arena *a, const struct host *host,
                                             const char **aside);
/* Makes the existing store the only member of a new cluster. *aside is the path of its former
 * files. */
MUST_CHECK const char *store_files_refound(struct arena *a, const struct host *host, uint64_t bump,
                                           const char **aside, int64_t *revision);
/* Removes the store. The scheduled backups, which a plain `server` keeps in the store's folder,
 * stay. */
MUST_CHECK const char *store_files_drop(struct arena *a, const struct host *host);

#endif

/* roll_forward.h - point-in-time recovery from a directory of scheduled backups.
 *
 * What        Loads a snapshot, and applies the archived logs beside it up to the wanted revision.
 *             This is the first step of `snapshot restore --to-revision`.
 * Callers     `pintleutl snapshot restore` and `pintle restore`.
 * Thread      one.
 */
#ifndef RECOVERY_BACKUP_ROLL_FORWARD_H
#define RECOVERY_BACKUP_ROLL_FORWARD_H

#include "base/log.h"
#include "recovery/migrate/store_file.h"

/* `file` is the freshly opened snapshot `path`. `wanted` is a revision or "latest". Unless `index`
 * is 0, the restore goes on to that entry, which has the same revision but may have later users and
 * leases. Afterwards `file` is a verified store at the revision *reached, in the new directory `scratch`. An error
 * says which revisions the files do reach, and names a backup that lies beyond them. Files that
 * were skipped are logged. */
MUST_CHECK enum err roll_forward(struct store_file *file, const char *path, const char *wanted,
                                 uint64_t index, const char *scratch, struct logger *log,
                                 int64_t *reached, struct err_ctx *ec);

#endif

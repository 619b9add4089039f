/* folder.h - the names of a member's backups, and their retention.
 *
 * What        A stem is MEMBER-20261225T043000.000Z. Backups outside the schedule add "-extra". They
 *             are counted apart, so that repeated restarts cannot push the scheduled ones out.
 * Callers     backup.c.
 * Thread      the backup's.
 * Invariants  Only names of exactly this form and of this member are ever removed.
 */
#ifndef TOOLS_BACKUP_FOLDER_H
#define TOOLS_BACKUP_FOLDER_H

#include "tools/migrate/files.h"

#define BACKUP_PARTIAL ".db.part"

struct backup_folder {
    const char *path;
    const char *member;
    uint64_t retention; /* backups of each kind to keep; 0: all */
};

/* The path of a new backup, without a suffix. */
struct file_path backup_stem(const struct backup_folder *folder, uint64_t wall_ms, bool extra);
/* One of a backup's files. */
struct file_path backup_file(const char *stem, const char *suffix);
/* Remove unfinished backups, and those beyond the retention. `newest` stays in any case. */
void backup_prune(const struct backup_folder *folder, const char *newest);
/* Remove only the unfinished backups. */
void backup_drop_unfinished(const struct backup_folder *folder);

#endif

/* folder.h - the names of a member's backups.
 *
 * What        A stem is MEMBER-20261225T043000.000Z. Backups outside the schedule add "-extra", and
 *             those that no quorum has confirmed add "-unconfirmed".
 * Callers     recovery/backup; pintleutl's restore to a revision.
 * Thread      any.
 * Invariants  The writer of an unfinished backup holds a lock on it: members of other clusters may
 *             use the same folder and the same name.
 */
#ifndef RECOVERY_BACKUP_FOLDER_H
#define RECOVERY_BACKUP_FOLDER_H

#include "base/files.h"

#define BACKUP_PARTIAL ".db.part"

struct backup_folder {
    const char *path;
    const char *member;
    uint64_t retention; /* backups of each kind to keep; 0: all */
};

enum backup_kind { BACKUP_SCHEDULED, BACKUP_EXTRA, BACKUP_UNCONFIRMED, BACKUP_KINDS };

struct backup_name {
    char member[NAME_MAX + 1]; /* "": the stem has another form */
    enum backup_kind kind;
    int64_t time_s; /* Unix time */
};

/* The path of a new backup, without a suffix. No file has that stem yet. */
struct file_path backup_stem(const struct backup_folder *folder, uint64_t wall_ms,
                             enum backup_kind kind);
/* What a stem, with or without its folder, says. */
struct backup_name backup_name_of(const char *stem);
/* One of a backup's files. */
struct file_path backup_file(const char *stem, const char *suffix);
/* Remove the member's unfinished backups that nobody is writing. */
void backup_drop_unfinished(const struct backup_folder *folder);

#endif

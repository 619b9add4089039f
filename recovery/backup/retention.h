/* retention.h - which backups in the folder are this store's, and which of those may go.
 *
 * What        A backup is the store's own if its label names the store's series and history, or if
 *             the store is shown to descend from it. All others are kept, and reported once.
 * Callers     backup.c.
 * Thread      the backup's.
 * Invariants  Only own backups are removed, and only sound ones count as kept. Backups outside the
 *             schedule are counted apart, so that restarts cannot push the scheduled ones out.
 *             So are those that lack an expected attachment, and the unconfirmed ones.
 *             An undo log gives way whatever its history, or each restore would leave some behind.
 */
#ifndef RECOVERY_BACKUP_RETENTION_H
#define RECOVERY_BACKUP_RETENTION_H

#include "base/log.h"
#include "recovery/backup/catalog.h"

#define RETENTION_SOUND_MIN 2u /* backups that stay however short the disk is */

/* Set the first group in a zeroed struct. Everything in it is borrowed. */
struct retention {
    const struct backup_folder *folder;
    const char *store_dir; /* where the series is noted; NULL: nowhere */
    struct logger *log;
    struct engine *engine;
    uint64_t start_index; /* where the store stood when the member began to serve */
    int64_t start_revision;
    bool expects_attachment;
    uint64_t member_id;

    struct catalog catalog;
    uint64_t series, sequence;
    bool has_warned;
};

/* Look at the folder, choose the series, and warn of backups that are not the store's. */
void retention_open(struct retention *r, struct packed_pace pace);
/* When the member first ran with a schedule on the store in `store_dir`, in Unix time; 0: never. */
int64_t retention_began_s(const char *store_dir);
/* The time of the store's newest backup that is sound, whole and confirmed; 0: there is none. */
int64_t retention_last_success_s(struct retention *r);
/* The logs of the store's newest backups, newest first. Returns their number. */
size_t retention_newest_logs(struct retention *r, struct file_path *out, size_t n_max);
/* The label of the next backup, with the store's present position. */
struct backup_label retention_next_label(struct retention *r);
/* The backup `stem` was just written. Remove those beyond the retention. */
void retention_prune(struct retention *r, const char *stem);
/* Remove the oldest backups until `bytes` are freed. If that would leave fewer than
 * RETENTION_SOUND_MIN, or if all are to be kept, remove none and return false. Unconfirmed backups
 * go first, and they alone make room for an unconfirmed one. */
bool retention_make_room(struct retention *r, uint64_t bytes, enum backup_kind next);
/* What there is of the files of undo_log.h. */
struct undo_holdings {
    uint64_t log_bytes;
    uint64_t n_extra;                   /* snapshots since the last scheduled one */
    const struct catalog_entry *newest; /* if its log may go on; valid until the next call */
};
struct undo_trim {
    uint64_t bytes;    /* to free */
    uint64_t budget;   /* for all logs */
    bool for_snapshot; /* the newest snapshot goes too, if that frees what is still missing */
    /* The undo log is off. This store's logs lack its latest writes, so they are removed. Logs
     * from before a restore are kept, because a second restore may need them. */
    bool is_off;
};
/* Remove such files, the oldest first. */
struct undo_holdings retention_trim_undo(struct retention *r, struct undo_trim trim);
/* Accepts a zeroed struct. */
void retention_close(struct retention *r);

#endif

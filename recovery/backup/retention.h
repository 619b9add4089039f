/* retention.h - which backups in the folder are this store's, and which of those to remove.
 *
 * What        A backup is the store's own if its label (label.h) names the store's series and
 *             history. One without a label is, if a comparison of hashes shows that the store
 *             descends from it. All others are kept, and reported once. A backup is "sound" if its snapshot was read
 *             whole and found intact.
 * Callers     the backup thread.
 * Thread      the backup's.
 * Invariants  Only own backups are removed, and only sound ones count towards the number to keep.
 *             Only scheduled backups push others out of that number. A backup that lacks an
 *             expected attachment counts as an extra one. The newest sound, confirmed backup is
 *             never removed.
 *
 *             Undo logs are the exception: they are removed for space even if they are of another
 *             history, or each restore would leave some behind for good.
 */
#ifndef RECOVERY_BACKUP_RETENTION_H
#define RECOVERY_BACKUP_RETENTION_H

#include "base/log.h"
#include "recovery/backup/catalog.h"

/* The caller zeroes the struct and sets the fields up to `member_id`. Their pointers are
 * borrowed. */
struct retention {
    const struct backup_folder *folder;
    const char *store_dir; /* holds the file BACKUP-SERIES; NULL: the series is not recorded */
    struct logger *log;
    struct engine *engine;
    uint64_t start_index; /* the store's applied index when the member began to serve */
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
/* Look at the folder again. A folder that cannot be listed looks empty. */
void retention_refresh(struct retention *r);
/* Whether a backup in r->catalog is the store's own. */
bool retention_owns(struct retention *r, struct catalog_entry *entry);
/* Whether an own backup is not known to be unusable, and is not dated in the future. */
bool retention_is_usable(const struct catalog_entry *entry);
/* Whether a backup is confirmed, and has its attachment if one is expected. */
bool retention_is_complete(const struct retention *r, const struct catalog_entry *entry);
/* The newest own backup of the present series, in any state; NULL: there is none. It is valid until
 * the next refresh. */
struct catalog_entry *retention_newest(struct retention *r);
/* Begin a new series, because the store has turned out not to continue the present one. */
void retention_new_series(struct retention *r);
/* The paths of the archived logs of the store's `n_max` newest backups, newest first. Undo logs are
 * left out. Returns the number of paths. */
size_t retention_newest_logs(struct retention *r, struct file_path *out, size_t n_max);
/* The label of the next backup, with the store's present position. */
struct backup_label retention_next_label(struct retention *r);
/* Remove the backups beyond the retention. It verifies unread snapshots of up to `read_bytes_max`
 * together. Any others do not count yet, and it then returns false. */
bool retention_prune(struct retention *r, uint64_t read_bytes_max);

/* The sizes of the own backups, without undo logs, as struct budget_input has them. */
struct retention_sizes {
    uint64_t held_bytes, scheduled_bytes;
    uint64_t undo_bytes; /* of all undo logs in the folder */
};

struct retention_sizes retention_sizes(struct retention *r);

/* What may be removed for room, by budget_choose. Nothing may if the retention keeps all backups. */
struct retention_offer {
    uint64_t bytes;
    uint64_t bytes_without_scheduled; /* of those, without losing a scheduled snapshot */
};

/* `next` is the kind of the backup that needs the room. An unconfirmed one gets it only from other
 * unconfirmed ones. */
struct retention_offer retention_offer(struct retention *r, enum backup_kind next);
/* Remove up to `bytes` of that offer. If the backup that stays is unread, it is verified first. */
void retention_make_room(struct retention *r, uint64_t bytes, enum backup_kind next);

/* The undo logs (undo_log.h) that the folder holds after retention_trim_undo. */
struct undo_holdings {
    uint64_t log_bytes;
    uint64_t n_extra; /* extra snapshots since the last scheduled one */
};
struct undo_trim {
    uint64_t bytes;  /* the disk space to free */
    uint64_t budget; /* the limit for all undo logs together */
    /* The undo log is off. This store's logs lack its latest writes, so they are removed. Logs
     * from before a restore are kept, because a second restore may need them. */
    bool is_off;
};
/* Remove undo logs, and the extra snapshots that began them, oldest first, until `trim` is met. */
struct undo_holdings retention_trim_undo(struct retention *r, struct undo_trim trim);
/* Accepts a zeroed struct. */
void retention_close(struct retention *r);

#endif

/* budget.h - how much disk space a member's backups may take, and which of them give way.
 *
 * What        One number of bytes covers the member's snapshots and archived logs. README.md gives
 *             the reasons. Undo logs have further limits (undo_log.h).
 * Callers     backup_room.c, retention.c.
 * Thread      any: the functions are pure.
 */
#ifndef RECOVERY_BACKUP_BUDGET_H
#define RECOVERY_BACKUP_BUDGET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define BUDGET_FREE_BYTES_MIN (UINT64_C(64) << 20) /* always left free, on any disk */
/* Left to the write-ahead log on a shared disk, beyond what that has already. */
#define BUDGET_WAL_BYTES (UINT64_C(256) << 20)
/* An archived log gets at least this much, or a quarter of a snapshot, before a snapshot ends it.
 * That bounds the cost of early snapshots to four times that of the log. */
#define BUDGET_LOG_BYTES_MIN (UINT64_C(32) << 20)

struct budget_input {
    uint64_t free_bytes;
    uint64_t held_bytes;      /* by this member's own backups, with one that is being written */
    uint64_t scheduled_bytes; /* of those, by scheduled snapshots before the newest backup */
    uint64_t snapshot_bytes;  /* what a snapshot of the present store is expected to take */
    bool is_shared;           /* the store is on the same disk */
    uint64_t store_bytes;     /* of the store's file */
    uint64_t copy_bytes;      /* of a copy of it that is being made */
    uint64_t quota_bytes;     /* INT64_MAX: there is no quota */
    uint64_t undo_bytes;      /* of undo logs, which are not in `held_bytes` and give way */
};

struct budget {
    uint64_t bytes;      /* for all backups; it may be more than `disk_bytes` */
    uint64_t disk_bytes; /* what they can take at most, if the store does not grow */
    uint64_t log_bytes;  /* an archived log of this size is ended by an early snapshot */
    /* By how much the disk is too small for two snapshots with their logs, and for the store. */
    uint64_t missing_bytes;
};

struct budget budget_make(const struct budget_input *in);

/* One of the member's backups. */
struct budget_backup {
    uint64_t snapshot_bytes, log_bytes;
    bool is_scheduled;
    bool is_needed; /* it must stay whole */
    /* Set by budget_choose. */
    bool loses_snapshot, loses_log;
};

/* Chooses what to remove from the backups, which are ordered oldest first, in order to free `bytes`.
 * The oldest logs go first, each with its snapshot unless that is a scheduled one. Then the oldest
 * scheduled snapshots go. Returns the bytes that this frees, which may be too few. */
uint64_t budget_choose(struct budget_backup *backups, size_t n, uint64_t bytes);

#endif

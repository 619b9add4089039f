/* undo_log.h - the disk budget of the undo log, an archived log that uses only spare space.
 *
 * What        With --snapshot-undo-log, the applied entries are archived so that recent changes can
 *             be undone, but without the promise of --snapshot-archive-log. The backup's label
 *             (label.h) then has no `has_log`. That marks the log as expendable when the disk is
 *             short, and also the snapshot if it is outside the schedule. See
 *             recovery/backup/README.md, "The undo log".
 * Callers     the backup thread.
 * Thread      any: the functions are pure.
 */
#ifndef RECOVERY_BACKUP_UNDO_LOG_H
#define RECOVERY_BACKUP_UNDO_LOG_H

#include <stdbool.h>
#include <stdint.h>

/* By upstream's defaults, a kubelet evicts pods if less than this share of a disk is free. */
#define UNDO_EVICTION_SHARE 0.15
/* Each new undo log needs a snapshot. Between two scheduled snapshots, this many extra ones may be
 * saved at once. Each further one waits for UNDO_PAUSE_MS. */
#define UNDO_PROMPT_SNAPSHOTS 3u
#define UNDO_PAUSE_MS 3600000u

struct undo_disk {
    uint64_t size_bytes, free_bytes;
    uint64_t store_bytes;    /* the store's size on disk, as an estimate of a snapshot's size */
    uint64_t eviction_bytes; /* with less free space, pods are evicted */
    uint64_t log_bytes;      /* what the undo logs take now */
    uint64_t allowed_bytes;  /* what the backups' budget (budget.h) has for logs */
};

/* The disk space that all undo logs together may take. */
uint64_t undo_budget(struct undo_disk disk);
/* Whether the disk is so full that another write to the log could take space that the next snapshot
 * or the member needs. */
bool undo_must_stop(struct undo_disk disk);
/* How many bytes the free space is below the level at which undo logs are removed; 0: it is not. */
uint64_t undo_shortage(struct undo_disk disk);
/* How many more bytes have to be free, so that a new snapshot and its log cause no shortage that
 * removes them again; 0: they fit. */
uint64_t undo_missing_bytes(struct undo_disk disk);
/* Whether another extra snapshot may be saved now. `n_extra` of them were saved since the last
 * scheduled one. `waited_ms` counts from the last of them or from the process's start, so a member
 * that keeps crashing soon stops saving them. */
bool undo_may_snapshot(uint64_t n_extra, uint64_t retention, uint64_t waited_ms);

#endif

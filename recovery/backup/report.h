/* report.h - a member's report on what its backup directory can restore.
 *
 * What        The backup thread derives it from the files that are there now. Backups that have
 *             vanished, cannot be read, are damaged or are dated in the future count as none.
 * Callers     backup_watch.c fills it; metrics and the status of both products show it.
 * Thread      any.
 * Invariants  A restore from the directory reaches each time in `spans`, unless its files have
 *             changed since.
 */
#ifndef RECOVERY_BACKUP_REPORT_H
#define RECOVERY_BACKUP_REPORT_H

#include "recovery/backup/time_proof.h"

#define BACKUP_REPORT_SPANS_MAX 8u

struct backup_report {
    const char *directory; /* as in the configuration, and borrowed from it */
    bool is_known;         /* false: the thread has not looked at the directory yet, or hangs */
    /* No backup is usable, although the thread has tried to make one since the last was. So this is
     * false while a first backup or a replacement is under way, however long that takes. */
    bool is_none_usable;
    uint64_t n_backups; /* usable ones */
    int64_t oldest_s;   /* when the oldest and the newest of them were begun, in Unix time */
    int64_t newest_s;
    int64_t complete_s; /* likewise the newest that is confirmed, and has its attachment */
    /* The latest stretch in which every revision can be restored; 0: there is none. This and the
     * spans need an archived log, because an undo log promises nothing. */
    int64_t first_revision, last_revision;
    /* The latest spans of time that can be restored, oldest first, in whole seconds. */
    struct time_span spans[BACKUP_REPORT_SPANS_MAX];
    size_t n_spans;
    size_t n_earlier_spans; /* that are left out */
    uint64_t held_bytes, budget_bytes;
    /* By how much the disk is too small for the backups and for the store's quota. 0: it is not,
     * or the backups are so small that this does not cut them short. */
    uint64_t missing_bytes;
    bool shares_disk; /* with the store */
    /* An undo log is wanted, but none is being written or about to begin. */
    bool lacks_undo_log;
    uint64_t undo_missing_bytes; /* the free space that a new one lacks; 0: it only pauses */
};

#endif

/* restorable.h - the revisions and times that a series of backups can restore.
 *
 * What        The caller adds the snapshots and the frames of their logs, oldest first. Only what a
 *             snapshot and an unbroken log lead to is passed on to the proof (time_proof.h). A
 *             member's report and a restore both come from here, so they cannot disagree.
 * Callers     backup_watch.c; recovery/changes, recovery/offsite and `pintle restore`.
 * Thread      its owner's.
 */
#ifndef RECOVERY_BACKUP_RESTORABLE_H
#define RECOVERY_BACKUP_RESTORABLE_H

#include "recovery/backup/catalog.h"
#include "recovery/backup/log_frame.h"

/* The caller zeroes the struct, sets the first group of `proof`, and calls time_proof_deinit. */
struct restorable {
    struct time_proof proof;
    /* The latest unbroken stretch: from a snapshot to the last entry that follows it. Zeroed before
     * the first snapshot. */
    uint64_t first_index, last_index;
    int64_t first_revision, last_revision;
};

/* A usable snapshot. Returns whether it begins a new stretch, because no log has led to it. */
bool restorable_add_snapshot(struct restorable *r, uint64_t index, int64_t revision);
/* false: the frame does not continue the stretch, and was ignored. For a frame without times,
 * `is_unbroken` says that its member had archived the entry before it too, and ran on. */
bool restorable_add_frame(struct restorable *r, const struct log_frame *frame, bool is_unbroken);
/* A backup in a directory: its snapshot, unless that is known to be unusable, and its log. */
void restorable_add_backup(struct restorable *r, const struct catalog_entry *backup,
                           struct packed_pace pace);

struct restorable_point {
    struct time_point point;
    uint64_t series;
    bool is_inferred; /* see TIME_PROOF_INFERRED */
};

/* Finds the state at `time_ms` in the backups for which `is_wanted` holds. Each series is a proof of
 * its own. If several have that time, the highest revision wins, since a restore raises the revision
 * above all earlier ones. ERR_END: none has it, and the text names the nearest points. */
MUST_CHECK enum err
restorable_find(const struct catalog *catalog,
                bool (*is_wanted)(void *arg, const struct catalog_entry *backup), void *arg,
                uint64_t time_ms, struct restorable_point *out, struct err_ctx *ec);

#endif

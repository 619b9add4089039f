/* label.h - the metadata of a backup's file, readable without decompressing the file.
 *
 * What        The label says which store a backup is from, and where it stands among that store's
 *             backups. It is a skippable zstd frame, which other programs ignore. It is the last
 *             frame of a snapshot, so a truncated snapshot has none, and the first frame of a log.
 *             Backups that were stored before release 0.3 have no label, and are still read.
 * Callers     recovery/backup, recovery/changes, pintleutl, and the restores of `cluster`.
 * Thread      any.
 * Format      zstd's magic number and length, each as 4 bytes little-endian. Then the fields of the
 *             struct in their order and the CRC-32C of all before it, each as 8 bytes big-endian.
 *             The flags share one field.
 */
#ifndef RECOVERY_BACKUP_LABEL_H
#define RECOVERY_BACKUP_LABEL_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/err.h"

#define BACKUP_LABEL_BYTES 64u

struct backup_label {
    /* A random id, never 0, that the backups of one member share for as long as each continues the
     * one before. A new series begins when the store has another history, as after a restore, or
     * has gone back in time. */
    uint64_t series;
    uint64_t sequence; /* grows with each backup of the member, whatever the clock says */
    uint64_t history;  /* the name of the store's history (engine/history_name.h); 0: none */
    uint64_t index;    /* of the snapshot's last entry, or of the one that a log follows */
    int64_t revision;  /* the snapshot's; without `has_times`, possibly a little later */
    bool named_late;   /* the history got its name after it began, so older backups may lack it */
    /* The backup promises a complete log. A log beside a label without this flag is an undo log
     * (undo_log.h), which may be removed at any time. */
    bool has_log;
    bool unconfirmed; /* no quorum has confirmed that the snapshot was current */
    bool compressed;  /* the member's store had compressed values; the snapshot never has */
    bool has_times;   /* its log, if any, begins with times (log_frame.h); since release 0.8 */
};

/* Append the label. false, with errno: the write failed. */
bool backup_label_write(FILE *file, const struct backup_label *label);
/* Read the label of a snapshot or a log; the suffix of `path` says which it is. false: the file has
 * none or cannot be read, and *out is unchanged. */
bool backup_label_read(const char *path, struct backup_label *out);
/* As backup_label_read, but it tells a file without a label (ERR_NOT_FOUND) from one that cannot be
 * read. */
MUST_CHECK enum err backup_label_load(const char *path, struct backup_label *out,
                                      struct err_ctx *ec);
/* Check that the file `log` belongs to the snapshot with this label. ERR_CORRUPT: it does not. If
 * the snapshot has no label (its series is 0), any log is accepted. */
MUST_CHECK enum err backup_label_match(const char *log, const struct backup_label *snapshot,
                                       struct err_ctx *ec);

#endif

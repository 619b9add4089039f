/* label.h - what a backup says about itself, readable without unpacking it.
 *
 * What        A skippable zstd frame, which other programs ignore. It is the last frame of a
 *             snapshot, so a snapshot that was cut has none, and the first frame of a log. Files of
 *             earlier releases have no label.
 * Callers     recovery/backup; pintleutl's restore to a revision.
 * Thread      any.
 * Format      zstd's magic number and length, then the fields of the struct in their order and the
 *             CRC-32C of all before it, each as 8 bytes big-endian. The flags share one field.
 */
#ifndef RECOVERY_BACKUP_LABEL_H
#define RECOVERY_BACKUP_LABEL_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/err.h"

#define BACKUP_LABEL_BYTES 64u

struct backup_label {
    /* Random, never 0. Shared by the backups of one member for as long as each continues the last:
     * another history, or a store that went back in time, begins a new series. */
    uint64_t series;
    uint64_t sequence; /* above that of the member's other backups, whatever the clock says */
    uint64_t history;  /* its name; 0: none */
    uint64_t index;    /* of the snapshot's last entry */
    int64_t revision;  /* the snapshot's, or a little later */
    bool named_late;   /* the history is older than its name */
    bool has_log;      /* one is promised; an undo log (undo_log.h) may exist without this */
    bool unconfirmed;  /* no quorum has confirmed that the snapshot was current */
    bool compressed;   /* the member's store had compressed values; the snapshot never has */
};

/* Append the label. false, with errno: the write failed. */
bool backup_label_write(FILE *file, const struct backup_label *label);
/* Read the label of a snapshot or a log, by its suffix. false: it has none, and *out is unchanged. */
bool backup_label_read(const char *path, struct backup_label *out);
/* The same, but it tells a file without a label (ERR_NOT_FOUND) from one that cannot be read. */
MUST_CHECK enum err backup_label_load(const char *path, struct backup_label *out,
                                      struct err_ctx *ec);
/* ERR_CORRUPT unless `log` is the log of the snapshot with this label. A zeroed label takes any. */
MUST_CHECK enum err backup_label_match(const char *log, const struct backup_label *snapshot,
                                       struct err_ctx *ec);

#endif

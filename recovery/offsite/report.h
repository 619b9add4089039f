/* report.h - a member's report on the state of its backups in a bucket.
 *
 * What        plan.c derives it from the last listing. Metrics, alerts, the dashboard and the status
 *             of pintle-kube only show it, and have no thresholds of their own.
 * Callers     the uploader; tools/pintle, which also passes it to an embedding pintle-kube.
 * Thread      any.
 * Invariants  Every point in the report could be restored at the last listing, and no member
 *             removes such a point while the report still has it.
 */
#ifndef RECOVERY_OFFSITE_REPORT_H
#define RECOVERY_OFFSITE_REPORT_H

#include "recovery/offsite/object.h"

#define OFFSITE_EARLIER_MAX 32u /* of `earlier`; newer snapshots are counted but not listed */

struct offsite_point {
    int64_t revision; /* 0: there is no such point */
    uint64_t time_ms; /* Unix time, by a member's clock */
};

enum offsite_encryption { OFFSITE_PLAIN, OFFSITE_PARTLY_ENCRYPTED, OFFSITE_ENCRYPTED };

/* What a history can restore. Zeroed: nothing. */
struct offsite_coverage {
    /* The latest span in which every revision can be restored. The times are whole seconds, and
     * bound the latest part of it in which every time can be restored too; 0: there is no such part. */
    struct offsite_point from, to;
    bool has_time_gaps; /* that part is not the whole span */
    struct offsite_point newest_snapshot;
    struct offsite_point earlier[OFFSITE_EARLIER_MAX]; /* snapshots before the span, oldest first */
    size_t n_earlier;
    size_t n_holes; /* places where the log breaks off, although the retention would keep it */
    enum offsite_encryption encryption; /* of all objects of the history */
};

enum offsite_fault {
    /* The first two are faults of the bucket, as far as this member can see. They are refuted by
     * any other member that can list the bucket and does not report them, unless that member has no
     * leader while another has one (diagnosis/common.h). */
    OFFSITE_FAULT_LAG,              /* writes are missing for longer than the settings explain */
    OFFSITE_FAULT_SNAPSHOT_OVERDUE, /* a snapshot is missing for longer than that */
    /* The rest are faults of this member. */
    OFFSITE_FAULT_LIST,
    OFFSITE_FAULT_UPLOAD,
    OFFSITE_FAULT_FULL, /* replaces UPLOAD if the bucket says that it is full */
    /* The member uploads nothing, because it has no recipients, and the bucket's backups are
     * encrypted or, under --snapshot-require-encryption, there are none yet. */
    OFFSITE_FAULT_NO_RECIPIENTS,
    OFFSITE_FAULT_REMOVE,
    /* Under --snapshot-require-encryption, it continues plain backups that nobody has chosen. */
    OFFSITE_FAULT_UNENCRYPTED,
    OFFSITE_FAULTS
};

struct offsite_report {
    struct offsite_history history; /* zeroed until the first listing */
    bool is_known; /* false: there is no recent listing, and `coverage` is zeroed */
    struct offsite_coverage coverage;
    uint64_t lag_ms; /* the age of the oldest write that the bucket cannot restore; 0: none */
    bool faults[OFFSITE_FAULTS];
    /* The last error of the first kind of attempt that is failing; empty if none is. */
    struct err_ctx error;
    bool awaits_request; /* the bucket lacks the snapshot that backup_request has asked for */
};

/* The names that the labels of the metrics use. */
const char *offsite_fault_name(enum offsite_fault fault);
const char *offsite_encryption_name(enum offsite_encryption encryption);

#endif

/* local_backups.h - what a member can restore from its backup directory, as both `pintlectl status`
 * and `pintle-kube status` show and judge it.
 *
 * What        The member's own report (recovery/backup/report.h), after it has travelled as metrics
 *             or as JSON, and the texts for it. Each command adds the fixes that suit its members.
 * Callers     this folder, tools/pintlectl, cluster/status.   Thread  the arena's owner.
 * Invariants  Each time in a text can be restored from that directory. So spans are never joined,
 *             and a snapshot is shown by its age.
 */
#ifndef RECOVERY_DIAGNOSIS_LOCAL_BACKUPS_H
#define RECOVERY_DIAGNOSIS_LOCAL_BACKUPS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"

#define LOCAL_SPANS_MAX 8U                     /* of one member; earlier ones are only counted */
#define LOCAL_TIME_END_S INT64_C(253402300800) /* the year 10000; no time from then on is shown */

/* Times are seconds since 1970, by the member's clock. */
struct local_span {
    int64_t from_s, to_s;
};

/* Zeroed: the member makes no backups, or is etcd or a release before 0.8, which do not report. */
struct local_backups {
    const struct val
        *source; /* the JSON that pintle-kube has decoded; see cluster/record/shape.h */
    const char *directory;
    bool is_known; /* false: the member has not looked at the directory yet, or that hangs */
    bool is_none_usable, shares_disk;
    int64_t n_snapshots, oldest_s, newest_s;
    int64_t first_revision, last_revision;    /* 0: no log is archived */
    struct local_span spans[LOCAL_SPANS_MAX]; /* oldest first */
    size_t n_spans;
    int64_t n_earlier_spans, missing_bytes;
    bool lacks_undo_log; /* only pintle-kube reports these two */
    int64_t undo_missing_bytes;
};

/* What is to be believed of a report. One without a directory is zeroed, one that is not known
 * keeps only its directory, and empty or impossible spans are dropped. The functions below take
 * such a result. */
struct local_backups local_backups_checked(const struct local_backups *reported);

/* Lines for a person: the directory with its snapshots and revisions, and then the latest spans,
 * indented. The list is empty if there is no report. */
const char *const *local_backups_lines(struct arena *a, const struct local_backups *b,
                                       int64_t now_s);

/* The faults, as what follows the member's name in a sentence. NULL: there is no such fault. */
const char *local_backups_absence(struct arena *a, const struct local_backups *b);
const char *local_backups_shortfall(struct arena *a, const struct local_backups *b);
/* The ways out of a shortfall, without a capital or a full stop. The caller says how to do two of them on
 * its kind of member, in words that follow "move the backups" and "lower the quota". */
const char *local_backups_ways_out(struct arena *a, const struct local_backups *b, const char *move,
                                   const char *lower_quota);

/* A duration in its largest useful unit, such as "90 s" or "3 days". */
const char *local_backups_duration(struct arena *a, int64_t s);
/* A time as --to-time takes it. */
const char *local_backups_time(struct arena *a, int64_t time_s);

#endif

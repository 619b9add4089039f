/* common.h - the rules that `pintlectl status` and `pintle-kube status` have in common.
 *
 * What        When a certificate's expiry is a fault, and how the members' reports about the backup
 *             bucket combine into one verdict. The two commands collect these facts in different
 *             ways.
 * Callers     this folder, cluster/status.   Thread  any.
 */
#ifndef RECOVERY_DIAGNOSIS_COMMON_H
#define RECOVERY_DIAGNOSIS_COMMON_H

#include "base/slice.h"

#define EXPIRY_NOTICE_S (30 * INT64_C(86400))

/* What to say of a certificate that ends at `until_s`, such as "has expired". NULL if there is
 * still enough time, or if `until_s` is 0, which stands for an unknown end. */
const char *expiry_verdict(int64_t until_s, int64_t now_s);

/* The faults of recovery/offsite/report.h. Those of a single member come first, and then the two of
 * the bucket. An earlier fault often causes later ones, so a member's first one is reported. */
enum bucket_fault {
    BUCKET_CANNOT_LIST,
    BUCKET_NO_RECIPIENTS,
    BUCKET_IS_FULL,
    BUCKET_CANNOT_UPLOAD,
    BUCKET_CANNOT_REMOVE,
    BUCKET_UNENCRYPTED,
    BUCKET_LAGS,
    BUCKET_LACKS_SNAPSHOT,
    BUCKET_NO_FAULT,
};

/* What one member reports about the bucket. Zeroed: it has no bucket, or has not answered. */
struct bucket_opinion {
    bool has_bucket, has_leader;
    bool is_known; /* it has listed the bucket recently */
    bool faults[BUCKET_NO_FAULT];
    double lag_s, end_revision, n_holes;
};

/* The combined result. The pointers point into the array that bucket_judge was given. */
struct bucket_verdict {
    /* One of the best informed members; NULL: none has a bucket. */
    const struct bucket_opinion *best;
    /* The best informed member with a recent listing, whose view of the bucket's contents is shown.
     * May be NULL. */
    const struct bucket_opinion *shown;
    bool is_unknown, is_listed, lags, lacks_snapshot;
    double lag_s;
};

/* Note a fault by the name that a member gives it. An unknown name is ignored. */
void bucket_opinion_add(struct bucket_opinion *opinion, struct slice name);
const char *bucket_fault_name(enum bucket_fault fault);

/* A member that cannot list the bucket misses what the others upload, and one without a leader
 * misses writes. So a fault of the bucket counts only if all of the best informed members have it. */
struct bucket_verdict bucket_judge(const struct bucket_opinion *opinions, size_t n);
/* The first fault that is the member's own, as opposed to the bucket's, or BUCKET_NO_FAULT. */
enum bucket_fault bucket_own_fault(const struct bucket_opinion *opinion);

#endif

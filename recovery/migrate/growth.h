/* growth.h - whether etcd's store still fits its quota once it is converted.
 *
 * What        LMDB rounds each large value up to whole pages, so the same data may need a larger
 *             file than in etcd.
 * Callers     import.c, tools/pintle/preflight.
 * Thread      any.
 * Source      recovery/README.md, "The quota"
 */
#ifndef RECOVERY_MIGRATE_GROWTH_H
#define RECOVERY_MIGRATE_GROWTH_H

#include "recovery/migrate/etcd_member.h"

struct store_growth {
    int64_t source_bytes, converted_bytes; /* as each server counts them against its quota */
    struct store_sizes converted;
    int64_t unapplied_bytes; /* an estimate of what the unapplied entries add to the store */
    bool has_alarm;
};

enum quota_fit {
    QUOTA_FIT_AMPLE,
    QUOTA_FIT_TIGHT,
    QUOTA_FIT_STAYS_FULL, /* it is full, but was so in etcd too */
    QUOTA_FIT_BECOMES_FULL,
};

/* `dir` holds the converted store. If the source is a snapshot and not a member, only etcd->store
 * needs to be set. */
MUST_CHECK enum err store_growth_measure(struct etcd_member *etcd, const char *dir,
                                         struct store_growth *out, struct err_ctx *ec);
/* How the converted store fits the quota. `reserve_bytes` is a part of the quota that new data
 * cannot use. */
enum quota_fit store_growth_fit(const struct store_growth *growth, int64_t quota_bytes,
                                int64_t reserve_bytes);
/* The value of --quota-backend-bytes to recommend. */
int64_t store_growth_needed_quota(const struct store_growth *growth);

#endif

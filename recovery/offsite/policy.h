/* policy.h - a member's retention policy for the bucket.
 *
 * What        Each member publishes its policy in the name of an empty object, so the others see it
 *             in a listing. They remove only what the policies of all members allow.
 * Callers     recovery/offsite.
 * Thread      any: the functions are pure.
 * Format      docs/reference/backups.md#objects
 */
#ifndef RECOVERY_OFFSITE_POLICY_H
#define RECOVERY_OFFSITE_POLICY_H

#include "recovery/offsite/object.h"

#define POLICIES_MAX 128u /* in one history; over: ERR_LIMIT */
#define POLICY_DAY_S 86400u

struct policy {
    uint64_t member;
    uint64_t count;   /* scheduled snapshots to keep with their log; 0: keep everything */
    uint64_t span_s;  /* every moment this far back stays restorable too */
    uint64_t days;    /* days for which the day's first snapshot stays, without its log */
    uint64_t lease_s; /* for how long the member's reports rely on one listing */
    bool encrypts;
};

struct policies {
    struct policy list[POLICIES_MAX];
    size_t n;
};

struct offsite_name policy_folder(struct offsite_history history);
struct offsite_name policy_name_of(struct offsite_history history, const struct policy *policy);
/* Parse an object's name. false: it is not a name that policy_name_of would produce. */
bool policy_name_parse(struct offsite_history history, const char *name, struct policy *out);
bool policy_eq(const struct policy *a, const struct policy *b);
/* Whether `a` may keep something that `b` does not. */
bool policy_exceeds(const struct policy *a, const struct policy *b);

#endif

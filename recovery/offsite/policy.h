/* policy.h - what a member asks the bucket to keep.
 *
 * What        Each member states its policy in the name of an empty object, where the others see it.
 * Callers     recovery/offsite.
 * Thread      any: the functions are pure.
 * Format      docs/internals/backups.md#objects
 */
#ifndef RECOVERY_OFFSITE_POLICY_H
#define RECOVERY_OFFSITE_POLICY_H

#include "recovery/offsite/object.h"

#define POLICIES_MAX 128u /* in one history; over: ERR_LIMIT */
#define POLICY_DAY_S 86400u

struct policy {
    uint64_t member;
    uint64_t count;   /* of scheduled snapshots that stay with their log; 0: everything stays */
    uint64_t span_s;  /* every moment of this span stays too */
    uint64_t days;    /* for which the first snapshot of each day stays, without its log */
    uint64_t lease_s; /* how long the member's reports rely on a listing */
    bool encrypts;
};

struct policies {
    struct policy list[POLICIES_MAX];
    size_t n;
};

struct offsite_name policy_folder(struct offsite_history history);
struct offsite_name policy_name_of(struct offsite_history history, const struct policy *policy);
/* false: policy_name_of gives no such name. */
bool policy_name_parse(struct offsite_history history, const char *name, struct policy *out);
bool policy_eq(const struct policy *a, const struct policy *b);
/* Whether `a` may keep something that `b` does not. */
bool policy_exceeds(const struct policy *a, const struct policy *b);

#endif

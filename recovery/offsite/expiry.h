/* expiry.h - applies a retention policy (policy.h) to the objects of a history.
 *
 * What        The "base" is the oldest snapshot from which the policy keeps the log. After the
 *             base, the newest snapshots stay, and the others are thinned to the first of each day.
 *             Before the base, only the policy's daily snapshots stay, without their log.
 * Callers     plan.c.
 * Thread      any: the function is pure, and reads no clock.
 * Invariants  The policy's span and days only add to the snapshots that its count keeps. A damaged
 *             snapshot does not count, so it never causes the removal of another one.
 */
#ifndef RECOVERY_OFFSITE_EXPIRY_H
#define RECOVERY_OFFSITE_EXPIRY_H

#include "recovery/offsite/policy.h"

#define EXPIRY_SNAPSHOTS_MIN 2u /* the newest stay under any policy, as one may be damaged */

/* Set stays[i] for each snapshot that the policy keeps. No flag is cleared, so several policies can
 * be combined. Snapshots that were first listed after `listed_by_ms` stay, but do not count yet, so
 * they push out no others. Returns the base's index, before which no piece is needed; 0: all pieces
 * stay. */
uint64_t expiry_mark(struct offsite_set set, const struct policy *policy, uint64_t listed_by_ms,
                     bool *stays);

#endif

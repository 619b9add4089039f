/* expiry.h - which objects of a history a policy keeps.
 *
 * What        The log stays from one snapshot on, the base. Later snapshots are thinned to one a day,
 *             apart from the newest. Earlier ones stay only as daily snapshots.
 * Callers     plan.c.
 * Thread      any: the function is pure, and reads no clock.
 * Invariants  It keeps all that release 0.4 kept with the same count. A spoiled snapshot expires no
 *             other one.
 */
#ifndef RECOVERY_OFFSITE_EXPIRY_H
#define RECOVERY_OFFSITE_EXPIRY_H

#include "recovery/offsite/policy.h"

#define EXPIRY_SNAPSHOTS_MIN 2u /* stay whatever the policy, since one may be damaged */

/* Set stays[i] for each snapshot that the policy keeps, and clear none. Snapshots that were first
 * listed after `listed_by_ms` stay, and expire no others. Returns the base's index, before which no
 * piece is needed; 0: all pieces stay. */
uint64_t expiry_mark(struct offsite_set set, const struct policy *policy, uint64_t listed_by_ms,
                     bool *stays);

#endif

/* alarms.h - the rules for the alarms, and for a store that is on its way to one.
 *
 * What        They choose the fix that costs least, from what fills the store.
 * Callers     rules.c.   Thread  the arena's owner. The functions are pure.
 */
#ifndef RECOVERY_DIAGNOSIS_ALARMS_H
#define RECOVERY_DIAGNOSIS_ALARMS_H

#include "recovery/diagnosis/judge.h"

/* Reports the alarms in `status`, and a store near its quota. */
void alarms_check(struct judge *j, const struct status_facts *status);
/* These two need the member's metrics. */
void alarms_check_compaction(struct judge *j, const struct member_view *leader);
void alarms_check_compression(struct judge *j, const struct member_view *m);

#endif

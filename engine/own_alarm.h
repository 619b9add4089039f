/* own_alarm.h - whether this member raised its NOSPACE alarm itself.
 *
 * What        The member marks its request with a field that etcd and older releases ignore.
 *             Applying it writes a row to our own bucket, in the same commit as the alarm. Snapshots
 *             and restores leave that bucket out. Any other request for this alarm removes the row.
 * Callers     raft/member; engine/alarm.c implements it.
 * Thread      any.
 */
#ifndef ENGINE_OWN_ALARM_H
#define ENGINE_OWN_ALARM_H

#include "engine/engine.h"

#define ALARM_FIELD_OWN 1000u /* of AlarmRequest */
#define ROW_OWN_ALARM "ownAlarm"

bool engine_has_own_alarm(const struct engine *e);

#endif

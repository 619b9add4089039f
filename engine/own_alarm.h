/* own_alarm.h - whether this member raised its NOSPACE alarm itself.
 *
 * What        A member may clear only a NOSPACE alarm that it raised itself, and not an operator's.
 *             So it marks its own request with an extra field, which etcd
 *             ignores. Applying that request writes a row to BUCKET_PINTLE, in the same commit as
 *             the alarm. Any other request for this alarm removes the row. Snapshots and restores
 *             leave that bucket out, so the mark does not survive them.
 * Callers     raft/member; engine/alarm.c implements it.
 * Thread      any.
 */
#ifndef ENGINE_OWN_ALARM_H
#define ENGINE_OWN_ALARM_H

#include "engine/engine.h"

#define ALARM_FIELD_OWN 1000u /* the number of the extra field in AlarmRequest */
#define ROW_OWN_ALARM "ownAlarm"

bool engine_has_own_alarm(const struct engine *e);

#endif

/* time_zone.h - the offsets of named time zones.
 *
 * What        A reader of the system's zone files (TZif, RFC 8536). The C library serves only one
 *             zone per process, and each CronJob may name its own.
 * Callers     cron, the validation of CronJobs, controllers.
 * Thread      any; a zone is read only. Loading reads one small file.
 * Invariants  A NULL zone is UTC.
 */
#ifndef BASE_TIME_ZONE_H
#define BASE_TIME_ZONE_H

#include "base/text.h"

#define TIME_ZONE_DIRECTORY "/usr/share/zoneinfo"
#define TIME_ZONE_BYTES_MAX 16384u /* of a file; the largest real ones have 4 KiB */

struct time_zone; /* opaque */

/* Load "Europe/Berlin", "UTC" or "Local" into `a`. Returns NULL, or Go's message. */
MUST_CHECK const char *time_zone_load(struct arena *a, const char *name,
                                      const struct time_zone **out);
/* Decode the content of a zone file. Returns NULL when it is malformed. */
const struct time_zone *time_zone_decode(struct arena *a, struct slice file);
/* Seconds east of UTC at the Unix time `time_s`. */
int64_t time_zone_offset(const struct time_zone *zone, int64_t time_s);

#endif

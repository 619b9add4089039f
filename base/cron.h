/* cron.h - the schedules of CronJobs.
 *
 * What        Five fields, or a descriptor such as "@daily" or "@every 90m", optionally behind
 *             "TZ=zone ". The grammar and the messages are those of upstream's cron library.
 * Callers     the validation of CronJobs, the CronJob controller.
 * Thread      any; a schedule is read only.
 * Invariants  A local time that a clock change skips never fires. One that it repeats fires twice.
 */
#ifndef BASE_CRON_H
#define BASE_CRON_H

#include "base/time_zone.h"

#define CRON_NEVER INT64_MAX
#define CRON_YEARS_MAX 5 /* calendar years that cron_next looks ahead */

enum cron_field { CRON_MINUTE, CRON_HOUR, CRON_DAY, CRON_MONTH, CRON_WEEKDAY, CRON_FIELDS };

struct cron {
    uint64_t values[CRON_FIELDS]; /* bit n: the value n fires */
    int64_t every_s;              /* "@every"; otherwise 0 */
    const struct time_zone *zone;
};

/* `zone` applies unless the text names one, which is then loaded into `a`.
 * Returns NULL, or the message for a bad schedule. */
MUST_CHECK const char *cron_parse(struct arena *a, const char *text, const struct time_zone *zone,
                                  struct cron *out);
/* The first Unix time after `after_s` at which the schedule fires, or CRON_NEVER. */
int64_t cron_next(const struct cron *schedule, int64_t after_s);

#endif

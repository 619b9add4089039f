/* schedule.h - when backups are due.
 *
 * What        The value of --snapshot-schedule: an interval or a cron expression.
 * Callers     backup.c; the status of pintle-kube.
 * Thread      any.
 */
#ifndef RECOVERY_BACKUP_SCHEDULE_H
#define RECOVERY_BACKUP_SCHEDULE_H

#include "base/cron.h"

#define BACKUP_SCHEDULE_USAGE "--snapshot-schedule takes a duration such as 6h or a cron expression"

/* Returns NULL, or what is wrong with `text`. A time zone is loaded into `a`. */
MUST_CHECK const char *backup_schedule_parse(struct arena *a, const char *text, struct cron *out);
/* The first Unix time after `after_s` at which a backup is due, or CRON_NEVER. */
int64_t backup_schedule_next(const struct cron *schedule, int64_t after_s);

#endif

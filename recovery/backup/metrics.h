/* metrics.h - publishes the report about the backup directory (report.h) as Prometheus gauges.
 *
 * What        `pintlectl status`, the dashboard and the alert rules read them.
 * Callers     tools/pintle, at each tick of the backups.
 * Thread      one at a time.
 * Invariants  Whoever reaches the metrics port can read them without a login. So they have numbers,
 *             times and the directory's path, but no key, no file name and no text of an error.
 * Manual      docs/monitoring.md
 */
#ifndef RECOVERY_BACKUP_METRICS_H
#define RECOVERY_BACKUP_METRICS_H

#include "base/metrics.h"
#include "recovery/backup/report.h"

void backup_metrics_show(struct metrics *registry, const struct backup_report *report);

#endif

/* metrics.h - the report about the bucket, as gauges.
 *
 * What        Alert rules and the dashboard read them.
 * Callers     service.c.
 * Thread      one at a time.
 * Manual      docs/monitoring.md
 */
#ifndef RECOVERY_OFFSITE_METRICS_H
#define RECOVERY_OFFSITE_METRICS_H

#include "base/metrics.h"
#include "recovery/offsite/report.h"

/* Set `registry` in a zeroed struct. */
struct offsite_metrics {
    struct metrics *registry;
    struct gauge *info; /* the series that is 1; NULL: none is */
};

void offsite_metrics_show(struct offsite_metrics *metrics, const struct offsite_report *report);

#endif

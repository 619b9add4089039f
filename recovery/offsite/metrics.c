/* metrics.c - see metrics.h. */
#include "recovery/offsite/metrics.h"

#include <stdio.h>

#include "base/assert.h"

#define LABELS_BYTES (OFFSITE_NAME_BYTES + 64)

static double seconds(uint64_t ms)
{
    return (double)ms / 1e3;
}

/* The registry cannot remove a series. So when the labels change, the series with the former labels
 * is set to 0. */
static void show_info(struct offsite_metrics *m, const struct offsite_report *report)
{
    struct gauge *info = NULL;
    if (report->is_known) {
        char labels[LABELS_BYTES];
        (void)snprintf(labels, sizeof(labels), "encryption=\"%s\",history=\"%s\"",
                       offsite_encryption_name(report->coverage.encryption),
                       offsite_history_text(report->history).text);
        info = metrics_gauge(m->registry, "pintle_backup_offsite_info",
                             "1 for the history in the bucket, and its encryption.", labels);
        gauge_set(info, 1);
    }
    if (m->info != NULL && m->info != info) {
        gauge_set(m->info, 0);
    }
    m->info = info;
}

void offsite_metrics_show(struct offsite_metrics *m, const struct offsite_report *report)
{
    const struct offsite_coverage *c = &report->coverage;
    const struct {
        const char *name, *help;
        double value;
    } rows[] = {
        {"pintle_backup_offsite_lag_seconds",
         "Age of the oldest write that the bucket cannot restore.", seconds(report->lag_ms)},
        {"pintle_backup_offsite_known",
         "1 if this member has listed the bucket recently. Otherwise it reports no span.",
         report->is_known},
        {"pintle_backup_offsite_span_start_timestamp_seconds",
         "From when every moment can be restored from the bucket.", seconds(c->from.time_ms)},
        {"pintle_backup_offsite_span_end_timestamp_seconds",
         "Until when every moment can be restored from the bucket.", seconds(c->to.time_ms)},
        {"pintle_backup_offsite_span_start_revision", "The first revision of the restorable span.",
         (double)c->from.revision},
        {"pintle_backup_offsite_span_end_revision", "The last revision of the restorable span.",
         (double)c->to.revision},
        {"pintle_backup_offsite_newest_snapshot_timestamp_seconds",
         "When the bucket's newest snapshot was taken.", seconds(c->newest_snapshot.time_ms)},
        {"pintle_backup_offsite_oldest_snapshot_timestamp_seconds",
         "When the oldest snapshot that the bucket keeps was taken.",
         seconds(c->earlier[0].time_ms)},
        {"pintle_backup_offsite_earlier_snapshots", "Snapshots in the bucket from before the span.",
         (double)c->n_earlier},
        {"pintle_backup_offsite_holes",
         "Places within the retention where the bucket's log breaks off.", (double)c->n_holes},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        gauge_set(metrics_gauge(m->registry, rows[i].name, rows[i].help, NULL), rows[i].value);
    }
    for (enum offsite_fault fault = 0; fault < OFFSITE_FAULTS; fault++) {
        char labels[LABELS_BYTES];
        (void)snprintf(labels, sizeof(labels), "fault=\"%s\"", offsite_fault_name(fault));
        gauge_set(metrics_gauge(m->registry, "pintle_backup_offsite_fault",
                                "1 while this member sees that fault of the bucket.", labels),
                  report->faults[fault]);
    }
    show_info(m, report);
}

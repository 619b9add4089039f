/* metrics.c - see metrics.h. */
#include "recovery/backup/metrics.h"

#include <stdio.h>

#include "base/assert.h"

#define LABEL_BYTES 32u

static struct gauge *span_start(struct metrics *registry, const char *label)
{
    return metrics_gauge(registry, "pintle_backup_local_span_start_timestamp_seconds",
                         "From when each time can be restored. The span 0 is the latest.", label);
}

static struct gauge *span_end(struct metrics *registry, const char *label)
{
    return metrics_gauge(registry, "pintle_backup_local_span_end_timestamp_seconds",
                         "Until when each time can be restored; 0: there is no such span.", label);
}

/* A page is rendered under the registry's lock, which each lookup of a gauge takes too, so it sees
 * these updates in their order. The end is cleared before the start moves, because the start of one
 * span with the end of another would hide the gap between them. */
static void show_span(struct metrics *registry, size_t number, struct time_span span)
{
    char label[LABEL_BYTES];
    (void)snprintf(label, sizeof(label), "span=\"%zu\"", number);
    double from_s = (double)span.from_ms / 1e3;
    if (gauge_value(span_start(registry, label)) != from_s) {
        gauge_set(span_end(registry, label), 0);
        gauge_set(span_start(registry, label), from_s);
    }
    gauge_set(span_end(registry, label), (double)span.to_ms / 1e3);
}

void backup_metrics_show(struct metrics *registry, const struct backup_report *report)
{
    const struct {
        const char *name, *help;
        double value;
    } rows[] = {
        {"pintle_backup_local_snapshots", "Usable snapshots in the backup directory.",
         (double)report->n_backups},
        {"pintle_backup_local_oldest_snapshot_timestamp_seconds",
         "When the oldest usable snapshot was begun.", (double)report->oldest_s},
        {"pintle_backup_local_newest_snapshot_timestamp_seconds",
         "When the newest usable snapshot was begun.", (double)report->newest_s},
        {"pintle_backup_local_first_revision",
         "From which revision the archived log is unbroken; 0: there is no such log.",
         (double)report->first_revision},
        {"pintle_backup_local_last_revision", "The last revision of the archived log.",
         (double)report->last_revision},
        {"pintle_backup_local_earlier_spans", "Restorable spans before those that have a series.",
         (double)report->n_earlier_spans},
        {"pintle_backup_local_size_bytes", "What this member's backups take.",
         (double)report->held_bytes},
        {"pintle_backup_local_budget_bytes", "What this member's backups may take.",
         (double)report->budget_bytes},
        {"pintle_backup_local_missing_bytes",
         "By how much the disk is too small for the quota and the backups, if that cuts them "
         "short.",
         (double)report->missing_bytes},
        {"pintle_backup_local_shares_disk", "1 if the backups are on the store's disk.",
         report->shares_disk},
        {"pintle_backup_local_none_usable",
         "1 if no backup is usable, although the member has tried to make one.",
         report->is_none_usable},
        {"pintle_backup_local_known",
         "1 if the member has looked at its backup directory, and that does not hang.",
         report->is_known},
    };
    for (size_t i = 0; i < BACKUP_REPORT_SPANS_MAX; i++) {
        show_span(registry, i,
                  i < report->n_spans ? report->spans[report->n_spans - 1 - i]
                                      : (struct time_span){0});
    }
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        gauge_set(metrics_gauge(registry, rows[i].name, rows[i].help, NULL), rows[i].value);
    }
    struct bytes label = {0};
    metrics_label(&label, "directory", report->directory);
    bytes_add(&label, "", 1);
    gauge_set(metrics_gauge(registry, "pintle_backup_local_info", "1 for the backup directory.",
                            (const char *)label.data),
              1);
    bytes_deinit(&label);
}

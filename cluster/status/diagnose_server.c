/* diagnose_server.c - what is wrong with a server that reports. Ages are by its own clock. */
#include "base/size.h"
#include "base/string_list.h"
#include "cluster/status/diagnose_internal.h"

/* On the default schedule, two backups are then missing. */
#define BACKUP_AGE_MAX_S (25 * INT64_C(3600))
#define BACKUP_GRACE_S 3600           /* for a backup that is under way */
#define TIME_MAX_S (INT64_C(1) << 48) /* a later time in a report counts as unknown */

static void check_undo_log(struct diagnoser *d, const char *host, const struct local_backups *b)
{
    if (!b->lacks_undo_log || diagnosis_has(d, FAULT_DISK_FULL, host) ||
        diagnosis_has(d, FAULT_NO_BACKUP, host) || diagnosis_has(d, FAULT_BACKUP_SPACE, host)) {
        return;
    }
    if (b->undo_missing_bytes > 0) {
        diagnosis_add_act(d, FAULT_NO_UNDO_LOG, host,
                          "the server has no room for the log that `undelete` needs",
                          str_printf(d->arena, "free more than %s on the disk of %s",
                                     SIZE_TEXT(b->undo_missing_bytes), b->directory));
    } else {
        ADD_FAULT(d, FAULT_NO_UNDO_LOG, host,
                  "the server has repeatedly lost the log that `undelete` needs",
                  .steps = {{FIX_WAIT, .text = "it begins a new one, within an hour"}});
    }
}

static void check_backups(struct diagnoser *d, const struct host_row *row, int64_t now_s)
{
    const struct server_report *r = row->report;
    const char *const *host = STRINGS(row->name);
    int64_t last_s = r->last_backup_s > r->backups_since_s ? r->last_backup_s : r->backups_since_s;
    bool is_old = r->backups_since_s != 0 && last_s < now_s - BACKUP_AGE_MAX_S;
    bool is_overdue =
        r->second_backup_due_s != 0 && r->second_backup_due_s < now_s - BACKUP_GRACE_S;
    const struct local_backups backups = local_backups_checked(&r->backups);
    const char *absence = local_backups_absence(d->arena, &backups);
    if (absence != NULL || is_old || is_overdue) {
        const struct fault fault = {
            absence != NULL ? FAULT_NO_BACKUP : FAULT_BACKUP_MISSED, row->name,
            absence != NULL ? str_printf(d->arena, "the server %s", absence)
            : is_old        ? "the server has made no backup for a day"
                            : "the server has missed two scheduled backups",
            .steps = {{FIX_ACT, .hosts = host, .text = "fix what makes the scheduled backups fail"},
                      {row->entry->enrolled ? FIX_RESTART : FIX_NONE, .hosts = host}}};
        diagnosis_add_failure(d, fault, r->backup_error, "scheduled backup");
    }
    if (backups.directory != NULL && !backups.is_known && is_set(r->backup_error)) {
        d->out.unchecked = string_list_with(
            d->arena, d->out.unchecked,
            str_printf(d->arena, "the backups of %s: %s", row->name, r->backup_error));
    }
    const char *shortfall = local_backups_shortfall(d->arena, &backups);
    if (shortfall != NULL && !diagnosis_has(d, FAULT_DISK_FULL, row->name)) {
        diagnosis_add_act(
            d, FAULT_BACKUP_SPACE, row->name, str_printf(d->arena, "the server %s", shortfall),
            local_backups_ways_out(d->arena, &backups,
                                   "to another disk, mount that there and restart the server",
                                   "of each server with --store-flag=--quota-backend-bytes=N"));
    }
    check_undo_log(d, row->name, &backups);
}

static void check_api(struct diagnoser *d, const struct host_row *row)
{
    struct arena *a = d->arena;
    const struct server_checks *checks = row->checks;
    const char *const *host = STRINGS(row->name);
    bool is_kms = is_set(checks->failing) && str_starts(checks->failing, "kms");
    if (is_set(checks->failing)) {
        const char *act = is_kms ? "start the KMS plugin, and see that it reaches its key"
                          : is_set(checks->failing_reason) ? "fix the cause of this error"
                                                           : "find the error with " DIAGNOSE_JOURNAL
                                                             ", and fix its cause";
        diagnosis_add_act(d, FAULT_CHECK_FAILS, row->name,
                          str_printf(a, "the server is not ready: its check %s fails%s%s",
                                     checks->failing, is_set(checks->failing_reason) ? ": " : "",
                                     str_or(checks->failing_reason, "")),
                          act);
    }
    if (is_set(row->report->stalled_work)) {
        ADD_FAULT(d, FAULT_CONTROLLERS_STALLED, row->name,
                  str_printf(a, "controllers and scheduler have stalled, while at work on %s",
                             row->report->stalled_work),
                  .steps = {{FIX_ACT, .text = "delete or change that object"},
                            {FIX_WAIT, .text = "the server has replaced them, after a minute"}});
    } else if (checks->controllers_stall) {
        const struct fix by_hand = {FIX_ACT, .hosts = host,
                                    .text = "kill the command `server`, and start it again"};
        const struct fix restart = {FIX_RESTART, .hosts = host};
        ADD_FAULT(d, FAULT_CONTROLLERS_STALLED, row->name,
                  "the thread of controllers and scheduler has stalled",
                  .steps = {row->entry->enrolled ? restart : by_hand});
    }
    if (is_set(checks->secrets_error) && !is_kms) {
        ADD_FAULT(
            d, FAULT_SECRETS_UNREADABLE, row->name,
            str_printf(a, "the server cannot read all Secrets: %s", checks->secrets_error),
            .steps = {
                {FIX_ACT, .hosts = host,
                 .text = "put the key that wrote them back into the encryption configuration"},
                {row->entry->enrolled ? FIX_RESTART : FIX_NONE, .hosts = host}});
    }
}

/* How far the server's clock is ahead of this host's. The report was made at some moment during the
 * call, so only the distance from that interval counts. */
static int64_t clock_ahead_s(const struct diagnoser *d, const struct host_row *row, int64_t time_s)
{
    int64_t from_s = row->checks->asked_s != 0 ? row->checks->asked_s : d->facts->own.now_s;
    int64_t until_s = row->checks->answered_s != 0 ? row->checks->answered_s : d->facts->own.now_s;
    return time_s < from_s ? time_s - from_s : time_s > until_s ? time_s - until_s : 0;
}

void diagnose_server(struct diagnoser *d, const struct host_row *row)
{
    const struct server_report *r = row->report;
    int64_t now_s = r->time_s > 0 && r->time_s < TIME_MAX_S ? r->time_s : d->facts->own.now_s;
    if (!diagnosis_is_own(d, row)) {
        diagnose_clock(d, row->name, d->own, clock_ahead_s(d, row, now_s));
    }
    if (is_set(r->refusal) && !diagnosis_has(d, FAULT_DISK_FULL, NULL)) {
        ADD_FAULT(
            d, FAULT_STORE_FULL, row->name, r->refusal,
            .steps = {
                {FIX_ACT, .text = "delete objects, or raise --store-flag=--quota-backend-bytes"}});
    }
    if (r->outdated && !row->entry->enrolled) {
        diagnosis_add_act(d, FAULT_SERVER_OUTDATED, row->name,
                          "the server runs with earlier settings", "restart the command `server`");
    }
    if (r->has_leader) {
        check_api(d, row);
    }
    check_backups(d, row, now_s);
    diagnose_expiry(d, row->name, "its certificate", r->certificate_expiry_s, now_s,
                    r->renewal_error);
    diagnose_expiry(d, row->name, "the CA's certificate", r->authority_expiry_s, now_s,
                    r->renewal_error);
}

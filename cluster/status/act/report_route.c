/* report_route.c - builds the report (cluster/status/report.h) with which a server answers
 * ROUTE_STATUS. */
#include <sys/stat.h>

#include "api/store/local.h"
#include "api/tls/pki.h"
#include "base/string_list.h"
#include "cluster/checks/act/check_facts.h"
#include "cluster/host/act/child_watch.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/state_files.h"
#include "cluster/server/internal.h"
#include "cluster/settings/act/sharing.h"
#include "recovery/backup/retention.h"
#include "recovery/backup/schedule.h"
#include "recovery/migrate/layout.h"

static int64_t changed_at_s(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 ? status.st_mtime : 0;
}

/* Returns when the second backup after `last_s` is due, if the operator has set a schedule. Returns
 * 0 otherwise. */
static int64_t second_due_s(struct arena *a, const struct host_server *server, int64_t last_s)
{
    const char *text = server->backups.schedule;
    int64_t due_s = last_s != 0
                        ? last_s
                        : retention_began_s(datadir_path(a, server->host, "store/" LAYOUT_SNAP));
    struct cron schedule;
    if (text == NULL || due_s == 0 || backup_schedule_parse(a, text, &schedule) != NULL) {
        return 0;
    }
    for (int i = 0; i < 2 && due_s != CRON_NEVER; i++) {
        due_s = backup_schedule_next(&schedule, due_s);
    }
    return due_s;
}

static struct bucket_point point_of(struct offsite_point point)
{
    return (struct bucket_point){.revision = point.revision, .time_ms = (int64_t)point.time_ms};
}

static void add_bucket(struct arena *a, const struct host_server *server, struct bucket_report *out)
{
    static_assert(BUCKET_EARLIER_MAX <= OFFSITE_EARLIER_MAX, "the store names that many");
    const struct offsite_coverage *coverage = &server->bucket.coverage;
    out->uploads = true;
    out->error = str_copy(a, server->bucket.error.text);
    const struct cluster_record *record = datadir_record(a, server->host);
    out->is_own = server->under_up && record != NULL &&
                  !bucket_setting_same(
                      bucket_setting_of(record),
                      bucket_setting_in_use(record, &server->host->config.bucket, server->name));
    out->has_recipients = is_set(server->backups.bucket.recipients);
    for (enum offsite_fault fault = 0; fault < OFFSITE_FAULTS; fault++) {
        if (server->bucket.faults[fault]) {
            out->faults = string_list_with(a, out->faults, offsite_fault_name(fault));
        }
    }
    out->known = server->bucket.is_known;
    if (!out->known) {
        return;
    }
    out->history = str_copy(a, offsite_history_text(server->bucket.history).text);
    out->encryption = offsite_encryption_name(coverage->encryption);
    out->from = point_of(coverage->from);
    out->to = point_of(coverage->to);
    out->has_time_gaps = coverage->has_time_gaps;
    out->newest_snapshot = point_of(coverage->newest_snapshot);
    for (size_t i = 0; i < coverage->n_earlier && i < BUCKET_EARLIER_MAX; i++) {
        out->earlier[out->n_earlier++] = point_of(coverage->earlier[i]);
    }
    out->n_all_earlier = (int64_t)coverage->n_earlier;
    out->n_holes = (int64_t)coverage->n_holes;
}

/* The spans and revisions of an archived log are left out, because `pintle-kube restore` takes only a
 * snapshot from a directory. */
static void add_backups(struct arena *a, const struct host_server *server,
                        struct server_report *report)
{
    const struct backup_report *own = &server->backup_report;
    report->backups =
        (struct local_backups){.directory = own->directory,
                               .is_known = own->is_known,
                               .is_none_usable = own->is_none_usable,
                               .shares_disk = own->shares_disk,
                               .n_snapshots = (int64_t)own->n_backups,
                               .oldest_s = own->oldest_s,
                               .newest_s = own->newest_s,
                               .missing_bytes = (int64_t)own->missing_bytes,
                               .lacks_undo_log = own->lacks_undo_log,
                               .undo_missing_bytes = (int64_t)own->undo_missing_bytes};
    /* Just after a start the store has not read the directory, so no backup counts as missed. */
    if (!own->is_known && !is_set(report->backup_error)) {
        return;
    }
    report->last_backup_s = own->complete_s;
    report->second_backup_due_s = second_due_s(a, server, report->last_backup_s);
    if (server->under_up && server->backups.schedule == NULL) {
        /* A file that was written under a wrong clock must not put the schedule off until then. */
        int64_t since_s = changed_at_s(datadir_path(a, server->host, DATADIR_HOST));
        report->backups_since_s = since_s <= report->time_s ? since_s : report->last_backup_s;
    }
}

static void add_details(struct arena *a, const struct host_server *server,
                        struct server_report *report)
{
    const struct host *host = server->host;
    report->n_members = stored_members(a, server, report->members);
    report->outdated = server->outdated_ms != 0;
    report->refusal = store_local_refusal(server->store);
    if (thread_pulse_error(&child_watch_page(server->controllers)->pulse) != NULL) {
        report->stalled_work = child_watch_work(server->controllers, a);
    }
    report->backup_error = str_copy(a, server->backup_error.text);
    report->renewal_error = str_copy(a, server->certificates->renewal_error.text);
    report->health = host_self_check(a, host);
    report->files = sharing_report(server->sharing, a);
    report->rotation = server_rotation_report(server);
    if (server->backups.uploads) {
        add_bucket(a, server, &report->bucket);
    }
    add_backups(a, server, report);
    const char *error = NULL;
    report->certificate_expiry_s =
        pki_validity_of_files(a, datadir_path(a, host, "pki/apiserver"), &error).until_s;
    report->authority_expiry_s =
        pki_validity_of_files(a, datadir_path(a, host, "authority/ca"), &error).until_s;
    report->renewal_error = str_or(error, report->renewal_error);
}

/* This route needs no quorum. Every node polls it with brief=true, so that form is kept cheap: it
 * reads only two small files. */
struct kube_status *route_status(struct server_pass *s, struct route_call *call)
{
    struct arena *a = s->arena;
    const struct host_server *server = s->server;
    const struct member_status member = member_status(server->port->member);
    const char *error = NULL;
    const struct cluster_record *record = datadir_read_record(a, server->host, &error);
    const struct service_note note = service_note_load(a, server->host, &error);
    /* A report without the record would make other hosts think that this server belongs to no
     * history, so give none. */
    if (error != NULL) {
        return route_unavailable(a, error);
    }
    struct server_report *report = xarena_calloc(a, 1, sizeof(*report));
    report->member = server_member(s);
    report->has_leader = member.leader != 0;
    report->leads = member.is_leader;
    report->committed_index = (int64_t)member.committed_index;
    report->time_s = pki_now_s();
    report->served = service_note_for(a, &note, server->settings);
    if (server->written_s > report->served.written_s) {
        report->served.written_s = server->written_s;
    }
    if (!str_eq(str_or(kube_param(call->request, "brief"), ""), "true")) {
        add_details(a, server, report);
    }
    call->answer = shape_encode(a, report_shape, report);
    val_put(a, call->answer, "record",
            record_encode(a, record != NULL ? record : server->settings));
    /* Without a bucket the field has to be absent, because a lag of 0 would say that a bucket is up
     * to date. */
    if (server->backups.uploads) {
        val_set_int(a, call->answer, "bucketLagSeconds", (int64_t)(server->bucket.lag_ms / 1000));
    }
    return NULL;
}

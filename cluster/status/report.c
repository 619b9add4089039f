/* report.c - the JSON of a server's report. */
#include "cluster/status/report.h"

const struct shape_member store_member_shape[] = {
    {SHAPE(struct store_member, id, "id", SHAPE_TEXT)},
    {SHAPE(struct store_member, name, "name", SHAPE_TEXT), .always = true},
    {SHAPE(struct store_member, peer_url, "peerURL", SHAPE_TEXT)},
    {SHAPE(struct store_member, learner, "learner", SHAPE_BOOL), .always = true},
    {0},
};

const struct shape_member files_report_shape[] = {
    {SHAPE(struct files_report, runs, "runs", SHAPE_TEXT)},
    {SHAPE(struct files_report, holds, "holds", SHAPE_TEXT)},
    {SHAPE(struct files_report, version, "version", SHAPE_INT)},
    {SHAPE(struct files_report, shares_settings, "sharesSettings", SHAPE_BOOL)},
    {SHAPE(struct files_report, settings, "settings", SHAPE_TEXT)},
    {SHAPE(struct files_report, key, "key", SHAPE_TEXT)},
    {SHAPE(struct files_report, flags, "flags", SHAPE_TEXTS)},
    {SHAPE(struct files_report, encryption, "encryption", SHAPE_TEXT)},
    {SHAPE(struct files_report, uploads, "uploads", SHAPE_BOOL)},
    {SHAPE(struct files_report, keys_are_uploaded, "keysAreUploaded", SHAPE_BOOL)},
    {SHAPE(struct files_report, refused_edit, "refusedEdit", SHAPE_TEXT)},
    {SHAPE(struct files_report, error, "error", SHAPE_TEXT)},
    {0},
};

static const struct shape_member health_shape[] = {
    {SHAPE(struct host_health, disk, "disk", SHAPE_TEXT)},
    {SHAPE(struct host_health, disk_bytes, "diskBytes", SHAPE_INT)},
    {SHAPE(struct host_health, disk_free_bytes, "diskFreeBytes", SHAPE_INT)},
    {SHAPE(struct host_health, unmounted, "unmounted", SHAPE_TEXT)},
    {SHAPE(struct host_health, server_error, "serverError", SHAPE_TEXT)},
    {SHAPE(struct host_health, node_error, "nodeError", SHAPE_TEXT)},
    {SHAPE(struct host_health, supervisor_error, "supervisorError", SHAPE_TEXT)},
    {SHAPE(struct host_health, server_as_root, "serverAsRoot", SHAPE_TEXT)},
    {SHAPE(struct host_health, dns_as_root, "dnsAsRoot", SHAPE_TEXT)},
    {SHAPE_LIST_OF(struct host_health, exits, "ends", process_exits_shape)},
    {0},
};

static const struct shape_member rotation_report_shape[] = {
    {SHAPE(struct rotation_report, supported, "supported", SHAPE_BOOL)},
    {SHAPE(struct rotation_report, step, "step", SHAPE_TEXT)},
    {SHAPE(struct rotation_report, obstacle, "obstacle", SHAPE_TEXT)},
    {0},
};

static const struct shape_member point_shape[] = {
    {SHAPE(struct bucket_point, revision, "revision", SHAPE_INT)},
    {SHAPE(struct bucket_point, time_ms, "timeMs", SHAPE_INT)},
    {0},
};

static const struct shape_member bucket_shape[] = {
    {SHAPE(struct bucket_report, uploads, "uploads", SHAPE_BOOL)},
    {SHAPE(struct bucket_report, has_recipients, "hasRecipients", SHAPE_BOOL)},
    {SHAPE(struct bucket_report, is_own, "own", SHAPE_BOOL)},
    {SHAPE(struct bucket_report, faults, "faults", SHAPE_TEXTS)},
    {SHAPE(struct bucket_report, error, "error", SHAPE_TEXT)},
    {SHAPE(struct bucket_report, known, "known", SHAPE_BOOL)},
    {SHAPE(struct bucket_report, history, "history", SHAPE_TEXT)},
    {SHAPE(struct bucket_report, encryption, "encryption", SHAPE_TEXT)},
    {SHAPE_OF(struct bucket_report, from, "from", point_shape)},
    {SHAPE_OF(struct bucket_report, to, "to", point_shape)},
    {SHAPE(struct bucket_report, has_time_gaps, "timeGaps", SHAPE_BOOL)},
    {SHAPE_OF(struct bucket_report, newest_snapshot, "newestSnapshot", point_shape)},
    {SHAPE_LIST_OF(struct bucket_report, earlier, "earlier", point_shape)},
    {SHAPE(struct bucket_report, n_all_earlier, "earlierCount", SHAPE_INT)},
    {SHAPE(struct bucket_report, n_holes, "holes", SHAPE_INT)},
    {0},
};

static const struct shape_member backups_shape[] = {
    {SHAPE(struct local_backups, directory, "directory", SHAPE_TEXT)},
    {SHAPE(struct local_backups, is_known, "known", SHAPE_BOOL)},
    {SHAPE(struct local_backups, is_none_usable, "noneUsable", SHAPE_BOOL)},
    {SHAPE(struct local_backups, shares_disk, "sharesDisk", SHAPE_BOOL)},
    {SHAPE(struct local_backups, n_snapshots, "snapshots", SHAPE_INT)},
    {SHAPE(struct local_backups, oldest_s, "oldestSnapshot", SHAPE_INT)},
    {SHAPE(struct local_backups, newest_s, "newestSnapshot", SHAPE_INT)},
    {SHAPE(struct local_backups, missing_bytes, "missingBytes", SHAPE_INT)},
    {SHAPE(struct local_backups, lacks_undo_log, "lacksUndoLog", SHAPE_BOOL)},
    {SHAPE(struct local_backups, undo_missing_bytes, "undoMissingBytes", SHAPE_INT)},
    {0},
};

const struct shape_member report_shape[] = {
    {SHAPE(struct server_report, member, "member", SHAPE_TEXT)},
    {SHAPE(struct server_report, has_leader, "hasLeader", SHAPE_BOOL), .always = true},
    {SHAPE(struct server_report, leads, "leads", SHAPE_BOOL), .always = true},
    {SHAPE_LIST_OF(struct server_report, members, "members", store_member_shape)},
    {SHAPE_OF(struct server_report, record, "record", record_shape)},
    {SHAPE_OF(struct server_report, served, "served", service_note_shape)},
    {SHAPE(struct server_report, outdated, "outdated", SHAPE_BOOL)},
    {SHAPE(struct server_report, refusal, "refusal", SHAPE_TEXT)},
    {SHAPE(struct server_report, stalled_work, "stalledWork", SHAPE_TEXT)},
    {SHAPE(struct server_report, backup_error, "backupError", SHAPE_TEXT)},
    {SHAPE(struct server_report, renewal_error, "renewalError", SHAPE_TEXT)},
    {SHAPE_OF(struct server_report, files, "files", files_report_shape)},
    {SHAPE(struct server_report, committed_index, "committedIndex", SHAPE_INT)},
    {SHAPE_OF(struct server_report, health, "health", health_shape)},
    {SHAPE_OF(struct server_report, rotation, "rotation", rotation_report_shape)},
    {SHAPE_OF(struct server_report, bucket, "bucket", bucket_shape)},
    {SHAPE_OF(struct server_report, backups, "backups", backups_shape)},
    {SHAPE(struct server_report, time_s, "time", SHAPE_INT)},
    {SHAPE(struct server_report, last_backup_s, "lastBackup", SHAPE_INT)},
    {SHAPE(struct server_report, second_backup_due_s, "secondBackupDue", SHAPE_INT)},
    {SHAPE(struct server_report, backups_since_s, "backupsSince", SHAPE_INT)},
    {SHAPE(struct server_report, bucket_lag_s, "bucketLagSeconds", SHAPE_INT)},
    {SHAPE(struct server_report, certificate_expiry_s, "certificateExpiry", SHAPE_INT)},
    {SHAPE(struct server_report, authority_expiry_s, "authorityExpiry", SHAPE_INT)},
    {0},
};

struct server_report *report_decode(struct arena *a, const struct val *tree)
{
    struct server_report *report = xarena_calloc(a, 1, sizeof(*report));
    return shape_decode(a, report_shape, tree, report) && report->member[0] != '\0' ? report : NULL;
}

const struct store_member *store_member_find(const struct store_member *members, size_t n,
                                             const char *id)
{
    for (size_t i = 0; i < n; i++) {
        if (str_eq(members[i].id, id)) {
            return &members[i];
        }
    }
    return NULL;
}

size_t store_voters(const struct store_member *members, size_t n)
{
    size_t n_voters = 0;
    for (size_t i = 0; i < n; i++) {
        n_voters += !members[i].learner;
    }
    return n_voters;
}

/* drop_backups.c - host_drop_backups of join.h.
 *
 * A folder of backups may also have those of a cluster that this host was in before, and may be
 * their only copy. So a file is deleted only if it is known to be of the present cluster: it has
 * that cluster's record beside the keys, or it continues the same series as a file that has. */
#include <errno.h>
#include <inttypes.h>
#include <sys/stat.h>

#include "api/kube/object/json.h"
#include "api/kube/object/words.h"
#include "cluster/host/act/call.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/state_files.h"
#include "cluster/members/act/join.h"
#include "cluster/restore/history.h"
#include "cluster/system/scheduled_backups.h"
#include "cluster/up/act/flags_file.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/attachment.h"
#include "recovery/backup/folder.h"
#include "recovery/backup/label.h"
#include "recovery/migrate/layout.h"

struct search {
    struct arena *arena;
    const char *cluster; /* its id */
    const char *member;  /* this host's name in the names of its backups */
    struct val *found;   /* the paths to delete */
    const char *error;
};

/* The id of the cluster whose keys the file has; NULL if it has none, and "" if it is unreadable. */
static const char *cluster_of(struct search *s, const char *path)
{
    struct arena *a = xarena_create(0); /* an attachment is large, and a folder has many */
    struct bytes text = {0};
    struct err_ctx ec = {{0}};
    enum err e = attachment_read(path, &text, &ec);
    if (e != OK && e != ERR_NOT_FOUND) {
        s->error = str_copy(s->arena, ec.text);
        bytes_deinit(&text);
        arena_destroy(&a);
        return "";
    }
    const struct val *attached = kube_json_parse(a, slice_str(str_take_bytes(a, &text)), NULL);
    const struct cluster_record *record = record_decode(a, val_at(attached, "record"));
    const char *id = record != NULL ? str_copy(s->arena, record->id) : NULL;
    arena_destroy(&a);
    return id;
}

/* "" if the file has no label. */
static const char *series_of(struct arena *a, const char *path)
{
    struct backup_label label;
    return backup_label_read(path, &label) ? str_printf(a, "%" PRIx64, label.series) : "";
}

static bool is_named_as_own(const struct search *s, const char *name)
{
    STRINGS_EACH (suffix, STRINGS(ARCHIVE_SNAPSHOT, ARCHIVE_LOG, BACKUP_PARTIAL)) {
        const char *stem =
            str_of_slice(s->arena, slice_of(name, archive_stem_length(name, *suffix)));
        if (str_eq(backup_name_of(stem).member, s->member)) {
            return true;
        }
    }
    return false;
}

/* Other servers may write to a folder that `is_shared`, so there only this member's files count.
 * What is on a file server does not leave with this host's disk, and stays. */
static void search_folder(struct search *s, const char *folder, bool is_shared)
{
    if (file_system_remote_kind(folder) != NULL) {
        return;
    }
    struct arena *a = s->arena;
    struct val *series = val_new_map(a);
    struct val *keyless = val_new_list(a);
    STRINGS_EACH (name, file_list(a, folder, &s->error)) {
        const char *path = path_join(a, folder, *name);
        struct stat file;
        bool is_own = is_named_as_own(s, *name);
        if ((is_shared && !is_own) || (lstat(path, &file) == 0 && !S_ISREG(file.st_mode))) {
            continue;
        }
        const char *cluster = cluster_of(s, path);
        const char *own_series = series_of(a, path);
        /* A snapshot without a label is unfinished or cut short. It cannot be restored, but may
         * have a part of the keys. */
        bool is_torn = is_own && own_series[0] == '\0' && !str_ends(path, ARCHIVE_LOG);
        if (cluster != NULL ? str_eq(cluster, s->cluster) : is_torn) {
            words_add(a, s->found, path);
            val_put(a, series, own_series, val_new_map(a));
        } else if (cluster == NULL && own_series[0] != '\0') {
            words_add(a, keyless, path);
        }
    }
    VAL_EACH (path, keyless) {
        if (val_get(series, series_of(a, path->string)) != NULL) {
            words_add(a, s->found, path->string);
        }
    }
}

static void search_host(struct search *s, const struct host *host)
{
    struct arena *a = s->arena;
    struct val *flags = NULL;
    const char *unread = flags_file_load(a, host, &flags); /* `reset` has warned of that */
    const char *named = unread == NULL ? scheduled_folder(a, host, flags) : NULL;
    const char *usual = datadir_path(a, host, DATADIR_BACKUPS);
    struct stat link;
    search_folder(s, usual, lstat(usual, &link) == 0 && S_ISLNK(link.st_mode));
    search_folder(s, datadir_path(a, host, "store/" LAYOUT_BACKUPS), false);
    if (named != NULL && !files_same(named, usual)) {
        search_folder(s, named, true);
    }
}

/* A cluster that has been restored since does not count, because it may lack what the backups have. */
static bool cluster_has_quorum(struct arena *a, const struct host *host,
                               const struct cluster_record *own)
{
    struct kube_client client = {0};
    bool has_leader = false;
    STRINGS_EACH (url, cluster_connect(a, host, &client) == NULL ? cluster_urls(a, host) : NULL) {
        const struct server_report *report = cluster_probe(&client, host->task, a, *url).report;
        if (report != NULL && report->has_leader && str_eq(report->record.id, own->id) &&
            history_compare(&report->record, own) == 0) {
            has_leader = true;
            break;
        }
    }
    kube_client_deinit(&client);
    return has_leader;
}

const char *host_drop_backups(struct arena *a, const struct host *host, bool has_left,
                              bool *has_dropped)
{
    struct host_state state;
    const char *error = host_state_salvage(a, host, &state);
    if (error != NULL || state.record == NULL || !(has_left || host_was_removed(&state))) {
        return error;
    }
    struct search s = {a, state.record->id, state.identity.name, val_new_list(a), NULL};
    search_host(&s, host);
    /* A removal may be long past, and the cluster may have been lost since. */
    if (s.found->len == 0 || (!has_left && !cluster_has_quorum(a, host, state.record))) {
        return s.error;
    }
    VAL_EACH (path, s.found) {
        struct err_ctx ec = {{0}};
        if (remove(path->string) != 0 && errno != ENOENT) {
            s.error = file_error(a, "remove", path->string);
        } else if (files_sync_parent(path->string, &ec) != OK) {
            s.error = str_copy(a, ec.text);
        }
    }
    *has_dropped = s.error == NULL;
    return s.error;
}

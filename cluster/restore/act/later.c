/* later.c - looks for backups that are later than the restored one, because they know of later
 * revocations and keys. A place that cannot be read is named, and skipped. */
#include <stdlib.h>
#include <sys/stat.h>

#include "api/kube/object/json.h"
#include "api/kube/object/words.h"
#include "base/files.h"
#include "cluster/host/act/datadir.h"
#include "cluster/keys/act/keys.h"
#include "cluster/restore/act/restore.h"
#include "cluster/system/scheduled_backups.h"
#include "cluster/system/store_files.h"
#include "cluster/up/act/flags_file.h"
#include "recovery/backup/attachment.h"
#include "recovery/backup/label.h"
#include "recovery/offsite/janitor.h"

#define SCRATCH DATADIR_UNPACKED "/later"

struct search {
    struct arena *arena;
    const struct host *host;
    struct restore_job *job;
};

/* The newest backup of one kind in a folder. */
struct candidate {
    const char *path;
    const struct cluster_record *record;
    int64_t order; /* within its history: the label's revision, or else the file's time */
};

static void warn(const struct search *s, const char *error)
{
    if (error != NULL) {
        words_addf(s->arena, s->job->notices,
                   "Warning: later backups cannot be read, so revocations may be missing: %s",
                   error);
    }
}

/* Returns the record in the file's attachment if it is a backup of the restored cluster, and notes
 * its keys and its bucket if they are the latest so far. */
static const struct cluster_record *read_attachment(const struct search *s, const char *path)
{
    struct arena *a = s->arena;
    struct bytes text = {0};
    struct err_ctx ec = {{0}};
    enum err e = attachment_read(path, &text, &ec);
    warn(s, e == OK || e == ERR_NOT_FOUND ? NULL : ec.text);
    const struct val *attachment = kube_json_parse(a, slice_str(str_take_bytes(a, &text)), NULL);
    const struct cluster_record *record = record_decode(a, val_at(attachment, "record"));
    if (record == NULL || !str_eq(record->id, s->job->request.content.cluster)) {
        return NULL;
    }
    if (rotation_keys_are_later(a, val_at(attachment, "keys"), s->job->later_keys)) {
        s->job->later_keys = val_at(attachment, "keys");
    }
    if (bucket_setting_of(record).serial > bucket_setting_of(s->job->request.later).serial) {
        s->job->request.later = record;
    }
    return record;
}

static void read_store(const struct search *s, const char *path, bool with_log)
{
    struct restore_content content = {0};
    const char *scratch = datadir_path(s->arena, s->host, SCRATCH);
    warn(s, with_log ? store_files_read_latest(s->arena, path, scratch, &content)
                     : store_files_read(s->arena, path, &content));
    revocations_add(&s->job->payload.revocations, content.revocations);
}

/* Reads the newest scheduled backup in the folder to the end of its log, and the newest one that
 * `backup` has made. Others may be able to write there, as in /tmp, and a forged backup could bring
 * its own CA. So a file counts only if it has the owner of `trusted`. */
static void read_folder(const struct search *s, const char *folder, const char *trusted)
{
    struct candidate best[2] = {{0}};
    struct stat owner;
    const char *error = stat(trusted, &owner) != 0 ? file_error(s->arena, "stat", trusted) : NULL;
    STRINGS_EACH (name, error == NULL ? file_list(s->arena, folder, &error) : NULL) {
        struct candidate next = {.path = path_join(s->arena, folder, *name)};
        struct stat file;
        if (lstat(next.path, &file) != 0 || !S_ISREG(file.st_mode) || file.st_uid != owner.st_uid) {
            continue;
        }
        next.record = read_attachment(s, next.path);
        struct backup_label label = {0};
        bool is_scheduled =
            next.record != NULL && backup_label_read(next.path, &label) && label.series != 0;
        next.order = is_scheduled ? label.revision : file.st_mtime;
        struct candidate *old = &best[is_scheduled];
        int order = next.record == NULL ? -1
                    : old->path == NULL ? 1
                                        : history_compare(next.record, old->record);
        if ((order > 0 || (order == 0 && next.order >= old->order)) &&
            (is_scheduled || !files_same(next.path, s->job->snapshot))) {
            *old = next;
        }
    }
    warn(s, error);
    for (size_t is_scheduled = 0; is_scheduled < ARRAY_LEN(best); is_scheduled++) {
        if (best[is_scheduled].path != NULL) {
            read_store(s, best[is_scheduled].path, is_scheduled);
        }
    }
}

static void read_bucket(const struct search *s, const struct offsite_request *restored)
{
    const struct offsite_request request = {.url = restored->url,
                                            .identity_files = restored->identity_files,
                                            .history = "latest",
                                            .log = restored->log};
    struct offsite_result *end = xarena_calloc(s->arena, 1, sizeof(*end));
    const char *scratch = datadir_path(s->arena, s->host, SCRATCH);
    struct err_ctx ec = {{0}};
    enum err e = janitor_begin(STRINGS(scratch), &ec);
    e = e == OK ? offsite_fetch(&request, scratch, end, &ec) : e;
    warn(s, e == OK ? NULL : ec.text);
    if (e == OK) {
        (void)read_attachment(s, end->snapshot.text); /* a store of another cluster is ignored */
        read_store(s, end->store.text, false);
    }
    janitor_end();
}

/* This host's own backups know no more than its file of revocations, but those beside the restored
 * file may be another server's. A bucket that was read to its end knows no more than the store. */
void restore_find_later(struct arena *a, const struct host *host, struct restore_job *job)
{
    const struct search s = {a, host, job};
    const struct offsite_request *bucket = job->bucket;
    const char *unread = NULL; /* then the backups are read, and revocations_keep reports it */
    struct val *flags = NULL;
    const char *own = flags_file_load(a, host, &flags) == NULL ? scheduled_folder(a, host, flags)
                                                               : scheduled_folder(a, host, NULL);
    bool reads_own = own != NULL && revocations_load(a, host, &unread) == NULL;
    if (reads_own) {
        read_folder(&s, own, own);
    }
    if (bucket == NULL) {
        char *parent = path_parent(job->snapshot);
        if (!reads_own || !files_same(own, parent)) {
            read_folder(&s, parent, job->snapshot);
        }
        free(parent);
    } else if (is_set(bucket->time) || is_set(bucket->revision) ||
               !str_in(str_or(bucket->history, ""), STRINGS("", "latest"))) {
        read_bucket(&s, bucket);
    }
}

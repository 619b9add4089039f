/* backups.c - see backups.h. */
#include "recovery/changes/backups.h"

#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>

#include "recovery/backup/archive.h"
#include "recovery/backup/backup.h"
#include "recovery/backup/catalog.h"
#include "recovery/offsite/fetch_time.h"
#include "recovery/offsite/janitor.h"

#define POLL_MS 50
#define LAG_MS_MAX (3 * (uint64_t)BACKUP_TICK_MS)

/* Whether a backup with this history name can be of the store. A proxy does not report the store's
 * history. Then b->history is 0, and only backups without a name are accepted. */
static bool is_own(const struct backups *b, uint64_t history)
{
    return history == b->history || history == 0;
}

static void add_scheduled(struct backups *b, const char *stem, const struct backup_label *label)
{
    const char *log = str_printf(b->arena, "%s" ARCHIVE_LOG, stem);
    bool has_log = files_exist(log) && backup_label_match(log, label, NULL) == OK;
    b->list[b->n++] = (struct change_history_backup){
        .revision = label->revision,
        .time_ms = (uint64_t)backup_name_of(stem).time_s * 1000,
        .snapshot = str_printf(b->arena, "%s" ARCHIVE_SNAPSHOT, stem),
        .log = has_log ? log : NULL};
}

static enum err list_directory(struct backups *b, struct err_ctx *ec)
{
    struct catalog catalog = {.path = b->config->backups};
    enum err e = catalog_refresh(&catalog, NULL, ec);
    const struct catalog_entry *newest = NULL;
    for (size_t i = 0; i < catalog.n; i++) {
        const struct catalog_entry *entry = &catalog.entries[i];
        /* Finds the newest backup. The catalog is sorted by sequence numbers, which are comparable
         * only within one member, so between members the time decides. */
        if (entry->label.series != 0 && is_own(b, entry->label.history) &&
            (newest == NULL || str_eq(entry->name.member, newest->name.member) ||
             entry->name.time_s > newest->name.time_s)) {
            newest = entry;
        }
    }
    b->list = xarena_calloc(b->arena, catalog.n + 1, sizeof(*b->list));
    for (size_t i = 0; newest != NULL && i < catalog.n; i++) {
        if (catalog.entries[i].label.series == newest->label.series) {
            add_scheduled(b, catalog.entries[i].stem, &catalog.entries[i].label);
        }
    }
    e = e == OK && b->n == 0 ? catalog_read_error(&catalog, ec) : e;
    struct err_ctx unread = {{0}};
    if (e == OK && catalog_read_error(&catalog, &unread) != OK) {
        log_warn(b->config->log, "a backup cannot be used", F_STR("error", unread.text));
    }
    catalog_deinit(&catalog);
    return e;
}

static enum err list_file(struct backups *b, struct err_ctx *ec)
{
    const char *path = b->config->backups;
    size_t stem_bytes = archive_stem_length(path, ARCHIVE_SNAPSHOT);
    struct backup_label label = {0};
    b->list = xarena_calloc(b->arena, 1, sizeof(*b->list));
    b->list[0].snapshot = path;
    enum err e = OK;
    if (stem_bytes == 0 || !backup_label_read(path, &label)) {
        struct store_file file = {0};
        e = backups_snapshot(b, 0, &file, ec);
        e = e == OK ? catalog_read_position(&file, &label, ec) : e;
        store_file_close(&file);
    }
    if (stem_bytes > 0) {
        add_scheduled(b, str_of_slice(b->arena, slice_of(path, stem_bytes)), &label);
    } else {
        b->list[b->n++].revision = label.revision;
    }
    if (e == OK && !is_own(b, label.history)) {
        return err_set(ec, ERR_FOREIGN, "%s",
                       b->history == 0 ? BACKUPS_UNMATCHED
                                       : "it is from another cluster, or from before a restore");
    }
    return e;
}

static enum err make_scratch(struct backups *b, struct err_ctx *ec)
{
    char *path = str_printf(b->arena, "%s/pintle-past-XXXXXX", str_or(getenv("TMPDIR"), P_tmpdir));
    if (mkdtemp(path) == NULL) {
        return files_fail("create", path, ec);
    }
    b->scratch = path;
    return janitor_begin(STRINGS(path), ec);
}

enum err backups_open(struct backups *b, struct err_ctx *ec)
{
    const char *from = b->config->backups;
    if (from == NULL || b->scratch != NULL) {
        return OK;
    }
    struct stat file;
    enum err e = make_scratch(b, ec);
    if (e == OK && s3_is_url(from)) {
        e = backups_list_bucket(b, ec);
    } else if (e == OK) {
        bool is_file = stat(from, &file) == 0 && !S_ISDIR(file.st_mode);
        e = err_wrap(ec, is_file ? list_file(b, ec) : list_directory(b, ec), "%s", from);
    }
    if (e != OK) {
        b->n = 0;
    }
    return e;
}

void backups_close(struct backups *b)
{
    downloader_close(&b->bucket);
    if (b->scratch != NULL) {
        janitor_end();
    }
}

enum err backups_snapshot(struct backups *b, size_t i, struct store_file *file, struct err_ctx *ec)
{
    const char *path = b->list[i].snapshot;
    enum err e = OK;
    if (b->bucket.s3 != NULL) {
        path = path_join(b->arena, b->scratch, "snapshot" ARCHIVE_SNAPSHOT);
        if (b->downloaded != &b->list[i]) {
            e = download_to_file(&b->bucket, &b->list[i].object, path, ec);
            b->downloaded = e == OK ? &b->list[i] : NULL;
        }
    }
    struct stat status = {0};
    (void)stat(path, &status); /* only for the progress; store_file_open reports any error */
    fetch_progress_set(b->bucket.progress, FETCH_UNPACKING, 0, (uint64_t)status.st_size);
    if (e != OK) {
        return e;
    }
    e = store_file_open(path, file, ec);
    /* A snapshot with a label was written by the scheduler. Each of its frames has a checksum, so
     * the SHA-256 of the whole file need not be checked. */
    bool is_scheduled = backup_label_read(path, &(struct backup_label){0});
    if (e == ERR_NO_DISK && is_scheduled) {
        /* Such a snapshot is read in place. Disk space for an unpacked copy is needed only if
         * damage makes a frame seem too long for that. */
        e = ERR_CORRUPT;
    }
    e = e == OK && file->has_sum && !is_scheduled ? store_file_check_sum(file, ec) : e;
    file->sum_checked = file->has_sum || is_scheduled;
    return e == OK ? store_file_read_head(file, ec) : e;
}

static bool is_listed(void *arg, const struct catalog_entry *backup)
{
    const struct backups *b = arg;
    const struct file_path snapshot = backup_file(backup->stem, ARCHIVE_SNAPSHOT);
    bool found = false;
    for (size_t i = 0; i < b->n && !found; i++) {
        found = str_eq(basename(b->list[i].snapshot), basename(snapshot.text));
    }
    return found;
}

enum err backups_find_time(struct backups *b, uint64_t time_ms, struct restorable_point *out,
                           struct err_ctx *ec)
{
    if (b->bucket.s3 != NULL) {
        return fetch_time_find(&b->bucket, b->list[0].object.history, time_ms, b->config->log, out,
                               ec);
    }
    char *folder = path_parent(b->list[0].snapshot);
    struct catalog catalog = {.path = folder};
    enum err e = catalog_refresh(&catalog, NULL, ec);
    e = e == OK ? restorable_find(&catalog, is_listed, b, time_ms, out, ec) : e;
    catalog_deinit(&catalog);
    free(folder);
    return e;
}

/* Waits a few seconds for a log that is being written to reach `revision`. */
static void await_log(const char *path, int64_t revision)
{
    uint64_t until_ms = clock_now_ms(clock_real()) + LAG_MS_MAX;
    int64_t reached = 0;
    for (uint64_t at = BACKUP_LABEL_BYTES; reached < revision;) {
        struct log_walk walk = log_walk_open(path);
        walk.at = at;
        for (struct log_frame frame; log_walk_next(&walk, &frame);) {
            reached = MAX(reached, frame.summary.revision);
        }
        at = walk.at;
        log_walk_close(&walk);
        if (clock_now_ms(clock_real()) >= until_ms) {
            return;
        }
        (void)poll(NULL, 0, reached < revision ? POLL_MS : 0);
    }
}

enum err backups_logs(struct backups *b, size_t i, int64_t revision, const char ***out,
                      struct err_ctx *ec)
{
    const char **logs = *out = xarena_calloc(b->arena, b->n + 1, sizeof(*logs));
    if (b->bucket.s3 != NULL) {
        logs[0] = path_join(b->arena, b->scratch, "log");
        return backups_download_log(b, i, revision, logs[0], ec);
    }
    for (; i < b->n && b->list[i].log != NULL; i++) {
        *logs++ = b->list[i].log;
    }
    const struct change_history_backup *newest = &b->list[b->n - 1];
    if (i == b->n && newest->revision < revision) {
        await_log(newest->log, revision);
    }
    return OK;
}

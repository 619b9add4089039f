/* backup_snapshot.c - how the backup thread saves a snapshot.
 *
 * A snapshot's log is opened before the store is flushed, so it has every entry after the snapshot.
 * Until the snapshot is complete, entries also go to the previous log: a failure leaves no gap. The
 * snapshot is read back before it counts, and only then may the older backups go.
 */
#include <fcntl.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/size.h"
#include "engine/paced.h"
#include "engine/snapshot.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/attachment.h"
#include "recovery/backup/backup_internal.h"

#define PIECE_BYTES ARCHIVE_PIECE_BYTES
#define GROWTH_SHARE 32u /* allows for growth by 1/32 between the estimate and the backup */
/* A measured size is trusted for this long, so that a full disk does not cost a measurement at each
 * attempt. */
#define MEASURED_MS 3600000u

static enum err flush_store(struct backup *b, struct err_ctx *ec)
{
    enum err e = backup_ask_member(b, MEMBER_FLUSH);
    return e == OK ? OK : err_set(ec, e, "flush the store: %s", err_text(e));
}

struct opening {
    struct backup *b;
    struct engine_snapshot **out;
    struct snapshot_info *info;
    struct err_ctx *ec;
    enum err result;
};

static void run_opening(void *arg, struct effort *effort)
{
    struct opening *o = arg;
    o->result =
        engine_snapshot_open_paced(member_engine(o->b->member), effort, o->out, o->info, o->ec);
}

/* Opening walks the whole store, which takes minutes for a large one. It runs in steps, so that the
 * archive goes on, backup_tick sees progress, and a stop need not wait for the end. */
static enum err open_store(struct backup *b, struct engine_snapshot **out,
                           struct snapshot_info *info, struct err_ctx *ec)
{
    struct opening opening = {b, out, info, ec, OK};
    struct paced_job job = {0};
    bool is_done = paced_job_start(&job, run_opening, &opening);
    /* The first step has fixed the snapshot's content. It has no entry that was applied later. */
    b->saving.time_ms = b->archiver != NULL ? archiver_latest(b->archiver).applied_ms : wall_ms();
    while (!is_done && backup_keep_pace(b)) {
        is_done = paced_job_resume(&job);
    }
    paced_job_cancel(&job);
    return is_done ? opening.result : ERR_STOPPED;
}

/* Finds the size that a snapshot would have, by compressing the store and discarding the result. */
static enum err measure_store(struct backup *b, uint64_t *bytes, struct err_ctx *ec)
{
    struct engine_snapshot *snapshot = NULL;
    struct snapshot_info info;
    uint8_t *piece = xalloc(PIECE_BYTES);
    *bytes = 0;
    enum err e = open_store(b, &snapshot, &info, ec);
    for (size_t n = 1; e == OK && n > 0;) {
        e = backup_keep_pace(b) ? engine_snapshot_read(snapshot, piece, PIECE_BYTES, &n, ec)
                                : ERR_STOPPED;
        *bytes += e == OK ? archive_frame_bytes(slice_of(piece, n)) : 0;
    }
    engine_snapshot_close(&snapshot);
    free(piece);
    return e;
}

/* Makes sure that the snapshot can get its room, so that no old backup goes in vain. They are
 * removed only while it is written. Undo logs go first, and at once. Measuring the snapshot takes as
 * long as writing it, so that is skipped if twice the expected size can be had. */
static enum err check_room(struct backup *b, enum backup_kind kind, struct err_ctx *ec)
{
    const struct backend_stats store = engine_backend_stats(member_engine(b->member));
    uint64_t guess = b->room.lacked_room ? (uint64_t)backend_plain_bytes(store) : 0;
    guess = 2 * MAX(guess, backup_room_expected(b)) + ENGINE_FLUSH_BYTES;
    uint64_t disk_bytes = backup_room_budget(b).disk_bytes;
    uint64_t free_bytes = disk_bytes - MIN(disk_bytes, backup_room_held(b));
    if (b->undo.is_saving ||
        (b->room.sizes.undo_bytes > 0 ? free_bytes : backup_room_obtainable(b, kind)) >= guess) {
        return OK;
    }
    if (b->room.sample.measured_ms == 0 || now_ms() > b->room.sample.measured_ms + MEASURED_MS) {
        uint64_t bytes = 0;
        enum err e = flush_store(b, ec);
        e = e == OK ? measure_store(b, &bytes, ec) : e;
        if (e != OK) {
            return e;
        }
        backup_room_sample(b, bytes, true);
    }
    uint64_t needed =
        backup_room_expected(b) + backup_room_expected(b) / GROWTH_SHARE + PIECE_BYTES;
    if (free_bytes < needed) {
        (void)backup_undo_trim(b, needed - free_bytes);
    }
    uint64_t room = backup_room_obtainable(b, kind);
    return room >= needed ? OK
                          : err_set(ec, ERR_NO_DISK, "only %s can be had in %s, and %s are needed",
                                    SIZE_TEXT(room), b->config.folder.path, SIZE_TEXT(needed));
}

/* Syncs each write, because the member's WAL may share the disk and would wait behind a large
 * sync. */
static enum err write_frame(struct backup *b, FILE *file, struct slice content, struct err_ctx *ec)
{
    struct bytes packed = {0};
    archive_pack(content, &packed);
    enum err e = backup_room_make(b, packed.len, false, ec);
    if (e == OK && (fwrite(packed.data, 1, packed.len, file) != packed.len || fflush(file) != 0 ||
                    fdatasync(fileno(file)) != 0)) {
        e = files_fail("write in", b->config.folder.path, ec);
    }
    b->room.saving_bytes += packed.len;
    bytes_deinit(&packed);
    /* An earlier measurement was too low, so it must not be used for the next attempt. */
    b->room.sample.measured_ms = e == ERR_NO_DISK ? 0 : b->room.sample.measured_ms;
    return e;
}

/* Appends the attachment. A snapshot without it is better than none, so only a failed write is an
 * error. An empty `content` is requested again, because a server has none just after its start. */
static enum err attach(struct backup *b, FILE *file, struct bytes *content, struct err_ctx *ec)
{
    if (b->config.attach == NULL) {
        return OK;
    }
    enum err e = content->len > 0 ? OK : b->config.attach(b->config.attach_arg, content, ec);
    bool has_content = e == OK;
    e = has_content ? attachment_write(file, bytes_slice(content), ec) : e;
    b->lacks_attachment = !has_content || e == ERR_LIMIT;
    if (!b->lacks_attachment || b->undo.is_saving) {
        return e;
    }
    backup_count_failure(b, ec);
    log_error(b->config.log, "scheduled backup holds only the store", F_STR("error", ec->text));
    return OK;
}

/* Writes the store as `snapshot save` delivers it, with its SHA-256, then attachment and label. */
static enum err copy_store(struct backup *b, FILE *file, struct backup_label label,
                           struct err_ctx *ec)
{
    struct engine_snapshot *snapshot = NULL;
    struct snapshot_info info = {0};
    uint8_t *piece = xalloc(PIECE_BYTES);
    EVP_MD_CTX *sum = EVP_MD_CTX_new();
    ASSERT(sum != NULL && EVP_DigestInit_ex(sum, EVP_sha256(), NULL) == 1);
    /* The attachment is read first, because a key rotation during a long copy may drop an
     * encryption key that the snapshot's data still needs. */
    struct bytes keys = {0};
    if (b->config.attach != NULL &&
        b->config.attach(b->config.attach_arg, &keys, &(struct err_ctx){{0}}) != OK) {
        bytes_reset(&keys);
    }
    enum err e = open_store(b, &snapshot, &info, ec);
    b->saving.index = label.index = info.index;
    b->saving.revision = label.revision = e == OK ? engine_snapshot_revision(snapshot) : 0;
    label.compressed = engine_backend_stats(member_engine(b->member)).saved_bytes > 0;
    backup_room_sample(b, backup_room_expected(b), false); /* notes the size of what is copied */
    for (unsigned sum_bytes = 0; e == OK && sum_bytes == 0;) {
        size_t n = 0;
        e = b->stopping ? ERR_STOPPED : engine_snapshot_read(snapshot, piece, PIECE_BYTES, &n, ec);
        ASSERT((n > 0 ? EVP_DigestUpdate(sum, piece, n)
                      : EVP_DigestFinal_ex(sum, piece, &sum_bytes)) == 1);
        e = e == OK ? write_frame(b, file, slice_of(piece, n + sum_bytes), ec) : e;
        (void)backup_keep_pace(b);
    }
    engine_snapshot_close(&snapshot);
    EVP_MD_CTX_free(sum);
    free(piece);
    e = e == OK ? attach(b, file, &keys, ec) : e;
    bytes_deinit(&keys);
    if (e == OK && (!backup_label_write(file, &label) || fdatasync(fileno(file)) != 0)) {
        e = files_fail("write in", b->config.folder.path, ec);
    }
    return e;
}

/* Reads the file from the disk, and not from the page cache, and verifies its frames. */
static enum err read_back(struct backup *b, FILE *file, const char *path, struct err_ctx *ec)
{
    (void)posix_fadvise(fileno(file), 0, 0, POSIX_FADV_DONTNEED); /* only a hint */
    struct packed *packed = NULL;
    struct bolt_source source;
    enum err e = packed_open(path, (struct packed_pace){backup_keep_pace, b}, &packed, &source, ec);
    packed_close(&packed);
    return err_wrap(ec, e, "verify %s", path);
}

static enum err write_backup(struct backup *b, const char *stem, enum backup_kind kind,
                             struct err_ctx *ec)
{
    struct file_path partial = backup_file(stem, BACKUP_PARTIAL);
    int fd = open(partial.text, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "w");
    if (file == NULL) {
        return files_fail("create", partial.text, ec);
    }
    /* The lock keeps backup_drop_unfinished in another process from removing the file. */
    (void)flock(fd, LOCK_EX); /* if it fails, nobody can test the lock either */
    struct backup_label label = retention_next_label(&b->retention);
    label.has_log = b->config.archives_log;
    label.unconfirmed = kind == BACKUP_UNCONFIRMED;
    enum err e = OK;
    if (label.has_log || (logs_for_undo(b) && undo_shortage(backup_undo_disk(b)) == 0)) {
        e = backup_log_begin(b, stem, label, ec);
    }
    if (e != OK && logs_for_undo(b)) {
        backup_undo_drop(b, NEWEST, ec->text);
        e = OK;
    }
    e = e == OK ? flush_store(b, ec) : e;
    e = e == OK ? copy_store(b, file, label, ec) : e;
    e = e == OK ? read_back(b, file, partial.text, ec) : e;
    b->saving.bytes = (uint64_t)ftello(file);
    e = e == OK ? files_move(partial.text, backup_file(stem, ARCHIVE_SNAPSHOT).text, ec) : e;
    close_file(&file);
    b->room.saving_bytes = 0;
    if (e != OK) {
        backup_log_close(b, NEWEST);
        files_remove(backup_file(stem, ARCHIVE_LOG).text);
        files_remove(partial.text);
        return e;
    }
    backup_log_close(b, PREVIOUS);
    b->log.files[PREVIOUS] = b->log.files[NEWEST];
    b->log.files[NEWEST].file = NULL;
    b->room.sample.bytes = b->saving.bytes;
    b->room.sample.measured_ms = now_ms();
    return OK;
}

/* The backup `stem` was just written and read back. */
static void prune(struct backup *b, const char *stem)
{
    struct catalog *catalog = &b->retention.catalog;
    retention_refresh(&b->retention);
    for (struct catalog_entry *e = catalog->entries; e < catalog->entries + catalog->n; e++) {
        e->health = strcmp(e->stem, stem) == 0 ? BACKUP_SOUND : e->health;
    }
    backup_room_count(b);
    /* Larger backups from before the start are verified by the scrub, which then prunes again. */
    bool is_paced = b->config.scrub_interval_ms != 0 && b->config.scrub_bytes_per_s != 0;
    if (!retention_prune(&b->retention, is_paced ? b->config.scrub_bytes_per_s : UINT64_MAX)) {
        b->scrub.pass_ms = 0;
    }
    backup_watch(b, true);
}

enum err backup_save(struct backup *b, enum backup_kind kind, uint64_t began_ms, struct err_ctx *ec)
{
    const char *folder = b->config.folder.path;
    enum err e = mkdir(folder, 0700) == 0 ? files_sync_parent(folder, ec) : OK;
    backup_watch(b, true);
    /* A confirmed store that lacks archived entries was reset to an older image. */
    if (kind != BACKUP_UNCONFIRMED &&
        engine_applied_index(member_engine(b->member)) < b->watch.restorable.last_index) {
        backup_log_close(b, PREVIOUS);
        retention_new_series(&b->retention);
        backup_watch(b, true);
    }
    /* An extra backup never pushes a scheduled one out. If both do not fit, it takes its place. */
    if (kind == BACKUP_EXTRA && !b->undo.is_saving && backup_room_costs_scheduled(b)) {
        kind = BACKUP_SCHEDULED;
    }
    b->is_saving = true;
    b->saving_kind = kind;
    e = e == OK ? check_room(b, kind, ec) : e;
    struct file_path stem = backup_stem(&b->config.folder, began_ms, kind);
    e = e == OK ? write_backup(b, stem.text, kind, ec) : e;
    b->is_saving = false;
    b->room.lacked_room = e == ERR_NO_DISK;
    if (e != OK) {
        return e;
    }
    b->saving.path = backup_file(stem.text, ARCHIVE_SNAPSHOT);
    b->saving.time_ms = MAX(b->saving.time_ms, began_ms);
    if (kind != BACKUP_UNCONFIRMED && !b->lacks_attachment) {
        backup_set_error(b, NULL);
        if (b->config.spool != NULL) {
            spool_offer(b->config.spool, &b->saving);
        }
    }
    prune(b, stem.text);
    if (kind == BACKUP_SCHEDULED) {
        b->undo.n_extra = 0;
    }
    if (kind == BACKUP_UNCONFIRMED) {
        log_warn(b->config.log, "saved an unconfirmed backup", F_STR("path", b->saving.path.text));
    } else {
        log_info(b->config.log, "saved scheduled backup", F_STR("path", b->saving.path.text));
    }
    return OK;
}

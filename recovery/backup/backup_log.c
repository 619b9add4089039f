/* backup_log.c - how the backup thread continues, begins and writes archived logs.
 *
 * A frame that cannot be written stays pending, and the member keeps the later entries in its
 * write-ahead log, within a bound (raft/member/log_keep.h). So a full or slow disk leaves a gap only
 * if it outlasts that bound.
 *
 * An undo log (undo_log.h) is written by the same code, but its errors count as no failed backup.
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/assert.h"
#include "raft/member/log_keep.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/backup_internal.h"

#define LOGS_LOADED 2u /* the newest logs whose frames are offered for upload again */
/* A crash can tear the frames in this much of a log's end. An undo log is synced only this often. */
#define UNSYNCED_BYTES ARCHIVE_PIECE_BYTES
#define READ_FAILURES_MAX 5u /* in a row, before the entries count as lost */
/* While the store is idle, a confirmation is written when it has doubled the time that the last
 * state is known to have lasted, within these bounds. */
#define IDLE_MS_MIN 3000u
#define IDLE_MS_MAX 60000u
#define STOP_MS 5000u /* a stop archives for this long at most, and the next start does the rest */

static bool is_open(const struct backup *b)
{
    return b->log.files[PREVIOUS].file != NULL || b->log.files[NEWEST].file != NULL;
}

void backup_log_close(struct backup *b, size_t i)
{
    close_file(&b->log.files[i].file);
    if (!is_open(b)) {
        bytes_deinit(&b->log.pending);
        member_keep_log(b->member, LOG_KEEP_NOTHING);
    }
}

/* --- the start --- */

/* Offers the frames that earlier processes archived, since they may not have uploaded them all.
 * Frames beyond `index_max` may hold writes that a reset of the disk to an older image undid. */
static void load_spool(struct backup *b, uint64_t index_max)
{
    struct file_path logs[LOGS_LOADED];
    size_t n =
        b->config.spool != NULL ? retention_newest_logs(&b->retention, logs, LOGS_LOADED) : 0;
    while (n-- > 0) {
        spool_load(b->config.spool, logs[n].text, index_max, (struct packed_pace){0}, now_ms());
        b->n_steps++;
    }
}

/* By when a frame shows that the entry `index` was applied; UINT64_MAX: it does not. */
static uint64_t applied_by(const struct log_frame *frame, uint64_t index)
{
    struct time_point point;
    for (struct slice rest = frame->points; log_frame_take_point(&rest, &point);) {
        if (point.index >= index) {
            return point.applied_ms;
        }
    }
    return frame->summary.last >= index ? frame->summary.time_ms : UINT64_MAX;
}

/* Offers the snapshot of an earlier process for upload, in case that process did not get to it. Its
 * time must not lie before its last entry's. After a crash the log may lack that entry, or date it
 * by the next start, so the time of the file is a second bound. */
static void offer_snapshot(struct backup *b, const struct catalog_entry *backup,
                           uint64_t applied_ms)
{
    if (b->config.spool == NULL || !retention_is_complete(&b->retention, backup)) {
        return;
    }
    const struct timespec written = backup->file.st_mtim;
    applied_ms = MIN(applied_ms, (uint64_t)(written.tv_sec * 1000 + written.tv_nsec / 1000000));
    b->log.found = (struct spool_snapshot){
        .path = backup_file(backup->stem, ARCHIVE_SNAPSHOT),
        .index = backup->label.index,
        .revision = backup->label.revision,
        .time_ms = MAX(applied_ms, (uint64_t)backup->name.time_s * 1000),
        .due_s = backup->name.kind == BACKUP_SCHEDULED ? backup->name.time_s : 0,
        .bytes = (uint64_t)backup->file.st_size};
    if (!archiver_is_checking(b->archiver)) {
        spool_offer(b->config.spool, &b->log.found);
    }
}

static void resume(struct backup *b, const struct catalog_entry *backup)
{
    struct open_log log = {.path = backup_file(backup->stem, ARCHIVE_LOG), .has_remains = true};
    struct backup_label label;
    if (backup_label_match(log.path.text, &backup->label, NULL) != OK ||
        !backup_label_read(log.path.text, &label)) {
        return;
    }
    struct frame_summary last = {.last = label.index};
    uint64_t applied_ms = UINT64_MAX; /* of the snapshot's last entry */
    struct time_point point = {0};    /* the log's last one */
    bool is_whole = true;
    struct log_walk walk = log_walk_open(log.path.text);
    walk.verify_from = walk.size - MIN(walk.size, 2 * UNSYNCED_BYTES);
    for (struct log_frame frame; is_whole && log_walk_next(&walk, &frame); b->n_steps++) {
        is_whole = frame.summary.first <= MAX(last.last, backup->label.index) + 1;
        applied_ms = MIN(applied_ms, applied_by(&frame, backup->label.index));
        last = frame.summary.last != 0 ? frame.summary : last;
        while (log_frame_take_point(&frame.points, &point)) {
        }
    }
    log.bytes = walk.at;
    /* More than a frame beyond the last whole one is damage, and is left as it is. */
    is_whole = is_whole && walk.size - walk.at <= ARCHIVER_FRAME_BYTES_MAX + 2 * UNSYNCED_BYTES;
    log_walk_close(&walk);
    log.file = is_whole ? fopen(log.path.text, "r+e") : NULL;
    if (log.file != NULL) {
        b->log.files[PREVIOUS] = log;
        archiver_seek(b->archiver, last.last, last.mark);
        archiver_backdate(b->archiver, point);
        member_keep_log(b->member, last.last);
        offer_snapshot(b, backup, applied_ms);
    }
}

void backup_log_resume(struct backup *b)
{
    if (b->archiver == NULL) {
        return;
    }
    load_spool(b, b->opened_index);
    const struct catalog_entry *newest = retention_newest(&b->retention);
    if (newest != NULL && retention_is_usable(newest) &&
        newest->label.has_log == b->config.archives_log) {
        resume(b, newest);
    }
    if (!is_open(b)) {
        member_keep_log(b->member, LOG_KEEP_NOTHING);
    }
}

/* --- writing --- */

/* Each write of an archived log is synced. An undo log need not be durable, and is synced once per
 * MiB only so that a sync of the member's write-ahead log never waits behind much of its data. */
static enum err append(struct backup *b, struct open_log *log, struct slice frame,
                       struct err_ctx *ec)
{
    int fd = fileno(log->file);
    bool syncs = !logs_for_undo(b) || log->bytes % UNSYNCED_BYTES + frame.len >= UNSYNCED_BYTES;
    errno = ENOSPC; /* the cause of a short write */
    log->has_remains = (log->has_remains && ftruncate(fd, (off_t)log->bytes) != 0) ||
                       pwrite(fd, frame.data, frame.len, (off_t)log->bytes) != (ssize_t)frame.len ||
                       (syncs && fdatasync(fd) != 0);
    if (log->has_remains) {
        return files_fail("write", log->path.text, ec);
    }
    log->bytes += frame.len;
    return OK;
}

static enum err write_pending_to(struct backup *b, size_t i, const struct log_frame *frame,
                                 struct err_ctx *ec)
{
    struct open_log *log = &b->log.files[i];
    if (logs_for_undo(b)) {
        enum err e = undo_must_stop(backup_undo_disk(b))
                         ? err_set(ec, ERR_NO_DISK, "the disk is short")
                         : append(b, log, bytes_slice(&b->log.pending), ec);
        b->room.sizes.undo_bytes += frame->bytes;
        if (e != OK) {
            backup_undo_drop(b, i, ec->text);
        }
        return OK;
    }
    enum err e = backup_room_make(b, frame->bytes, true, ec);
    e = e == OK ? append(b, log, bytes_slice(&b->log.pending), ec) : e;
    if (e == OK && i == PREVIOUS) {
        b->room.sizes.held_bytes += frame->bytes;
    }
    if (e == OK && b->config.spool != NULL) {
        spool_add(b->config.spool, log->path.text, log->bytes - frame->bytes, &frame->summary,
                  now_ms());
    }
    return e;
}

/* Returns whether every open log has the pending frame. */
static bool write_pending(struct backup *b)
{
    struct log_state *s = &b->log;
    struct log_frame frame;
    ASSERT(log_frame_parse(bytes_slice(&s->pending), &frame));
    for (size_t i = 0; i < N_LOGS; i++) {
        struct err_ctx ec = {{0}};
        enum err e = s->files[i].file == NULL || s->files[i].has_pending
                         ? OK
                         : write_pending_to(b, i, &frame, &ec);
        if (e != OK && e != ERR_BUSY && !s->is_failing) {
            backup_report_failure(b, &ec);
            b->wants_snapshot = s->is_failing = true;
        }
        if (e != OK) {
            return false;
        }
        s->files[i].has_pending = true;
    }
    if (s->files[PREVIOUS].file != NULL) {
        b->watch.restorable.proof.now_ms = wall_ms();
        (void)restorable_add_frame(&b->watch.restorable, &frame, true);
    }
    s->files[PREVIOUS].has_pending = s->files[NEWEST].has_pending = s->is_failing = false;
    s->written = archiver_point_at_cursor(b->archiver);
    bytes_deinit(&s->pending);
    member_keep_log(b->member, is_open(b) ? archiver_cursor(b->archiver) : LOG_KEEP_NOTHING);
    return true;
}

enum err backup_log_begin(struct backup *b, const char *stem, struct backup_label label,
                          struct err_ctx *ec)
{
    if (archiver_is_checking(b->archiver)) {
        backup_log_close(b, PREVIOUS); /* it may be ahead of the snapshot */
    }
    if (!is_open(b)) {
        member_keep_log(b->member, archiver_latest(b->archiver).index);
        archiver_skip(b->archiver);
    }
    struct log_frame pending = {0};
    (void)log_frame_parse(bytes_slice(&b->log.pending), &pending); /* there may be none */
    label.index =
        pending.summary.first != 0 ? pending.summary.first - 1 : archiver_cursor(b->archiver);
    struct open_log *log = &b->log.files[NEWEST];
    *log = (struct open_log){.path = backup_file(stem, ARCHIVE_LOG), .bytes = BACKUP_LABEL_BYTES};
    int fd = open(log->path.text, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    log->file = fd < 0 ? NULL : fdopen(fd, "w");
    if (log->file == NULL || !backup_label_write(log->file, &label)) {
        return files_fail("create", log->path.text, ec);
    }
    /* The log begins with the time of its first state, in case the store stays idle. */
    const struct time_point point = archiver_point_at_cursor(b->archiver);
    struct bytes times = {0};
    log_frame_pack_times(&point, point.index == label.index, &times);
    enum err e = append(b, log, bytes_slice(&times), ec);
    bytes_deinit(&times);
    return e;
}

/* --- archiving --- */

/* The archive cannot be continued, so its logs end here. */
static void end_logs(struct backup *b, enum err e, const struct err_ctx *ec)
{
    log_warn(b->config.log, "the archived log has a gap; a new snapshot will begin another",
             F_UINT("after-index", archiver_cursor(b->archiver)), F_STR("reason", ec->text));
    backup_log_close(b, PREVIOUS);
    backup_log_close(b, NEWEST);
    if (e == ERR_FOREIGN) {
        retention_new_series(&b->retention);
    }
}

/* Makes the next entries the pending frame. false: there are none, or they cannot be read. */
static bool cut_frame(struct backup *b)
{
    struct err_ctx ec = {{0}};
    bool was_checking = archiver_is_checking(b->archiver);
    uint64_t checked = archiver_cursor(b->archiver);
    enum err e = archiver_next(b->archiver, member_durable_index(b->member), &b->log.pending, &ec);
    if (was_checking && !archiver_is_checking(b->archiver)) {
        load_spool(b, checked);
        if (b->log.found.index != 0) {
            spool_offer(b->config.spool, &b->log.found);
        }
    }
    b->log.n_read_failures = e == OK || e == ERR_END ? 0 : b->log.n_read_failures + 1;
    if (e == ERR_FOREIGN || e == ERR_NOT_FOUND || b->log.n_read_failures >= READ_FAILURES_MAX) {
        b->log.n_read_failures = 0;
        end_logs(b, e, &ec);
    }
    return e == OK;
}

/* Makes the latest confirmation the pending frame, if that is worth a write. */
static bool cut_times(struct backup *b, bool is_last)
{
    const struct time_point point = archiver_point_at_cursor(b->archiver);
    uint64_t known_ms = MAX(b->log.written.confirmed_ms, b->log.written.applied_ms);
    uint64_t pause_ms = MIN(MAX(known_ms - b->log.written.applied_ms, IDLE_MS_MIN), IDLE_MS_MAX);
    if (!is_open(b) || point.confirmed_ms <= b->log.written.confirmed_ms ||
        (!is_last && point.confirmed_ms < known_ms + pause_ms)) {
        return false;
    }
    log_frame_pack_times(&point, 1, &b->log.pending);
    return true;
}

void backup_archive(struct backup *b, bool is_last)
{
    struct log_state *s = &b->log;
    uint64_t began_ms = now_ms();
    bool is_behind = atomic_exchange(&b->is_behind, false);
    if (b->archiver == NULL || s->is_busy || !(is_last || is_behind || began_ms >= s->due_ms)) {
        return;
    }
    s->due_ms = began_ms + BACKUP_TICK_MS - BACKUP_TICK_MS / 20;
    if (!is_open(b)) {
        archiver_skip(b->archiver);
        return;
    }
    s->is_busy = true;
    /* Entries that are applied meanwhile wait for the next call, so that other work gets its turn. */
    uint64_t last = archiver_latest(b->archiver).index;
    bool goes_on = s->pending.len == 0 || write_pending(b);
    while (goes_on && is_open(b) && cut_frame(b)) {
        b->n_steps++;
        goes_on = write_pending(b) && archiver_cursor(b->archiver) < last &&
                  !(b->stopping && now_ms() > began_ms + STOP_MS);
    }
    if (s->pending.len == 0 && cut_times(b, is_last)) {
        (void)write_pending(b); /* it stays pending */
    }
    s->is_busy = false;
}

/* A store that is behind its archive has either not applied its log again yet, or was reset to an
 * older image. Only a quorum can tell. Until then a snapshot would add nothing to the archive, and
 * after a reset it would join two different courses of the store in one series. */
bool backup_log_settle(struct backup *b, bool is_confirmed)
{
    backup_archive(b, true);
    if (b->archiver == NULL || !archiver_is_checking(b->archiver) ||
        engine_applied_index(member_engine(b->member)) >= archiver_cursor(b->archiver)) {
        return true;
    }
    if (is_confirmed) {
        struct err_ctx ec;
        end_logs(b, err_set(&ec, ERR_FOREIGN, "the store's last entry is not the archived one"),
                 &ec);
    }
    return is_confirmed;
}

/* backup_room.c - how the backup thread keeps its files within the budget (budget.h). */
#include <stdlib.h>
#include <sys/param.h>
#include <sys/statvfs.h>

#include "base/size.h"
#include "base/string_list.h"
#include "recovery/backup/backup_internal.h"
#include "recovery/migrate/layout.h"

/* Added to both sizes of a sample, so that a nearly empty store predicts no compression. */
#define SAMPLE_BYTES_MIN (UINT64_C(1) << 20)
/* Some file systems free the blocks of a removed file only later. They count as free for this long,
 * or more and more backups would be removed for the same bytes. */
#define FREEING_MS 60000u

static uint64_t store_bytes(const struct backup *b)
{
    return (uint64_t)backend_db_size_in_use(engine_backend_stats(member_engine(b->member)));
}

void backup_room_count(struct backup *b)
{
    b->room.sizes = retention_sizes(&b->retention);
}

uint64_t backup_room_held(const struct backup *b)
{
    const struct open_log *newest = &b->log.files[NEWEST];
    return b->room.sizes.held_bytes + b->room.saving_bytes +
           (newest->file != NULL && !logs_for_undo(b) ? newest->bytes : 0);
}

void backup_room_sample(struct backup *b, uint64_t bytes, bool is_measured)
{
    b->room.sample.bytes = bytes;
    b->room.sample.store_bytes = store_bytes(b);
    b->room.sample.measured_ms = is_measured ? now_ms() : 0;
}

uint64_t backup_room_expected(const struct backup *b)
{
    double growth = (double)(store_bytes(b) + SAMPLE_BYTES_MIN) /
                    (double)(b->room.sample.store_bytes + SAMPLE_BYTES_MIN);
    uint64_t bytes = (uint64_t)((double)(b->room.sample.bytes + SAMPLE_BYTES_MIN) * growth);
    return MAX(bytes - MIN(bytes, SAMPLE_BYTES_MIN), b->room.saving_bytes);
}

/* Returns the free space of the backup directory, which counts as unlimited if it is unknown, and
 * notes whether the store shares it. Subvolumes of one disk have devices of their own, but exactly
 * the same free space. A write between the two measurements hides that, so it is remembered. */
static uint64_t measure_disk(struct backup *b)
{
    const char *folder = b->config.folder.path;
    char *parent = path_parent(folder);
    const char *path = files_exist(folder) ? folder : parent; /* before the first backup */
    struct stat place, store_place;
    struct statvfs disk, store_disk;
    bool is_known = stat(path, &place) == 0 && statvfs(path, &disk) == 0;
    free(parent);
    if (!is_known) {
        return UINT64_MAX;
    }
    b->room.is_shared = b->room.is_shared && b->room.device == place.st_dev;
    b->room.device = place.st_dev;
    if (!b->room.is_shared && statvfs(b->config.store_dir, &store_disk) == 0 &&
        stat(b->config.store_dir, &store_place) == 0) {
        b->room.is_shared = place.st_dev == store_place.st_dev ||
                            (disk.f_bavail == store_disk.f_bavail && disk.f_bavail > 0);
    }
    return disk.f_bavail * disk.f_frsize;
}

/* The size of a copy of the store that is being made, by a defragmentation or from a snapshot. */
static uint64_t copy_bytes(const struct backup *b)
{
    uint64_t bytes = 0;
    STRINGS_EACH (name, STRINGS(LAYOUT_STORE ".new", LAYOUT_STORE ".incoming")) {
        struct stat copy;
        if (stat(files_join(b->config.store_dir, *name).text, &copy) == 0) {
            bytes += (uint64_t)copy.st_blocks * S_BLKSIZE;
        }
    }
    return bytes;
}

/* The largest budget of the last one or two periods, so that a brief dip costs no backup. After a
 * defragmentation, for example, the old file keeps its blocks for as long as a snapshot reads it. */
static uint64_t recent_peak(struct backup *b, uint64_t bytes)
{
    struct room_state *r = &b->room;
    if (!b->is_saving && now_ms() >= r->peak_ms + FREEING_MS) {
        r->peaks[1] = r->peaks[0];
        r->peaks[0] = 0;
        r->peak_ms = now_ms();
    }
    r->peaks[0] = MAX(r->peaks[0], bytes);
    return MAX(r->peaks[0], r->peaks[1]);
}

struct budget backup_room_budget(struct backup *b)
{
    uint64_t free_bytes = b->room.free_bytes = measure_disk(b);
    if (free_bytes != UINT64_MAX && now_ms() < b->room.removed_ms + FREEING_MS) {
        free_bytes += b->room.owed_bytes;
    }
    uint64_t file_bytes = (uint64_t)engine_backend_stats(member_engine(b->member)).file_bytes;
    /* Snapshots alone need no successor in order to give way, so they can do that as the store grows.
     * A large quota then costs no backups on a disk that is mostly empty. */
    uint64_t quota_bytes = (uint64_t)b->config.quota_bytes;
    quota_bytes = b->config.archives_log ? quota_bytes : MIN(quota_bytes, 2 * file_bytes);
    struct budget budget =
        budget_make(&(struct budget_input){.free_bytes = free_bytes,
                                           .held_bytes = backup_room_held(b),
                                           .scheduled_bytes = b->room.sizes.scheduled_bytes,
                                           .snapshot_bytes = backup_room_expected(b),
                                           .is_shared = b->room.is_shared,
                                           .store_bytes = file_bytes,
                                           .copy_bytes = b->room.is_shared ? copy_bytes(b) : 0,
                                           .quota_bytes = quota_bytes,
                                           .undo_bytes = b->room.sizes.undo_bytes});
    budget.bytes = recent_peak(b, budget.bytes);
    return budget;
}

/* The size of the log that a snapshot would make needless, if that is an archived one. */
static uint64_t previous_log_bytes(const struct backup *b)
{
    const struct open_log *log = &b->log.files[PREVIOUS];
    return log->file != NULL && b->config.archives_log && b->config.folder.retention != 0 &&
                   b->saving_kind != BACKUP_UNCONFIRMED
               ? log->bytes
               : 0;
}

uint64_t backup_room_obtainable(struct backup *b, enum backup_kind kind)
{
    uint64_t most = backup_room_budget(b).disk_bytes + retention_offer(&b->retention, kind).bytes +
                    previous_log_bytes(b);
    return most - MIN(most, backup_room_held(b));
}

bool backup_room_costs_scheduled(struct backup *b)
{
    const struct budget budget = backup_room_budget(b);
    const struct retention_offer offer = retention_offer(&b->retention, BACKUP_EXTRA);
    uint64_t needed = backup_room_held(b) + backup_room_expected(b);
    return offer.bytes > offer.bytes_without_scheduled &&
           needed > MIN(budget.bytes, budget.disk_bytes) + offer.bytes_without_scheduled;
}

/* How much has to go so that `bytes` more fit. If the disk is even smaller than the budget, as when
 * something else has filled it, more goes only if that is enough, and no scheduled snapshot goes for
 * the sake of a log. */
static uint64_t excess_bytes(struct backup *b, uint64_t bytes, bool for_log, enum backup_kind kind)
{
    const struct budget budget = backup_room_budget(b);
    const struct retention_offer offer = retention_offer(&b->retention, kind);
    uint64_t needed = backup_room_held(b) + bytes;
    uint64_t over_budget = needed - MIN(needed, budget.bytes);
    uint64_t over_disk = needed - MIN(needed, budget.disk_bytes);
    bool helps = !for_log || (bytes > 0 && over_disk <= offer.bytes_without_scheduled);
    return MAX(over_budget, helps ? over_disk : 0);
}

/* Files of `bytes` were removed, before which the disk had `free_bytes`. */
static void note_removal(struct backup *b, uint64_t bytes, uint64_t free_bytes)
{
    if (bytes == 0) {
        return;
    }
    backup_scrub_close(b); /* an open file keeps its blocks */
    if (b->config.spool != NULL) {
        spool_sweep(b->config.spool, now_ms());
    }
    uint64_t freed = MAX(measure_disk(b), free_bytes) - free_bytes;
    b->room.owed_bytes = now_ms() < b->room.removed_ms + FREEING_MS ? b->room.owed_bytes : 0;
    if (freed < bytes / 2) { /* a smaller difference may be the writes of others */
        b->room.owed_bytes += bytes - freed;
        b->room.removed_ms = now_ms();
    }
}

static void remove_old(struct backup *b, uint64_t bytes, bool for_log)
{
    enum backup_kind kind = b->is_saving ? b->saving_kind : BACKUP_SCHEDULED;
    if (b->is_in_catalog || b->undo.is_saving || excess_bytes(b, bytes, for_log, kind) == 0) {
        return;
    }
    retention_refresh(&b->retention);
    backup_room_count(b);
    uint64_t held = backup_room_held(b), free_bytes = measure_disk(b);
    retention_make_room(&b->retention, excess_bytes(b, bytes, for_log, kind), kind);
    backup_room_count(b);
    note_removal(b, held - MIN(held, backup_room_held(b)), free_bytes);
    b->watch.due_ms = 0;
}

/* A snapshot may exceed the budget for as long as it takes, since it makes the older backup
 * needless. If even the disk is too small, that backup's log gives way. */
enum err backup_room_make(struct backup *b, uint64_t bytes, bool for_log, struct err_ctx *ec)
{
    struct budget budget = backup_room_budget(b);
    if (backup_room_held(b) + bytes > MIN(budget.bytes, budget.disk_bytes)) {
        remove_old(b, bytes, for_log);
        budget = backup_room_budget(b);
    }
    if (!for_log && backup_room_held(b) + bytes > budget.disk_bytes && previous_log_bytes(b) > 0) {
        const struct open_log *log = &b->log.files[PREVIOUS];
        log_warn(b->config.log, "removed the archived log to make room for a snapshot",
                 F_STR("path", log->path.text));
        uint64_t free_bytes = measure_disk(b);
        b->room.sizes.held_bytes -= MIN(log->bytes, b->room.sizes.held_bytes);
        files_remove(log->path.text);
        backup_log_close(b, PREVIOUS);
        note_removal(b, log->bytes, free_bytes);
        budget = backup_room_budget(b);
    }
    if (b->room.free_bytes < BUDGET_FREE_BYTES_MIN + bytes) {
        return for_log && b->is_saving
                   ? ERR_BUSY
                   : err_set(ec, ERR_NO_DISK, "the disk of %s is full, apart from the last %s",
                             b->config.folder.path, SIZE_TEXT(BUDGET_FREE_BYTES_MIN));
    }
    bool must_wait =
        for_log && b->config.folder.retention != 0 && backup_room_held(b) + bytes > budget.bytes;
    return must_wait ? ERR_BUSY : OK;
}

/* backup_room.c - how the backup thread keeps its files within the budget (budget.h). */
#include <stdlib.h>
#include <sys/param.h>
#include <sys/statvfs.h>

#include "base/size.h"
#include "recovery/backup/backup_internal.h"

/* Added to both sizes of a sample, so that a nearly empty store predicts no compression. */
#define SAMPLE_BYTES_MIN (UINT64_C(1) << 20)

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

struct budget backup_room_budget(struct backup *b)
{
    uint64_t free_bytes = measure_disk(b);
    return budget_make(&(struct budget_input){
        .free_bytes = free_bytes,
        .held_bytes = backup_room_held(b),
        .scheduled_bytes = b->room.sizes.scheduled_bytes,
        .snapshot_bytes = backup_room_expected(b),
        .is_shared = b->room.is_shared,
        .store_bytes = (uint64_t)engine_backend_stats(member_engine(b->member)).file_bytes,
        .quota_bytes = (uint64_t)b->config.quota_bytes});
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

static void remove_old(struct backup *b, uint64_t bytes, bool for_log)
{
    enum backup_kind kind = b->is_saving ? b->saving_kind : BACKUP_SCHEDULED;
    if (b->is_in_catalog || b->undo.is_saving || excess_bytes(b, bytes, for_log, kind) == 0) {
        return;
    }
    b->is_in_catalog = true;
    retention_refresh(&b->retention);
    backup_room_count(b);
    retention_make_room(&b->retention, excess_bytes(b, bytes, for_log, kind), kind);
    backup_room_count(b);
    b->is_in_catalog = false;
    b->watch.due_ms = 0;
}

/* A snapshot may exceed the budget for as long as it takes, since it makes the older backup
 * needless. If even the disk is too small, that backup's log gives way. */
enum err backup_room_make(struct backup *b, uint64_t bytes, bool for_log, struct err_ctx *ec)
{
    struct budget budget = backup_room_budget(b);
    if (backup_room_held(b) + bytes <= MIN(budget.bytes, budget.disk_bytes)) {
        return OK;
    }
    remove_old(b, bytes, for_log);
    budget = backup_room_budget(b);
    if (!for_log && backup_room_held(b) + bytes > budget.disk_bytes && previous_log_bytes(b) > 0) {
        const struct open_log *log = &b->log.files[PREVIOUS];
        log_warn(b->config.log, "removed the archived log to make room for a snapshot",
                 F_STR("path", log->path.text));
        b->room.sizes.held_bytes -= MIN(log->bytes, b->room.sizes.held_bytes);
        files_remove(log->path.text);
        backup_log_close(b, PREVIOUS);
        budget = backup_room_budget(b);
    }
    if (backup_room_held(b) + bytes > budget.disk_bytes) {
        return for_log && b->is_saving
                   ? ERR_BUSY
                   : err_set(ec, ERR_NO_DISK, "the disk of %s is full, apart from the last %s",
                             b->config.folder.path, SIZE_TEXT(BUDGET_FREE_BYTES_MIN));
    }
    bool must_wait =
        for_log && b->config.folder.retention != 0 && backup_room_held(b) + bytes > budget.bytes;
    return must_wait ? ERR_BUSY : OK;
}

/* backup_undo.c - how the backup thread trims undo logs, by the rules of undo_log.h. */
#include <stdlib.h>
#include <sys/statvfs.h>

#include "recovery/backup/backup_internal.h"

struct undo_disk backup_undo_disk(struct backup *b)
{
    const struct backup_config *c = &b->config;
    struct undo_disk disk = {.store_bytes = (uint64_t)backend_db_size_in_use(
                                 engine_backend_stats(member_engine(b->member))),
                             .log_bytes = b->room.sizes.undo_bytes,
                             .allowed_bytes = 2 * backup_room_budget(b).log_bytes};
    struct statvfs status;
    char *parent = path_parent(c->folder.path); /* the folder is made by the first backup */
    if (statvfs(c->folder.path, &status) == 0 || statvfs(parent, &status) == 0) {
        disk.size_bytes = status.f_blocks * status.f_frsize;
        disk.free_bytes = status.f_bavail * status.f_frsize;
    }
    free(parent);
    double share =
        c->eviction_share != NULL ? c->eviction_share(c->attach_arg) : UNDO_EVICTION_SHARE;
    disk.eviction_bytes = (uint64_t)(share * (double)disk.size_bytes);
    return disk;
}

/* A log that cannot be continued is removed, and not just closed. Otherwise a restore to the latest
 * revision would take the log's end for the cluster's last write. */
void backup_undo_drop(struct backup *b, size_t i, const char *reason)
{
    log_warn(b->config.log, "dropped the undo log", F_STR("reason", reason));
    files_remove(b->log.files[i].path.text);
    backup_log_close(b, i);
}

struct undo_holdings backup_undo_trim(struct backup *b, uint64_t bytes)
{
    retention_refresh(&b->retention);
    backup_room_count(b);
    const struct undo_trim trim = {bytes, undo_budget(backup_undo_disk(b)),
                                   .is_off = !b->config.keeps_undo_log && !b->config.archives_log};
    struct undo_holdings held = retention_trim_undo(&b->retention, trim);
    retention_refresh(&b->retention);
    backup_room_count(b);
    const struct open_log *log = &b->log.files[PREVIOUS];
    if (logs_for_undo(b) && log->file != NULL && !files_exist(log->path.text)) {
        backup_undo_drop(b, PREVIOUS, "its room is needed");
    }
    return held;
}

/* A log is ended when it reaches half of the budget for all logs. The budget then holds two logs,
 * so the older one can be removed while the newer one stays. */
static bool log_can_go_on(const struct backup *b, struct undo_disk disk)
{
    const struct open_log *log = &b->log.files[PREVIOUS];
    return log->file != NULL && log->bytes < undo_budget(disk) / 2;
}

bool backup_undo_tend(struct backup *b)
{
    bool holds_log =
        b->room.sizes.undo_bytes > 0 || (logs_for_undo(b) && b->log.files[PREVIOUS].file != NULL);
    if (!holds_log && !logs_for_undo(b)) {
        return false;
    }
    struct undo_disk disk = backup_undo_disk(b);
    if (holds_log && (undo_shortage(disk) > 0 || disk.log_bytes > undo_budget(disk))) {
        (void)backup_undo_trim(b, undo_shortage(disk));
    }
    b->undo.is_absent = false;
    if (!logs_for_undo(b) || log_can_go_on(b, disk)) {
        return false;
    }
    if (undo_missing_bytes(disk) > 0 && b->undo.missing_bytes == 0) {
        log_warn(b->config.log, "the disk has no room for a new undo log");
    }
    b->undo.missing_bytes = undo_missing_bytes(disk);
    bool begins =
        b->undo.missing_bytes == 0 &&
        undo_may_snapshot(b->undo.n_extra, b->config.folder.retention, now_ms() - b->undo.saved_ms);
    b->undo.is_absent = !begins && b->log.files[PREVIOUS].file == NULL;
    return begins;
}

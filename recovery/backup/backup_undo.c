/* backup_undo.c - how the backup thread trims undo logs, by the rules of undo_log.h. */
#include "recovery/backup/backup_internal.h"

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
    const struct undo_trim trim = {bytes, undo_budget(disk_of(b)),
                                   .is_off = !b->config.keeps_undo_log && !b->config.archives_log};
    struct undo_holdings held = retention_trim_undo(&b->retention, trim);
    retention_refresh(&b->retention);
    backup_room_count(b);
    b->undo.log_bytes = held.log_bytes;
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
        b->undo.log_bytes > 0 || (logs_for_undo(b) && b->log.files[PREVIOUS].file != NULL);
    if (!holds_log && !logs_for_undo(b)) {
        return false;
    }
    struct undo_disk disk = disk_of(b);
    if (holds_log && (undo_shortage(disk) > 0 || b->undo.log_bytes > undo_budget(disk))) {
        (void)backup_undo_trim(b, undo_shortage(disk));
    }
    if (!logs_for_undo(b) || log_can_go_on(b, disk)) {
        return false;
    }
    if (!undo_has_room(disk) && !b->undo.lacks_room) {
        log_warn(b->config.log, "the disk has no room for a new undo log");
    }
    b->undo.lacks_room = !undo_has_room(disk);
    return !b->undo.lacks_room && undo_may_snapshot(b->undo.n_extra, b->config.folder.retention,
                                                    now_ms() - b->undo.saved_ms);
}

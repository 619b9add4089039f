/* undo_log.c - see undo_log.h. */
#include "recovery/backup/undo_log.h"

#include <stdlib.h>
#include <sys/param.h>
#include <sys/statvfs.h>

#include "base/files.h"

#define BUDGET_SHARE 20u /* the logs take at most 1/20 of the disk */
#define FREE_PERCENT 15u /* with less free space, a kubelet removes images and evicts pods */
#define SLACK_BYTES_MAX (UINT64_C(1) << 30)
#define FREE_BYTES_MIN (UINT64_C(192) << 20) /* the member's margin, plus the largest frames */

static uint64_t reserved_bytes(struct undo_disk disk)
{
    return FREE_BYTES_MIN + 2 * disk.store_bytes;
}

/* A margin with two uses. It makes the logs go before the kubelet's threshold is reached. In
 * undo_has_room it adds hysteresis, so that a disk near the limit does not begin and drop one log
 * after another. */
static uint64_t slack_bytes(struct undo_disk disk)
{
    return MIN(disk.size_bytes / 100, SLACK_BYTES_MAX);
}

static uint64_t floor_bytes(struct undo_disk disk)
{
    return MAX(disk.size_bytes / 100 * FREE_PERCENT, reserved_bytes(disk)) + slack_bytes(disk);
}

uint64_t undo_budget(struct undo_disk disk)
{
    return MIN(disk.size_bytes / BUDGET_SHARE, UNDO_LOG_BYTES_MAX);
}

bool undo_must_stop(struct undo_disk disk)
{
    return disk.free_bytes < reserved_bytes(disk);
}

uint64_t undo_shortage(struct undo_disk disk)
{
    return floor_bytes(disk) - MIN(floor_bytes(disk), disk.free_bytes);
}

bool undo_has_room(struct undo_disk disk)
{
    return disk.free_bytes >= floor_bytes(disk) + disk.store_bytes + slack_bytes(disk);
}

/* After a start, `n_extra` is recounted from the files in the folder. The retention may keep fewer
 * than UNDO_PROMPT_SNAPSHOTS of them, so reaching the retention counts as reaching the limit.
 * Otherwise a crash loop would save a snapshot at every start. */
bool undo_may_snapshot(uint64_t n_extra, uint64_t retention, uint64_t waited_ms)
{
    return (n_extra < UNDO_PROMPT_SNAPSHOTS && (retention == 0 || n_extra < retention)) ||
           waited_ms >= UNDO_PAUSE_MS;
}

struct undo_disk undo_disk_of(const char *folder, const struct engine *engine)
{
    struct undo_disk disk = {.store_bytes =
                                 (uint64_t)backend_db_size_in_use(engine_backend_stats(engine))};
    struct statvfs status;
    char *parent = path_parent(folder); /* the folder does not exist before the first backup */
    if (statvfs(folder, &status) == 0 || statvfs(parent, &status) == 0) {
        disk.size_bytes = status.f_blocks * status.f_frsize;
        disk.free_bytes = status.f_bavail * status.f_frsize;
    }
    free(parent);
    return disk;
}

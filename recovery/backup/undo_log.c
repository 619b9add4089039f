/* undo_log.c - see undo_log.h. */
#include "recovery/backup/undo_log.h"

#include <sys/param.h>

#define SMALL_SHARE 20u /* logs of up to 1/20 of the disk may take all of its spare room */
#define SLACK_BYTES_MAX (UINT64_C(1) << 30)
#define FREE_BYTES_MIN (UINT64_C(192) << 20) /* the member's margin, plus the largest frames */

static uint64_t reserved_bytes(struct undo_disk disk)
{
    return FREE_BYTES_MIN + 2 * disk.store_bytes;
}

/* A margin with two uses. It makes the logs go before the kubelet's threshold is reached. In
 * undo_missing_bytes it adds hysteresis, so that a disk near the limit does not begin and drop one log
 * after another. */
static uint64_t slack_bytes(struct undo_disk disk)
{
    return MIN(disk.size_bytes / 100, SLACK_BYTES_MAX);
}

static uint64_t floor_bytes(struct undo_disk disk)
{
    return MAX(disk.eviction_bytes, reserved_bytes(disk)) + slack_bytes(disk);
}

/* Large logs leave half of the spare room. Otherwise a busy cluster's log would keep any disk nearly
 * full, at the cost of its images and deleted volumes. */
uint64_t undo_budget(struct undo_disk disk)
{
    uint64_t usable = disk.free_bytes + disk.log_bytes;
    uint64_t spare = usable - MIN(usable, floor_bytes(disk));
    return MIN(disk.allowed_bytes, MAX(spare / 2, MIN(spare, disk.size_bytes / SMALL_SHARE)));
}

bool undo_must_stop(struct undo_disk disk)
{
    return disk.free_bytes < reserved_bytes(disk);
}

uint64_t undo_shortage(struct undo_disk disk)
{
    return floor_bytes(disk) - MIN(floor_bytes(disk), disk.free_bytes);
}

uint64_t undo_missing_bytes(struct undo_disk disk)
{
    uint64_t needed = floor_bytes(disk) + disk.store_bytes + slack_bytes(disk);
    return needed - MIN(needed, disk.free_bytes);
}

/* After a start, `n_extra` is recounted from the files in the folder. The retention may keep fewer
 * than UNDO_PROMPT_SNAPSHOTS of them, so reaching the retention counts as reaching the limit.
 * Otherwise a crash loop would save a snapshot at every start. */
bool undo_may_snapshot(uint64_t n_extra, uint64_t retention, uint64_t waited_ms)
{
    return (n_extra < UNDO_PROMPT_SNAPSHOTS && (retention == 0 || n_extra < retention)) ||
           waited_ms >= UNDO_PAUSE_MS;
}

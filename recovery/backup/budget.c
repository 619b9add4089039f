/* budget.c - see budget.h. */
#include "recovery/backup/budget.h"

#include <sys/param.h>

/* No disk is this large, and sums of a few such numbers do not overflow. */
#define BYTES_MAX (UINT64_C(1) << 60)

static uint64_t less(uint64_t a, uint64_t b)
{
    return a - MIN(a, b);
}

/* What the store may yet need: to grow to its quota, and to be copied at that size, as a
 * defragmentation or a snapshot from the leader does. Without a quota it may double. */
static uint64_t reserved_bytes(const struct budget_input *in)
{
    uint64_t largest = in->quota_bytes < BYTES_MAX ? in->quota_bytes : 2 * in->store_bytes;
    return less(largest, in->store_bytes) + less(MAX(largest, in->store_bytes), in->copy_bytes) +
           BUDGET_WAL_BYTES;
}

struct budget budget_make(const struct budget_input *in)
{
    uint64_t disk = less(in->held_bytes + MIN(in->free_bytes, BYTES_MAX), BUDGET_FREE_BYTES_MIN);
    uint64_t room = less(disk + in->undo_bytes, in->is_shared ? reserved_bytes(in) : 0);
    uint64_t log_min = MAX(in->snapshot_bytes / 4, BUDGET_LOG_BYTES_MIN);
    uint64_t least = 2 * (in->snapshot_bytes + log_min);
    uint64_t bytes = MAX(room, least);
    /* Two backups fit beside the scheduled snapshots, so one is left when the older must go. */
    uint64_t for_logs = less(bytes, in->scheduled_bytes + 2 * in->snapshot_bytes);
    return (struct budget){
        .bytes = bytes,
        .disk_bytes = disk,
        .log_bytes = MAX(for_logs / 2, log_min),
        .missing_bytes = less(least + (in->is_shared ? reserved_bytes(in) : 0), disk),
    };
}

uint64_t budget_choose(struct budget_backup *backups, size_t n, uint64_t bytes)
{
    uint64_t freed = 0;
    for (struct budget_backup *b = backups; b < backups + n && freed < bytes; b++) {
        if (!b->is_needed) {
            b->loses_log = true;
            b->loses_snapshot = !b->is_scheduled;
            freed += b->log_bytes + (b->loses_snapshot ? b->snapshot_bytes : 0);
        }
    }
    for (struct budget_backup *b = backups; b < backups + n && freed < bytes; b++) {
        if (!b->is_needed && !b->loses_snapshot) {
            b->loses_snapshot = true;
            freed += b->snapshot_bytes;
        }
    }
    return freed;
}

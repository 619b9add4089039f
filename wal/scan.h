/* scan.h - reads old entries from the log's files, while the log is being written.
 *
 * What        Finds the segment that holds an entry, and reads on from there in steps. It takes no
 *             lock. It verifies every record that it returns, so a segment that is recycled
 *             meanwhile causes an error, and never a wrong entry.
 * Callers     raft/member/catch_up.c; recovery/backup/archiver.c.
 * Thread      any.
 * Invariants  The caller must ask only for entries that are durable and, unless it `follows`, were
 *             written exactly once. A scan stops early, so it cannot see that a later part of the
 *             log has overwritten an entry.
 */
#ifndef WAL_SCAN_H
#define WAL_SCAN_H

#include "wal/wal.h"

/* A position between two batches of a segment. A zeroed struct is no position. */
struct wal_cursor {
    uint64_t sequence, offset, chain;
    struct wal_position last; /* the last entry before this position */
};

struct wal_scan {
    /* The caller sets these fields. */
    uint64_t after, last; /* the entries wanted: above `after`, up to and including `last` */
    uint64_t bytes_max;   /* the scan ends with the batch in which it reaches this size */
    /* Where the previous step ended. If that was directly after entry `after`, the scan continues
     * there without searching. */
    struct wal_cursor cursor;
    /* The caller follows the log, and tells replaced entries from final ones itself. The scan then
     * continues at any cursor, and returns all entries above `after` of the batches that it reads, in
     * the order of the files. `last` only ends the scan, so the log must have that entry. */
    bool follows;
    /* wal_scan sets these fields. */
    uint64_t after_term;       /* the term of entry `after`; 0: unknown */
    struct wal_entry *entries; /* owned, with their data */
    size_t n, cap;
    uint64_t bytes;
};

/* Read the entries that `scan` asks for. On OK there is at least one. Errors: ERR_NOT_FOUND, the
 * log does not hold the first one; ERR_CORRUPT; ERR_IO. Call wal_scan_reset afterwards, also after
 * an error. */
MUST_CHECK enum err wal_scan(struct vfs *vfs, const char *dir, struct wal_scan *scan,
                             struct err_ctx *ec);
void wal_scan_reset(struct wal_scan *scan);

#endif

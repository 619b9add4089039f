/* scan.h - reading a run of old entries beside the log's writer.
 *
 * What        Finds the segment of an entry, and reads on from there in steps. It takes no lock and
 *             checks everything that it gives, so a segment that is recycled meanwhile is an error.
 * Callers     raft/member/catch_up.c.
 * Thread      any.
 * Invariants  The caller asks only for entries that are durable and were written exactly once. An
 *             entry that a later one replaces would look sound here.
 */
#ifndef WAL_SCAN_H
#define WAL_SCAN_H

#include "wal/wal.h"

/* A place between two batches. Zero: none. */
struct wal_cursor {
    uint64_t sequence, offset, chain;
    struct wal_position last; /* the entry before it */
};

struct wal_scan {
    /* The question. */
    uint64_t after, last;     /* entries above `after`, up to and including `last` */
    uint64_t bytes_max;       /* it ends with the batch that passes this */
    struct wal_cursor cursor; /* from the step before; it saves a search if it fits */
    /* The answer. */
    uint64_t after_term;       /* of entry `after`; 0: unknown */
    struct wal_entry *entries; /* owned, with their data */
    size_t n, cap;
    uint64_t bytes;
};

/* On OK there is at least one entry. Errors: ERR_NOT_FOUND, the log does not hold the first one;
 * ERR_CORRUPT, ERR_IO. The answer needs wal_scan_reset in any case. */
MUST_CHECK enum err wal_scan(struct vfs *vfs, const char *dir, struct wal_scan *scan,
                             struct err_ctx *ec);
void wal_scan_reset(struct wal_scan *scan);

#endif

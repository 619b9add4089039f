/* archiver.h - cuts the applied entries of the write-ahead log into the frames of an archived log.
 *
 * What        The member loop only notes "points": which entry it had applied when, with the term
 *             and the revision. The backup thread reads the entries themselves from the log's
 *             files, from a cursor, and ends each frame at a point.
 * Callers     backup.c, backup_log.c.
 * Thread      archiver_applied and archiver_confirmed: the member loop. The rest: the backup's.
 * Invariants  A frame has only committed entries, although the files also hold entries that a later
 *             leader replaced. Memory does not grow with the distance of the cursor from the end.
 */
#ifndef RECOVERY_BACKUP_ARCHIVER_H
#define RECOVERY_BACKUP_ARCHIVER_H

#include "base/rare.h"
#include "recovery/backup/log_frame.h"
#include "wal/wal.h"

/* A frame ends at the first point after this many bytes of entries. */
#define ARCHIVER_FRAME_BYTES THRESHOLD((size_t)2 << 20, 4096u)
/* If that much more has passed without a point, it ends anyway, with an unknown revision. */
#define ARCHIVER_FRAME_BYTES_MAX (4 * ARCHIVER_FRAME_BYTES)
/* Entries that are applied within this time share a point. */
#define ARCHIVER_POINT_MS 100u
/* Beyond this many points, the older half is forgotten. The entries can still be archived, but only
 * without their times. Under constant writes that is after 27 minutes. */
#define ARCHIVER_POINTS_MAX THRESHOLD(16384u, 64u)

struct archiver; /* opaque */

/* The store's state after an entry. */
struct archiver_state {
    uint64_t index, term;
    int64_t revision;
    bool was_current; /* no client could know of this entry before the member applied it */
    /* The entry changes nothing that a restore brings back, so its state is as old as the one before.
     * Each start and each election has such entries. */
    bool is_inert;
};

/* `opened` is the store's state before this process has applied anything. The pointers are
 * borrowed. All times are Unix times. */
struct archiver *archiver_create(struct vfs *vfs, const char *wal_dir, struct archiver_state opened,
                                 uint64_t now_ms);
void archiver_destroy(struct archiver **a);

/* The member has applied an entry of `bytes`, or installed a snapshot. Returns true each time
 * that another frame's worth of entries is waiting. */
bool archiver_applied(struct archiver *a, struct archiver_state state, size_t bytes,
                      uint64_t now_ms);
/* No entry beyond the applied ones had been acknowledged before `time_ms`. */
void archiver_confirmed(struct archiver *a, uint64_t time_ms);

/* Put the cursor after the entry `index`. Unless `mark` is 0, archiver_next first checks that the
 * member's entry at that index has this backup_mark. */
void archiver_seek(struct archiver *a, uint64_t index, uint64_t mark);
/* An earlier process had applied the entry of this point at its time already. */
void archiver_backdate(struct archiver *a, struct time_point point);
/* Put the cursor after the last applied entry. */
void archiver_skip(struct archiver *a);
/* The index that the next frame will follow. */
uint64_t archiver_cursor(const struct archiver *a);
/* Whether the check that archiver_seek has asked for is still to come. */
bool archiver_is_checking(const struct archiver *a);
/* The last point: what the member has applied, and when. */
struct time_point archiver_latest(struct archiver *a);

/* Append the next frame with its summary and times to `out`, and advance the cursor. It has no entry
 * beyond `durable`, the last one in the log's files. Errors: ERR_END, no entry waits; ERR_FOREIGN,
 * the check has failed, so the store is not the one that was archived; ERR_NOT_FOUND, the files no
 * longer have the next entry; ERR_LIMIT, that entry is too large; ERR_CORRUPT; ERR_IO. */
MUST_CHECK enum err archiver_next(struct archiver *a, uint64_t durable, struct bytes *out,
                                  struct err_ctx *ec);
/* The point at the cursor, with its latest confirmation. Its index is 0 if there is no such point. */
struct time_point archiver_point_at_cursor(struct archiver *a);

#endif

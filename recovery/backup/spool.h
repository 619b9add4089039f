/* spool.h - the queue of local backup data that awaits its upload to a bucket.
 *
 * What        The spool knows the newest snapshot, and the file and offset of each recent frame of
 *             the archived log. It copies no data: the bytes stay in the backup directory's files.
 * Callers     the backup thread fills it; recovery/offsite reads it.
 * Thread      the backup thread for spool_add up to spool_is_asked; any for the functions after
 *             them.
 * Invariants  The frames ascend by their last index, and may overlap or have gaps. The spool never
 *             keeps the retention from removing a file, so an unreachable bucket cannot fill the
 *             disk. A removed log stays readable through its open descriptor, until
 *             SPOOL_REMOVED_MS after its last frame was added.
 */
#ifndef RECOVERY_BACKUP_SPOOL_H
#define RECOVERY_BACKUP_SPOOL_H

#include "base/files.h"
#include "recovery/backup/frame_summary.h"
#include "recovery/migrate/packed.h"

/* Beyond these limits, the oldest frames and files are forgotten. At one frame a second, the frames
 * cover a day and a half. */
#define SPOOL_FRAMES_MAX 131072u
#define SPOOL_FILES_MAX 64u
#define SPOOL_REMOVED_MS 30000u
/* A frame is kept at least this long even if it is uploaded, so that spool_mark can still
 * answer. */
#define SPOOL_SENT_MS 60000u

struct spool; /* opaque */

struct spool_snapshot {
    struct file_path path;
    uint64_t index; /* of its last entry; 0: there is no snapshot */
    int64_t revision;
    uint64_t time_ms; /* Unix time; it holds no later write */
    int64_t due_s;    /* the latest scheduled time that it counts as the backup for; 0: none */
    uint64_t bytes;
    uint64_t n_requests; /* the value of spool_n_requests before the snapshot was begun */
};

struct spool *spool_create(void);
void spool_destroy(struct spool **s);

/* Add a frame. Its summary and the frame itself are already durable at `offset` of the log
 * `path`. */
void spool_add(struct spool *s, const char *path, uint64_t offset,
               const struct frame_summary *summary, uint64_t now_ms);
/* Add the frames that an earlier process of this member wrote to the log `path`, as far as they end
 * at or before `index_max`. */
void spool_load(struct spool *s, const char *path, uint64_t index_max, struct packed_pace pace,
                uint64_t now_ms);
/* Forget the frames that are uploaded, and those whose log was removed. Call it about once a
 * second. */
void spool_sweep(struct spool *s, uint64_t now_ms);
/* Make `snapshot` the one to upload. If it is outside the schedule, it inherits the due time of the
 * one that it replaces, which may not have been uploaded yet. */
void spool_offer(struct spool *s, const struct spool_snapshot *snapshot);
/* Whether a call of spool_ask or spool_request still waits for a newer snapshot. */
bool spool_is_asked(struct spool *s);

struct spool_snapshot spool_snapshot(struct spool *s);
/* Ask the backup thread to save a newer snapshot. */
void spool_ask(struct spool *s);
/* As spool_ask, but the new snapshot must be uploaded even if the bucket is up to date, because the
 * attachment has changed. spool_n_requests counts these calls. */
void spool_request(struct spool *s);
uint64_t spool_n_requests(struct spool *s);
/* The last index that was ever added. */
uint64_t spool_last(struct spool *s);
/* Note that the bucket has the entries up to `index`, so that spool_sweep may forget their
 * frames. */
void spool_sent(struct spool *s, uint64_t index);
/* The first frame with an entry beyond `index`, and when it was added. false: there is none. */
bool spool_next(struct spool *s, uint64_t index, struct frame_summary *summary, uint64_t *added_ms);
/* Append the first frame with an entry beyond `index` to `out`, preceded by its summary. ERR_END:
 * there is none. ERR_CORRUPT, ERR_IO: it cannot be read, and the spool forgets it and all earlier
 * frames. */
MUST_CHECK enum err spool_read(struct spool *s, uint64_t index, struct frame_summary *summary,
                               struct bytes *out, struct err_ctx *ec);
/* The backup_mark of the entry at `index`; 0: the spool does not have that entry. */
uint64_t spool_mark(struct spool *s, uint64_t index);

#endif

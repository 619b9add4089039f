/* log_frame.h - walks the frames of an archived log, and reads their times, without unpacking them.
 *
 * What        A "frame of times" is a skippable zstd frame with time points (time_proof.h). One
 *             stands between each summary (frame_summary.h) and its entries, and the summary's
 *             length and checksum include it, so it travels to a bucket with them. While the store
 *             is idle, a frame of times stands alone. Logs of 0.7 and earlier have none.
 * Callers     recovery/backup, recovery/changes, recovery/offsite.
 * Thread      its owner's.
 * Format      zstd's magic number and length, each as 4 bytes little-endian. Then the four fields of
 *             each point, and the CRC-32C of all before it, each as 8 bytes big-endian.
 */
#ifndef RECOVERY_BACKUP_LOG_FRAME_H
#define RECOVERY_BACKUP_LOG_FRAME_H

#include "recovery/backup/frame_summary.h"
#include "recovery/backup/time_proof.h"

#define LOG_FRAME_POINTS_MAX 1024u

struct log_frame {
    struct frame_summary summary; /* zeroed if the frame has only times */
    bool has_times;
    struct slice points; /* encoded; borrowed from what was parsed */
    uint64_t bytes;      /* of the summary, the times and the entries together */
};

/* Append a frame of times with at most LOG_FRAME_POINTS_MAX points. */
void log_frame_pack_times(const struct time_point *points, size_t n, struct bytes *out);
/* Parse the frame that begins `bytes`, which need not include its entries. false: there is none, or
 * its summary or its times are damaged or cut short. */
bool log_frame_parse(struct slice bytes, struct log_frame *out);
/* Take the next point from the front of a frame's `points`. false: there is none. */
bool log_frame_take_point(struct slice *points, struct time_point *out);

struct log_walk {
    int fd;            /* owned; negative: the log could not be opened, and the walk is empty */
    uint64_t at, size; /* the offset of the next frame, and where the walk ends at the latest */
    /* Frames that end beyond this offset are read whole and verified. By default none is. */
    uint64_t verify_from;
    struct bytes buffer;
};

/* Begins after the log's label. */
struct log_walk log_walk_open(const char *path);
/* false: the log ends here, or is damaged. *out is valid until the next call. */
bool log_walk_next(struct log_walk *w, struct log_frame *out);
void log_walk_close(struct log_walk *w);

#endif

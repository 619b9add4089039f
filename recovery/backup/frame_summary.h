/* frame_summary.h - what a frame of an archived log holds, readable without unpacking it.
 *
 * What        A summary is a skippable zstd frame just before the frame that it describes, so other
 *             programs ignore it. It lets the uploader copy frames without decompressing them, and
 *             a restore find a time and check the revision after each frame. Logs that were
 *             stored before release 0.5 may lack summaries, and are still read.
 * Callers     recovery/backup; recovery/offsite.
 * Thread      any.
 * Format      zstd's magic number and length, the fields of the struct in their order, the next
 *             frame's CRC-32C, and the CRC-32C of all before it. Each has 8 bytes, big-endian.
 */
#ifndef RECOVERY_FRAME_SUMMARY_H
#define RECOVERY_FRAME_SUMMARY_H

#include "base/slice.h"

#define FRAME_SUMMARY_BYTES 80u

struct frame_summary {
    uint64_t first, last; /* the frame has all entries with these indexes and between them */
    int64_t revision;     /* after the last entry; 0: unknown (archiver.h) */
    uint64_t time_ms;     /* Unix time; no entry was applied later */
    uint64_t mark;        /* the backup_mark of the last entry */
    uint64_t mark_before; /* that of the entry before the first; 0: unknown */
    uint64_t frame_bytes;
};

/* An entry's mark: a hash of its index, term and data, which is never 0. It tells the entry from
 * the one at the same index of a log that has diverged, such as that of a cloned cluster. */
uint64_t backup_mark(uint64_t index, uint64_t term, struct slice data);
/* Append the summary, a frame of times (log_frame.h), and the compressed frame of `records`. Sets
 * summary->frame_bytes to the size of the last two. */
void frame_summary_pack(struct frame_summary *summary, struct slice times, struct slice records,
                        struct bytes *out);
/* Read the summary at the start of `bytes`. false: there is no valid one. */
bool frame_summary_decode(struct slice bytes, struct frame_summary *out);
/* Take a summary and its frame from the front of *rest. false: one of them is truncated or fails
 * its checksum. */
bool frame_summary_take(struct slice *rest, struct frame_summary *summary, struct slice *frame);

#endif

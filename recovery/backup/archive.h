/* archive.h - the file formats of a scheduled backup: a snapshot and its archived log.
 *
 * What        A backup is two files whose names share a stem (folder.h). STEM.db.zst is a snapshot
 *             of the store. STEM.log.zst, the archived log, holds the Raft entries that were
 *             applied from just before that snapshot until the next one. Both are sequences of
 *             independent, checksummed zstd frames.
 * Callers     recovery/backup writes; pintleutl reads.
 * Thread      any.
 * Format      A log's frame holds whole records: index, term, type and length, each as 8 bytes
 *             big-endian, then the entry's data. Each file also has a label (label.h). In a log, a
 *             frame may be preceded by its summary (frame_summary.h).
 */
#ifndef RECOVERY_BACKUP_ARCHIVE_H
#define RECOVERY_BACKUP_ARCHIVE_H

#include <stdio.h>

#include "recovery/backup/frame_summary.h"
#include "recovery/migrate/packed.h"
#include "wal/wal.h"

#define ARCHIVE_SNAPSHOT ".db.zst"
#define ARCHIVE_LOG ".log.zst"
#define ARCHIVE_RECORD_HEAD_BYTES 32u
/* A snapshot is compressed in pieces of this size, one for each frame. */
#define ARCHIVE_PIECE_BYTES PACKED_FRAME_BYTES_MAX
#define ARCHIVE_FRAME_BYTES_MAX ((size_t)64 << 20) /* the limit of a frame before compression */

/* The length of `name` without `suffix`; 0 if it does not end with it. */
size_t archive_stem_length(const char *name, const char *suffix);
/* Append an entry's record to the content of a frame. */
void archive_add_entry(struct bytes *records, const struct wal_entry *entry);
/* Compress `content` and append it as one frame. */
void archive_pack(struct slice content, struct bytes *out);
/* The same for the records of `n_entries` entries. Large ones are compressed faster, and less. */
void archive_pack_entries(struct slice records, uint64_t n_entries, struct bytes *out);
/* The size of the frame that archive_pack would make of `content`. */
size_t archive_frame_bytes(struct slice content);
/* Compress `content` and append it to a file as one frame. false, with errno: the write failed. */
bool archive_write_frame(FILE *file, struct slice content);

/* Visit the entries of a log. Each frame is verified before its first entry is visited. A crash can
 * leave a last frame that is cut short, or zeros at the end. That is no error: the log ends there,
 * and *torn_bytes counts the ignored bytes. Errors: ERR_CORRUPT with the offset; the visitor's. */
MUST_CHECK enum err archive_decode(struct slice log, const struct wal_visitor *visit,
                                   size_t *torn_bytes, struct err_ctx *ec);
/* As archive_decode, for the log in a file. */
MUST_CHECK enum err archive_read(const char *path, const struct wal_visitor *visit,
                                 size_t *torn_bytes, struct err_ctx *ec);

typedef void archive_summary_visitor(void *arg, const struct frame_summary *summary);
/* As archive_read, but each frame's summary is visited before its entries. If visit->entry is NULL,
 * frames that have a summary are skipped without being decompressed. */
MUST_CHECK enum err archive_read_with_summaries(const char *path, const struct wal_visitor *visit,
                                                archive_summary_visitor *visit_summary,
                                                size_t *torn_bytes, struct err_ctx *ec);

#endif

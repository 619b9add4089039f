/* repair.h - noticing that a log has lost its end, and replacing a damaged log.
 *
 * What        The file WITNESS names the last batch that was synced. With it, wal_open tells an
 *             acknowledged batch that was damaged from a torn one. The file LOSS says how far a
 *             replaced log once reached. Replaced segments are kept (evidence.h).
 * Callers     raft/member; tools/pintle.
 * Thread      the log's owner. wal_verify may run on any thread, beside the writer.
 * Invariants  The witness is written after the sync and is not synced itself. It may be behind the
 *             log after a power cut, and is never ahead of a sound log.
 * Format      docs/internals/wal-format.md
 */
#ifndef WAL_REPAIR_H
#define WAL_REPAIR_H

#include "wal/wal.h"

/* Where a log ended. */
struct wal_end {
    uint64_t index;
    uint64_t term;
    struct wal_hard_state hard_state;
};

/* Keep the witness from now on. `stamp` is a number of the caller's that is stored in it. A log
 * with no_sync keeps no witness. */
MUST_CHECK enum err wal_witness_begin(struct wal *w, uint64_t stamp, struct err_ctx *ec);

/* The identity and stamp in the witness. ERR_NOT_FOUND: it is missing or damaged. */
MUST_CHECK enum err wal_witness_owner(struct vfs *vfs, const char *dir, struct wal_identity *id,
                                      uint64_t *stamp, struct err_ctx *ec);

/* The end of a log that wal_open refuses. ERR_NOT_FOUND: the damage may include the end. */
MUST_CHECK enum err wal_find_end(const struct wal_config *cfg, struct wal_end *out,
                                 struct err_ctx *ec);

/* Replace whatever log is there by one that holds `batch`, which has restart_at and a hard state.
 * After a crash there is the old log, or the new one with at least the hard state. The old
 * segments are kept. */
MUST_CHECK enum err wal_replace(const struct wal_config *cfg, struct wal_identity id,
                                const struct wal_batch *batch, struct err_ctx *ec);

/* Call before wal_open, which would recycle the old segments that a crash in wal_replace has left
 * under their names. */
MUST_CHECK enum err wal_finish_replace(struct vfs *vfs, const char *dir, struct err_ctx *ec);

/* Durably note index and term of `end`. Index 0 removes the note. */
MUST_CHECK enum err wal_loss_write(const struct wal_config *cfg, const struct wal_end *end,
                                   struct err_ctx *ec);
/* Read the note; all zero when there is none. ERR_CORRUPT: it is damaged. */
MUST_CHECK enum err wal_loss_read(const struct wal_config *cfg, struct wal_end *out,
                                  struct err_ctx *ec);

/* Check the synced bytes of a log that may be in use, without writing. `visit` (may be NULL) sees
 * each entry and can pace or end the walk. ERR_CORRUPT with file and offset; ERR_IO; what the
 * visitor returns. */
MUST_CHECK enum err wal_verify(struct vfs *vfs, const char *dir, const struct wal_visitor *visit,
                               struct err_ctx *ec);

/* Does the log still begin with entry 1, so that replaying it gives the whole state? Any thread. */
bool wal_reaches_first_entry(struct vfs *vfs, const char *dir);

#endif

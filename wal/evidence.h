/* evidence.h - keeps the segments of a log that a repair has replaced.
 *
 * What        wal_replace renames the old segments to *.seg.damaged, and the next repair deletes
 *             those. But a log may also be replaced because it does not fit its store. Such a log
 *             is undamaged, and may be the only copy of some writes. Its segments are therefore
 *             renamed to *.seg.kept, which only an operator deletes.
 * Callers     raft/member/salvage.c.
 * Thread      the log's owner.
 * Format      docs/internals/wal-format.md
 */
#ifndef WAL_EVIDENCE_H
#define WAL_EVIDENCE_H

#include "wal/wal.h"

#define WAL_DAMAGED_SUFFIX ".damaged"
#define WAL_KEPT_SUFFIX ".kept" /* "-2", "-3" and so on follow if the name is taken */

/* Verify the logs among the files *.seg.damaged. If one has no damage, rename its segments to
 * *.seg.kept. */
MUST_CHECK enum err wal_keep_sound_evidence(const struct wal_config *cfg, struct err_ctx *ec);

/* Delete the files *.seg.damaged. If the directory has no current log, they are all that is left,
 * and are not deleted. Call wal_keep_sound_evidence first, because those names may hold an
 * undamaged log after a crash, or in a directory of data format 2. */
MUST_CHECK enum err wal_drop_evidence(const struct wal_config *cfg, struct err_ctx *ec);

#endif

/* evidence.h - the segments of replaced logs.
 *
 * What        wal_replace renames them to *.seg.damaged. A log may also be replaced because it
 *             does not fit its store, and may then be the only copy of some writes. The segments
 *             of such a sound log become *.seg.kept, which only an operator deletes.
 * Callers     raft/member/salvage.c.
 * Thread      the log's owner.
 * Format      docs/internals/wal-format.md
 */
#ifndef WAL_EVIDENCE_H
#define WAL_EVIDENCE_H

#include "wal/wal.h"

#define WAL_DAMAGED_SUFFIX ".damaged"
#define WAL_KEPT_SUFFIX ".kept" /* "-2", "-3" and so on follow if the name is taken */

/* Read the replaced logs, and rename the segments of each one that has no damage. */
MUST_CHECK enum err wal_keep_sound_evidence(const struct wal_config *cfg, struct err_ctx *ec);

/* Delete the files *.seg.damaged, unless there is no segment to follow them. Call
 * wal_keep_sound_evidence first: a crash or an earlier release may have left a sound log so. */
MUST_CHECK enum err wal_drop_evidence(const struct wal_config *cfg, struct err_ctx *ec);

#endif

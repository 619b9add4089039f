/* read.h - replaying a log without opening it for writing.
 *
 * What        Takes no lock and changes nothing, so it also works beside a running member.
 * Callers     recovery/migrate, tools/pintleutl.
 * Thread      the caller's.
 */
#ifndef WAL_READ_H
#define WAL_READ_H

#include "wal/wal.h"

/* Visit the log as wal_open does. Errors as there. Beside a running member, a segment that is
 * written or recycled meanwhile may look damaged: read again. `is_stopped`: no member runs, so the
 * end of the log is verified too. */
MUST_CHECK enum err wal_read(struct vfs *vfs, const char *dir, bool is_stopped,
                             const struct wal_visitor *visit, struct wal_identity *id,
                             uint64_t *last_index, struct err_ctx *ec);

#endif

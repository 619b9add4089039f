/* snapshot.h - a snapshot of the store (engine.h) for another Pintle member.
 *
 * What        Opens a snapshot in the format that Pintle members exchange, and rewinds an open one,
 *             so that a broken transfer can resume with the same content.
 * Callers     api/peer.
 * Thread      one at a time for each snapshot.
 */
#ifndef ENGINE_SNAPSHOT_H
#define ENGINE_SNAPSHOT_H

#include "engine/engine.h"

/* As engine_snapshot_open, but the bytes are a stream of pairs (pairs.h). Opening does not walk the
 * store, so info->bytes is only an estimate. `form` is FORM_PLAIN or FORM_UNCHANGED. */
MUST_CHECK enum err engine_snapshot_open_pairs(struct engine *e, enum record_form form,
                                               struct engine_snapshot **out,
                                               struct snapshot_info *info, struct err_ctx *ec);
/* Rewind the snapshot, so that the next read begins at or before byte `offset`, and return that
 * position. The reads then give the same bytes as before. A bbolt file always begins again at 0,
 * and a stream of pairs shortly before `offset`. */
uint64_t engine_snapshot_seek(struct engine_snapshot *s, uint64_t offset);
/* The store's revision in this snapshot. */
int64_t engine_snapshot_revision(const struct engine_snapshot *s);

#endif

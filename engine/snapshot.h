/* snapshot.h - a snapshot (engine.h) for another member.
 *
 * What        The form that Pintle members exchange, and seeking while the snapshot keeps its view
 *             of the store.
 * Callers     api/peer.
 * Thread      the snapshot's.
 */
#ifndef ENGINE_SNAPSHOT_H
#define ENGINE_SNAPSHOT_H

#include "engine/engine.h"

/* As engine_snapshot_open, but the bytes are a stream of pairs (pairs.h). Opening does not walk the
 * store, so info->bytes is only an estimate: its plain size. */
MUST_CHECK enum err engine_snapshot_open_pairs(struct engine *e, struct engine_snapshot **out,
                                               struct snapshot_info *info, struct err_ctx *ec);
/* Make the next read begin at byte `offset` or before it, and return where. It gives the same bytes
 * as before. A bbolt file always begins again at 0, and a stream of pairs shortly before `offset`. */
uint64_t engine_snapshot_seek(struct engine_snapshot *s, uint64_t offset);
/* The revision that the file holds. */
int64_t engine_snapshot_revision(const struct engine_snapshot *s);

#endif

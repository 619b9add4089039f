/* snapshot.h - reading a snapshot (engine.h) once more.
 *
 * What        Rewinding, while the snapshot keeps its view of the store.
 * Callers     api/peer, when a transfer resumes.
 * Thread      the snapshot's.
 */
#ifndef ENGINE_SNAPSHOT_H
#define ENGINE_SNAPSHOT_H

#include "engine/engine.h"

/* The next read begins at the first byte, and gives the same bytes as before. */
void engine_snapshot_rewind(struct engine_snapshot *s);
/* The revision that the file holds. */
int64_t engine_snapshot_revision(const struct engine_snapshot *s);

#endif

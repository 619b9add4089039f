/* gap.h - the net changes over revisions that neither the backups nor the store have.
 *
 * What        Compares the last state that the backups reach with the store's oldest revision, and
 *             reports one change for each key that differs. It walks both in the order of their
 *             keys, and reads values from the store only near the keys that have changed.
 * Callers     change_history.c.
 * Thread      one.
 */
#ifndef RECOVERY_CHANGES_GAP_H
#define RECOVERY_CHANGES_GAP_H

#include "engine/engine.h"
#include "recovery/changes/live.h"

/* Continue the reading up to live->start. `copy` is the state from the backups, and must have all
 * keys that the reader wants. ERR_COMPACTED: the store no longer has live->start. */
MUST_CHECK enum err gap_bridge(struct engine *copy, struct live *live, struct reading *reading,
                               struct err_ctx *ec);

#endif

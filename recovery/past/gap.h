/* gap.h - the net changes between the end of the backups and the start of the live history.
 *
 * What        Walks both states in the order of their keys, a page at a time.
 * Callers     past.c.
 * Thread      one.
 */
#ifndef RECOVERY_PAST_GAP_H
#define RECOVERY_PAST_GAP_H

#include "engine/engine.h"
#include "recovery/past/live.h"

/* Continue the reading up to live->start. `copy` has all wanted keys. ERR_COMPACTED. */
MUST_CHECK enum err gap_bridge(struct engine *copy, struct live *live, struct reading *reading,
                               struct err_ctx *ec);

#endif

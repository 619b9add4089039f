/* cold_find.h - the cold records that a write is about to read.
 *
 * What        Each function adds them to the list of engine_apply_try, and changes nothing else.
 * Callers     engine/txn.c.
 * Thread      the member loop, while engine.cold is set.
 */
#ifndef ENGINE_COLD_FIND_H
#define ENGINE_COLD_FIND_H

#include "engine/engine_internal.h"

/* The present values of these keys, as far as they fit into `bytes_max`. */
void cold_find_keys(struct engine *e, ProtobufCBinaryData key, ProtobufCBinaryData range_end,
                    uint64_t bytes_max);
void cold_find_range(struct engine *e, const Etcdserverpb__RangeRequest *r, uint64_t bytes_max);
/* The compares of a txn, and of all that are nested in it. */
void cold_find_compares(struct engine *e, const Etcdserverpb__TxnRequest *t);

static inline bool cold_found(const struct engine *e)
{
    return e->cold != NULL && e->cold->n > 0;
}

#endif

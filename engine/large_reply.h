/* large_reply.h - a reply that is read from the store while the client takes it.
 *
 * What        The bytes of a reply, with gaps where open ranges supply the KeyValues. Its size is
 *             known from the start. One pin keeps the versions for ENGINE_PIN_MS_MAX.
 * Callers     engine/reply.c makes them, and api/etcd sends them.
 * Thread      any; one at a time. The engine outlives it.
 */
#ifndef ENGINE_LARGE_REPLY_H
#define ENGINE_LARGE_REPLY_H

#include "engine/engine.h"

/* Takes `range`, which has a pin of its own, and whose `kvs_bytes` are followed by `tail`. */
struct large_reply *large_reply_of_range(struct range_read **range, uint64_t kvs_bytes,
                                         struct slice tail);
/* Takes the memory of `bytes`. */
struct large_reply *large_reply_of_bytes(struct bytes *bytes);
void large_reply_close(struct large_reply **reply);

uint64_t large_reply_bytes(const struct large_reply *reply);
size_t large_reply_held_bytes(const struct large_reply *reply); /* in memory */
/* Its bytes before the first KeyValue that has to be read. */
struct slice large_reply_start(const struct large_reply *reply);
/* The next bytes; it fills `room` unless they end. With ERR_BUSY, a worker has to call
 * large_reply_fill before the rest can be pulled. Other errors are those of engine_range_pull. */
size_t large_reply_pull(struct large_reply *reply, uint8_t *dst, size_t room, enum err *err);
MUST_CHECK enum err large_reply_fill(struct large_reply *reply);

#endif

/* reply.h - building the reply of a write or a txn.
 *
 * What        Appends the KeyValues of ranges to a reply's bytes. If the reply may be streamed, large
 *             ranges stay open instead, and the result is a large_reply.
 * Callers     engine/txn.c.
 * Thread      that of the txn.
 * Invariants  A failure here never changes what a request does: it only ends the reply.
 */
#ifndef ENGINE_REPLY_H
#define ENGINE_REPLY_H

#include "engine/engine_internal.h"
#include "engine/large_reply.h"

/* Once a streamed reply has so many bytes in memory, it leaves even small ranges for later. */
#define REPLY_EAGER_BYTES THRESHOLD(256u << 10, 256u)

struct reply {
    struct bytes *bytes; /* NULL: none is wanted, or it has failed */
    bool may_stream;     /* then `bytes` is empty at first */
    enum err err;        /* the first failure */
    /* Private. */
    struct large_reply *large; /* owned; NULL until a range stays open */
    uint64_t gap_bytes;
    size_t held_bytes; /* of its open ranges; beyond REPLY_EAGER_BYTES they count as sorted ones */
};

/* A place in a reply. */
struct reply_mark {
    size_t at, n_gaps;
    uint64_t gap_bytes;
};

void reply_fail(struct reply *reply, enum err err);
static inline bool reply_is_lazy(const struct reply *reply)
{
    return reply->may_stream && reply->bytes->len >= REPLY_EAGER_BYTES;
}

/* Add the KeyValues of `range`, which is taken. `compacted` is the compact revision at the start of
 * the request; the caller has pinned it, or is the member loop. */
void reply_add_range(struct reply *reply, struct range_read **range, uint64_t kvs_bytes,
                     int64_t compacted, struct effort *effort);

struct reply_mark reply_mark(const struct reply *reply);
uint64_t reply_bytes_since(const struct reply *reply, struct reply_mark mark);
/* Put `head` in front of everything that was added since the mark. */
void reply_insert(struct reply *reply, struct reply_mark mark, struct slice head);

/* If ranges have stayed open and nothing has failed, the result takes the place of the bytes.
 * Otherwise it is NULL. */
struct large_reply *reply_finish(struct reply *reply);

#endif

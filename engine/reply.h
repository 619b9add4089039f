/* reply.h - builds the reply of a write or a transaction.
 *
 * What        Appends the KeyValues of ranges to a reply's bytes. If the reply may be streamed, a
 *             large range is kept open instead and leaves a gap, which is filled while the reply is
 *             sent. The result is then a large_reply.
 * Callers     engine/txn.c.
 * Thread      the one that executes the transaction.
 * Invariants  A failure here never changes what a request does, because only one member builds the
 *             reply, and all must apply the request alike.
 */
#ifndef ENGINE_REPLY_H
#define ENGINE_REPLY_H

#include "engine/engine_internal.h"
#include "engine/large_reply.h"

/* Once a streamed reply holds this many bytes in memory, even small ranges are left open instead of
 * being read at once. */
#define REPLY_EAGER_BYTES THRESHOLD(256u << 10, 256u)

struct reply {
    struct bytes *bytes; /* NULL: no reply is wanted, or building it has failed */
    bool may_stream;     /* ranges may be left open; `bytes` must then start empty */
    enum err err;        /* the first failure */
    /* Private. */
    struct large_reply *large; /* owned; NULL until a range stays open */
    uint64_t gap_bytes;
    /* The memory that the open ranges hold. Beyond REPLY_EAGER_BYTES, it is charged to the budget
     * of sorted ranges. */
    size_t held_bytes;
    size_t sort_bytes; /* all that the open ranges have taken of that budget */
};

/* A position in a reply that is being built, so that a header can be inserted there once the length
 * of what follows is known. */
struct reply_mark {
    size_t at, n_gaps;
    uint64_t gap_bytes;
};

void reply_fail(struct reply *reply, enum err err);
static inline bool reply_is_lazy(const struct reply *reply)
{
    return reply->may_stream && reply->bytes->len >= REPLY_EAGER_BYTES;
}

/* Add the KeyValues of `range` to the reply, which takes ownership of the range. If it is left
 * open, the reply pins `compacted`, the compact revision at the start of the request. That is safe
 * only if no compaction can have passed it meanwhile: the caller must hold a pin on it, or be the
 * member loop. */
void reply_add_range(struct reply *reply, struct range_read **range, uint64_t kvs_bytes,
                     int64_t compacted, struct effort *effort);

struct reply_mark reply_mark(const struct reply *reply);
uint64_t reply_bytes_since(const struct reply *reply, struct reply_mark mark);
/* Put `head` in front of everything that was added since the mark. */
void reply_insert(struct reply *reply, struct reply_mark mark, struct slice head);

/* End the reply. If it has open ranges and nothing has failed, returns a large_reply, which takes
 * over the reply's bytes. Otherwise returns NULL. */
struct large_reply *reply_finish(struct reply *reply);

#endif

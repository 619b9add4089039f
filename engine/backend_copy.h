/* backend_copy.h - copies the store into an empty one in steps, while commits go on.
 *
 * What        A cursor appends the original's records to the copy in revision order. New records
 *             have higher revisions, so they always lie ahead of the cursor. A record that changes
 *             behind the cursor, as when a compaction deletes it, is noted and looked up again in
 *             the next step. The step that reaches the last record also copies the other buckets,
 *             which are small, so the copy then equals the original's last commit.
 * Callers     the defragmentation of backend_lmdb_defrag.c and backend_mem.c.
 * Thread      the thread that writes the original, so no commit can happen during a step.
 * Invariants  A step copies a fixed amount, plus twice what was added since the previous step. The
 *             cursor therefore reaches the end however fast the original grows.
 *             No read transaction outlasts a step, so LMDB can reuse the original's freed pages.
 */
#ifndef ENGINE_BACKEND_COPY_H
#define ENGINE_BACKEND_COPY_H

#include "engine/backend.h"

/* The state of a copy between its steps. A zeroed struct means that no copy is under way. */
struct backend_copy {
    struct backend *to; /* the copy; borrowed, and nobody else reads or writes it */
    struct bytes last;  /* the key of the last record that the cursor has passed */
    /* The keys at or before `last` that were written or deleted in the original since the previous
     * step, each encoded as a protobuf field. */
    struct bytes changed;
    uint64_t added_bytes; /* written ahead of the cursor since the previous step */
};

/* Tell the copy that the original's open transaction has written this pair, or has deleted it if
 * `value_bytes` is 0. It does no harm if that transaction is aborted later, because the next step
 * copies whatever the original then holds under the key. */
void backend_copy_note(struct backend_copy *c, enum bucket bucket, struct slice key,
                       size_t value_bytes);

/* Copy about `step_bytes` of records, and commit them to c->to. `from` must have no open write
 * transaction. *complete becomes true when c->to has the same content as `from`, although its
 * records may be compressed differently. After an error, the copy can only be discarded. */
MUST_CHECK enum err backend_copy_step(struct backend_copy *c, struct backend *from,
                                      size_t step_bytes, struct copy_goal goal, bool *complete,
                                      struct err_ctx *ec);
/* Call this once the copy is complete. It has received the original's rows `format` and `savings`
 * (format.h), which are wrong if the copy has compressed or decompressed records. This rewrites
 * them. */
MUST_CHECK enum err backend_copy_finish(struct backend_copy *c, struct backend *from,
                                        struct err_ctx *ec);

void backend_copy_deinit(struct backend_copy *c);

#endif

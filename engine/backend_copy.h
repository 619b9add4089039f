/* backend_copy.h - copying a backend in steps, while it goes on committing.
 *
 * What        A cursor appends the records to an empty backend, in order. New records land ahead
 *             of it. A record that changes behind it, as when a compaction deletes it, is noted and
 *             looked up again in the next step. The step that reaches the last record also copies
 *             the other buckets, which are small, so the copy then equals the last commit.
 * Callers     the defragmentation of backend_lmdb_defrag.c and backend_mem.c.
 * Thread      the writer of the original.
 * Invariants  A step copies a fixed amount, and twice what was added since the step before. So the
 *             cursor reaches the end however fast the original grows.
 *             No read of the original outlasts a step, so the original reuses its freed pages.
 */
#ifndef ENGINE_BACKEND_COPY_H
#define ENGINE_BACKEND_COPY_H

#include "engine/backend.h"

/* Zero: no copy is under way. */
struct backend_copy {
    struct backend *to;   /* borrowed; nobody else reads or writes it */
    struct bytes last;    /* the key of the last record that the cursor has passed */
    struct bytes changed; /* keys up to `last` that were written or deleted, as protobuf fields */
    uint64_t added_bytes; /* ahead of the cursor, since the last step */
};

/* The original's open transaction has written this pair, or deleted it if `value_bytes` is 0. It
 * does no harm if the transaction is aborted later. */
void backend_copy_note(struct backend_copy *c, enum bucket bucket, struct slice key,
                       size_t value_bytes);

/* Copy about `step_bytes` of records, and commit them to c->to. `from` has no open transaction.
 * *complete: c->to equals `from`, but for the form of its records.
 * After an error, the copy can only be discarded. */
MUST_CHECK enum err backend_copy_step(struct backend_copy *c, struct backend *from,
                                      size_t step_bytes, enum record_form form, bool *complete,
                                      struct err_ctx *ec);
/* The complete copy has the original's rows. Correct those that describe its form (format.h). */
MUST_CHECK enum err backend_copy_finish(struct backend_copy *c, struct backend *from,
                                        struct err_ctx *ec);

void backend_copy_deinit(struct backend_copy *c);

#endif

/* resync.h - copy another member's store, but fetch only the records that differ.
 *
 * What        Records fall into RESYNC_BUCKETS buckets by the hash of their key. The source names
 *             one of its commits: each bucket's sum, and all rows that are no records. The copy
 *             takes equal buckets from the own store and asks the source for the others. The
 *             source keeps no state between questions.
 * Callers     tools/pintle, which carries questions and answers.
 * Thread      any that may block for long.
 * Invariants  A finished copy has exactly the sums of the source's commit.
 */
#ifndef ENGINE_RESYNC_H
#define ENGINE_RESYNC_H

#include "base/rare.h"
#include "engine/engine.h"

#define RESYNC_BUCKETS 1024u
/* an answer ends with the record that reaches this */
#define RESYNC_ANSWER_BYTES THRESHOLD(1u << 20, 1024u)

/* Append the answer to a question of engine_resync. Errors: ERR_INVALID, ERR_CORRUPT, ERR_IO. */
MUST_CHECK enum err engine_resync_answer(struct engine *e, struct slice question,
                                         struct bytes *answer, struct err_ctx *ec);

struct resync {
    /* Append the source's answer. */
    enum err (*ask)(void *arg, struct slice question, struct bytes *answer, struct err_ctx *ec);
    /* Wait a moment for the own store to reach the source's commit. false: give up. */
    bool (*wait)(void *arg);
    void *arg;
    /* Results, on OK. */
    uint64_t index; /* applied in the copy; the own log holds it durably */
    size_t n_buckets;
    uint64_t n_records; /* fetched */
};

/* Fill the empty backend `to`, beside the running engine. After OK the engine reports no more
 * commits, so that the log keeps the entries behind r->index: the caller restarts on the copy.
 * Errors: ERR_BUSY, the source has compacted meanwhile; ERR_INVALID, a malformed answer;
 * ERR_TIMEOUT; those of `ask` and of the backends. */
MUST_CHECK enum err engine_resync(struct engine *e, struct resync *r, struct backend *to,
                                  struct err_ctx *ec);

/* While `doubted`, engine_snapshot_open fails with ERR_BUSY, so that the state does not spread. */
void engine_set_doubted(struct engine *e, bool doubted);

#endif

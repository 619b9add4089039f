/* scrub.h - checks the store of a running engine for damage, in short steps.
 *
 * What        A pass checks the records that were in the store when it began, in the order of their
 *             revisions. It finds the same damage as store_check_file: a malformed page, a page
 *             with two uses, a wrong checksum, a missing or surplus record or row. It also finds a
 *             key index or a digest that differs from the records. The top of scrub.c explains why
 *             changes between the steps hide none of that.
 * Callers     tools/pintle/heal/heal_scrub.c, for an engine on LMDB.
 * Thread      one that may wait for the disk. One scrub at a time uses an engine.
 * Invariants  No read transaction outlasts a step, so LMDB can reuse the store's freed pages.
 *             The position within a pass is kept in the engine, and the saved index carries it over
 *             a restart.
 */
#ifndef ENGINE_SCRUB_H
#define ENGINE_SCRUB_H

#include "engine/check.h"

struct scrub {
    struct engine *engine; /* borrowed */
    /* check.pace is called for each page. Here it must not sleep, because a read transaction is
     * open. */
    struct store_check check;
    /* Private; zero at first. */
    struct page_usage usage;
    uint64_t generation; /* the engine's generation when `usage` was made; a snapshot changes it */
};

/* Begin a pass, or continue it for about `step_bytes` of records. Early in a pass, and after a
 * restart or a defragmentation, one step instead reads all branch pages, lists of free pages and
 * small buckets. *finished becomes true when the pass has ended and found the store sound.
 * Errors: ERR_BUSY, a commit interfered with the step, so call again; those of store_check_file. */
MUST_CHECK enum err scrub_step(struct scrub *s, size_t step_bytes, bool *finished,
                               struct err_ctx *ec);
void scrub_deinit(struct scrub *s);

#endif

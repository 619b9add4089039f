/* saved_index.h - a file that spares a start the scan of all records.
 *
 * What        The file caches what a scan rebuilds: the key index, from which the leases' keys
 *             follow, and the digest. It has three parts:
 *
 *               three heads  each names a commit by its fingerprint (backend.h), and has the digest, the
 *                            scrub's place, and the lengths and hashes of the other parts
 *               versions     of all records up to one revision, written once
 *               deletions    those of them that compactions have deleted since, appended
 *
 *             A start takes the head that has its store's fingerprint, loads the versions less the
 *             deletions, and reads only the records after that revision.
 * Callers     raft/member/store.c writes; engine_open reads; tools/pintle forgets.
 * Thread      the store's, unless marked.
 * Invariants  The file is used only for the very commit that a head names. Whatever else writes the
 *             store, such as an older release, a resync or a tool, changes the fingerprint.
 *             Losing the file, or any write to it, costs only a scan.
 *             The versions are of a commit that no power cut can undo. A head is written just before
 *             its commit. A kill can come before that commit, and a power cut can also undo the one
 *             before it (backend.h). So the file keeps the heads of three commits in a row.
 * Source      docs/decisions/0142-saved-index.md
 */
#ifndef ENGINE_SAVED_INDEX_H
#define ENGINE_SAVED_INDEX_H

#include "engine/engine.h"

#define SAVED_INDEX_NAME "saved-index" /* in engine_config.saved_index_dir */
#define SAVED_INDEX_STORE_BYTES_MIN THRESHOLD(INT64_C(64) << 20, 0) /* a smaller one is scanned */

/* How an engine was opened. */
struct engine_start {
    bool from_saved_index;
    int64_t revision;         /* of the store */
    uint64_t n_scanned;       /* records that were read */
    struct err_ctx rejection; /* why a saved index was not used; empty if there was none */
};
/* Any thread. It is valid as long as the engine. */
const struct engine_start *engine_start(const struct engine *e);

/* After a flush: begin a new file if that is due, or write its next piece. After an error the
 * store has no saved index until a later call succeeds. */
MUST_CHECK enum err engine_save_index(struct engine *e, struct err_ctx *ec);
/* A new file is being written: call engine_save_index again without a pause. */
bool engine_is_saving_index(const struct engine *e);
/* While nothing is committed: keep the scrub's place in the file, if it has moved far. */
void engine_save_scrub(struct engine *e);
/* Delete the file, because the store is about to be replaced. */
void engine_drop_saved_index(struct engine *e);
/* Delete the file and write no other, so that the next start checks everything. Any thread. */
void engine_distrust_index(struct engine *e);

#endif

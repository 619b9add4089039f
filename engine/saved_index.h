/* saved_index.h - a cache of the key index on disk, so that a start need not scan all records.
 *
 * What        The file caches what a scan would rebuild: the key index, from which the keys of each
 *             lease follow, and the digest. It has three parts:
 *
 *               three heads  each names one commit by its fingerprint (backend.h), and has the
 *                            digest, the scrub's position, and the lengths and hashes of the
 *                            other two parts
 *               versions     the index's entries for all records up to one revision, written once
 *               deletions    the revisions among those that compactions have deleted since;
 *                            appended with each commit that deletes some
 *
 *             A start takes the head with the fingerprint of the store's last commit, loads the
 *             versions that are not deleted, and reads only the records after that revision.
 * Callers     raft/member/store.c writes the file, engine_open reads it, and tools/pintle deletes
 *             it when the next start has to check everything.
 * Thread      the store thread, unless marked.
 * Invariants  The file is used only for exactly the commit that a head names. Anything else that
 *             writes the store, such as a resync or a tool, changes the
 *             fingerprint. Losing the file, or any write to it, therefore costs only a scan.
 *             The versions describe a commit that was synced, so no power cut can undo it.
 *             The head for commit N is written just before that commit. A kill in between leaves
 *             the store at N - 1, and a power cut can also undo that one (backend.h). This is why
 *             the file keeps the heads of three consecutive commits.
 * Source      engine/README.md, "The saved index"
 */
#ifndef ENGINE_SAVED_INDEX_H
#define ENGINE_SAVED_INDEX_H

#include "engine/engine.h"

#define SAVED_INDEX_NAME "saved-index" /* the file's name, in engine_config.saved_index_dir */
/* A smaller store gets no saved index, because scanning it is quick. */
#define SAVED_INDEX_STORE_BYTES_MIN THRESHOLD(INT64_C(64) << 20, 0)

/* How an engine was opened. */
struct engine_start {
    bool from_saved_index;
    int64_t revision;         /* the store's revision at the start */
    uint64_t n_scanned;       /* how many records were read from the store */
    struct err_ctx rejection; /* why a saved index was not used; empty if there was none */
};
/* How this engine was opened. Any thread. The result is valid as long as the engine. */
const struct engine_start *engine_start(const struct engine *e);

/* Call this after each engine_flush. It begins a new file if one is due, or writes the next piece
 * of the one that was begun. It also reports a failure to update the present file during a commit.
 * After an error, the store may have no saved index until a later call succeeds. */
MUST_CHECK enum err engine_save_index(struct engine *e, struct err_ctx *ec);
/* Whether a new file is being written. If so, the caller should call engine_save_index again
 * without a pause. */
bool engine_is_saving_index(const struct engine *e);
/* Write the scrub's position to the file if it has moved far. Each commit does that anyway, so this
 * is for a store that is idle. */
void engine_save_scrub(struct engine *e);
/* Delete the file, as when the store is about to be replaced or the disk is full. A new one may be
 * written later. */
void engine_drop_saved_index(struct engine *e);
/* Delete the file, and write no other in this process, so that the next start checks the whole
 * store. Any thread. */
void engine_distrust_index(struct engine *e);

#endif

/* index_build.h - filling the key index on several threads, at a start.
 *
 *     scan of the store ──batches──► one thread and one index for each range of keys ──► joined
 *
 * What        A sample of the keys divides them into ranges of about equal work. A bad sample costs
 *             only time.
 * Callers     engine/engine_restore.c.
 * Thread      one caller. It waits while a range's thread is behind.
 * Invariants  The result answers as if index_restore_put had been given each change.
 */
#ifndef ENGINE_INDEX_BUILD_H
#define ENGINE_INDEX_BUILD_H

#include "engine/index.h"

#define INDEX_BUILD_THREADS_MAX 4u /* more would wait for the scan */

struct index_build;

/* Begins to fill the empty index `x`, on at most `n_threads` threads, or on the caller's if that is 0
 * or the sample is empty. Sorts `sample`, and borrows its keys' bytes until the end. */
struct index_build *index_build_begin(struct index *x, unsigned n_threads, struct slice *sample,
                                      size_t n_sample);
/* The changes of each key come in the order of their revisions. */
void index_build_add(struct index_build *b, struct slice key, const struct key_version *v);
void index_build_end(struct index_build **b);

#endif

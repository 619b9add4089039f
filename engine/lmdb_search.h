/* lmdb_search.h - many lookups in one tree of a mapped store.
 *
 * What        The records of a range lie all over the file, so a lookup mostly waits for memory.
 *             Here each lookup asks for its next bytes, and lets the others run until they arrive.
 *             LMDB has no call for that. Records that are neighbours are read along their leaves.
 * Callers     engine/backend_lmdb_cursor.c.
 * Thread      any.
 * Invariants  It terminates and reads only inside `map`, whatever the file contains.
 */
#ifndef ENGINE_LMDB_SEARCH_H
#define ENGINE_LMDB_SEARCH_H

#include "engine/lmdb_page.h"

/* Looks up at most BACKEND_FIND_MAX keys. A value's data is NULL if its key is absent, or if a page
 * on the way is malformed or refused by the map's gate. Values point into `map`. */
void lmdb_search(const struct lmdb_map *map, const struct lmdb_tree *tree, const struct slice *keys,
                 size_t n, struct slice *values);

/* The same result, quicker for any number of ascending keys that lie close together. */
void lmdb_search_run(const struct lmdb_map *map, const struct lmdb_tree *tree,
                     const struct slice *keys, size_t n, struct slice *values);

#endif

/* watch_slice.h - a slice of history for a hub, which a worker reads unless it is recent.
 *
 * What        The changes of whole revisions, and the cold previous values that their events need.
 * Callers     engine/watch.c.
 * Thread      the hub's; a worker's during watch_slice_load.
 */
#ifndef ENGINE_WATCH_SLICE_H
#define ENGINE_WATCH_SLICE_H

#include "engine/cold.h"
#include "engine/watch.h"

struct watch_slice {
    int64_t from, to; /* `from` 0: there is none */
    struct cold cold;
    bool loaded;
    bool warmed; /* previous values were loaded too */
    enum err err;
    int64_t next;
    struct event_batch *batch; /* ref, once it is loaded */
};

/* Ask for these revisions, unless they are loaded, and for the records of `cold`, which is taken. */
void watch_slice_want(struct watch_slice *s, int64_t from, int64_t to, struct cold *cold);
void watch_slice_load(struct watch_slice *s, struct engine *e);
/* The error that engine_history would give now. */
MUST_CHECK enum err watch_slice_check(const struct watch_slice *s, const struct engine *e);
void watch_slice_reset(struct watch_slice *s);

#endif

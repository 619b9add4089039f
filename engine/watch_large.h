/* watch_large.h - the events of one large revision for one watcher, read piece by piece.
 *
 * What        It refers to the revision's batch, which all watchers share, and holds one encoded
 *             event at a time. For previous values it pins the revision before; if that is compacted
 *             already, the events go without them, as in etcd.
 * Callers     api/etcd, after a hub's deliver_large.
 * Thread      any; one at a time. Measuring and reading may wait for the disk.
 * Errors      ERR_COMPACTED when the pin was lost, ERR_LEADER_CHANGED after a snapshot, ERR_CORRUPT
 *             and ERR_IO. The reader is then fit only to be closed.
 */
#ifndef ENGINE_WATCH_LARGE_H
#define ENGINE_WATCH_LARGE_H

#include "engine/watch.h"

struct watch_large; /* opaque */

struct watch_large *watch_large_open(struct engine *e, const struct watch_revision *r,
                                     uint64_t now_ms);
void watch_large_close(struct watch_large **large);

/* The memory of a batch, and that of a reader without its batch. */
size_t event_batch_bytes(const struct event_batch *batch);
size_t watch_large_held_bytes(const struct watch_large *large);

/* Add the bytes of some more events to *bytes, until *is_last. It is optional, and comes before the
 * first read. */
MUST_CHECK enum err watch_large_measure(struct watch_large *large, uint64_t *bytes, bool *is_last);
/* Append the next events as `events` fields of a WatchResponse: one if any is left, and then more
 * while `out` stays below `bytes_max`. *n is how many. */
MUST_CHECK enum err watch_large_read(struct watch_large *large, size_t bytes_max, struct bytes *out,
                                     size_t *n, bool *is_last);

#endif

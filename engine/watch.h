/* watch.h - who wants to know what changed.
 *
 * What        Each I/O loop owns one hub with the watchers of its connections, so that matching needs no lock. A
 *             watcher is a cursor over the one ordered feed of changes: `next` is the lowest revision it has not been given.
 *             Live watchers are matched against each batch as it arrives; all others are catching up: one shared scan of history, in bounded
 *             slices, brings them to the feed's end, where they turn live. A watcher whose stream is full just goes back to catching up: it
 *             is never buffered without bound and never dropped. With a budget, the hub pauses when a turn's share of work is done.
 * Callers     api/etcd/watch.
 * Thread      the hub's loop. Batches come from the member loop through the loop's inbox.
 * Invariants  For each watcher, checked at every delivery: revisions ascend, none below its start, none twice, none of one revision apart
 *             from the rest of it; progress never names a revision whose changes were not delivered.
 */
#ifndef ENGINE_WATCH_H
#define ENGINE_WATCH_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/rare.h"
#include "engine/engine.h"

/* One change, or the deletions of a block of keys, whose subs follow one another from `rev` on. Everything here is immutable; the encodings are
 * made once, by whoever builds the batch. */
struct change {
    struct rev rev;
    bool deleted;
    bool created;    /* a put with version 1 */
    uint32_t n_packed; /* keys of the block; 0: it is one change */
    struct slice key; /* within kv; of a block, the first */
    struct buf *kv;  /* encoded KeyValue of the event: the record itself, or key and mod_revision of a deletion. Or the block (key_block.h) */
};
struct change change_of_block(struct rev first, uint32_t n, struct buf *block); /* takes it */
struct event_batch {
    _Atomic uint32_t refs;
    int64_t revision;
    size_t n;
    struct change changes[]; /* ascending. Those of the feed are of one revision; a slice of history has several, up to `revision` */
};
struct event_batch *event_batch_ref(struct event_batch *b);
void event_batch_unref(struct event_batch **b);
void event_batches_unref(struct event_batch *const *batches, size_t n);
/* How many of the first of these `n` batches of the feed may share a round; at least one. */
size_t event_batches_in_round(struct event_batch *const *batches, size_t n);

struct watch_hub; /* opaque */
struct watcher;   /* opaque */

enum watch_filter { WATCH_NO_PUT = 1, WATCH_NO_DELETE = 2 };

/* What a watcher is given at a time: whole revisions, ascending, up to the first that ends behind WATCH_SLICE_BYTES. Only a single revision
 * can have more than twice that. */
struct watch_delivery {
    const struct slice *events; /* each an encoded `events` field of WatchResponse: tag, length, Event */
    size_t n_events;
    size_t bytes;            /* sum of their lengths */
    int64_t header_revision; /* for the response header: of its last event if the watcher is live, else the hub's */
    bool last_of_revision;   /* always true today */
};

/* A revision whose events for one watcher are too large to encode at once. It may turn out to have none. See watch_large.h. */
struct watch_revision {
    struct event_batch *batch; /* borrowed, as the slices; holds all its changes */
    int64_t revision;
    int64_t header_revision;
    struct slice key, range_end; /* the rest is as in the watcher's spec */
    unsigned filters;
    bool prev_kv;
};

struct watch_owner {
    /* false: no room now; the watcher has kept its place and waits for watch_resume. */
    bool (*deliver)(void *arg, struct watcher *w, const struct watch_delivery *d);
    /* The revision it needs is compacted; the watcher is dead and stays so until watch_remove. */
    void (*compacted)(void *arg, struct watcher *w, int64_t compact_revision);
    /* As deliver. NULL: the owner gets revisions of any size by deliver. */
    bool (*deliver_large)(void *arg, struct watcher *w, const struct watch_revision *r);
};

struct watch_spec {
    struct slice key;       /* copied */
    struct slice range_end; /* copied; empty: one key; "\0": all from key */
    int64_t start_revision; /* 0: from the live revision on */
    unsigned filters;
    bool prev_kv;
    bool bare; /* each event is only its KeyValue, which is not copied; prev_kv is ignored */
    const struct watch_owner *owner;
    void *arg;
};

#define WATCH_SLICE_REVISIONS THRESHOLD(1000u, 8u) /* most revisions in one delivery */
#define WATCH_SLICE_BYTES THRESHOLD(1u << 20, 2048u) /* history read per watch_hub_step */
#define WATCH_CHANGE_BYTES THRESHOLD(128u, 8u) /* that a change counts for beside its own */
#define WATCH_WHOLE_BYTES THRESHOLD(2u << 20, 768u) /* of one revision's events for one watcher; more: deliver_large */
#define WATCH_TURN_EFFORT THRESHOLD(200000u, 64u) /* a budget of a few milliseconds (effort.h) */

struct watch_hub *watch_hub_create(struct engine *e, struct metrics *m);
void watch_hub_destroy(struct watch_hub **h);

/* Returns the watcher; *live_revision is the revision for the created response. */
struct watcher *watch_add(struct watch_hub *h, const struct watch_spec *spec, int64_t *live_revision);
void watch_remove(struct watch_hub *h, struct watcher **w);
void *watcher_arg(const struct watcher *w);
/* As in its spec; borrowed until watch_remove. */
void watcher_range(const struct watcher *w, struct slice *key, struct slice *range_end);
/* Room again after deliver said false. */
void watch_resume(struct watch_hub *h, struct watcher *w);

/* Batches from the feed; revisions arrive in order, each exactly once. The hub takes the references of as many of the first as share a round,
 * at least one, and returns their number. A watcher gets their events in one delivery. Not while the hub is paused. */
size_t watch_hub_feed(struct watch_hub *h, struct event_batch *const *batches, size_t n);
/* Any thread. Whether the hub needs the batches of the revisions that the engine has just published. If not, they may be left out of the feed:
 * the hub has no watcher, and its next one makes it skip to the engine's revision. */
bool watch_hub_needs_feed(struct watch_hub *h);
size_t watch_hub_n_watchers(const struct watch_hub *h);
/* The engine's state was replaced by a snapshot (engine_adopt): the feed goes on behind `revision`. Live watchers go back to catching up from where they
 * are; batches at or below `revision` that arrive later are dropped. Not while the hub is paused. */
void watch_hub_restored(struct watch_hub *h, int64_t revision);
/* Renew the budget, and go on after a pause. Otherwise serve one slice of history to those who catch up. true: more to do (call again next turn). */
bool watch_hub_step(struct watch_hub *h);
/* Pause once feeds and steps have spent `effort` since the last step began. 0, as at first: never. Watchers may come and go during a pause. */
void watch_hub_set_budget(struct watch_hub *h, size_t effort);
bool watch_hub_is_paused(const struct watch_hub *h);
/* Count the events that an owner has sent after deliver_large. */
void watch_hub_count_events(struct watch_hub *h, size_t n);
/* While this number stays the same, so does watcher_synced for every watcher. */
uint64_t watch_hub_changes(const struct watch_hub *h);

/* From now on the hub does not wait for the disk. Instead it calls `start`, whose owner runs watch_hub_work on a worker, and after that
 * watch_hub_worked and watch_hub_step on the loop. Nobody catches up meanwhile, and the hub must not be destroyed. */
void watch_hub_use_worker(struct watch_hub *h, void (*start)(void *arg), void *arg);
void watch_hub_work(struct watch_hub *h);
void watch_hub_worked(struct watch_hub *h);

/* Live, with nothing undelivered up to the hub's revision, and that is not before its start revision. Never while the hub is paused. */
bool watcher_synced(const struct watch_hub *h, const struct watcher *w);
/* How many revisions the hub has seen from the first one that `w` has not taken. Only for a watcher that waits for watch_resume. */
int64_t watcher_revisions_behind(const struct watch_hub *h, const struct watcher *w);
int64_t watch_hub_revision(const struct watch_hub *h); /* of the last batch seen, or live at creation */

/* --- the feed's past, from the engine [any] ------------------------------------------------------------- */

/* Changes with main revision in [from, to], whole revisions, until n_revisions_max or bytes_max is passed: calls `each` with every one, never with a block.
 * *next is the revision to go on with (to + 1 when done). ERR_COMPACTED when `from` is below the compact revision; ERR_CORRUPT, ERR_IO. */
MUST_CHECK enum err engine_history(struct engine *e, int64_t from, int64_t to, size_t n_revisions_max, size_t bytes_max,
                                   void (*each)(void *arg, const struct change *c), void *arg, int64_t *next, struct err_ctx *ec);
/* The KeyValue of `key` as of revision `at`: *out is a new reference, NULL when there was none or it is compacted. */
MUST_CHECK enum err engine_kv_at(struct engine *e, struct slice key, int64_t at, struct buf **out, struct err_ctx *ec);

#endif

/* watch_dispatch.h - what one batch, or one slice of history, holds for whom.
 *
 * What        Collects changes and the groups they hit, and encodes each change's `events` field
 * once per variant (with and without prev_kv), whoever asks for it. A group's watchers that want
 * the same kind of events share one array of slices. Callers     engine/watch.c only.   Thread  its
 * hub's. Lifetime    everything handed out is valid until the next group is chosen.
 */
#ifndef ENGINE_WATCH_DISPATCH_H
#define ENGINE_WATCH_DISPATCH_H

#include "engine/cold.h"
#include "engine/watch.h"
#include "engine/watch_match.h"

struct watch_dispatch; /* opaque */

enum event_form { EVENT_PLAIN, EVENT_WITH_PREV, EVENT_BARE };

struct watch_dispatch *watch_dispatch_create(struct engine *e);
void watch_dispatch_destroy(struct watch_dispatch **d);
void watch_dispatch_reset(struct watch_dispatch *d); /* forget all; groups lose their hits */

/* Take in the changes of `batch`, and note each for every group of `m` with a watcher on `list`. It
 * returns false when *effort, which it increases, has reached `effort_max`: then call it again.
 * After true, a batch of later revisions may follow. */
bool watch_dispatch_match(struct watch_dispatch *d, const struct watch_matcher *m,
                          enum watch_list list, const struct event_batch *batch, size_t *effort,
                          size_t effort_max);

/* The i-th group that was hit; NULL past the last. Choosing a group drops what was made for the one
 * before. */
struct watch_group *watch_dispatch_group(struct watch_dispatch *d, size_t i);

/* What the dispatch has for one watcher of the chosen group. */
struct watch_offer {
    struct watch_delivery delivery; /* n_events may be 0; header_revision is left to the caller */
    int64_t first, last;            /* the revisions of its first and last event */
    int64_t end;   /* it covers no revision from this one on; INT64_MAX: it covers all */
    bool is_large; /* revision `end` is for deliver_large */
    bool is_cold;  /* previous values are missing, so it must not be delivered */
};

/* The events at or after revision `from` for watchers of this kind. With `cold`, previous values that
 * are cold are added to it. It increases *effort by what the encoding has cost. */
void watch_dispatch_offer(struct watch_dispatch *d, unsigned filters, enum event_form form,
                          int64_t from, struct cold *cold, size_t *effort, struct watch_offer *out);

#endif

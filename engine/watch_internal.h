/* watch_internal.h - the state of a hub, of its watchers and of its round.
 *
 * What        Types only. The top of watch.c explains them.
 * Callers     engine/watch.c.   Thread  the hub's, unless a field says otherwise.
 */
#ifndef ENGINE_WATCH_INTERNAL_H
#define ENGINE_WATCH_INTERNAL_H

#include "engine/watch_dispatch.h"
#include "engine/watch_match.h"
#include "engine/watch_slice.h"

enum watcher_state { WAITING, CATCHING, LIVE, DEAD, N_STATES };

struct watcher {
    struct watch_group *group;
    struct watcher *following; /* of the same list of the group */
    struct watcher **pointed_at_by;
    /* Lowest revision not given. Kept up for LIVE ones only when something is given to them: what
     * they have seen is all before the hub's revision too. */
    int64_t next;
    int64_t start; /* progress may be told from here on */
    const struct watch_owner *owner;
    void *arg;
    uint32_t catcher;   /* place among the hub's catchers while CATCHING */
    uint32_t admission; /* the number of the one that it needs; 0: none */
    uint8_t filters;
    uint8_t form; /* enum event_form */
    uint8_t state;
    bool removed;  /* in a dispatch: to be freed at its end */
    bool resumed;  /* in a dispatch: to be placed at its end */
    bool deferred; /* stands in the hub's list for the end of the dispatch */
};

enum { FEED_NEEDED = 1, FEED_HAS_GAP = 2 };

struct round {
    size_t n_batches; /* it has the first so many of the hub's `batches` */
    size_t n_matched; /* of those */
    enum watch_list list;
    int64_t from, to;       /* it has all changes of the revisions from..to-1 */
    int64_t reached;        /* before this revision, no watcher's events were cut short */
    size_t n_groups;        /* that were begun */
    struct watcher *unseen; /* the next of the last of them */
};

struct watch_hub {
    struct engine *engine;
    struct watch_matcher *matcher;
    struct watch_dispatch *dispatch;
    int64_t revision;
    bool dispatching;
    struct round round;
    size_t n_watchers;
    _Atomic unsigned feed; /* any thread; see watch_hub_needs_feed */
    bool is_paused;
    size_t effort, effort_max; /* since the last step */
    uint64_t n_changes;        /* see watch_hub_changes */
    struct watcher **catchers; /* owned */
    size_t n_catchers, cap_catchers;
    struct watcher **deferred; /* owned */
    size_t n_deferred, cap_deferred;
    int64_t scan_from;                         /* the slice after this one begins here or later */
    bool near_turn;                            /* the next slice is for those near the feed's end */
    struct gauge *watchers_gauge, *slow_gauge; /* NULL without metrics */
    struct counter *events_counter;
    uint64_t n_delivered;            /* events of this dispatch, for the counter */
    void (*start_worker)(void *arg); /* NULL: the hub waits for the disk itself */
    void *worker_arg;
    struct cold cold; /* previous values that this dispatch has missed */
    bool may_wait;    /* in this dispatch */
    bool working;     /* a worker has the slice */
    struct watch_slice slice;
    uint32_t admission; /* the number of the next one; 0: no watcher has to wait */
    bool has_unadmitted;
    uint64_t admitted_ms; /* the time of the last one */
    uint64_t n_slices;    /* that a worker has read since */
    struct event_batch
        *batches[WATCH_SLICE_REVISIONS]; /* refs; a slice, or one for each revision */
};

#endif

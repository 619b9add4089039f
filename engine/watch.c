/* watch.c - the hub: who stands where in the feed.
 *
 *     WAITING ──► LIVE        when placed, its next revision is above the hub's
 *     WAITING ──► CATCHING    when placed, otherwise
 *     CATCHING ──► LIVE       at the feed's end
 *     CATCHING ──► DEAD       compacted
 *     LIVE, CATCHING ──► WAITING   its stream is full
 *     LIVE ──► CATCHING       a snapshot took the place of what would have come by the feed, or a
 *                             round had more for it than one delivery holds
 *
 * A watcher is WAITING when it is new, or when its stream was full and watch_resume has not been
 * called. Only LIVE ones are matched against batches, only CATCHING ones against history; both by
 * group, and the watchers of one group and kind share their events.
 *
 * Scan        One slice of history serves every CATCHING watcher whose `next` lies within it; those
 *             before it wait and those behind it are skipped. The scan goes upwards and starts
 *             anew from the lowest when nobody far from the feed's end is ahead of it, so that
 *             late joiners cannot hold it at the far end for ever. Every other slice goes to
 *             those near the feed's end, so that a stream that was full for a moment does not
 *             wait for a long scan. All read up to the hub's revision, and whoever has got that
 *             far is LIVE: the next batch is the first it has not seen.
 *
 * Round       A slice, or the batches that came together, are matched and then offered group by
 *             group. When the budget is spent, the round pauses; to everything else that is like a
 *             long callback.
 *
 * Callbacks   may add, resume and remove watchers. While one runs no list changes under the loops:
 *             additions and resumptions are remembered and take place at the end of the dispatch;
 *             removals only mark.
 */
#include "engine/watch.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/rare.h"
#include "engine/watch_admission.h"
#include "engine/watch_internal.h"

#define BIT(s) (1u << (unsigned)(s))
static const unsigned legal[N_STATES] = {
    [WAITING] = BIT(CATCHING) | BIT(LIVE),
    [CATCHING] = BIT(WAITING) | BIT(LIVE) | BIT(DEAD),
    [LIVE] = BIT(WAITING) | BIT(CATCHING),
    [DEAD] = 0,
};
static const enum watch_list list_of[N_STATES] = {
    [WAITING] = LIST_PARKED, [CATCHING] = LIST_CATCHING, [LIVE] = LIST_LIVE, [DEAD] = LIST_PARKED};

#define EFFORT_OFFER 12u
#define OFFER_BYTES_PER_UNIT 64u /* that an owner copies into fresh memory */

/* --- lists and states
 * --------------------------------------------------------------------------------- */

static void link_to(struct watcher *w, enum watch_list list)
{
    struct watcher **head = &w->group->lists[list];
    w->following = *head;
    w->pointed_at_by = head;
    if (*head != NULL) {
        (*head)->pointed_at_by = &w->following;
    }
    *head = w;
}

static void unlink_from_list(struct watcher *w)
{
    *w->pointed_at_by = w->following;
    if (w->following != NULL) {
        w->following->pointed_at_by = w->pointed_at_by;
    }
}

static struct watcher **append(struct watcher **list, size_t *n, size_t *cap, struct watcher *w)
{
    if (*n == *cap) {
        *cap = *cap == 0 ? 16 : *cap * 2;
        list = xrealloc(list, *cap * sizeof(struct watcher *));
    }
    list[(*n)++] = w;
    return list;
}

static void leave_catchers(struct watch_hub *h, struct watcher *w)
{
    struct watcher *last = h->catchers[--h->n_catchers];
    ASSERT(h->catchers[w->catcher] == w);
    h->catchers[w->catcher] = last;
    last->catcher = w->catcher;
}

/* A watcher that is neither live nor dead is behind: etcd calls it slow. */
static bool is_slow(const struct watcher *w)
{
    return w->state == WAITING || w->state == CATCHING;
}

static void count_slow(struct watch_hub *h, const struct watcher *w, double n)
{
    if (h->slow_gauge != NULL && is_slow(w)) {
        gauge_add(h->slow_gauge, n);
    }
}

static void move(struct watch_hub *h, struct watcher *w, enum watcher_state to)
{
    ASSERT((legal[w->state] & BIT(to)) != 0);
    h->n_changes++;
    if (w->state == CATCHING) {
        leave_catchers(h, w);
    }
    count_slow(h, w, -1);
    unlink_from_list(w);
    w->state = (uint8_t)to;
    link_to(w, list_of[to]);
    count_slow(h, w, 1);
    if (to == CATCHING) {
        w->catcher = (uint32_t)h->n_catchers;
        h->catchers = append(h->catchers, &h->n_catchers, &h->cap_catchers, w);
    }
}

/* Where a waiting watcher belongs. */
static void place(struct watch_hub *h, struct watcher *w)
{
    w->resumed = false;
    move(h, w, w->next > h->revision ? LIVE : CATCHING);
}

static void watcher_free(struct watch_hub *h, struct watcher *w)
{
    struct watch_group *g = w->group;
    if (w->state == CATCHING) {
        leave_catchers(h, w);
    }
    count_slow(h, w, -1);
    unlink_from_list(w);
    g->n_whole -= w->owner->deliver_large == NULL;
    free(w);
    g->n_watchers--;
    if (g->n_watchers == 0) {
        watch_matcher_remove(h->matcher, &g);
    }
    if (--h->n_watchers == 0) {
        h->feed = 0;
    }
    if (h->watchers_gauge != NULL) {
        gauge_add(h->watchers_gauge, -1);
    }
}

/* --- dispatching: no list changes between begin and end, except by the loops themselves
 * --------------------- */

static void defer(struct watch_hub *h, struct watcher *w)
{
    if (!w->deferred) {
        w->deferred = true;
        h->deferred = append(h->deferred, &h->n_deferred, &h->cap_deferred, w);
    }
}

static void begin_dispatch(struct watch_hub *h)
{
    ASSERT(!h->dispatching);
    h->dispatching = true;
    h->n_changes++;
}

static void end_dispatch(struct watch_hub *h)
{
    if (h->events_counter != NULL && h->n_delivered > 0) {
        counter_add(h->events_counter, h->n_delivered);
    }
    h->n_delivered = 0;
    watch_dispatch_reset(h->dispatch);
    for (size_t i = 0; i < h->n_deferred; i++) {
        struct watcher *w = h->deferred[i];
        w->deferred = false;
        if (w->removed) {
            RARE("a watcher is removed during a delivery");
            watcher_free(h, w);
        } else if (w->resumed && w->state == WAITING) {
            place(h, w);
        }
    }
    h->n_deferred = 0;
    h->dispatching = false;
    h->n_changes++;
}

/* The invariants of a delivery: see watch.h. */
static void check_delivery(const struct watcher *w, const struct watch_delivery *d, int64_t first,
                           int64_t last)
{
    ASSERT(first >= w->next);
    ASSERT(first >= w->start);
    ASSERT(last >= first);
    ASSERT(last <= d->header_revision);
}

/* The watcher has not taken what begins at revision `first`; nothing before that is for it. */
static void keep_waiting(struct watch_hub *h, struct watcher *w, int64_t first)
{
    if (!w->removed) {
        w->next = first;
        move(h, w, WAITING);
        if (w->resumed) {
            defer(h, w);
        }
    }
}

static void offer_large(struct watch_hub *h, struct watcher *w, int64_t revision)
{
    bool is_live = h->round.list == LIST_LIVE;
    struct watch_revision r = {.batch = h->batches[is_live ? revision - h->round.from : 0],
                               .revision = revision,
                               .header_revision = is_live ? revision : h->revision,
                               .filters = w->filters,
                               .prev_kv = w->form == EVENT_WITH_PREV};
    watcher_range(w, &r.key, &r.range_end);
    ASSERT(revision >= w->start);
    w->resumed = false;
    if (w->owner->deliver_large(w->arg, w, &r)) {
        w->next = revision + 1;
    } else {
        RARE("a watcher's stream is too full for a large revision");
        keep_waiting(h, w, revision);
    }
}

/* Offer the chosen group's events from w->next on. On success, also when there are none, `next` is
 * behind what was offered; else the watcher waits. */
static void offer(struct watch_hub *h, struct watcher *w)
{
    struct watch_offer o;
    struct watch_delivery *d = &o.delivery;
    struct cold *cold = h->start_worker == NULL || h->may_wait ? NULL : &h->cold;
    watch_dispatch_offer(h->dispatch, w->filters, w->form, w->next, cold, &h->effort, &o);
    int64_t done = o.end < h->round.to ? o.end : h->round.to;
    h->round.reached = done < h->round.reached ? done : h->round.reached;
    h->effort += EFFORT_OFFER;
    if (d->n_events == 0) {
        if (o.is_large && w->next <= o.end) {
            offer_large(h, w, o.end);
        } else if (w->next < done) {
            w->next = done;
        }
        return;
    }
    d->header_revision = h->round.list == LIST_LIVE ? o.last : h->revision;
    check_delivery(w, d, o.first, o.last);
    ASSERT(o.last < done);
    w->resumed = o.is_cold; /* then it catches up, once a worker has loaded the values */
    if (!o.is_cold && w->owner->deliver(w->arg, w, d)) {
        w->next = done;
        h->n_delivered += d->n_events;
        h->effort += d->n_events + d->bytes / OFFER_BYTES_PER_UNIT;
    } else {
        RARE_IF(!o.is_cold, "a watcher's stream is full");
        RARE_IF(o.is_cold, "a watcher waits for cold previous values");
        keep_waiting(h, w, o.first);
    }
}

/* A live watcher's `next` may be older than the round. */
static bool is_due(const struct round *r, const struct watcher *w)
{
    return !w->removed && w->next < r->to && (r->list == LIST_LIVE || w->next >= r->from);
}

/* Takes the batches. */
static void begin_round(struct watch_hub *h, struct event_batch *const *batches, size_t n,
                        enum watch_list list, int64_t from, int64_t to)
{
    begin_dispatch(h);
    memcpy(h->batches, batches, n * sizeof(struct event_batch *));
    h->round = (struct round){.n_batches = n, .list = list, .from = from, .to = to, .reached = to};
}

/* false: the budget is spent before the round's end. */
static bool run_round(struct watch_hub *h)
{
    struct round *r = &h->round;
    for (; r->n_matched < r->n_batches; r->n_matched++) {
        if (!watch_dispatch_match(h->dispatch, h->matcher, r->list, h->batches[r->n_matched],
                                  &h->effort, h->effort_max)) {
            RARE("the hub pauses while it matches");
            return false;
        }
    }
    for (;;) {
        if (r->unseen == NULL) {
            struct watch_group *g = watch_dispatch_group(h->dispatch, r->n_groups++);
            if (g == NULL) {
                return true;
            }
            r->unseen = g->lists[r->list];
        } else if (h->effort >= h->effort_max) {
            RARE("the hub pauses between two watchers");
            return false;
        } else {
            struct watcher *w = r->unseen;
            r->unseen = w->following;
            if (is_due(r, w)) {
                offer(h, w);
            }
            if (w->state == LIVE && is_due(r, w)) {
                RARE("a round has more for a live watcher than one delivery holds");
                move(h, w, CATCHING);
            }
        }
    }
}

static void end_round(struct watch_hub *h)
{
    end_dispatch(h);
    event_batches_unref(h->batches, h->round.n_batches);
}

/* --- live
 * ------------------------------------------------------------------------------------------------------
 */

static void go_on_live(struct watch_hub *h)
{
    h->is_paused = !run_round(h);
    if (!h->is_paused) {
        end_round(h);
        h->cold.n = 0; /* catching up finds them again */
    }
}

size_t watch_hub_feed(struct watch_hub *h, struct event_batch *const *batches, size_t n)
{
    ASSERT(!h->dispatching);
    /* Batches that were under way when the hub was made, skipped a gap or was told of a snapshot
     * are in its past already. */
    int64_t from = batches[0]->revision;
    if (from <= h->revision) {
        event_batches_unref(batches, 1);
        return 1;
    }
    ASSERT(from == h->revision + 1);
    n = event_batches_in_round(batches, n);
    h->revision += (int64_t)n;
    begin_round(h, batches, n, LIST_LIVE, from, h->revision + 1);
    go_on_live(h);
    return n;
}

/* This and watch_add both modify `feed`, so one of them comes first. Either the batches are fed, or
 * watch_add sees the gap, and then also the engine's revision that was published before it. */
bool watch_hub_needs_feed(struct watch_hub *h)
{
    return (atomic_fetch_or(&h->feed, FEED_HAS_GAP) & FEED_NEEDED) != 0;
}

size_t watch_hub_n_watchers(const struct watch_hub *h)
{
    return h->n_watchers;
}

struct restoring {
    struct watch_hub *h;
    int64_t seen; /* by those who were live */
};

static void restore_group(void *arg, struct watch_group *g)
{
    const struct restoring *r = arg;
    struct watcher *following = NULL;
    for (struct watcher *w = g->lists[LIST_LIVE]; w != NULL; w = following) {
        following = w->following;
        w->next = w->next > r->seen ? w->next : r->seen + 1;
        if (w->next <= r->h->revision) {
            RARE("a snapshot makes a live watcher catch up");
            move(r->h, w, CATCHING);
        }
    }
}

void watch_hub_restored(struct watch_hub *h, int64_t revision)
{
    ASSERT(!h->dispatching);
    /* A hub made after the engine took the snapshot knows its revision, or a later one. */
    if (revision <= h->revision) {
        return;
    }
    struct restoring r = {.h = h, .seen = h->revision};
    h->revision = revision;
    h->n_changes++;
    watch_matcher_each(h->matcher, restore_group, &r);
}

/* --- catching up
 * -------------------------------------------------------------------------------------------------
 */

/* Where the next slice begins: always at some watcher's `next`. INT64_MAX: none is admitted. */
static int64_t choose_slice(struct watch_hub *h)
{
    int64_t near_from = h->revision - (int64_t)WATCH_SLICE_REVISIONS;
    int64_t lowest = INT64_MAX;
    int64_t ahead = INT64_MAX;
    int64_t near = INT64_MAX;
    for (size_t i = 0; i < h->n_catchers; i++) {
        if (h->has_unadmitted && h->catchers[i]->admission == h->admission) {
            continue;
        }
        int64_t next = h->catchers[i]->next;
        lowest = next < lowest ? next : lowest;
        if (next > near_from) {
            near = next < near ? next : near;
        } else if (next >= h->scan_from) {
            ahead = next < ahead ? next : ahead;
        }
    }
    h->near_turn = !h->near_turn;
    if (h->near_turn && near != INT64_MAX) {
        RARE_IF(near > lowest, "a watcher near the end overtakes a long scan");
        return near;
    }
    int64_t from = ahead != INT64_MAX ? ahead : lowest;
    RARE_IF(from > lowest, "a scan leaves a late watcher for its next round");
    h->scan_from = from;
    return from;
}

static void kill_compacted(struct watch_hub *h)
{
    int64_t compact_revision = engine_compact_revision(h->engine);
    begin_dispatch(h);
    /* Backwards, because who leaves is replaced by the last. */
    for (size_t i = h->n_catchers; i > 0; i--) {
        struct watcher *w = h->catchers[i - 1];
        if (w->next < compact_revision && !w->removed) {
            RARE("a watcher's revision is compacted");
            move(h, w, DEAD);
            w->owner->compacted(w->arg, w, compact_revision);
        }
    }
    end_dispatch(h);
}

static void start_worker(struct watch_hub *h)
{
    h->working = true;
    h->start_worker(h->worker_arg);
}

/* Returns whether another step is due. */
static bool go_on_catching_up(struct watch_hub *h)
{
    struct round *r = &h->round;
    h->is_paused = !run_round(h);
    if (h->is_paused) {
        return true;
    }
    for (size_t i = h->n_catchers; i > 0; i--) {
        struct watcher *w = h->catchers[i - 1];
        if (!w->group->touched && is_due(r, w)) { /* nothing in the slice was for its range */
            w->next = r->to;
        }
        if (!w->removed && w->next > h->revision) {
            move(h, w, LIVE);
        }
    }
    if (r->from == h->scan_from) {
        h->scan_from = r->reached > r->from ? r->reached : r->from + 1;
    }
    end_round(h);
    h->may_wait = false;
    if (h->cold.n == 0) {
        watch_slice_reset(&h->slice);
        return h->n_catchers > 0;
    }
    RARE("a worker loads the previous values of a slice");
    watch_slice_want(&h->slice, r->from, r->to - 1, &h->cold);
    start_worker(h);
    return false;
}

/* The slice is loaded. Returns whether another step is due. */
static bool serve_slice(struct watch_hub *h)
{
    struct watch_slice *s = &h->slice;
    enum err e = watch_slice_check(s, h->engine);
    if (e != OK) {
        watch_slice_reset(s);
        if (e == ERR_COMPACTED) {
            kill_compacted(h);
            return h->n_catchers > 0;
        }
        /* A damaged store is the engine's to report. Everybody keeps the place; nothing is gained
         * by calling again at once. */
        return false;
    }
    ASSERT(s->next > s->from);
    ASSERT(s->next <= h->revision + 1);
    h->may_wait = s->warmed; /* so a slice is served even if memory cannot hold its values */
    struct event_batch *batch = event_batch_ref(s->batch);
    begin_round(h, &batch, 1, LIST_CATCHING, s->from, s->next);
    return go_on_catching_up(h);
}

bool watch_hub_step(struct watch_hub *h)
{
    h->effort = 0;
    if (h->is_paused && h->round.list == LIST_LIVE) {
        go_on_live(h);
        return true;
    }
    if (h->is_paused) {
        return go_on_catching_up(h);
    }
    ASSERT(!h->dispatching);
    if (h->working || (h->n_catchers == 0 && h->slice.from == 0)) {
        return false;
    }
    if (h->slice.from != 0) {
        return serve_slice(h);
    }
    int64_t from = choose_slice(h);
    if (from == INT64_MAX) {
        return false;
    }
    watch_slice_want(&h->slice, from, h->revision, &h->cold);
    if (h->start_worker == NULL || engine_history_is_recent(h->engine, from)) {
        watch_slice_load(&h->slice, h->engine);
        return serve_slice(h);
    }
    RARE("a worker reads a slice of history");
    h->n_slices++;
    start_worker(h);
    return false;
}

uint64_t watch_hub_admit(struct watch_hub *h, uint64_t now_ms)
{
    if (!h->has_unadmitted && h->admission != 0) {
        return 0;
    }
    uint64_t wait_ms = h->n_slices > 1 ? h->n_slices * WATCH_ADMISSION_MS_PER_SLICE : 0;
    uint64_t due_ms = h->admitted_ms + MIN(wait_ms, WATCH_ADMISSION_MS_MAX);
    if (now_ms < due_ms) {
        return due_ms;
    }
    h->admission++;
    h->has_unadmitted = false;
    h->admitted_ms = now_ms;
    h->n_slices = 0;
    return 0;
}

void watch_hub_set_budget(struct watch_hub *h, size_t effort)
{
    h->effort_max = effort > 0 ? effort : SIZE_MAX;
}

bool watch_hub_is_paused(const struct watch_hub *h)
{
    return h->is_paused;
}

void watch_hub_count_events(struct watch_hub *h, size_t n)
{
    if (h->events_counter != NULL) {
        counter_add(h->events_counter, n);
    }
}

uint64_t watch_hub_changes(const struct watch_hub *h)
{
    return h->n_changes;
}

void watch_hub_use_worker(struct watch_hub *h, void (*start)(void *arg), void *arg)
{
    h->start_worker = start;
    h->worker_arg = arg;
}

void watch_hub_work(struct watch_hub *h)
{
    watch_slice_load(&h->slice, h->engine);
}

void watch_hub_worked(struct watch_hub *h)
{
    h->working = false;
}

/* --- the hub and its watchers
 * ----------------------------------------------------------------------------------------- */

struct watch_hub *watch_hub_create(struct engine *e, struct metrics *m)
{
    struct watch_hub *h = xcalloc(1, sizeof(*h));
    h->engine = e;
    h->matcher = watch_matcher_create();
    h->dispatch = watch_dispatch_create(e);
    h->revision = engine_revision(e);
    h->effort_max = SIZE_MAX;
    if (m != NULL) {
        h->watchers_gauge = metrics_gauge(m, "etcd_debugging_mvcc_watcher_total",
                                          "Watchers registered on this member.", NULL);
        h->slow_gauge = metrics_gauge(m, "etcd_debugging_mvcc_slow_watcher_total",
                                      "Watchers that are behind and have to catch up.", NULL);
        h->events_counter = metrics_counter(m, "etcd_debugging_mvcc_events_total",
                                            "Events delivered to watchers.", NULL);
    }
    return h;
}

static void free_group_watchers(void *arg, struct watch_group *g)
{
    struct watch_hub *h = arg;
    for (size_t i = 0; i < N_LISTS; i++) {
        while (g->lists[i] != NULL) {
            struct watcher *w = g->lists[i];
            g->lists[i] = w->following;
            count_slow(h, w, -1);
            if (h->watchers_gauge != NULL) {
                gauge_add(h->watchers_gauge, -1);
            }
            free(w);
        }
    }
}

void watch_hub_destroy(struct watch_hub **hp)
{
    struct watch_hub *h = *hp;
    *hp = NULL;
    if (h == NULL) {
        return;
    }
    if (h->is_paused) {
        end_round(h);
    }
    ASSERT(!h->dispatching);
    watch_matcher_clear(h->matcher, free_group_watchers, h);
    watch_matcher_destroy(&h->matcher);
    watch_dispatch_destroy(&h->dispatch);
    watch_slice_reset(&h->slice);
    cold_deinit(&h->cold);
    free(h->catchers);
    free(h->deferred);
    free(h);
}

struct watcher *watch_add(struct watch_hub *h, const struct watch_spec *spec,
                          int64_t *live_revision)
{
    ASSERT(!spec->bare || spec->owner->deliver_large == NULL);
    bool has_gap = h->n_watchers++ == 0 && atomic_exchange(&h->feed, FEED_NEEDED) == FEED_HAS_GAP;
    int64_t live = engine_revision(h->engine);
    if (has_gap) {
        RARE("a hub skips the revisions that came while it had no watcher");
        h->revision = live;
    }
    struct watcher *w = xcalloc(1, sizeof(*w));
    w->group = watch_matcher_group(h->matcher, spec->key, spec->range_end);
    w->group->n_watchers++;
    w->group->n_whole += spec->owner->deliver_large == NULL;
    /* The live revision may be ahead of the hub's: what is on its way here happened before this
     * watcher. */
    w->next = spec->start_revision > 0 ? spec->start_revision : live + 1;
    w->start = spec->start_revision > 0 ? spec->start_revision : live;
    w->owner = spec->owner;
    w->arg = spec->arg;
    w->filters = (uint8_t)(spec->filters & (WATCH_NO_PUT | WATCH_NO_DELETE));
    w->form = spec->bare ? EVENT_BARE : spec->prev_kv ? EVENT_WITH_PREV : EVENT_PLAIN;
    if (h->admission != 0 && w->next <= h->revision && !engine_history_is_recent(h->engine, w->next)) {
        w->admission = h->admission;
        h->has_unadmitted = true;
    }
    w->state = WAITING;
    link_to(w, LIST_PARKED);
    count_slow(h, w, 1);
    if (h->watchers_gauge != NULL) {
        gauge_add(h->watchers_gauge, 1);
    }
    if (h->dispatching) {
        w->resumed = true;
        defer(h, w);
    } else {
        place(h, w);
    }
    *live_revision = live;
    return w;
}

void watch_remove(struct watch_hub *h, struct watcher **wp)
{
    struct watcher *w = *wp;
    *wp = NULL;
    if (w == NULL) {
        return;
    }
    ASSERT(!w->removed);
    if (h->dispatching) {
        w->removed = true;
        defer(h, w);
    } else {
        watcher_free(h, w);
    }
}

void *watcher_arg(const struct watcher *w)
{
    return w->arg;
}

void watcher_range(const struct watcher *w, struct slice *key, struct slice *range_end)
{
    const struct watch_group *g = w->group;
    *key = slice_of(g->data, g->key_len);
    *range_end = g->endless ? slice_of("\0", 1) : slice_of(g->data + g->key_len, g->end_len);
}

void watch_resume(struct watch_hub *h, struct watcher *w)
{
    ASSERT(!w->removed);
    if (h->dispatching) {
        /* Perhaps from within its own delivery, about to be refused. */
        w->resumed = true;
        if (w->state == WAITING) {
            defer(h, w);
        }
    } else if (w->state == WAITING) {
        place(h, w);
    }
}

bool watcher_synced(const struct watch_hub *h, const struct watcher *w)
{
    return w->state == LIVE && h->revision >= w->start && !h->is_paused;
}

int64_t watcher_revisions_behind(const struct watch_hub *h, const struct watcher *w)
{
    return h->revision - w->next + 1;
}

int64_t watch_hub_revision(const struct watch_hub *h)
{
    return h->revision;
}

/* watch.c - clients that watch, and go from member to member without missing anything.
 *
 * A watching client goes on where it was: at the revision behind the last one that it was given, on whatever member it finds. What it is
 * given is judged event by event (deliveries.h). Some clients' streams are full every now and then.
 */
#include "tests/sim/sim.h"

#include <inttypes.h>

#include "base/wire.h"
#include "engine/watch_large.h"
#include "tests/sim/deliveries.h"

static void leave(struct watching *w);

static bool deliver(void *arg, struct watcher *watcher, const struct watch_delivery *d)
{
    struct watching *w = arg;
    (void)watcher;
    if (rng_chance(&w->sim->rng, w->refuse)) {
        return false; /* the stream is full; a later tick resumes it */
    }
    deliveries_judge(w, d);
    if (SIM_TINY && !w->sim->calm && rng_chance(&w->sim->rng, 10)) {
        leave(w);
    }
    return true;
}

/* Read the revision at once, and judge it as one delivery. */
static bool deliver_large(void *arg, struct watcher *watcher, const struct watch_revision *r)
{
    struct watching *w = arg;
    (void)watcher;
    if (rng_chance(&w->sim->rng, w->refuse)) {
        return false;
    }
    struct watch_large *large = watch_large_open(member_engine(w->node->m), r, 0);
    struct bytes all = {0}, events = {0};
    uint64_t bytes = 0;
    size_t n = 0;
    enum err e = OK;
    for (bool is_last = false; e == OK && !is_last;) {
        e = watch_large_measure(large, &bytes, &is_last);
    }
    for (bool is_last = false; e == OK && !is_last;) {
        e = watch_large_read(large, all.len + 200, &all, &n, &is_last);
    }
    watch_large_close(&large);
    struct wire_field f;
    for (struct slice rest = bytes_slice(&all), from = rest; wire_next(&rest, &f) == OK; from = rest) {
        from.len -= rest.len;
        bytes_add(&events, &from, sizeof(from));
    }
    const struct watch_delivery d = {(struct slice *)(void *)events.data, events.len / sizeof(struct slice), bytes, r->header_revision, true};
    if (e != OK) {
        sim_violation(w->sim, "watch", "%s cannot read a large revision: %s", w->node->name, err_text(e));
    } else if (d.n_events > 0) {
        watch_hub_count_events(w->node->hub, d.n_events);
        deliveries_judge(w, &d);
    }
    bytes_deinit(&all);
    bytes_deinit(&events);
    return true;
}

static void skip_to(struct watching *w, int64_t revision)
{
    const struct model *m = node_model(w->node);
    while (w->cursor < m->n_events && m->events[w->cursor].revision < revision) {
        w->cursor++;
    }
    w->next = revision;
}

static void compacted(void *arg, struct watcher *watcher, int64_t revision)
{
    struct watching *w = arg;
    struct sim *s = w->sim;
    (void)watcher;
    if (revision > node_model(w->node)->compacted || w->next >= revision) {
        sim_violation(s, "watch", "%s: a watch at revision %" PRId64 " hears that %" PRId64 " is compacted (the model: %" PRId64 ")", w->node->name, w->next,
                      revision, node_model(w->node)->compacted);
    }
    w->dead = true;
    skip_to(w, revision);
}

static const struct watch_owner owner = {.deliver = deliver, .compacted = compacted};
static const struct watch_owner streaming_owner = {deliver, compacted, deliver_large};

static void set_range(struct watching *w, ProtobufCBinaryData key, ProtobufCBinaryData range_end)
{
    w->spec.key = slice_of(key.data, key.len);
    w->spec.range_end = slice_of(range_end.data, range_end.len);
    w->span = keys_span(&w->sim->keys, key, range_end);
}

/* Another watch, with any options. It starts now, in the past or a little in the future. */
static void draw_watch(struct watching *w)
{
    struct rng *rng = &w->sim->rng;
    const struct model *m = node_model(w->node);
    do {
        ProtobufCBinaryData key, range_end;
        keys_draw(&w->sim->keys, rng, &key, &range_end);
        set_range(w, key, range_end);
    } while (w->span.first >= w->span.end);
    w->spec.filters = rng_chance(rng, 300) ? (unsigned)rng_below(rng, 4) : 0;
    w->spec.prev_kv = rng_chance(rng, 500);
    w->spec.bare = rng_chance(rng, 150);
    uint64_t oldest = m->compacted > 1 ? (uint64_t)m->compacted - 1 : 1;
    w->spec.start_revision = rng_chance(rng, 200) ? 0 : (int64_t)rng_between(rng, oldest, (uint64_t)m->revision + 3);
    w->cursor = 0;
}

static void attach(struct watching *w)
{
    struct sim *s = w->sim;
    struct node *n = sim_random_up(s);
    if (n == NULL || n->doomed) {
        return;
    }
    if (w->history != n->history) {
        w->cursor = 0;
        w->next = 1;
    }
    w->node = n;
    w->dead = false;
    w->spec.start_revision = w->next;
    if (SIM_TINY && !s->calm && rng_chance(&s->rng, 500)) {
        draw_watch(w);
    }
    int64_t live = 0;
    w->spec.owner = SIM_TINY && !w->spec.bare && rng_chance(&s->rng, 800) ? &streaming_owner : &owner;
    w->w = watch_add(n->hub, &w->spec, &live);
    w->next = w->spec.start_revision != 0 ? w->spec.start_revision : live + 1;
    w->first = w->next;
}

static void leave(struct watching *w)
{
    watch_remove(w->node->hub, &w->w);
    w->history = w->node->history;
    w->node = NULL;
}

/* A progress notification would name the hub's revision, so nothing up to it may be missing. */
static void judge_progress(const struct watching *w)
{
    const struct model_event *due = deliveries_next(w, node_model(w->node));
    if (due != NULL && watcher_synced(w->node->hub, w->w) && due->revision <= watch_hub_revision(w->node->hub)) {
        sim_violation(w->sim, "watch", "%s calls a watcher synced that lacks revision %" PRId64, w->node->name, due->revision);
    }
}

static void judge_metrics(struct sim *s)
{
    for (const struct node *n = s->nodes; n < s->nodes + SIM_SLOTS; n++) {
        if (n->hub != NULL && watch_hub_is_paused(n->hub)) {
            return; /* it counts at the end of its round */
        }
    }
    double attached = 0;
    double behind = 0; /* at most: a watcher of the future is not synced either */
    for (const struct watching *w = s->watches; w < s->watches + SIM_WATCHES; w++) {
        attached += w->node != NULL;
        behind += w->node != NULL && !w->dead && !watcher_synced(w->node->hub, w->w);
    }
    double watchers = gauge_value(metrics_gauge(s->metrics, "etcd_debugging_mvcc_watcher_total", "", NULL));
    double slow = gauge_value(metrics_gauge(s->metrics, "etcd_debugging_mvcc_slow_watcher_total", "", NULL));
    uint64_t events = counter_value(metrics_counter(s->metrics, "etcd_debugging_mvcc_events_total", "", NULL));
    if (watchers != attached || slow < 0 || slow > behind || events != s->stats.watch_events) {
        sim_violation(s, "watch", "the metrics count %.0f watchers, %.0f slow ones and %" PRIu64 " events instead of %.0f, %.0f and %" PRIu64, watchers, slow,
                      events, attached, behind, s->stats.watch_events);
    }
}

static void go_on_event(struct sim *s, struct event *e)
{
    (void)s;
    e->node->hub_goes_on = false;
    (void)watch_hub_step(e->node->hub);
    node_feed_hub(e->node);
    watch_go_on_soon(e->node);
}

void watch_go_on_soon(struct node *n)
{
    struct sim *s = n->sim;
    if (!n->hub_goes_on && (watch_hub_is_paused(n->hub) || n->n_batches > 0 || n->was_restored)) {
        n->hub_goes_on = true;
        sim_schedule(s, &(struct event){.at = s->now + rng_below(&s->rng, MS / 2), .name = "hub", .run = go_on_event, .node = n, .life = n->life});
    }
}

static void watch_event(struct sim *s, struct event *e)
{
    struct watching *w = &s->watches[e->a];
    if (w->node == NULL) {
        attach(w);
    } else if (w->dead || (!s->calm && rng_chance(&s->rng, 30))) {
        leave(w);
        judge_metrics(s);
    } else {
        judge_progress(w);
        watch_resume(w->node->hub, w->w);
        struct node *n = w->node; /* a delivery may make the watcher leave */
        (void)watch_hub_step(n->hub);
        watch_go_on_soon(n);
    }
    struct event next = *e;
    next.at = s->now + rng_between(&s->rng, 5, 200) * MS * (s->calm ? 1u : s->set.pace);
    sim_schedule(s, &next);
}

bool watch_all_done(struct sim *s)
{
    const struct model *m = &s->wanted->model;
    for (size_t i = 0; i < SIM_WATCHES; i++) {
        const struct watching *w = &s->watches[i];
        if (w->node == NULL || deliveries_next(w, m) != NULL) {
            return false;
        }
    }
    return true;
}

static void worked_event(struct sim *s, struct event *e)
{
    (void)s;
    watch_hub_worked(e->node->hub);
    (void)watch_hub_step(e->node->hub);
    watch_go_on_soon(e->node);
}

/* Entries are applied both before the worker reads and before the hub hears of it. */
static void work_event(struct sim *s, struct event *e)
{
    watch_hub_work(e->node->hub);
    e->at = s->now + rng_below(&s->rng, 10 * MS);
    e->run = worked_event;
    sim_schedule(s, e);
}

static void start_worker(void *arg)
{
    struct node *n = arg;
    struct sim *s = n->sim;
    sim_schedule(s, &(struct event){.at = s->now + rng_below(&s->rng, 10 * MS), .name = "watch worker", .run = work_event, .node = n, .life = n->life});
}

void watch_node_up(struct node *n)
{
    n->hub = watch_hub_create(member_engine(n->m), n->sim->metrics);
    n->hub_goes_on = false;
    watch_hub_set_budget(n->hub, WATCH_TURN_EFFORT);
    if (SIM_TINY && rng_chance(&n->sim->rng, 700)) {
        watch_hub_use_worker(n->hub, start_worker, n);
    }
}

void watch_node_gone(struct node *n)
{
    for (size_t i = 0; i < SIM_WATCHES; i++) {
        struct watching *w = &n->sim->watches[i];
        if (w->node == n) {
            leave(w);
        }
    }
}

void watch_init(struct sim *s)
{
    for (size_t i = 0; i < SIM_WATCHES; i++) {
        struct watching *w = &s->watches[i];
        *w = (struct watching){.sim = s, .spec = {.owner = &owner, .arg = w}, .next = 1, .refuse = i % 5 == 0 ? 200 : 0};
        set_range(w, keys_name(&s->keys, (uint32_t)rng_below(&s->rng, SIM_KEYS)), (ProtobufCBinaryData){0});
        if (i % 2 == 0) {
            set_range(w, (ProtobufCBinaryData){1, (uint8_t *)"a"}, (ProtobufCBinaryData){1, (uint8_t *)"z"});
        }
        sim_schedule(s, &(struct event){.at = s->now + rng_between(&s->rng, 1, 500) * MS, .name = "watch", .run = watch_event, .a = i});
    }
}

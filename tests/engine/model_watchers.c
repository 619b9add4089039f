/* model_watchers.c - see model_watchers.h. */
#include "model_watchers.h"

#define CATCH_UP_STEPS_MAX 10000

static const struct model_change *next_event(const struct model_watcher *w)
{
    const struct model_change *c = w->seen == NULL ? w->all->model->first : w->seen->next;
    for (; c != NULL; c = c->next) {
        unsigned filter = c->kv.version == 0 ? WATCH_NO_DELETE : WATCH_NO_PUT;
        if (c->kv.mod_revision >= w->spec.start_revision && (w->spec.filters & filter) == 0 &&
            model_in_range(c->kv.key, binary_of(w->spec.key), binary_of(w->spec.range_end))) {
            break;
        }
    }
    return c;
}

static void expect_event(const struct model_watcher *w, Mvccpb__KeyValue kv, struct slice got)
{
    Mvccpb__Event event = MVCCPB__EVENT__INIT;
    event.kv = &kv;
    if (kv.version == 0) {
        event.type = MVCCPB__EVENT__EVENT_TYPE__DELETE;
    }
    if (w->spec.prev_kv && kv.version != 1) {
        event.prev_kv = model_get(w->all->model, kv.key, kv.mod_revision - 1);
    }
    Etcdserverpb__WatchResponse response = ETCDSERVERPB__WATCH_RESPONSE__INIT;
    response.events = (Mvccpb__Event *[]){&event};
    response.n_events = 1;
    expect_encoding(w->spec.bare ? &kv.base : &response.base, got);
}

static bool deliver(void *arg, struct watcher *watcher, const struct watch_delivery *d)
{
    struct model_watcher *w = arg;
    assert_ptr_equal(watcher_arg(watcher), w);
    assert_int_equal(d->header_revision, w->all->model->world->revision);
    if (random_in(&w->all->model->world->random, 50)) {
        return false;
    }
    size_t bytes = 0;
    for (size_t i = 0; i < d->n_events; i++) {
        w->seen = next_event(w);
        assert_non_null(w->seen);
        expect_event(w, w->seen->kv, d->events[i]);
        bytes += d->events[i].len;
    }
    assert_int_equal(d->bytes, bytes);
    const struct model_change *next = next_event(w);
    assert_true(next == NULL || next->kv.mod_revision > w->seen->kv.mod_revision);
    w->spec.start_revision = w->seen->kv.mod_revision + 1;
    w->all->n_events += d->n_events;
    return true;
}

static void compacted(void *arg, struct watcher *watcher, int64_t revision)
{
    (void)arg;
    (void)watcher;
    fail_msg("a watcher that had caught up lost revision %lld", (long long)revision);
}

static void start_worker(void *arg)
{
    struct model_watchers *all = arg;
    assert_false(all->has_work);
    all->has_work = true;
}

static void add(struct model_watcher *w)
{
    int64_t live = 0;
    w->watcher = watch_add(w->all->fixture->hub, &w->spec, &live);
    assert_int_equal(live, w->all->model->world->revision);
    if (w->spec.start_revision == 0) {
        w->spec.start_revision = live + 1;
    }
    struct slice key;
    struct slice end;
    watcher_range(w->watcher, &key, &end);
    assert_true(slice_eq(key, w->spec.key));
    assert_true(slice_eq(end, w->spec.range_end));
}

void watchers_connect(struct model_watchers *all)
{
    struct fixture *f = all->fixture;
    f->hub = watch_hub_create(f->e, f->metrics);
    watch_hub_use_worker(f->hub, start_worker, all);
    for (size_t i = 0; i < MODEL_WATCHERS; i++) {
        if (all->v[i].spec.owner != NULL) {
            add(&all->v[i]);
        }
    }
}

void watchers_disconnect(struct model_watchers *all)
{
    struct fixture *f = all->fixture;
    watch_hub_destroy(&f->hub);
    assert_null(f->hub);
    assert_int_equal(fixture_gauge(f, "etcd_debugging_mvcc_watcher_total"), 0);
    assert_int_equal(fixture_gauge(f, "etcd_debugging_mvcc_slow_watcher_total"), 0);
    assert_int_equal(fixture_counter(f, "etcd_debugging_mvcc_events_total"), all->n_events);
}

void watchers_replace_one(struct model_watchers *all)
{
    static const struct watch_owner owner = {.deliver = deliver, .compacted = compacted};
    struct world *world = all->model->world;
    const Etcdserverpb__RangeRequest *q;
    do {
        q = world_range(world, false);
    } while (q->key.len == 0 || !model_in_range(q->key, q->key, q->range_end));
    struct model_watcher *w = &all->v[random_below(&world->random, MODEL_WATCHERS)];
    watch_remove(all->fixture->hub, &w->watcher);
    assert_null(w->watcher);
    *w = (struct model_watcher){.all = all, .spec = {.owner = &owner, .arg = w}};
    struct arena *a = all->model->arena;
    w->spec.key = slice_of(arena_dup(a, q->key.data, q->key.len), q->key.len);
    w->spec.range_end =
        slice_of(arena_dup(a, q->range_end.data, q->range_end.len), q->range_end.len);
    w->spec.start_revision = q->revision > world->compacted && q->revision > 0 ? q->revision : 0;
    w->spec.filters = random_in(&world->random, 300) ? random_below(&world->random, 4) : 0;
    w->spec.prev_kv = random_in(&world->random, 600);
    w->spec.bare = random_in(&world->random, 150);
    add(w);
}

void watchers_catch_up(struct model_watchers *all)
{
    struct fixture *f = all->fixture;
    for (int n = 0; fixture_gauge(f, "etcd_debugging_mvcc_slow_watcher_total") != 0; n++) {
        assert_true(n < CATCH_UP_STEPS_MAX);
        for (size_t i = 0; i < MODEL_WATCHERS; i++) {
            if (all->v[i].watcher != NULL) {
                watch_resume(f->hub, all->v[i].watcher);
            }
        }
        while (watch_hub_step(f->hub) || all->has_work) {
            if (all->has_work) {
                assert_false(watch_hub_step(f->hub));
                all->has_work = false;
                watch_hub_work(f->hub);
                watch_hub_worked(f->hub);
            }
        }
    }
    int64_t revision = all->model->world->revision;
    assert_int_equal(watch_hub_revision(f->hub), revision);
    for (size_t i = 0; i < MODEL_WATCHERS; i++) {
        struct model_watcher *w = &all->v[i];
        if (w->watcher != NULL && w->spec.start_revision <= revision) {
            assert_true(watcher_synced(f->hub, w->watcher));
            assert_null(next_event(w));
            w->spec.start_revision = revision + 1;
        }
        w->seen = all->model->last;
    }
}

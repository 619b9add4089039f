/* shared_view.c - the primary loop publishes how far each view has come, at the end of its turns.
 *
 * A reader compares that with the newest write to the resource. Only when the view is behind does
 * it visit the primary loop, and wait there like a task of that loop.
 */
#include "api/kube/storage/shared_view.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "api/kube/storage/storage_internal.h"
#include "api/kube/storage/written.h"
#include "api/task/loan.h"
#include "api/task/visit.h"
#include "base/assert.h"
#include "base/mem.h"
#include "base/strict.h"

struct shared_views {
    /* Constant. */
    struct kube_storage *storage;
    struct view_config configs[SHARED_VIEWS_MAX];
    size_t n_views;
    /* Set once by the primary loop. */
    struct kube_view *views[SHARED_VIEWS_MAX]; /* owned */
    struct loop_hook publisher;                /* added when another loop first asks */
    /* Any thread. */
    pthread_rwlock_t lock;
    _Atomic int64_t positions[SHARED_VIEWS_MAX]; /* 0 before the first load */
};

struct wait {
    struct shared_views *views;
    int64_t revisions[SHARED_VIEWS_MAX]; /* 0: only the server's own writes */
    bool is_visit, is_ready;
};

static void publish(struct loop *loop, void *arg)
{
    (void)loop;
    struct shared_views *s = arg;
    for (size_t i = 0; i < s->n_views; i++) {
        int64_t position = view_position(s->views[i]);
        if (position > atomic_load_explicit(&s->positions[i], memory_order_relaxed)) {
            atomic_store(&s->positions[i], position);
        }
    }
}

static bool is_current(const struct shared_views *s, const int64_t *revisions)
{
    for (size_t i = 0; i < s->n_views; i++) {
        int64_t position = atomic_load(&s->positions[i]);
        if (position == 0 || position < revisions[i] ||
            position < storage_written(s->storage, s->configs[i].resource)) {
            return false;
        }
    }
    return true;
}

static void wait_on_primary(struct task *task, void *arg)
{
    struct wait *w = arg;
    struct shared_views *s = w->views;
    shared_views_open(s);
    if (w->is_visit && s->publisher.run == NULL) {
        s->publisher = (struct loop_hook){.run = publish, .arg = s};
        loop_hook_add(s->storage->config.loop, &s->publisher);
    }
    w->is_ready = true;
    for (size_t i = 0; w->is_ready && i < s->n_views; i++) {
        w->is_ready = view_await(s->views[i], task);
    }
    bool follows = w->is_ready && w->revisions[0] > 0;
    for (size_t i = 0; follows && i < s->n_views; i++) {
        follows = view_await_revision(s->views[i], task, w->revisions[i]) ||
                  view_position(s->views[i]) >= w->revisions[i];
    }
}

struct shared_views *shared_views_create(struct kube_storage *primary,
                                         const struct view_config *configs, size_t n_views)
{
    ASSERT(n_views <= SHARED_VIEWS_MAX);
    struct shared_views *s = xcalloc(1, sizeof(*s));
    s->storage = primary;
    s->n_views = n_views;
    for (size_t i = 0; i < n_views; i++) {
        s->configs[i] = configs[i];
        s->configs[i].lock = &s->lock;
    }
    /* By default, readers that overlap could keep the primary loop waiting forever. */
    pthread_rwlockattr_t attributes;
    pthread_rwlockattr_init(&attributes);
    pthread_rwlockattr_setkind_np(&attributes, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    pthread_rwlock_init(&s->lock, &attributes);
    pthread_rwlockattr_destroy(&attributes);
    return s;
}

void shared_views_open(struct shared_views *s)
{
    for (size_t i = 0; i < s->n_views && s->views[i] == NULL; i++) {
        s->views[i] = view_open(s->storage, &s->configs[i]);
    }
}

void shared_views_destroy(struct shared_views **views)
{
    struct shared_views *s = *views;
    if (s == NULL) {
        return;
    }
    if (s->publisher.run != NULL) {
        loop_hook_remove(s->storage->config.loop, &s->publisher);
    }
    for (size_t i = 0; i < s->n_views; i++) {
        view_close(&s->views[i]);
    }
    pthread_rwlock_destroy(&s->lock);
    free(s);
    *views = NULL;
}

static bool await(struct wait *w, struct task *task)
{
    const struct shared_views *s = w->views;
    w->is_visit = task_loop(task) != s->storage->config.loop;
    if (w->is_visit && is_current(s, w->revisions)) {
        return true;
    }
    task_visit(task, s->storage->config.tasks, wait_on_primary, w);
    return w->is_ready;
}

bool shared_views_await(struct shared_views *s, struct task *task)
{
    return await(&(struct wait){.views = s}, task);
}

void shared_views_catch_up(struct shared_views *s, const struct storage_call *call)
{
    struct wait w = {.views = s};
    const struct kube_storage *asked = NULL;
    for (size_t i = 0; i < s->n_views; i++) {
        const struct storage_call *own = STORAGE_CALL_FOR(call, s->configs[i].resource);
        if (own->storage == asked) {
            w.revisions[i] = w.revisions[i - 1];
        } else if (storage_revision(own, &w.revisions[i]) != NULL) {
            return;
        }
        asked = own->storage;
    }
    (void)await(&w, call->task); /* the caller decides on what the views have */
}

void shared_views_lock(struct shared_views *s)
{
    pthread_rwlock_rdlock(&s->lock);
}

void shared_views_unlock(struct shared_views *s)
{
    pthread_rwlock_unlock(&s->lock);
    if (STRICT_BUILD) {
        task_loans_end_under(&s->lock);
    }
}

struct kube_view *shared_view(const struct shared_views *s, size_t index)
{
    return s->views[index];
}

struct val *shared_view_copy(struct shared_views *s, size_t index, struct arena *a,
                             const char *namespace, const char *name)
{
    shared_views_lock(s);
    struct val *copy = val_copy(a, view_get(s->views[index], namespace, name));
    shared_views_unlock(s);
    return copy;
}

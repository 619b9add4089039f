/* view.c - views: a task scans the resource, and the feed keeps the result current.
 *
 * When the feed fails, the view is scanned again. It keeps its objects meanwhile, and afterwards
 * drops those that the new scan did not meet. An object of an unknown version is left out, or one
 * such object would keep the server from starting. Its key is noted, for users that need them all.
 */
#include "api/kube/storage/view.h"

#include <stdlib.h>

#include "api/kube/storage/feed.h"
#include "api/kube/storage/part.h"
#include "api/kube/storage/storage_internal.h"
#include "api/kube/storage/written.h"
#include "api/task/loan.h"
#include "api/task/long_work.h"
#include "base/dict.h"
#include "base/mem.h"
#include "base/strict.h"

#define VIEW_WAIT_MS 10000u /* for a first load, and for a write to come back */
#define VIEW_RETRY_MS 500u  /* between loads */

struct entry {
    struct val *object; /* owned; frozen */
    int64_t revision;
    unsigned load; /* the last one that met it */
    char key[];    /* "name" or "namespace/name" */
};

struct space {
    struct dict entries; /* by name */
    char name[];
};

struct kube_view {
    LIST_ENTRY(kube_view) link;
    struct kube_storage *storage;
    struct view_config config;
    struct feed_reader *reader; /* owned */
    struct dict entries;        /* owned struct entry, by key */
    struct dict spaces;         /* owned struct space, by namespace */
    struct dict left_out;       /* owned struct entry without an object, by key */
    int64_t loaded_at;          /* revision */
    int64_t left_at;            /* the position of the last reader that was closed */
    unsigned load;              /* counts the scans */
    struct task *loader;        /* during a scan */
    bool loading;               /* its task exists, and frees the view if that is closed */
    bool failing;               /* the last scan failed, so writes do not wait for the view */
    bool ready;
    bool closed;
};

/* A task that looks at its condition again whenever a view of `resource` moves. */
struct view_waiter {
    LIST_ENTRY(view_waiter) link;
    const struct kube_resource *resource;
    struct task *task;
    bool moved;
};

static void start_load(struct kube_view *view);

static void wake_waiters(void *arg)
{
    const struct kube_view *view = arg;
    struct view_waiter *waiter;
    LIST_FOREACH (waiter, &view->storage->waiters, link) {
        if (!waiter->moved && waiter->resource == view->config.resource->stored) {
            waiter->moved = true;
            task_wake(waiter->task);
        }
    }
}

/* False at the deadline. */
static bool await_move(struct kube_storage *storage, const struct kube_resource *resource,
                       struct task *task, uint64_t deadline_ms)
{
    uint64_t now_ms = loop_now_ms(storage->config.loop);
    struct view_waiter waiter = {.resource = resource->stored, .task = task};
    LIST_INSERT_HEAD(&storage->waiters, &waiter, link);
    bool moved = now_ms < deadline_ms && task_await_for(task, &waiter.moved, deadline_ms - now_ms);
    LIST_REMOVE(&waiter, link);
    return moved;
}

/* --- entries --- */

static struct entry *add_entry(struct kube_view *view, struct slice key)
{
    struct entry *entry = xcalloc(1, sizeof(*entry) + key.len + 1);
    memcpy(entry->key, key.data, key.len);
    dict_put(&view->entries, slice_str(entry->key), entry);
    const char *slash = strchr(entry->key, '/');
    if (slash == NULL) {
        return entry;
    }
    struct slice namespace = slice_of(entry->key, (size_t)(slash - entry->key));
    struct space *space = dict_ensure(&view->spaces, namespace, offsetof(struct space, name));
    dict_put(&space->entries, slice_str(slash + 1), entry);
    return entry;
}

static void remove_entry(struct kube_view *view, struct entry *entry)
{
    dict_remove(&view->entries, slice_str(entry->key));
    const char *slash = strchr(entry->key, '/');
    if (slash != NULL) {
        struct slice namespace = slice_of(entry->key, (size_t)(slash - entry->key));
        struct space *space = dict_get(&view->spaces, namespace);
        dict_remove(&space->entries, slice_str(slash + 1));
        if (space->entries.n == 0) {
            dict_remove(&view->spaces, namespace);
            dict_deinit(&space->entries);
            free(space);
        }
    }
    free(entry);
}

/* Give the entry of `key` a copy of `object`, or remove it when that is NULL. `entry` is NULL for
 * a new key. */
static void replace(struct kube_view *view, struct entry *entry, struct slice key,
                    const struct val *object, int64_t revision)
{
    struct val *after = object != NULL ? val_freeze(object) : NULL;
    if (view->config.lock != NULL && !view->closed) {
        pthread_rwlock_wrlock(view->config.lock);
    }
    entry = entry != NULL ? entry : add_entry(view, key);
    struct val *before = entry->object;
    entry->object = after;
    entry->revision = revision;
    entry->load = view->load;
    if (after == NULL) {
        remove_entry(view, entry);
    }
    if (view->config.changed != NULL && !view->closed) {
        view->config.changed(view->config.arg, before, after);
    }
    if (view->config.lock != NULL && !view->closed) {
        pthread_rwlock_unlock(view->config.lock);
    }
    free(before);
}

static void set_left_out(struct kube_view *view, struct slice key, bool is_left_out)
{
    if (!is_left_out && dict_get(&view->left_out, key) == NULL) {
        return;
    }
    pthread_rwlock_t *lock = view->closed ? NULL : view->config.lock;
    if (lock != NULL) {
        pthread_rwlock_wrlock(lock);
    }
    if (is_left_out) {
        struct entry *entry = dict_ensure(&view->left_out, key, offsetof(struct entry, key));
        entry->load = view->load;
    } else {
        free(dict_remove(&view->left_out, key));
    }
    if (lock != NULL) {
        pthread_rwlock_unlock(lock);
    }
}

static void drop_unmet(struct kube_view *view)
{
    for (uint32_t i = view->left_out.n; i-- > 0;) {
        const struct entry *entry = view->left_out.entries[i].value;
        if (entry->load != view->load) {
            set_left_out(view, slice_str(entry->key), false);
        }
    }
    for (uint32_t i = view->entries.n; i-- > 0;) {
        struct entry *entry = view->entries.entries[i].value;
        if (entry->load != view->load) {
            replace(view, entry, slice_str(entry->key), NULL, 0);
        }
    }
}

/* --- decoding --- */

/* What the view keeps of `object`; may be NULL. */
static struct val *project(const struct kube_view *view, struct arena *scratch,
                           struct stored object)
{
    const struct view_config *config = &view->config;
    const char *needle = config->containing != NULL ? config->containing : "";
    if (object.json.len == 0 ||
        memmem(object.json.data, object.json.len, needle, strlen(needle)) == NULL) {
        return NULL;
    }
    struct val *tree = NULL;
    const struct kube_status *failure =
        storage_decode_part(scratch, config->resource, &object, config->paths, &tree);
    if (failure != NULL) {
        log_error(view->storage->config.log, "ignoring a damaged object",
                  F_STR("error", failure->message));
        return NULL;
    }
    val_unset(tree, "metadata.managedFields");
    return config->project != NULL ? config->project(config->arg, scratch, tree) : tree;
}

static void apply(struct kube_view *view, struct arena *scratch, struct slice key,
                  const struct stored *object)
{
    if (memchr(key.data, '\0', key.len) != NULL) {
        return; /* view_get could not name it */
    }
    if (object->revision == 0) { /* a scan has met an unknown version */
        set_left_out(view, key, true);
    }
    struct entry *entry = dict_get(&view->entries, key);
    if (entry != NULL && entry->revision == object->revision) {
        entry->load = view->load;
        return;
    }
    const struct val *tree = project(view, scratch, *object);
    if (entry != NULL || tree != NULL) {
        replace(view, entry, key, tree, object->revision);
    }
    if (object->revision != 0) {
        set_left_out(view, key, false);
    }
}

/* --- following the store --- */

int64_t view_position(const struct kube_view *view)
{
    return view->reader != NULL ? feed_position(view->reader) : view->left_at;
}

static bool on_event(void *arg, struct feed_event *event)
{
    struct kube_view *view = arg;
    written_note(view->storage->written, view->config.resource, event->after.revision);
    apply(view, event->scratch, event->key, &event->after);
    wake_waiters(arg);
    return true;
}

static void log_failure(const struct kube_view *view, const struct kube_status *failure)
{
    log_warn(view->storage->config.log, "cannot follow a resource; loading it again",
             F_STR("resource", view->config.resource->plural), F_STR("error", failure->message));
}

static void on_failure(void *arg, const struct kube_status *failure)
{
    log_failure(arg, failure);
    start_load(arg);
}

static bool on_item(void *arg, struct arena *scratch, const struct storage_item *item)
{
    struct kube_view *view = arg;
    if (!view->closed) {
        apply(view, scratch, item->key, &item->object);
        task_share(view->loader);
    }
    return !view->closed;
}

static void load(struct kube_view *view, struct task *task)
{
    struct storage_call call = {view->storage, task, xarena_create(0)};
    struct storage_scan scan = {
        .resource = view->config.resource, .skips_unreadable = true, .visit = on_item, .arg = view};
    view->load++;
    view->loader = task;
    const struct kube_status *failure = storage_scan(&call, &scan);
    if (failure == NULL && !view->closed) {
        drop_unmet(view);
        view->ready = true;
        view->loaded_at = scan.revision;
        view->reader = feed_open(view->storage, &(struct feed_spec){.resource = scan.resource,
                                                                    .revision = scan.revision,
                                                                    .event = on_event,
                                                                    .progress = wake_waiters,
                                                                    .failed = on_failure,
                                                                    .arg = view});
    } else if (failure != NULL && !view->failing) {
        log_failure(view, failure);
    }
    view->failing = failure != NULL;
    wake_waiters(view);
    arena_destroy(&call.arena);
}

static void free_if_unused(struct kube_view *view)
{
    if (view->closed && !view->loading) {
        view->load++;
        drop_unmet(view);
        dict_deinit(&view->entries);
        dict_deinit(&view->spaces);
        dict_deinit(&view->left_out);
        kube_resource_unref(&view->config.resource);
        free(view);
    }
}

static void run_load(struct task *task, void *arg)
{
    struct kube_view *view = arg;
    view->left_at = view_position(view);
    feed_close(&view->reader);
    while (view->reader == NULL && (view->load == 0 || task_sleep(task, VIEW_RETRY_MS)) &&
           !view->closed) {
        load(view, task);
    }
    view->loading = false;
    free_if_unused(view);
}

static void start_load(struct kube_view *view)
{
    view->loading = true;
    task_start(view->storage->config.tasks, run_load, view);
}

static struct kube_view *find_lagging(const struct kube_storage *storage,
                                      const struct kube_resource *resource, int64_t revision)
{
    struct kube_view *view;
    LIST_FOREACH (view, &storage->views, link) {
        if (view->config.resource->stored == resource->stored && !view->failing &&
            (view->reader == NULL || feed_position(view->reader) < revision)) {
            return view;
        }
    }
    return NULL;
}

void view_await_change(const struct storage_call *call, const struct storage_change *change,
                       int64_t revision)
{
    uint64_t deadline_ms = loop_now_ms(call->storage->config.loop) + VIEW_WAIT_MS;
    bool may_lack_event = change->action == STORAGE_DELETE && change->revision <= 0;
    const struct kube_view *view;
    while ((view = find_lagging(call->storage, change->resource, revision)) != NULL) {
        if (may_lack_event && view->reader != NULL) {
            feed_request_progress(view->reader);
        }
        if (!await_move(call->storage, change->resource, call->task, deadline_ms)) {
            return; /* the write is durable, so it is reported as done */
        }
    }
}

bool view_await_revision(struct kube_view *view, struct task *task, int64_t revision)
{
    uint64_t deadline_ms = loop_now_ms(view->storage->config.loop) + VIEW_WAIT_MS;
    while (view->reader == NULL || feed_position(view->reader) < revision) {
        if (view->reader != NULL) {
            feed_request_progress(view->reader);
        }
        if (view->failing || !await_move(view->storage, view->config.resource, task, deadline_ms)) {
            return false;
        }
    }
    return view->loaded_at <= revision;
}

/* The change that another loop has noted may have left no event, so the feed is asked too. */
static bool await_catch_up(struct kube_view *view, struct task *task, uint64_t deadline_ms)
{
    struct kube_storage *storage = view->storage;
    storage->revision_seen = storage_revision_seen(storage);
    if (view->reader != NULL) {
        feed_request_progress(view->reader);
    }
    return !view->failing && await_move(storage, view->config.resource, task, deadline_ms);
}

/* A view may be closed during a wait, so each round looks at the list again. */
bool view_await_all(struct kube_storage *storage, struct task *task,
                    const struct kube_resource *resource, int64_t revision)
{
    uint64_t deadline_ms = loop_now_ms(storage->config.loop) + VIEW_WAIT_MS;
    for (struct kube_view *view = LIST_FIRST(&storage->views); view != NULL;) {
        if (view->config.resource->stored != resource || view_position(view) >= revision) {
            view = LIST_NEXT(view, link);
        } else if (await_catch_up(view, task, deadline_ms)) {
            view = LIST_FIRST(&storage->views);
        } else {
            return false;
        }
    }
    return true;
}

struct kube_view *view_open(struct kube_storage *storage, const struct view_config *config)
{
    storage = storage_of(storage, config->resource);
    struct kube_view *view = xalloc(sizeof(*view));
    *view = (struct kube_view){.storage = storage, .config = *config};
    kube_resource_ref(config->resource);
    LIST_INSERT_HEAD(&storage->views, view, link);
    start_load(view);
    return view;
}

void view_close(struct kube_view **view)
{
    if (*view != NULL) {
        LIST_REMOVE(*view, link);
        feed_close(&(*view)->reader);
        wake_waiters(*view);
        (*view)->closed = true;
        free_if_unused(*view);
        *view = NULL;
    }
}

bool view_ready(const struct kube_view *view)
{
    return view->ready;
}

bool view_await(struct kube_view *view, struct task *task)
{
    int64_t written = storage_written(view->storage, view->config.resource);
    uint64_t deadline_ms = loop_now_ms(view->storage->config.loop) + VIEW_WAIT_MS;
    while (!view->ready) {
        if (!await_move(view->storage, view->config.resource, task, deadline_ms)) {
            return false;
        }
    }
    while (written != 0 && view_position(view) < written) {
        if (!await_catch_up(view, task, deadline_ms)) {
            return false;
        }
    }
    return true;
}

bool view_all_ready(const struct kube_storage *storage)
{
    for (size_t i = 0; storage_at(storage, i) != NULL; i++) {
        const struct kube_view *view;
        LIST_FOREACH (view, &storage_at(storage, i)->views, link) {
            if (!view->ready) {
                return false;
            }
        }
    }
    return true;
}

static const struct dict *entries_in(const struct kube_view *view, const char *namespace)
{
    static const struct dict none;
    if (!view->config.resource->namespaced || namespace[0] == '\0') {
        return &view->entries;
    }
    const struct space *space = dict_get(&view->spaces, slice_str(namespace));
    return space != NULL ? &space->entries : &none;
}

/* In the strict build a task gets a copy, which is freed as soon as the tree could have changed:
 * when the task suspends or, on another loop than the view's, releases the lock. */
static const struct val *tree_of(const struct kube_view *view, const struct entry *entry)
{
    if (!STRICT_BUILD || view->config.keeps_trees || task_loans_loop() == NULL) {
        return entry->object;
    }
    const uint64_t key[] = {(uintptr_t)entry->object, (uint64_t)entry->revision};
    bool is_own_loop = task_loans_loop() == view->storage->config.loop;
    void **copy = task_loan(slice_of(key, sizeof(key)), is_own_loop ? NULL : view->config.lock);
    if (*copy == NULL) {
        *copy = val_freeze(entry->object);
    }
    return *copy;
}

const struct val *view_get(const struct kube_view *view, const char *namespace, const char *name)
{
    if (view->config.resource->namespaced && namespace[0] == '\0') {
        return NULL;
    }
    const struct entry *entry = dict_get(entries_in(view, namespace), slice_str(name));
    return entry != NULL ? tree_of(view, entry) : NULL;
}

static struct kube_status *name_left_out(const struct kube_view *view, struct arena *a,
                                         const struct entry *entry)
{
    if (entry == NULL) {
        return NULL;
    }
    const struct kube_resource *resource = view->config.resource;
    struct kube_status *failure = kube_internal_error(
        a, "the %s %s is stored in an unknown version", resource->kind, str_quote(a, entry->key));
    return kube_status_about(a, failure, resource->group, resource->plural, entry->key);
}

struct kube_status *view_require_all(const struct kube_view *view, struct arena *a)
{
    return name_left_out(view, a, dict_value_at(&view->left_out, 0));
}

struct kube_status *view_require(const struct kube_view *view, struct arena *a, const char *name)
{
    return name_left_out(view, a, dict_get(&view->left_out, slice_str(name)));
}

size_t view_count(const struct kube_view *view, const char *namespace)
{
    return entries_in(view, namespace)->n;
}

const struct val *view_next(const struct kube_view *view, const char *namespace, size_t *cursor)
{
    const struct dict *entries = entries_in(view, namespace);
    if (*cursor >= entries->n) {
        return NULL;
    }
    const struct entry *entry = entries->entries[(*cursor)++].value;
    return tree_of(view, entry);
}

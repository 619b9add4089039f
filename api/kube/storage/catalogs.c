/* catalogs.c - a directory under a lock, whose entries each belong to one loop.
 *
 *     EMPTY --a costly selection--> LOADING --> FOLLOWING --a selection lacks a column--> LOADING
 *     LOADING, FOLLOWING --a failure, no room, other keys--> EMPTY
 */
#include "api/kube/storage/catalogs.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/http/work.h"
#include "api/kube/storage/encryption.h"
#include "api/kube/storage/feed.h"
#include "api/kube/storage/storage_internal.h"
#include "api/task/visit.h"
#include "base/assert.h"
#include "base/dict.h"
#include "base/mem.h"

#define TICK_MS 10000u
#define LOAD_WAIT_MS 30000u
#define FEED_WAIT_MS 3000u
#define RETRY_FAILED_MS 5000u
#define RETRY_TOO_LARGE_MS 300000u
#define FREE_ROOM_FACTOR 4u /* a catalog may take so many times the room that is still free */
#define FREED_IN_PLACE_MAX ((size_t)4 << 20) /* a larger catalog is freed on a worker thread */

struct catalogs {
    pthread_mutex_t lock; /* guards `entries` */
    struct dict entries;
    size_t bytes_max;
    _Atomic size_t bytes, namespace_bytes; /* of all, and of those of single namespaces */
    _Atomic uint64_t n_distrusts;
};

struct waiter {
    LIST_ENTRY(waiter) link;
    struct task *task;
    int64_t revision;
    bool woken;
};

struct entry {
    struct loop_timer tick; /* first, so that the timer leads to the entry */
    /* Any loop. */
    struct kube_storage *home;
    const struct kube_resource *resource; /* ref */
    const char *namespace;                /* the end of `key`; "": all */
    bool is_for_kubelets;
    _Atomic unsigned ready;   /* its columns while FOLLOWING, else 0 */
    _Atomic unsigned n_users; /* raised under the lock; the entry stays meanwhile */
    /* The loop of `home`. */
    struct catalog *catalog;    /* owned; NULL: EMPTY */
    struct feed_reader *reader; /* owned; it may outlast the catalog until the next tick */
    bool loading;
    unsigned columns;
    unsigned added;   /* the columns for which it was last loaded */
    unsigned refused; /* those of the loads that failed, until `retry_ms` */
    uint64_t retry_ms, used_ms;
    uint64_t epoch;  /* as of the load */
    int64_t loaded;  /* revision */
    int64_t overdue; /* a revision that the feed has not reached in time */
    size_t bytes;    /* its share of catalogs.bytes */
    LIST_HEAD(, waiter) waiters;
    char key[];
};

/* What a task wants of an entry's loop. */
struct lookup {
    struct entry *entry;
    const struct storage_scan *scan;
    const struct catalog_search *search;
    struct arena *arena;
    struct catalog_batch *batch;
    bool found;
};

struct disposal {
    uv_work_t work;
    struct catalog *catalog; /* owned */
};

static uint64_t now_of(const struct entry *entry)
{
    return loop_now_ms(entry->home->config.loop);
}

/* It changes when a scan might read other objects than before, or fail to. */
static uint64_t epoch_of(const struct entry *entry)
{
    return entry->home->catalogs->n_distrusts +
           kube_encryption_generation(entry->home->config.encryption);
}

static bool is_ready_for(const struct entry *entry, unsigned columns)
{
    return entry != NULL && (columns & ~entry->ready) == 0;
}

/* The newest come first, so all behind a woken one are awake too. */
static void wake_waiters(void *arg)
{
    const struct entry *entry = arg;
    struct waiter *waiter = LIST_FIRST(&entry->waiters);
    for (; waiter != NULL && !waiter->woken; waiter = LIST_NEXT(waiter, link)) {
        waiter->woken = true;
        task_wake(waiter->task);
    }
}

/* False at the deadline. */
static bool await_news(struct entry *entry, struct task *task, int64_t revision,
                       uint64_t deadline_ms)
{
    struct waiter waiter = {.task = task, .revision = revision};
    uint64_t now_ms = now_of(entry);
    LIST_INSERT_HEAD(&entry->waiters, &waiter, link);
    bool woken = now_ms < deadline_ms && task_await_for(task, &waiter.woken, deadline_ms - now_ms);
    LIST_REMOVE(&waiter, link);
    return woken;
}

/* --- loading and following --- */

static void run_disposal(uv_work_t *work)
{
    catalog_destroy(&CONTAINER_OF(work, struct disposal, work)->catalog);
}

static void end_disposal(uv_work_t *work, int status)
{
    (void)status;
    run_disposal(work); /* in case it was canceled */
    free(CONTAINER_OF(work, struct disposal, work));
}

static void set_bytes(struct entry *entry, size_t bytes)
{
    struct catalogs *all = entry->home->catalogs;
    all->bytes += bytes - entry->bytes;
    if (entry->namespace[0] != '\0') {
        all->namespace_bytes += bytes - entry->bytes;
    }
    entry->bytes = bytes;
}

static void discard(struct entry *entry)
{
    if (entry->bytes > FREED_IN_PLACE_MAX) {
        struct disposal *disposal = xcalloc(1, sizeof(*disposal));
        disposal->catalog = entry->catalog;
        entry->catalog = NULL;
        loop_queue_work(entry->home->config.loop, &disposal->work, run_disposal, end_disposal);
    }
    catalog_destroy(&entry->catalog);
    set_bytes(entry, 0);
    entry->columns = 0;
    entry->ready = 0;
    wake_waiters(entry);
}

static void give_up(struct entry *entry, uint64_t retry_after_ms, const char *why)
{
    log_warn(entry->home->config.log, "selectors read every object for now",
             F_STR("resource", entry->resource->plural), F_STR("namespace", entry->namespace),
             F_STR("error", why));
    entry->refused = entry->added | (now_of(entry) < entry->retry_ms ? entry->refused : 0);
    entry->retry_ms = now_of(entry) + retry_after_ms;
    discard(entry);
}

static size_t room_below(size_t limit, size_t bytes)
{
    return limit - MIN(limit, bytes);
}

/* As the room shrinks, the largest catalogs go first, and some is left for small ones. */
static void give_up_if_too_large(struct entry *entry)
{
    const struct catalogs *all = entry->home->catalogs;
    size_t room = room_below(all->bytes_max, all->bytes);
    if (entry->namespace[0] != '\0') {
        size_t own_room = room_below(all->bytes_max / 2, all->namespace_bytes);
        room = MIN(room, own_room);
    }
    if (entry->bytes > FREE_ROOM_FACTOR * room && (!entry->is_for_kubelets || room == 0)) {
        give_up(entry, RETRY_TOO_LARGE_MS, "the catalogs have reached their limit of memory");
    }
}

static void put(struct entry *entry, struct arena *scratch, struct slice key,
                const struct stored *object)
{
    struct catalogs *all = entry->home->catalogs;
    struct object_row row = {.resource = entry->resource, .scratch = scratch, .json = object->json};
    catalog_put(entry->catalog, key, object->revision, &row, all->bytes < all->bytes_max / 4);
    size_t before = entry->bytes;
    set_bytes(entry, catalog_bytes(entry->catalog));
    if (entry->bytes > before) {
        give_up_if_too_large(entry);
    }
}

static bool on_event(void *arg, struct feed_event *event)
{
    struct entry *entry = arg;
    if (entry->catalog != NULL) {
        put(entry, event->scratch, event->key, &event->after);
        wake_waiters(entry);
    }
    return entry->catalog != NULL;
}

static void on_failure(void *arg, const struct kube_status *failure)
{
    struct entry *entry = arg;
    if (entry->catalog != NULL) {
        give_up(entry, RETRY_FAILED_MS, failure->message);
    }
}

static bool on_item(void *arg, struct arena *scratch, const struct storage_item *item)
{
    struct entry *entry = arg;
    struct slice key = item->key;
    if (entry->namespace[0] != '\0') {
        key = storage_join(scratch, slice_str(str_printf(scratch, "%s/", entry->namespace)), key);
    }
    put(entry, scratch, key, &item->object);
    return entry->catalog != NULL;
}

static void run_load(struct task *task, void *arg)
{
    struct entry *entry = arg;
    struct storage_call call = {entry->home, task, xarena_create(0)};
    struct storage_scan scan = {.resource = entry->resource,
                                .namespace = entry->namespace,
                                .revision = entry->loaded,
                                .visit = on_item,
                                .arg = entry};
    const struct kube_status *failure = storage_scan(&call, &scan);
    if (failure != NULL) {
        on_failure(entry, failure);
    }
    if (entry->catalog != NULL) {
        entry->reader = feed_open(entry->home, &(struct feed_spec){.resource = entry->resource,
                                                                   .revision = entry->loaded,
                                                                   .namespace = entry->namespace,
                                                                   .event = on_event,
                                                                   .progress = wake_waiters,
                                                                   .failed = on_failure,
                                                                   .arg = entry});
        entry->ready = entry->columns;
    }
    entry->loading = false;
    wake_waiters(entry);
    arena_destroy(&call.arena);
}

static void discard_if_outdated(struct entry *entry)
{
    if (!entry->loading && entry->epoch != epoch_of(entry)) {
        discard(entry);
    }
}

/* A load serves no search before its revision, so it starts at that of the oldest one that waits. */
static int64_t revision_to_load(const struct entry *entry, int64_t revision)
{
    const struct waiter *waiter;
    LIST_FOREACH (waiter, &entry->waiters, link) {
        revision = waiter->revision >= entry->loaded ? MIN(revision, waiter->revision) : revision;
    }
    return revision;
}

/* Returns whether it has started a load. */
static bool load_if_needed(struct entry *entry, const struct storage_scan *scan)
{
    entry->used_ms = now_of(entry);
    discard_if_outdated(entry);
    unsigned missing = catalog_columns(scan) & ~entry->columns;
    if (entry->loading || missing == 0 ||
        ((missing & entry->refused) != 0 && now_of(entry) < entry->retry_ms)) {
        return false;
    }
    unsigned columns = entry->columns | missing;
    discard(entry);
    feed_close(&entry->reader);
    entry->loaded = revision_to_load(entry, scan->revision);
    entry->catalog = catalog_create(columns, entry->loaded);
    entry->columns = columns;
    entry->added = missing;
    entry->epoch = epoch_of(entry);
    entry->overdue = 0;
    entry->loading = true;
    task_start(entry->home->config.tasks, run_load, entry);
    return true;
}

/* --- lookups --- */

static void run_prepare(struct task *task, void *arg)
{
    (void)task;
    const struct lookup *lookup = arg;
    (void)load_if_needed(lookup->entry, lookup->scan);
}

/* False when the feed lags. True also when the catalog has gone meanwhile. */
static bool await_feed(struct entry *entry, struct task *task, unsigned columns, int64_t revision)
{
    uint64_t deadline_ms = now_of(entry) + FEED_WAIT_MS;
    while (is_ready_for(entry, columns) && feed_position(entry->reader) < revision) {
        feed_request_progress(entry->reader);
        if (feed_position(entry->reader) < entry->overdue) {
            return false;
        }
        if (!await_news(entry, task, revision, deadline_ms)) {
            entry->overdue = revision;
            return false;
        }
    }
    return true;
}

static void run_find(struct task *task, void *arg)
{
    struct lookup *lookup = arg;
    struct entry *entry = lookup->entry;
    int64_t revision = lookup->scan->revision;
    unsigned columns = catalog_columns(lookup->scan);
    uint64_t deadline_ms = now_of(entry) + LOAD_WAIT_MS;
    bool has_loaded = false;
    do {
        while (entry->loading ||
               (!has_loaded && (has_loaded = load_if_needed(entry, lookup->scan)))) {
            if (!await_news(entry, task, revision, deadline_ms)) {
                return;
            }
        }
        if (!await_feed(entry, task, columns, revision)) {
            return;
        }
    } while (entry->loading); /* another search has added a column */
    discard_if_outdated(entry);
    lookup->found = is_ready_for(entry, columns) &&
                    catalog_find(entry->catalog, lookup->search, lookup->arena, lookup->batch);
}

/* --- the directory --- */

static void free_entry(struct entry *entry)
{
    ASSERT(!entry->loading);
    discard(entry);
    feed_close(&entry->reader);
    loop_timer_clear(entry->home->config.loop, &entry->tick);
    kube_resource_unref(&entry->resource);
    free(entry);
}

static void set_tick(struct entry *entry)
{
    loop_timer_set(entry->home->config.loop, &entry->tick, (now_of(entry) / TICK_MS + 1) * TICK_MS);
}

static void on_tick(struct loop *loop, struct loop_timer *tick)
{
    struct entry *entry = (struct entry *)tick;
    struct catalogs *all = entry->home->catalogs;
    const struct kube_custom *custom = entry->resource->custom;
    uint64_t now_ms = loop_now_ms(loop);
    discard_if_outdated(entry);
    if (!entry->loading) {
        give_up_if_too_large(entry);
    }
    if (entry->catalog == NULL) {
        feed_close(&entry->reader);
    }
    bool is_useless = now_ms >= entry->used_ms + CATALOG_IDLE_MS ||
                      (custom != NULL && custom->retired) ||
                      (entry->catalog == NULL && now_ms >= entry->retry_ms);
    pthread_mutex_lock(&all->lock);
    bool removed = is_useless && !entry->loading && entry->n_users == 0 &&
                   dict_remove(&all->entries, slice_str(entry->key)) != NULL;
    pthread_mutex_unlock(&all->lock);
    if (removed) {
        free_entry(entry);
    } else {
        set_tick(entry);
    }
}

/* Kubelets come in crowds, and have a catalog to themselves: no other selection can reload it, and
 * no pod's labels can make it grow. */
static bool is_of_kubelet(const struct storage_scan *scan)
{
    return scan->resource == KUBE_RESOURCE(pods) && str_or(scan->namespace, "")[0] == '\0' &&
           !scan->outlines && scan->labels->n_terms == 0 && scan->fields->n_terms == 1 &&
           str_eq(scan->fields->terms[0].key, "spec.nodeName");
}

static struct slice key_of(struct arena *a, const struct storage_scan *scan, const char *namespace)
{
    return slice_str(
        str_printf(a, "%p/%d/%s", (const void *)scan->resource, is_of_kubelet(scan), namespace));
}

/* The entry of all namespaces if that is ready for the scan, else that of the scan's own range. It
 * has one more user. NULL if there is none, and `creates` is false or there are too many. */
static struct entry *use_entry(const struct storage_call *call, const struct storage_scan *scan,
                               bool creates)
{
    struct catalogs *all = call->storage->catalogs;
    const char *namespace = scan->resource->namespaced ? str_or(scan->namespace, "") : "";
    struct slice whole_key = key_of(call->arena, scan, "");
    struct slice key = key_of(call->arena, scan, namespace);
    unsigned columns = catalog_columns(scan);
    size_t n_max = namespace[0] != '\0' ? CATALOGS_MAX / 2 : CATALOGS_MAX;
    pthread_mutex_lock(&all->lock);
    struct entry *entry = dict_get(&all->entries, whole_key);
    entry = is_ready_for(entry, columns) ? entry : dict_get(&all->entries, key);
    if (entry == NULL && creates && all->entries.n < n_max) {
        entry = dict_ensure(&all->entries, key, offsetof(struct entry, key));
        entry->tick.fire = on_tick;
        entry->home = call->storage;
        entry->resource = kube_resource_ref(scan->resource);
        entry->namespace = entry->key + whole_key.len;
        entry->is_for_kubelets = is_of_kubelet(scan);
        set_tick(entry);
    }
    if (entry != NULL) {
        entry->n_users++;
    }
    pthread_mutex_unlock(&all->lock);
    return entry;
}

static void send_lookup(const struct storage_call *call, void (*run)(struct task *, void *),
                        struct lookup *lookup)
{
    lookup->entry = use_entry(call, lookup->scan, true);
    if (lookup->entry != NULL) {
        task_visit(call->task, lookup->entry->home->config.tasks, run, lookup);
        lookup->entry->n_users--;
    }
}

struct catalogs *catalogs_create(size_t bytes_max)
{
    struct catalogs *catalogs = xcalloc(1, sizeof(*catalogs));
    pthread_mutex_init(&catalogs->lock, NULL);
    catalogs->bytes_max = bytes_max;
    return catalogs;
}

void catalogs_leave(struct catalogs *catalogs, const struct kube_storage *storage)
{
    pthread_mutex_lock(&catalogs->lock);
    for (uint32_t i = catalogs->entries.n; i-- > 0;) {
        const struct entry *entry = catalogs->entries.entries[i].value;
        if (entry->home == storage) {
            free_entry(dict_remove(&catalogs->entries, slice_str(entry->key)));
        }
    }
    pthread_mutex_unlock(&catalogs->lock);
}

void catalogs_destroy(struct catalogs **catalogs)
{
    ASSERT((*catalogs)->entries.n == 0);
    dict_deinit(&(*catalogs)->entries);
    pthread_mutex_destroy(&(*catalogs)->lock);
    free(*catalogs);
    *catalogs = NULL;
}

size_t catalogs_bytes(const struct catalogs *catalogs)
{
    return catalogs->bytes;
}

void catalogs_distrust(struct catalogs *catalogs)
{
    catalogs->n_distrusts++;
}

bool catalogs_cover(const struct storage_call *call, const struct storage_scan *scan)
{
    struct entry *entry = use_entry(call, scan, false);
    bool covers = is_ready_for(entry, catalog_columns(scan));
    if (entry != NULL) {
        entry->n_users--;
    }
    return covers;
}

void catalogs_prepare(const struct storage_call *call, const struct storage_scan *scan)
{
    send_lookup(call, run_prepare, &(struct lookup){.scan = scan});
}

bool catalogs_find(const struct storage_call *call, const struct catalog_search *search,
                   struct catalog_batch *out)
{
    struct lookup lookup = {
        .scan = search->scan, .search = search, .arena = call->arena, .batch = out};
    send_lookup(call, run_find, &lookup);
    return lookup.found;
}

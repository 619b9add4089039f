/* round.c - one round of a key: its sync, its actions, and the wait for the cache. */
#include "api/kube/object/json.h"
#include "api/kube/object/scan.h"
#include "controllers/frame/internal.h"

#define SYNC_ARENA_BYTES 8192u
#define RETRY_DOUBLINGS_MAX 20u
#define REFUTED_WAIT_US (5 * TIMESTAMP_SECOND) /* short: a conflict can have other causes */

/* An object that was created and deleted again before a new list causes no change in the cache. */
static bool may_be_unseen(const struct kube_cache *cache, const struct action *action)
{
    return action->resource != NULL && action->name[0] == '\0' && action->revision != 0 &&
           action->revision <= cache_table_of(cache, action->resource)->listed_revision;
}

static void finish(struct work *work)
{
    const struct manager *m = work->worker->manager;
    bool wants_result = false;
    for (const struct action *action = work->actions; action != NULL; action = action->next) {
        wants_result = wants_result || action->wants_result;
        if (may_be_unseen(&m->cache, action)) {
            work_schedule(work, m->now_us);
        }
    }
    if (work->failed) {
        int64_t delay_us = MANAGER_RETRY_FIRST_US << work->n_failures;
        work_schedule(
            work, m->now_us + (delay_us < MANAGER_RETRY_MAX_US ? delay_us : MANAGER_RETRY_MAX_US));
        work->n_failures += work->n_failures < RETRY_DOUBLINGS_MAX;
        work->worker->n_retries++;
    } else if (wants_result) {
        work_schedule(work, m->now_us);
    } else {
        work->n_failures = 0;
        work->actions = NULL;
        arena_destroy(&work->arena);
    }
    work_release(work);
}

/* Whether the server has said that the cached object is out of date. A sync on that object would
 * repeat its mistake, such as replacing the pods of a deleted ReplicaSet. */
static bool is_refuted(const struct kube_cache *cache, const struct action *action)
{
    return action->based_on != 0 &&
           str_in(val_str(action->reply, "reason"), STRINGS("Conflict", "NotFound")) &&
           meta_revision(cached_get(cache, action->resource, action->namespace, action->name)) ==
               action->based_on;
}

static bool is_visible(const struct kube_cache *cache, const struct action *action)
{
    if (action->resource == NULL || str_eq(action->method, "GET")) {
        return true;
    }
    const struct cache_table *table = cache_table_of(cache, action->resource);
    if (!table->loaded || (action_succeeded(action) && action->revision != 0)) {
        return !table->loaded || table->revision >= action->revision;
    }
    /* Many deletions answer without a revision. */
    bool deleted =
        str_eq(action->method, "DELETE") && (action_succeeded(action) || action->code == 404);
    const struct val *object = cached_get(cache, action->resource, action->namespace, action->name);
    return !deleted || object == NULL || !str_eq(meta_uid(object), action->uid);
}

void round_settle(struct manager *m)
{
    struct work *work = TAILQ_FIRST(&m->settling);
    if (m->may_have_settled) {
        m->look_again_us = NEVER;
    }
    while (work != NULL && (m->may_have_settled || work->settle_by_us <= m->now_us)) {
        struct work *next = TAILQ_NEXT(work, link);
        int64_t patience_ends_us = work->settle_by_us - MANAGER_SETTLE_MAX_US + REFUTED_WAIT_US;
        bool is_patient = m->now_us < patience_ends_us;
        while (work->cursor != NULL && is_visible(&m->cache, work->cursor) &&
               !(is_patient && is_refuted(&m->cache, work->cursor))) {
            work->cursor = work->cursor->next;
        }
        if (work->cursor == NULL || work->settle_by_us <= m->now_us) {
            TAILQ_REMOVE(&m->settling, work, link);
            finish(work);
        } else if (is_patient && patience_ends_us < m->look_again_us) {
            m->look_again_us = patience_ends_us;
        }
        work = next;
    }
    m->may_have_settled = false;
}

/* Send the next group of actions, or begin to settle. */
static void advance(struct work *work)
{
    struct manager *m = work->worker->manager;
    while (work->cursor != NULL && (work->n_unanswered == 0 || work->cursor->with_previous)) {
        struct action *action = work->cursor;
        work->cursor = action->next;
        if (!work->failed || action->despite_failure) {
            STAILQ_INSERT_TAIL(&m->unsent, action, link);
            work->n_unanswered++;
        }
    }
    if (work->n_unanswered == 0) {
        work->cursor = work->actions;
        work->settle_by_us = m->now_us + MANAGER_SETTLE_MAX_US;
        TAILQ_INSERT_TAIL(&m->settling, work, link);
        m->may_have_settled = true;
    }
}

void round_begin(struct work *work)
{
    struct worker *worker = work->worker;
    heap_remove(&worker->queue, &work->due);
    work->due.rank = NEVER;
    work->busy = true;
    worker->n_busy++;
    worker->n_syncs++;

    struct sync s = sync_for(worker, xarena_create(SYNC_ARENA_BYTES));
    const char *slash = strchr(work->key, '/');
    s.key = work->key;
    s.namespace =
        slash != NULL ? str_of_slice(s.arena, slice_of(s.key, (size_t)(slash - s.key))) : "";
    s.name = slash != NULL ? slash + 1 : s.key;
    s.previous = work->actions;
    worker->controller->sync(&s);

    recorder_add(worker->manager->recorder, worker->controller, s.notes, s.now_us);
    for (struct action *action = s.first; action != NULL; action = action->next) {
        action->json = slice_str(action->body != NULL ? kube_json_text(s.arena, action->body) : "");
        action->body = NULL;
        action->controller = worker->controller;
        action->work = work;
    }
    arena_destroy(&work->arena);
    work->arena = s.arena;
    work->actions = work->cursor = s.first;
    work->failed = false;
    if (s.first != NULL) {
        advance(work);
    } else {
        finish(work);
    }
}

struct action *manager_next_action(struct manager *m)
{
    struct action *action = STAILQ_FIRST(&m->unsent);
    if (action == NULL) {
        return recorder_next(m->recorder);
    }
    STAILQ_REMOVE_HEAD(&m->unsent, link);
    return action;
}

static const char *scan_text(struct arena *a, struct slice json, const char *path)
{
    return str_of_slice(a, kube_scan_text(a, kube_scan_path(json, path)));
}

static void read_result(struct arena *a, struct action *action, struct slice reply)
{
    if (action->wants_result || !action_succeeded(action)) {
        action->reply = kube_json_parse_stored(a, reply, NULL);
    }
    if (!action_succeeded(action)) {
        action->error =
            action->reply != NULL ? val_str(action->reply, "message") : str_of_slice(a, reply);
    } else if (action->name[0] != '\0' || str_eq(action->method, "POST")) {
        /* A collection's revision is left out: it need not belong to a change of this resource. */
        (void)str_to_int(scan_text(a, reply, "metadata.resourceVersion"), &action->revision);
    }
}

static struct event_note *notes_of(struct arena *a, const struct action *action, struct slice reply)
{
    struct event_note *notes = action_succeeded(action) ? action->on_success : NULL;
    const struct val *causes = val_at(action->reply, "details.causes");
    if (action_failed(action) && val_find(causes, "reason", "NamespaceTerminating") == NULL) {
        notes = action->on_failure;
    }
    for (struct event_note *note = notes; note != NULL; note = note->next) {
        const char *name = note->append_name ? scan_text(a, reply, "metadata.name") : "";
        note->message = str_printf(a, "%s%s%s", note->message, name, action->error);
    }
    return notes;
}

void manager_complete(struct manager *m, struct action *action, int code, struct slice reply)
{
    struct work *work = action->work;
    action->code = code;
    if (work == NULL) {
        recorder_complete(m->recorder, action);
        return;
    }
    read_result(work->arena, action, reply);
    recorder_add(m->recorder, action->controller, notes_of(work->arena, action, reply), m->now_us);
    work->failed = work->failed || action_failed(action);
    if (--work->n_unanswered == 0) {
        advance(work);
    }
}

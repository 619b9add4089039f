/* custom.c - the view of all definitions, and the task that looks after them.
 *
 * The view's callback installs and retires resources at once. Whatever needs the store is left to
 * the task. Several servers may run this task: each write depends on the revision that was read.
 */
#include "api/kube/custom/custom.h"

#include <stdlib.h>

#include "api/kube/custom/lifecycle.h"
#include "api/kube/object/json.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/words.h"
#include "api/kube/read/read.h"
#include "api/kube/storage/view.h"
#include "api/kube/write/write.h"
#include "base/mem.h"

#define DEFINITIONS KUBE_RESOURCE(customresourcedefinitions)
#define SPEC_TEXT "specJSON" /* in the view: the whole spec, far smaller than its tree */
#define NEVER UINT64_MAX
#define RETRY_MS 1000u
#define FINALIZER_POLL_MS 500u
#define LAST_CREATE_MS 100u /* for creates that were under way when the deletion began */
#define WATCH_GRACE_MS 500u /* for the last events of a deleted resource's watches */

struct kube_definitions {
    struct kube_server *server;
    struct kube_view *view;
    struct dict installed; /* struct custom_definition by name; each holds a reference */
    struct task *task;     /* NULL once it has returned */
    bool changed;
    uint64_t end_watches_ms; /* when the watches of retired resources end */
};

static uint64_t now_ms(const struct kube_definitions *all)
{
    return loop_now_ms(all->server->loop);
}

static uint64_t sooner(uint64_t x, uint64_t y)
{
    return x < y ? x : y;
}

static void retire(struct kube_definitions *all, struct custom_definition *d)
{
    dict_remove(&all->installed, slice_str(d->name));
    d->shared.retired = true;
    for (size_t i = 0; i < d->n_versions; i++) {
        kube_registry_remove(all->server->registry, &d->versions[i].resource);
    }
    const struct kube_resource *reference = d->stored;
    kube_resource_unref(&reference);
}

/* A definition that has the name of a built-in resource must not reach that resource's keys. */
static bool can_serve(const struct kube_definitions *all, const struct val *object)
{
    const struct val *names = val_at(object, "status.acceptedNames");
    return (custom_condition_holds(object, "Established") ||
            custom_condition_holds(object, "NamesAccepted")) &&
           val_has(names, "kind") && val_has(names, "listKind") &&
           kube_registry_find(all->server->registry, val_str(object, "spec.group"), NULL,
                              val_str(object, "spec.names.plural")) == NULL;
}

static struct custom_definition *install(struct kube_definitions *all, const struct val *object)
{
    int64_t revision = INT64_MAX;
    str_to_int(val_str(object, "metadata.resourceVersion"), &revision);
    struct custom_definition *d =
        custom_definition_create(all->server, val_slice(object, SPEC_TEXT),
                                 val_at(object, "status.acceptedNames"), revision);
    if (d == NULL) {
        return NULL;
    }
    dict_put(&all->installed, slice_str(d->name), d);
    for (size_t i = 0; i < d->n_versions; i++) {
        if (val_bool(d->versions[i].resource.definition, "served")) {
            kube_registry_add(all->server->registry, &d->versions[i].resource);
        }
    }
    return d;
}

static struct val *project(void *arg, struct arena *scratch, struct val *object)
{
    (void)arg;
    val_set_str(scratch, object, SPEC_TEXT, kube_json_text(scratch, val_at(object, "spec")));
    val_unset(object, "spec.versions");
    struct val *approval =
        val_remove(val_unset(object, "metadata.annotations"), APPROVAL_ANNOTATION);
    if (approval != NULL) {
        val_push(val_ensure(scratch, object, "metadata.annotations", VAL_MAP), approval);
    }
    return object;
}

static bool same_at(const struct val *x, const struct val *y, const char *path)
{
    return val_equal(val_at(x, path), val_at(y, path));
}

static void on_change(void *arg, const struct val *before, const struct val *after)
{
    struct kube_definitions *all = arg;
    struct custom_definition *d = dict_get(&all->installed, val_slice(before, "metadata.name"));
    if (d != NULL &&
        !(same_at(before, after, SPEC_TEXT) && same_at(before, after, "metadata.uid") &&
          same_at(before, after, "status.acceptedNames"))) {
        retire(all, d);
        if (after != NULL) {
            /* The old schema would prune new fields from events, and clients write those back. */
            kube_read_end_retired(all->server->read);
        } else {
            all->end_watches_ms = sooner(all->end_watches_ms, now_ms(all) + WATCH_GRACE_MS);
        }
        d = NULL;
    }
    if (d == NULL && can_serve(all, after)) {
        d = install(all, after);
    }
    if (d != NULL) {
        d->shared.terminating = meta_is_deleting(after);
    }
    all->changed = true;
    if (all->task != NULL) {
        task_wake(all->task);
    }
}

static bool needs_cleanup(const struct val *object)
{
    return meta_is_deleting(object) && meta_has_finalizer(object, CUSTOM_CLEANUP_FINALIZER);
}

/* Write the status and the finalizers of `after`, if they differ from those of `before`. */
static struct kube_status *save(struct kube_request *r, const struct val *before,
                                const struct val *after)
{
    if (val_equivalent(before, after)) {
        return NULL;
    }
    struct val *object = NULL;
    struct kube_status *failure =
        storage_get_tree(STORAGE_CALL(r), DEFINITIONS, "", meta_name(after), &object);
    if (failure != NULL || !same_at(object, before, "metadata.resourceVersion")) {
        return failure; /* the view will report the newer revision */
    }
    val_carry(r->arena, object, after, "status");
    val_carry(r->arena, object, after, "metadata.finalizers");
    struct kube_write_call call = {.verb = KUBE_WRITE_UPDATE,
                                   .resource = DEFINITIONS,
                                   .subresource = "status",
                                   .body = object};
    return kube_write_call(r, &call, NULL);
}

/* Delete some objects. Sets *pause_ms unless all are gone. */
static struct kube_status *clean_up(struct kube_definitions *all, struct kube_request *r,
                                    struct custom_definition *d, const struct val *object,
                                    uint64_t *pause_ms)
{
    const struct kube_resource *stored = kube_resource_ref(d->stored);
    struct custom_sweep sweep = {0};
    if (d->cleanup_since_ms == 0) {
        d->cleanup_since_ms = now_ms(all);
    }
    bool early = now_ms(all) < d->cleanup_since_ms + LAST_CREATE_MS;
    struct kube_status *failure = custom_sweep(r, stored, object, &sweep);
    if (failure != NULL || sweep.n_changed > 0) {
        *pause_ms = 0;
    } else if (sweep.n_waiting > 0 || early) {
        *pause_ms = early ? LAST_CREATE_MS : FINALIZER_POLL_MS;
    }
    kube_resource_unref(&stored);
    return failure;
}

/* Returns the time after which the definition needs attention again. */
static uint64_t attend(struct kube_definitions *all, const char *name)
{
    struct kube_request *r = kube_request_create(all->server, all->task);
    struct arena *a = r->arena;
    const struct val *current = view_get(all->view, "", name);
    const struct val *before = val_copy(a, current);
    struct val *after = val_clone(a, before);
    struct kube_status *failure = NULL;
    uint64_t pause_ms = NEVER;
    if (needs_cleanup(before)) {
        struct custom_definition *d = dict_get(&all->installed, slice_str(name));
        failure = d == NULL ? NULL : clean_up(all, r, d, before, &pause_ms);
        custom_update_cleanup(a, after, pause_ms == NEVER, kube_now_us(all->server));
    } else if (before != NULL) {
        struct dict taken = {.arena = a};
        VIEW_EACH (other, all->view, "") {
            if (other != current && same_at(other, current, "spec.group")) {
                custom_claim_names(&taken, other);
            }
        }
        custom_update_status(a, after, &taken, kube_now_us(all->server));
    }
    failure = failure != NULL ? failure : save(r, before, after);
    if (failure != NULL && failure->code != 404 && failure->code != 409) {
        log_warn(all->server->log, "cannot update a custom resource definition",
                 F_STR("name", name), F_STR("error", failure->message));
    }
    pause_ms = failure == NULL ? pause_ms : RETRY_MS;
    kube_request_release(&r);
    return pause_ms;
}

static uint64_t attend_all(struct kube_definitions *all)
{
    struct arena *a = xarena_create(0);
    struct val *names = val_new_list(a);
    VIEW_EACH (object, all->view, "") {
        if (needs_cleanup(object) || !custom_is_settled(a, object)) {
            words_add(a, names, meta_name(object));
        }
    }
    uint64_t pause_ms = NEVER;
    VAL_EACH (name, names) {
        pause_ms = sooner(pause_ms, attend(all, name->string));
    }
    arena_destroy(&a);
    return pause_ms;
}

static void run(struct task *task, void *arg)
{
    struct kube_definitions *all = arg;
    for (uint64_t pause_ms = NEVER; task_sleep_unless(task, &all->changed, pause_ms);) {
        all->changed = false;
        pause_ms = view_ready(all->view) ? attend_all(all) : RETRY_MS;
        if (all->end_watches_ms <= now_ms(all)) {
            all->end_watches_ms = NEVER;
            kube_read_end_retired(all->server->read);
        } else if (all->end_watches_ms != NEVER) {
            pause_ms = sooner(pause_ms, all->end_watches_ms - now_ms(all));
        }
    }
    all->task = NULL;
}

struct kube_definitions *kube_definitions_create(struct kube_server *server)
{
    struct kube_definitions *all = xcalloc(1, sizeof(*all));
    all->server = server;
    all->end_watches_ms = NEVER;
    all->view = view_open(server->storage, &(struct view_config){.resource = DEFINITIONS,
                                                                 .project = project,
                                                                 .changed = on_change,
                                                                 .arg = all});
    all->task = task_start(server->tasks, run, all);
    server->custom_hooks = &custom_hooks;
    return all;
}

void kube_definitions_destroy(struct kube_definitions **definitions)
{
    struct kube_definitions *all = *definitions;
    if (all == NULL) {
        return;
    }
    view_close(&all->view);
    while (all->installed.n > 0) {
        retire(all, all->installed.entries[0].value);
    }
    dict_deinit(&all->installed);
    free(all);
    *definitions = NULL;
}

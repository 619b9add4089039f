/* custom.c - the view of all definitions, and the task that looks after them.
 *
 * The view's callback installs and retires definitions at once. Whatever needs the store is left to
 * the task. Several servers may run this task: each write depends on the revision that was read.
 */
#include "api/kube/custom/custom.h"

#include <stdlib.h>
#include <sys/param.h>

#include "api/kube/custom/lifecycle.h"
#include "api/kube/custom/mirror.h"
#include "api/kube/identity/identity.h"
#include "api/kube/object/json.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/words.h"
#include "api/kube/storage/shared_view.h"
#include "api/kube/write/write.h"
#include "api/task/long_work.h"
#include "api/task/visit.h"
#include "base/mem.h"

#define DEFINITIONS KUBE_RESOURCE(customresourcedefinitions)
#define SPEC_TEXT "specJSON" /* in the view: the whole spec, far smaller than its tree */
#define NEVER UINT64_MAX
#define RETRY_MS 1000u
#define FINALIZER_POLL_MS 500u
#define LAST_CREATE_MS 100u /* for creates that were under way when the deletion began */
#define SAVE_WAIT_MS 1000u  /* a webhook that judges the write may itself be asking */
#define SAVE_POLL_MS 1u

struct kube_definitions {
    struct kube_server *server;
    struct custom_mirror *mirror; /* owned */
    /* Only the primary loop's has these. */
    struct custom_set *installed; /* owned */
    struct shared_views *views;   /* owned */
    struct kube_view *view;       /* the only one of them */
    struct task *task;            /* NULL once it has returned */
    bool changed;
    _Atomic uint64_t n_save_steps; /* odd while a status is being written */
};

static uint64_t now_ms(const struct kube_definitions *all)
{
    return loop_now_ms(all->server->loop);
}

/* A definition that has the name of a built-in resource must not reach that resource's keys. */
static bool can_serve(const struct kube_definitions *all, const struct val *object)
{
    const struct val *names = val_at(object, "status.acceptedNames");
    const struct kube_resource *namesake =
        kube_registry_find(all->server->registry, val_str(object, "spec.group"), NULL,
                           val_str(object, "spec.names.plural"));
    return (custom_condition_holds(object, "Established") ||
            custom_condition_holds(object, "NamesAccepted")) &&
           val_has(names, "kind") && val_has(names, "listKind") &&
           (namesake == NULL ||
            (namesake->custom != NULL &&
             val_str_is(object, "metadata.name", custom_definition_of(namesake)->name)));
}

static bool is_built_in(const struct kube_definitions *all, const char *api_version)
{
    for (const struct kube_resource *r = kube_resources; r < kube_resources + KUBE_RESOURCE_COUNT;
         r++) {
        if (str_eq(r->api_version, api_version) &&
            kube_registry_find(all->server->registry, r->group, r->version, r->plural) == r) {
            return true;
        }
    }
    return false;
}

static bool yields_to_built_in(const struct val *object)
{
    return custom_condition_holds(object, CUSTOM_BUILT_IN_CONDITION);
}

/* NULL when it cannot be served. */
static struct custom_definition *compile(const struct kube_definitions *all,
                                         const struct val *object)
{
    if (!can_serve(all, object)) {
        return NULL;
    }
    int64_t revision = INT64_MAX;
    str_to_int(val_str(object, "metadata.resourceVersion"), &revision);
    struct custom_definition *d =
        custom_definition_create(custom_set_servers(all->installed), val_slice(object, SPEC_TEXT),
                                 val_at(object, "status.acceptedNames"), revision);
    if (d == NULL) {
        return NULL;
    }
    d->shared.terminating = meta_is_deleting(object);
    for (size_t i = 0; yields_to_built_in(object) && i < d->n_versions; i++) {
        d->versions[i].is_served &= !is_built_in(all, d->versions[i].resource.api_version);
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
    struct custom_definition *d =
        custom_set_find(all->installed, val_slice(before, "metadata.name"));
    if (d == NULL || !same_at(before, after, SPEC_TEXT) ||
        !same_at(before, after, "metadata.uid") ||
        !same_at(before, after, "status.acceptedNames") ||
        yields_to_built_in(before) != yields_to_built_in(after)) {
        custom_set_replace(all->installed, d, compile(all, after), after == NULL);
    } else if (meta_is_deleting(after) && !d->shared.terminating) {
        custom_set_terminate(all->installed, d);
    }
    custom_mirror_update(all->mirror);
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

static bool has_reported_structure(const struct kube_definitions *all, const struct val *object)
{
    struct custom_definition *d =
        custom_set_find(all->installed, val_slice(object, "metadata.name"));
    if (d != NULL && !d->is_structure_reported) {
        d->is_structure_reported = custom_shows_structure(object, &d->structure);
    }
    return d == NULL || d->is_structure_reported;
}

/* A definition that keeps unknown fields is judged before it is installed, so that the condition
 * comes together with Established. */
static void report_structure(const struct kube_definitions *all, struct arena *a,
                             struct val *object)
{
    const struct custom_definition *d =
        custom_set_find(all->installed, val_slice(object, "metadata.name"));
    const struct kube_resource *trial = NULL;
    if (d == NULL && val_bool(object, "spec.preserveUnknownFields")) {
        d = custom_definition_create(NULL, val_slice(object, SPEC_TEXT), NULL, 0);
        trial = d != NULL ? d->stored : NULL;
    }
    if (d != NULL && !d->is_structure_reported) {
        custom_update_structure(a, object, &d->structure, kube_now_us(all->server));
    }
    kube_resource_unref(&trial);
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
        struct custom_definition *d = custom_set_find(all->installed, slice_str(name));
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
        report_structure(all, a, after);
    }
    all->n_save_steps++;
    failure = failure != NULL ? failure : save(r, before, after);
    all->n_save_steps++;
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
        if (needs_cleanup(object) || !has_reported_structure(all, object) ||
            !custom_is_settled(a, object)) {
            words_add(a, names, meta_name(object));
        }
    }
    uint64_t pause_ms = NEVER;
    VAL_EACH (name, names) {
        uint64_t own_ms = attend(all, name->string);
        pause_ms = MIN(pause_ms, own_ms);
        task_share(all->task);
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
    }
    all->task = NULL;
}

/* A client can read the new status of a definition before the view has it. */
static void await_save(struct task *task, void *arg)
{
    const struct kube_definitions *all = arg;
    uint64_t step = all->n_save_steps;
    uint64_t end_ms = now_ms(all) + SAVE_WAIT_MS;
    while (step % 2 == 1 && step == all->n_save_steps && now_ms(all) < end_ms &&
           task_sleep(task, SAVE_POLL_MS)) {
    }
}

struct kube_definitions *kube_definitions_create(struct kube_server *server)
{
    struct kube_definitions *all = xcalloc(1, sizeof(*all));
    all->server = server;
    server->custom_hooks = &custom_hooks;
    if (server->primary != server) {
        all->mirror = custom_mirror_create(server->primary->definitions->installed, server);
        return all;
    }
    const struct view_config config = {
        .resource = DEFINITIONS, .project = project, .changed = on_change, .arg = all};
    all->installed = custom_set_create();
    all->mirror = custom_mirror_create(all->installed, server);
    all->views = shared_views_create(server->storage, &config, 1);
    shared_views_open(all->views);
    all->view = shared_view(all->views, 0);
    all->task = task_start(server->tasks, run, all);
    return all;
}

void kube_definitions_destroy(struct kube_definitions **definitions)
{
    struct kube_definitions *all = *definitions;
    if (all != NULL) {
        shared_views_destroy(&all->views);
        custom_mirror_destroy(&all->mirror);
        custom_set_destroy(&all->installed);
        free(all);
        *definitions = NULL;
    }
}

struct kube_status *kube_definitions_await(struct kube_request *r)
{
    struct kube_server *primary = r->server->primary;
    struct kube_definitions *all = primary->definitions;
    const struct kube_target *t = &r->target;
    if (r->server->n_loops == 1) {
        return NULL;
    }
    if (all->n_save_steps % 2 == 1 &&
        (!t->is_resource ||
         kube_registry_find(r->server->registry, t->group, t->version, t->plural) == NULL)) {
        task_visit(r->task, primary->tasks, await_save, all);
    }
    /* Only an administrator can remove a damaged definition, which keeps the view behind. */
    if (!shared_views_await(all->views, r->task) && !val_contains(r->user.groups, KUBE_MASTERS)) {
        return kube_fail(r->arena, 503, "ServiceUnavailable", "not yet ready to handle request");
    }
    custom_mirror_update(r->server->definitions->mirror);
    return NULL;
}

struct kube_status *kube_definitions_require(struct kube_request *r)
{
    const struct kube_definitions *all = r->server->primary->definitions;
    const char *name = kube_qualified(r->arena, r->target.plural, r->target.group);
    shared_views_lock(all->views);
    struct kube_status *failure = view_require(all->view, r->arena, name);
    shared_views_unlock(all->views);
    return failure;
}

struct kube_status *kube_definitions_require_all(struct kube_request *r)
{
    const struct kube_definitions *all = r->server->primary->definitions;
    shared_views_lock(all->views);
    struct kube_status *failure = view_require_all(all->view, r->arena);
    shared_views_unlock(all->views);
    custom_mirror_update(r->server->definitions->mirror); /* one may just have been repaired */
    return failure;
}

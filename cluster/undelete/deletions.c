/* deletions.c - see deletions.h.
 *
 * Once a deletion has begun, controllers may still edit the objects that it is about to take along.
 * So an object's state is saved at its first change of any kind after the deletion of its cause
 * began. It counts as taken along if it still has a cause when its own deletion begins.
 *
 * The changes of a gap have no order, so an effect may come before its cause. They are collected
 * until the gap's end, and then folded repeatedly until no further deletion is found.
 */
#include "cluster/undelete/deletions.h"

#include <inttypes.h>

#include "api/kube/object/pod.h"
#include "api/kube/object/well_known.h"

struct cause {
    enum deletion_tie tie;
    struct deleted *of;
};

static struct deleted *named(const struct deletions *d, struct arena *a, struct undelete_name name)
{
    return dict_get(&d->by_name, slice_str(undelete_name_text(a, name)));
}

static struct deleted *companion_of(const struct deletions *d, struct arena *a,
                                    const struct object_change *c)
{
    const struct val *object = c->before.object;
    if (UNDELETE_IS(c->name, endpoints)) {
        return named(d, a,
                     undelete_name_of(KUBE_RESOURCE(services), c->name.namespace, c->name.name));
    }
    const char *uid = NULL;
    if (UNDELETE_IS(c->name, persistentvolumes) &&
        val_str_is(object, "spec.persistentVolumeReclaimPolicy", "Delete")) {
        uid = val_str(object, "spec.claimRef.uid");
    } else if (UNDELETE_IS(c->name, secrets) &&
               val_str_is(object, "type", SECRET_TYPE_ACCOUNT_TOKEN)) {
        uid = meta_annotation(object, UNDELETE_ACCOUNT_UID);
    }
    return dict_get(&d->by_uid, slice_str(str_or(uid, "")));
}

static bool is_emptying(const struct deleted *container, int64_t revision)
{
    return container != NULL && (container->removed == 0 || container->removed >= revision);
}

static struct cause cause_of(const struct deletions *d, struct arena *a,
                             const struct object_change *c)
{
    const char *namespace = c->name.namespace;
    struct deleted *of = named(d, a, undelete_name_of(KUBE_RESOURCE(namespaces), "", namespace));
    if (is_emptying(of, c->revision)) {
        return (struct cause){TIE_NAMESPACE, of};
    }
    of = named(d, a, undelete_definition_of(a, c->name));
    if (c->name.built_in == NULL && is_emptying(of, c->revision)) {
        return (struct cause){TIE_DEFINITION, of};
    }
    VAL_EACH (reference, val_at(c->before.object, "metadata.ownerReferences")) {
        of = dict_get(&d->by_uid, val_slice(reference, "uid"));
        if (of != NULL && !of->orphans && str_in(of->name.namespace, STRINGS("", namespace))) {
            return (struct cause){TIE_OWNER, of};
        }
    }
    of = companion_of(d, a, c);
    if (of != NULL && (of->removed == 0 || c->before.created < of->removed)) {
        return (struct cause){TIE_COMPANION, of};
    }
    of = dict_get(&d->by_namespace, slice_str(namespace));
    if (c->before.object == NULL && of != NULL && c->time_ms <= of->time_ms + UNDELETE_NEAR_MS) {
        return (struct cause){TIE_UNKNOWN, of};
    }
    return (struct cause){TIE_NONE, NULL};
}

/* A key for one incarnation of an object. The name alone may have been reused, and an unreadable
 * object has no UID, so the key is the name with the create revision. */
static struct slice identity(struct arena *a, struct undelete_name name, int64_t created)
{
    return slice_str(str_printf(a, "%" PRId64 " %s", created, undelete_name_text(a, name)));
}

static bool is_for_plan(const struct deletions *d)
{
    return d->root != NULL || d->span.first != 0;
}

static bool job_has_outcome(const struct val *job)
{
    STRINGS_EACH (type, STRINGS("Complete", "Failed", "SuccessCriteriaMet", "FailureTarget")) {
        if (meta_condition_is(job, *type, "True")) {
            return true;
        }
    }
    return false;
}

static bool holds_data(struct undelete_name name, const struct val *object)
{
    return UNDELETE_IS(name, persistentvolumes) ||
           (UNDELETE_IS(name, persistentvolumeclaims) && val_has(object, "spec.volumeName"));
}

/* Whether a controller deletes this object in its normal work: a controlled Job or pod, or the
 * claim of a pod's ephemeral volume. A StatefulSet's claim may be owned by a pod too, so the name
 * tells them apart. An ephemeral claim's name begins with its pod's name, and a StatefulSet's ends
 * with it. */
static bool is_routine(struct undelete_name name, const struct val *object)
{
    const struct val *controller = meta_controller(object);
    if (UNDELETE_IS(name, persistentvolumeclaims)) {
        const char *pod = val_str(controller, "name");
        return val_str_is(controller, "kind", "Pod") && str_starts(name.name, pod) &&
               !str_ends(name.name, pod);
    }
    return UNDELETE_AMONG(name, "jobs", "pods") && controller != NULL;
}

static bool has_label(const struct val *object, const char *key, const char *value)
{
    return str_eq(str_or(meta_label(object, key), ""), value);
}

static bool is_helm_record(struct undelete_name name, const struct val *object)
{
    return UNDELETE_AMONG(name, "secrets", "configmaps") && has_label(object, "owner", "helm");
}

static bool is_uninstalling(const struct val *record)
{
    return has_label(record, "status", "uninstalling");
}

static struct object_state keep(const struct deletions *d, struct arena *a,
                                struct undelete_name name, struct object_state s)
{
    /* A state from a gap passes through here twice, and the second time the object may have been
     * trimmed. Compute these fields only the first time. */
    if (s.content == 0) {
        s.content = undelete_content(name, s.object);
        s.is_routine = is_routine(name, s.object);
        VAL_EACH (finalizer, val_at(s.object, "metadata.finalizers")) {
            s.has_cleanup |=
                name.built_in == NULL &&
                !str_in(val_str(finalizer, ""), STRINGS("orphan", "foregroundDeletion"));
        }
        if (is_helm_record(name, s.object)) {
            s.helm = is_uninstalling(s.object) ? HELM_UNINSTALLING : HELM_RECORD;
        }
    }
    struct val *object = val_clone(a, s.object);
    if (!is_for_plan(d) && object != NULL) {
        val_keep(object,
                 STRINGS("kind", "metadata.uid", "metadata.deletionTimestamp",
                         "metadata.ownerReferences.uid", "metadata.ownerReferences.controller",
                         "type", "spec.claimRef.uid", "spec.persistentVolumeReclaimPolicy"));
    }
    s.object = val_copy(d->arena, object);
    s.error = str_copy(d->arena, str_or(s.error, ""));
    return s;
}

static bool is_ending(const struct object_change *c)
{
    return c->after.created != c->before.created || meta_is_deleting(c->after.object);
}

static bool is_root(const struct deletions *d, struct arena *a, const struct object_change *c)
{
    return d->root != NULL && d->root->was.created == c->before.created &&
           str_eq(undelete_name_text(a, d->root->name), undelete_name_text(a, c->name));
}

/* Whether this change is a deletion that counts even without a cause. */
static bool is_asked_for(const struct deletions *d, struct arena *a, const struct object_change *c)
{
    if (!is_ending(c) || d->root != NULL || d->pattern != NULL) {
        return is_ending(c) && (d->root == NULL || is_root(d, a, c));
    }
    if (UNDELETE_AMONG(c->name, "jobs", "pods") && meta_controller(c->before.object) != NULL) {
        return false;
    }
    return d->span.first == 0 || (c->revision <= d->span.last &&
                                  str_in(d->span.namespace, STRINGS("", undelete_place(c->name))));
}

/* Whether the object was in use when the deletion of its cause began. One that was already marked
 * had been deleted separately, and should not return. Claims and volumes with data are the
 * exception, because they keep working after the mark for as long as they are used. */
static bool was_alive(const struct deleted *cause, const struct object_change *c)
{
    return holds_data(c->name, c->before.object) ||
           (c->before.created < deletions_first_cause(cause)->began &&
            !meta_is_deleting(c->before.object));
}

static void begin(struct deletions *d, struct deleted *item, const struct object_change *c,
                  struct cause cause)
{
    item->began = c->revision;
    item->time_ms = c->time_ms;
    item->tie = cause.tie;
    item->cause = cause.of;
    d->last_uncaused = cause.of == NULL ? c->revision : d->last_uncaused;
    item->in_gap = c->revision == d->gap_last;
    dict_put(&d->all, identity(d->arena, item->name, item->was.created), item);
    dict_put(&d->by_name, slice_str(undelete_name_text(d->arena, item->name)), item);
    if (meta_uid(item->was.object)[0] != '\0') {
        dict_put(&d->by_uid, slice_str(meta_uid(item->was.object)), item);
        dict_put(&d->by_namespace, slice_str(item->name.namespace), item);
    }
}

/* Updates the saved state with what has happened since, where losing that would do harm: a Job or
 * pod has succeeded, a custom resource has a newer status, or a claim has got its volume. A Job or
 * pod that fails in that time may have failed because of the deletion, so it is kept as
 * unfinished. */
static void note_outcome(const struct deletions *d, struct deleted *item, const struct val *last)
{
    const struct val *was = item->was.object;
    const char *const *paths = STRINGS("status", "metadata.generation", "spec.volumeName");
    bool counts = UNDELETE_IS(item->name, persistentvolumeclaims);
    if (UNDELETE_IS(item->name, jobs)) {
        counts = meta_condition_is(last, "Complete", "True") ||
                 meta_condition_is(last, "SuccessCriteriaMet", "True");
    } else if (UNDELETE_IS(item->name, pods)) {
        counts = !meta_is_deleting(last) && val_str_is(last, "status.phase", "Succeeded");
    } else if (item->name.built_in == NULL) {
        counts = !meta_is_deleting(last) && val_equal(val_at(was, "spec"), val_at(last, "spec"));
    }
    if (counts && was != NULL && last != NULL && !val_equal(was, last)) {
        struct val *object = val_clone(d->arena, was);
        val_carry_all(d->arena, object, val_copy(d->arena, last), paths);
        item->was.object = object;
        item->was.content = undelete_content(item->name, object);
    }
}

static void note_progress(const struct deletions *d, struct deleted *item,
                          const struct object_change *c)
{
    if (c->after.created != c->before.created) {
        item->removed = c->revision;
        item->removed_ms = c->time_ms;
        item->replaced = c->after.created != 0 ? c->revision : 0;
        struct deleted *pruner =
            item->was.has_cleanup && d->last_uncaused > item->began ? item : NULL;
        for (unsigned i = 0; i < UNDELETE_DEPTH_MAX && pruner != NULL;
             i++, pruner = pruner->cause) {
            pruner->may_prune = true;
        }
    } else if (meta_has_finalizer(c->after.object, "orphan")) {
        item->orphans = true;
    }
    if (is_for_plan(d)) {
        note_outcome(d, item, c->before.object);
    }
}

/* Whether a change came too long after the deletion of `cause` began to be a controller's cleanup. */
static bool is_late_change(const struct deleted *cause, const struct object_change *c)
{
    bool is_late = cause->time_ms != 0 && c->time_ms != 0
                       ? c->time_ms > cause->time_ms + UNDELETE_NEAR_MS
                       : c->revision > cause->began + UNDELETE_NEAR_REVISIONS;
    return is_late && UNDELETE_AMONG(c->name, "secrets", "configmaps") &&
           c->after.created == c->before.created &&
           undelete_content(c->name, c->before.object) !=
               undelete_content(c->name, c->after.object);
}

static void follow(struct deletions *d, struct arena *a, const struct object_change *c)
{
    struct deleted *item = dict_get(&d->seen, identity(a, c->name, c->before.created));
    const struct cause cause = cause_of(d, a, c);
    bool is_wanted = is_asked_for(d, a, c);
    if (item == NULL && (is_wanted || (cause.of != NULL && was_alive(cause.of, c)))) {
        item = xarena_calloc(d->arena, 1, sizeof(*item));
        item->name = undelete_name_copy(d->arena, c->name);
        item->was = keep(d, a, c->name, c->before);
        dict_put(&d->seen, identity(d->arena, c->name, c->before.created), item);
    }
    const struct deleted *begun = item != NULL && item->began != 0 ? item : cause.of;
    if (item != NULL && begun != NULL && is_late_change(deletions_first_cause(begun), c)) {
        item->was_changed_late = true;
    }
    if (item == NULL || !is_ending(c)) {
        return;
    }
    if (item->began == 0 && (is_wanted || cause.of != NULL)) {
        begin(d, item, c, cause);
    }
    note_progress(d, item, c);
}

/* Records that a deleted object has been recreated by an undelete, or that another object has taken
 * its name. Anybody can copy UNDELETE_ANNOTATION, so it counts only on an object with the same
 * name. */
static void note_return(struct deletions *d, struct arena *a, const struct object_change *c)
{
    struct deleted *item = dict_get(&d->by_uid, undelete_origin(c->after.object));
    if (item != NULL && item->returned_as == NULL &&
        str_eq(undelete_name_text(a, item->name), undelete_name_text(a, c->name))) {
        item->returned_as = str_copy(d->arena, meta_uid(c->after.object));
    }
    item = c->before.created == 0 ? named(d, a, c->name) : NULL;
    if (item != NULL && item->replaced == 0) {
        item->replaced = c->revision;
    }
}

static void close_gap(struct deletions *d)
{
    struct arena *a = xarena_create(0);
    for (uint32_t n = UINT32_MAX; n != d->all.n;) {
        n = d->all.n;
        DICT_EACH_VALUE (const struct object_change, c, &d->unordered) {
            arena_reset(a);
            follow(d, a, c);
            note_return(d, a, c);
            struct deleted *item = dict_get(&d->all, identity(a, c->name, c->before.created));
            if (item != NULL && item->in_gap && !is_root(d, a, c)) {
                const struct cause cause = cause_of(d, a, c);
                item->tie = cause.tie;
                item->cause = cause.of;
            }
        }
    }
    d->unordered = (struct dict){.arena = d->arena};
    arena_destroy(&a);
}

static void defer(struct deletions *d, struct arena *a, const struct object_change *c)
{
    struct object_change *copy = xarena_alloc(d->arena, sizeof(*copy));
    *copy = (struct object_change){undelete_name_copy(d->arena, c->name),
                                   keep(d, a, c->name, c->before), keep(d, a, c->name, c->after),
                                   c->revision, 0};
    dict_put(&d->unordered, identity(d->arena, c->name, c->before.created), copy);
}

struct deletions deletions_make(struct arena *a)
{
    const struct dict empty = {.arena = a};
    return (struct deletions){.arena = a,
                              .all = empty,
                              .seen = empty,
                              .by_uid = empty,
                              .by_name = empty,
                              .by_namespace = empty,
                              .unordered = empty,
                              .installed = empty};
}

void deletions_add(struct deletions *d, struct arena *scratch, const struct object_change *change)
{
    if (d->unordered.n > 0 && change->revision != d->gap_last) {
        close_gap(d);
    }
    const struct val *old = change->before.object;
    bool counts =
        d->pattern != NULL
            ? undelete_name_matches(scratch, d->pattern, change->name, val_str(old, "kind"))
            : !undelete_is_generated(change->name, old) || is_root(d, scratch, change);
    counts |= dict_get(&d->by_uid, slice_str(meta_uid(old))) != NULL;
    if (is_helm_record(change->name, old) && !is_uninstalling(old) &&
        is_uninstalling(change->after.object) && change->revision != d->gap_last) {
        const struct val *record = val_copy(d->arena, old);
        dict_put(&d->installed, slice_str(meta_uid(record)), record);
    }
    if (counts && change->before.created != 0) {
        if (change->revision != d->gap_last) {
            follow(d, scratch, change);
        } else if (is_ending(change)) {
            defer(d, scratch, change);
        }
    }
    note_return(d, scratch, change);
}

void deletions_finish(struct deletions *d)
{
    close_gap(d);
    DICT_EACH_VALUE (struct deleted, item, &d->all) {
        struct deleted *first = (struct deleted *)deletions_first_cause(item);
        first->n_taken += first != item;
        item->is_unproven = item->began <= d->gap_last;
    }
}

bool deletions_doom(const struct deletions *d, const struct val *object)
{
    const struct val *references = val_at(object, "metadata.ownerReferences");
    VAL_EACH (reference, references) {
        if (dict_get(&d->by_uid, val_slice(reference, "uid")) == NULL) {
            return false;
        }
    }
    return val_count(references, "") > 0;
}

const struct deleted *deletions_first_cause(const struct deleted *item)
{
    for (unsigned i = 0; i < UNDELETE_DEPTH_MAX && item->cause != NULL; i++) {
        item = item->cause;
    }
    return item;
}

const char *deletions_heir(const struct deletions *d, const struct deleted *item)
{
    const char *uid = NULL;
    for (uint32_t i = 0; i <= d->all.n && item != NULL && item->returned_as != NULL; i++) {
        uid = item->returned_as;
        item = dict_get(&d->by_uid, slice_str(uid));
    }
    return uid;
}

bool deletions_rewind_helm(struct deletions *d)
{
    bool has_all = true;
    DICT_EACH_VALUE (struct deleted, item, &d->all) {
        const struct val *record =
            dict_get(&d->around->installed, slice_str(meta_uid(item->was.object)));
        if (item->was.helm == HELM_UNINSTALLING && record != NULL) {
            item->was = keep(d, d->arena, item->name,
                             (struct object_state){item->was.created, .object = record});
        }
        has_all &= item->was.helm != HELM_UNINSTALLING;
    }
    return has_all;
}

uint64_t undelete_content(struct undelete_name name, const struct val *object)
{
    if (UNDELETE_IS(name, persistentvolumeclaims)) {
        return val_hash(val_at(object, "spec.volumeName"));
    }
    uint64_t sum = 1;
    VAL_EACH (member, object) {
        if (!str_in(member->key, STRINGS("apiVersion", "kind", "metadata")) &&
            (name.built_in == NULL || !str_eq(member->key, "status"))) {
            sum += val_hash(member);
        }
    }
    return sum;
}

bool undelete_is_finished_job(const struct deleted *item)
{
    return UNDELETE_IS(item->name, jobs) && job_has_outcome(item->was.object);
}

bool undelete_is_generated(struct undelete_name name, const struct val *object)
{
    const struct val *controller = meta_controller(object);
    if (UNDELETE_IS(name, configmaps)) {
        return str_eq(name.name, "kube-root-ca.crt");
    }
    if (UNDELETE_IS(name, endpoints)) {
        return has_label(object, "endpoints.kubernetes.io/managed-by", "endpoint-controller");
    }
    if (UNDELETE_IS(name, apiservices)) {
        return has_label(object, LABEL_AUTOMANAGED, "true");
    }
    if (UNDELETE_IS(name, jobs)) {
        return val_str_is(controller, "apiVersion", "batch/v1") && !job_has_outcome(object);
    }
    if (UNDELETE_IS(name, pods) && strchr(val_str(controller, "apiVersion"), '.') != NULL) {
        /* A finished pod of an operator is the record of work done. The operator would not recreate
         * it, except by running that work again. */
        return !pod_has_ended(object) || meta_is_deleting(object);
    }
    return (val_str_is(controller, "kind", "Pod") && !holds_data(name, object)) ||
           (controller != NULL &&
            UNDELETE_AMONG(name, "pods", "replicasets", "controllerrevisions", "endpointslices"));
}

struct slice undelete_origin(const struct val *object)
{
    const char *mark = str_or(meta_annotation(object, UNDELETE_ANNOTATION), "");
    return slice_of(mark, strcspn(mark, " "));
}

bool undelete_is_unfinished(const struct val *object)
{
    return str_ends(str_or(meta_annotation(object, UNDELETE_ANNOTATION), ""), UNDELETE_UNFINISHED);
}

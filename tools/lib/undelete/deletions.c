/* deletions.c - see deletions.h.
 *
 * An object is remembered at its first change after the deletion of its cause began. It is taken
 * along if it still has a cause when its own deletion begins. The changes of a gap have no order, so
 * they wait until the gap's end.
 */
#include "tools/lib/undelete/deletions.h"

#include <inttypes.h>

#include "api/kube/object/well_known.h"

#define COLLECTION_MS                                                                              \
    60000u /* after an owner, in which an unreadable object may be its dependent */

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
    if (c->before.object == NULL && of != NULL && c->time_ms <= of->time_ms + COLLECTION_MS) {
        return (struct cause){TIE_UNKNOWN, of};
    }
    return (struct cause){TIE_NONE, NULL};
}

/* A name may have had several objects, and an unreadable one has no UID. */
static struct slice identity(struct arena *a, struct undelete_name name, int64_t created)
{
    return slice_str(str_printf(a, "%" PRId64 " %s", created, undelete_name_text(a, name)));
}

static struct object_state keep(const struct deletions *d, struct arena *a, struct object_state s)
{
    struct val *object = val_clone(a, s.object);
    if (d->root == NULL && object != NULL) {
        val_keep(object, STRINGS("metadata.uid", "metadata.deletionTimestamp",
                                 "metadata.ownerReferences.uid", "type", "spec.claimRef.uid",
                                 "spec.persistentVolumeReclaimPolicy"));
    }
    return (struct object_state){s.created, val_copy(d->arena, object),
                                 str_copy(d->arena, str_or(s.fault, ""))};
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

/* A marked object was deleted on purpose. Only a marked volume lives on as long as its claim. */
static bool was_alive(const struct deletions *d, const struct object_change *c)
{
    const struct deleted *root = dict_value_at(&d->all, 0);
    return root != NULL && c->before.created < root->began &&
           (!meta_is_deleting(c->before.object) || UNDELETE_IS(c->name, persistentvolumes));
}

static void begin(struct deletions *d, struct deleted *item, const struct object_change *c,
                  struct cause cause)
{
    item->began = c->revision;
    item->time_ms = c->time_ms;
    item->tie = cause.tie;
    item->cause = cause.of;
    item->in_gap = c->revision == d->gap_last;
    dict_put(&d->all, identity(d->arena, item->name, item->was.created), item);
    dict_put(&d->by_name, slice_str(undelete_name_text(d->arena, item->name)), item);
    if (meta_uid(item->was.object)[0] != '\0') {
        dict_put(&d->by_uid, slice_str(meta_uid(item->was.object)), item);
        dict_put(&d->by_namespace, slice_str(item->name.namespace), item);
    }
}

static void note_progress(struct deleted *item, const struct object_change *c)
{
    const struct val *last = c->before.object;
    if (c->after.created != c->before.created) {
        item->removed = c->revision;
    } else if (meta_has_finalizer(c->after.object, "orphan")) {
        item->orphans = true;
    }
    if (UNDELETE_IS(c->name, jobs)) {
        item->succeeded = meta_condition_is(last, "Complete", "True");
    } else if (UNDELETE_IS(c->name, pods) && !meta_is_deleting(last)) {
        item->succeeded = val_str_is(last, "status.phase", "Succeeded");
    }
}

static void follow(struct deletions *d, struct arena *a, const struct object_change *c)
{
    struct deleted *item = dict_get(&d->seen, identity(a, c->name, c->before.created));
    const struct cause cause = cause_of(d, a, c);
    bool is_wanted = is_ending(c) && (d->root == NULL || is_root(d, a, c));
    if (item == NULL && (is_wanted || (d->root != NULL && cause.of != NULL && was_alive(d, c)))) {
        item = xarena_calloc(d->arena, 1, sizeof(*item));
        item->name = undelete_name_copy(d->arena, c->name);
        item->was = keep(d, a, c->before);
        dict_put(&d->seen, identity(d->arena, c->name, c->before.created), item);
    }
    if (item == NULL || !is_ending(c)) {
        return;
    }
    if (item->began == 0 && (is_wanted || cause.of != NULL)) {
        begin(d, item, c, cause);
    }
    note_progress(item, c);
}

/* Anybody can copy the annotation, so it counts only under the same name. */
static void note_return(struct deletions *d, struct arena *a, const struct object_change *c)
{
    struct deleted *item = dict_get(&d->by_uid, undelete_origin(c->after.object));
    if (item != NULL && item->returned_as == NULL &&
        str_eq(undelete_name_text(a, item->name), undelete_name_text(a, c->name))) {
        item->returned_as = str_copy(d->arena, meta_uid(c->after.object));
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
    *copy = (struct object_change){undelete_name_copy(d->arena, c->name), keep(d, a, c->before),
                                   keep(d, a, c->after), c->revision, 0};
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
                              .unordered = empty};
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
        struct deleted *first = item;
        for (unsigned i = 0; i < UNDELETE_DEPTH_MAX && first->cause != NULL; i++) {
            first = first->cause;
        }
        first->n_taken += first != item;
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

bool undelete_is_generated(struct undelete_name name, const struct val *object)
{
    const struct val *controller = meta_controller(object);
    if (UNDELETE_IS(name, configmaps)) {
        return str_eq(name.name, "kube-root-ca.crt");
    }
    if (UNDELETE_IS(name, endpoints)) {
        return str_eq(str_or(meta_label(object, "endpoints.kubernetes.io/managed-by"), ""),
                      "endpoint-controller");
    }
    return val_str_is(controller, "kind", "Pod") ||
           (controller != NULL && name.built_in != NULL &&
            str_in(name.plural, STRINGS("pods", "replicasets", "controllerrevisions", "jobs",
                                        "endpointslices")));
}

struct slice undelete_origin(const struct val *object)
{
    const char *mark = str_or(meta_annotation(object, UNDELETE_ANNOTATION), "");
    return slice_of(mark, strcspn(mark, " "));
}

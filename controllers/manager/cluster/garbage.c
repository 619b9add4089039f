/* garbage.c - delete objects whose owners are gone, and carry out the policies of a deletion.
 *
 * A key is the UID of an object of any resource. Two rules keep a lagging cache harmless:
 *   - An owner is gone only when its deletion was seen, or when the server says so in the version
 *     that the reference names. Upstream keeps the dependents of retired versions, so they exist.
 *   - Each write is on condition of the resourceVersion that the decision rests on.
 */

#include "api/kube/object/names.h"
#include "controllers/frame/records.h"
#include "controllers/manager/all.h"

#define OWNERS "metadata.ownerReferences"
#define ORPHAN "orphan"
#define FOREGROUND "foregroundDeletion"
#define GONE_MAX 4096u /* remembered owners; when full, the server is asked again */
#define RECHECK_US (15 * TIMESTAMP_SECOND)   /* for an owner that no watch reports on */
#define LATECOMERS_US (TIMESTAMP_SECOND / 2) /* for new dependents of a deleted owner to show */

struct item {
    const struct kube_resource *resource;
    const struct val *object; /* in the cache */
    int64_t release_at_us;    /* the earliest time to remove its ORPHAN or FOREGROUND */
};

struct collector {
    struct dict items;  /* records of struct item, by UID */
    struct dict gone;   /* empty records, by the UID of a deleted owner */
    struct dict owners; /* records: how many references name a UID */
};

struct dependent {
    struct dependent *next;
    const struct kube_resource *resource;
    const struct val *object;
};

enum verdict {
    OWNER_ALIVE,
    OWNER_WAITING, /* for the deletion of its dependents */
    OWNER_GONE,
    OWNER_UNKNOWN,
    N_VERDICTS,
};

static bool is_held_by(const struct val *object, const char *finalizer)
{
    return meta_is_deleting(object) && meta_has_finalizer(object, finalizer);
}

static struct item *item_of(const struct sync *s, const char *uid)
{
    return records_find(&((const struct collector *)s->state)->items, uid);
}

static struct dependent *dependents_of(const struct sync *s, const struct val *owner)
{
    struct dependent *first = NULL;
    const char *uid = meta_uid(owner);
    if (records_find(&((const struct collector *)s->state)->owners, uid) == NULL) {
        return NULL; /* as for most objects, and there may be thousands of resources to ask */
    }
    size_t cursor = 0;
    for (const struct kube_resource *r; (r = cached_next_resource(s->cache, &cursor)) != NULL;) {
        OBJECTS_EACH (object, cached_owned_by(s->cache, s->arena, r, uid)) {
            struct dependent *dependent = xarena_alloc(s->arena, sizeof(*dependent));
            *dependent = (struct dependent){first, r, object};
            first = dependent;
        }
    }
    return first;
}

static struct action *replace_list(struct sync *s, const struct kube_resource *resource,
                                   const struct val *object, const char *path, struct val *list)
{
    struct val *patch = val_new_map(s->arena);
    val_carry(s->arena, patch, object, "metadata.resourceVersion");
    val_set(s->arena, patch, path, list->len > 0 ? list : val_new(s->arena, VAL_NULL));
    return act_patch(s, resource, "", object, ACTION_MERGE_PATCH, patch);
}

/* A copy of the list without the elements that have `text` at `path`. */
static struct val *without(struct arena *a, const struct val *list, const char *path,
                           const char *text)
{
    struct val *rest = val_new_list(a);
    VAL_EACH (element, list) {
        if (!val_str_is(element, path, text)) {
            val_push(rest, val_clone(a, element));
        }
    }
    return rest;
}

/* --- an owner that is being deleted --- */

static void release(struct sync *s, const struct item *owner, const char *finalizer)
{
    if (s->now_us < owner->release_at_us) {
        sync_enqueue_at(s, s->key, owner->release_at_us);
        return;
    }
    const char *path = "metadata.finalizers";
    replace_list(s, owner->resource, owner->object, path,
                 without(s->arena, val_at(owner->object, path), "", finalizer));
}

/* A dependent that kept its reference would be collected when its resource can be listed again. */
static bool all_dependents_are_known(struct sync *s, const struct item *owner)
{
    const char *unlisted = sync_unlisted_resource(s, owner->resource->namespaced);
    if (unlisted != NULL) {
        act_event(s, owner->object, "Warning", "OrphaningDelayed",
                  "The deletion waits until %s can be listed, which may depend on this object",
                  unlisted);
        sync_enqueue_at(s, s->key, s->now_us + RECHECK_US);
    }
    return unlisted == NULL;
}

static void orphan_dependents(struct sync *s, const struct item *owner)
{
    const struct dependent *first = dependents_of(s, owner->object);
    for (const struct dependent *d = first; d != NULL && sync_has_room(s); d = d->next) {
        struct val *others = without(s->arena, val_at(d->object, OWNERS), "uid", s->key);
        replace_list(s, d->resource, d->object, OWNERS, others)->with_previous = true;
    }
    if (first == NULL && all_dependents_are_known(s, owner)) {
        release(s, owner, ORPHAN);
    }
}

static void await_dependents(struct sync *s, const struct item *owner)
{
    for (const struct dependent *d = dependents_of(s, owner->object); d != NULL; d = d->next) {
        bool in_scope = d->resource->namespaced || !owner->resource->namespaced;
        const struct val *reference = val_find(val_at(d->object, OWNERS), "uid", s->key);
        if (in_scope && val_bool(reference, "blockOwnerDeletion")) {
            return;
        }
    }
    release(s, owner, FOREGROUND);
}

/* --- an object with owners --- */

static void warn_of_namespace(struct sync *s, const struct val *object, const struct val *reference)
{
    const struct item *owner = item_of(s, val_str(reference, "uid"));
    const char *namespace = meta_namespace(object);
    if (owner != NULL && owner->resource->namespaced &&
        !str_eq(meta_namespace(owner->object), namespace)) {
        act_event(
            s, object, "Warning", "OwnerRefInvalidNamespace",
            "ownerRef [%s/%s, namespace: %s, name: %s, uid: %s] does not exist in namespace \"%s\"",
            val_str(reference, "apiVersion"), val_str(reference, "kind"), namespace,
            val_str(reference, "name"), val_str(reference, "uid"), namespace);
    }
}

/* A 404 for a whole resource says nothing about its objects: another version may serve them. */
static enum verdict read_answer(const struct action *answer, const char *uid)
{
    if (answer->code == 404) {
        bool about_object = val_str_is(answer->reply, "reason", "NotFound") &&
                            val_has(answer->reply, "details.name");
        return about_object ? OWNER_GONE : OWNER_UNKNOWN;
    }
    if (meta_uid(answer->reply)[0] == '\0') {
        return OWNER_UNKNOWN;
    }
    if (!str_eq(meta_uid(answer->reply), uid)) {
        return OWNER_GONE;
    }
    return is_held_by(answer->reply, FOREGROUND) ? OWNER_WAITING : OWNER_ALIVE;
}

/* An undelete names an owner before it exists, beside a reference of an unknown kind that it removes
 * once the owner is there. So an answer counts only while the number of references stays. */
static const char *question_of(struct sync *s, const struct kube_resource *resource,
                               const struct val *reference)
{
    return str_printf(s->arena, "%s/%s/%s/%s of %zu", val_str(reference, "apiVersion"),
                      resource->plural, val_str(reference, "name"), val_str(reference, "uid"),
                      val_count(item_of(s, s->key)->object, OWNERS));
}

static bool has_valid_version(const char *api_version)
{
    const char *slash = strchr(api_version, '/');
    return api_version[0] != '/' &&
           name_is_valid(NAME_DNS_LABEL, slash != NULL ? slash + 1 : api_version);
}

static void ask_for_owner(struct sync *s, const struct kube_resource *resource,
                          const char *api_version, const char *namespace,
                          const struct val *reference)
{
    struct kube_resource in_version = *resource;
    in_version.api_version = api_version;
    struct action *get =
        act_call(s, "GET", resource, namespace, val_str(reference, "name"), "", NULL);
    get->path = kube_path_of(s->arena, &in_version, namespace, get->name);
    get->with_previous = true;
    get->memo = question_of(s, resource, reference);
}

/* Without `answers` the server is asked where needed. With them it is not asked again, so that
 * all answers of one decision come from one round. */
static enum verdict judge(struct sync *s, const struct item *item, const struct val *reference,
                          const struct dict *answers)
{
    const char *uid = val_str(reference, "uid");
    const char *name = val_str(reference, "name");
    const char *namespace = meta_namespace(item->object);
    const struct kube_resource *resource =
        cached_resource_of(s->cache, val_str(reference, "apiVersion"), val_str(reference, "kind"));
    if (!item->resource->namespaced && resource != NULL && resource->namespaced) {
        return OWNER_UNKNOWN;
    }
    if (records_find(&((const struct collector *)s->state)->gone, uid) != NULL &&
        (resource != NULL || item->resource->namespaced)) {
        return OWNER_GONE;
    }
    if (resource == NULL) {
        sync_enqueue_at(s, s->key, s->now_us + RECHECK_US);
        return OWNER_UNKNOWN;
    }
    const struct val *owner = cached_get(s->cache, resource, namespace, name);
    if (str_eq(meta_uid(owner), uid) && !is_held_by(owner, FOREGROUND)) {
        return OWNER_ALIVE;
    }
    const char *api_version =
        str_eq(meta_uid(owner), uid) ? resource->api_version : val_str(reference, "apiVersion");
    if (!has_valid_version(api_version)) {
        return OWNER_UNKNOWN;
    }
    if (answers->n == 0) {
        ask_for_owner(s, resource, api_version, namespace, reference);
        return OWNER_UNKNOWN;
    }
    const struct action *answer = dict_get(answers, slice_str(question_of(s, resource, reference)));
    sync_enqueue_at(s, s->key, s->now_us + (answer != NULL ? RECHECK_US : 0));
    return answer != NULL ? read_answer(answer, uid) : OWNER_UNKNOWN;
}

/* Empty when a question has failed. */
static struct dict last_answers(const struct sync *s)
{
    struct dict answers = {.arena = s->arena};
    for (const struct action *get = s->previous; get != NULL; get = get->next) {
        if (get->memo == NULL || action_failed(get)) {
            return (struct dict){0};
        }
        dict_put(&answers, slice_str(get->memo), get);
    }
    return answers;
}

/* A dependent that waits itself may be part of a cycle in which all would wait forever. */
static bool break_cycle(struct sync *s, const struct item *item, const struct dependent *dependent)
{
    while (dependent != NULL && !is_held_by(dependent->object, FOREGROUND)) {
        dependent = dependent->next;
    }
    if (dependent == NULL) {
        return false;
    }
    struct val *references = val_clone(s->arena, val_at(item->object, OWNERS));
    bool blocked = false;
    VAL_EACH (reference, references) {
        blocked = blocked || val_bool(reference, "blockOwnerDeletion");
        val_set_bool(s->arena, reference, "blockOwnerDeletion", false);
    }
    if (blocked) {
        replace_list(s, item->resource, item->object, OWNERS, references);
    }
    return blocked;
}

static void collect(struct sync *s, const struct item *item, bool owner_waits)
{
    const struct dependent *awaited = owner_waits ? dependents_of(s, item->object) : NULL;
    if (break_cycle(s, item, awaited)) {
        return;
    }
    const char *policy = "Background";
    if (awaited != NULL || meta_has_finalizer(item->object, FOREGROUND)) {
        policy = "Foreground";
    } else if (meta_has_finalizer(item->object, ORPHAN)) {
        policy = "Orphan";
    }
    struct action *deletion = act_delete_unchanged(s, item->resource, item->object);
    val_set_str(s->arena, deletion->body, "propagationPolicy", policy);
}

static void check_owners(struct sync *s, const struct item *item)
{
    const struct dict answers = last_answers(s);
    struct val *alive = val_new_list(s->arena);
    size_t counts[N_VERDICTS] = {0};
    VAL_EACH (reference, val_at(item->object, OWNERS)) {
        if (s->previous == NULL) {
            warn_of_namespace(s, item->object, reference);
        }
        enum verdict verdict = judge(s, item, reference, &answers);
        counts[verdict]++;
        if (verdict == OWNER_ALIVE) {
            val_push(alive, val_clone(s->arena, reference));
        }
    }
    if (counts[OWNER_UNKNOWN] > 0 || counts[OWNER_GONE] + counts[OWNER_WAITING] == 0) {
        return;
    }
    if (counts[OWNER_ALIVE] > 0) {
        replace_list(s, item->resource, item->object, OWNERS, alive);
    } else {
        collect(s, item, counts[OWNER_WAITING] > 0);
    }
}

static void sync_item(struct sync *s)
{
    const struct item *item = item_of(s, s->key);
    if (item == NULL) {
        return;
    }
    if (!meta_is_deleting(item->object)) {
        check_owners(s, item);
    } else if (meta_has_finalizer(item->object, ORPHAN)) {
        orphan_dependents(s, item);
    } else if (meta_has_finalizer(item->object, FOREGROUND)) {
        await_dependents(s, item);
    }
}

/* --- changes --- */

/* Returns whether there was one. */
static bool enqueue_dependents(struct sync *s, const struct val *owner)
{
    const struct dependent *first = dependents_of(s, owner);
    for (const struct dependent *d = first; d != NULL; d = d->next) {
        sync_enqueue(s, meta_uid(d->object));
    }
    return first != NULL;
}

static void enqueue_deleted_owners(struct sync *s, const struct val *object)
{
    VAL_EACH (reference, val_at(object, OWNERS)) {
        const struct item *owner = item_of(s, val_str(reference, "uid"));
        if (owner != NULL && meta_is_deleting(owner->object)) {
            sync_enqueue(s, val_str(reference, "uid"));
        }
    }
}

/* Objects also leave the cache when their resource drops out of discovery. They are not gone. */
static void forget(struct sync *s, const struct val *object)
{
    struct collector *collector = s->state;
    const struct item *item = item_of(s, meta_uid(object));
    if (item == NULL || item->object != object) { /* two resources can show one object */
        return;
    }
    records_remove(&collector->items, meta_uid(object));
    if (enqueue_dependents(s, object) &&
        cached_resource_of(s->cache, s->resource->api_version, s->resource->kind) == s->resource) {
        if (collector->gone.n >= GONE_MAX) {
            records_clear(&collector->gone);
        }
        records_ensure(&collector->gone, meta_uid(object), 0);
    }
}

static void count_references(struct collector *collector, const struct val *object, int sign)
{
    VAL_EACH (reference, val_at(object, OWNERS)) {
        const char *uid = val_str(reference, "uid");
        int64_t *n = records_ensure(&collector->owners, uid, sizeof(*n));
        *n += sign;
        if (*n == 0) {
            records_remove(&collector->owners, uid);
        }
    }
}

static void on_change(struct sync *s, const struct val *before, const struct val *after)
{
    struct collector *collector = s->state;
    bool owners_changed = !val_equivalent(val_at(before, OWNERS), val_at(after, OWNERS));
    if (owners_changed) {
        count_references(collector, after, 1);
        count_references(collector, before, -1);
        enqueue_deleted_owners(s, before);
        enqueue_deleted_owners(s, after);
    }
    if (after == NULL) {
        forget(s, before);
        return;
    }
    struct item *item = records_ensure(&collector->items, meta_uid(after), sizeof(*item));
    item->resource = s->resource;
    item->object = after;
    if (before == NULL) {
        records_remove(&collector->gone, meta_uid(after)); /* a restored backup brings it back */
    }
    if (!meta_is_deleting(before)) {
        item->release_at_us = s->now_us + LATECOMERS_US;
    }
    if (is_held_by(after, FOREGROUND) && !is_held_by(before, FOREGROUND)) {
        enqueue_dependents(s, after);
    }
    if (owners_changed || is_held_by(after, FOREGROUND) || is_held_by(after, ORPHAN)) {
        sync_enqueue(s, meta_uid(after));
    }
}

static const char *namespace_of(const struct sync *s)
{
    const struct item *item = item_of(s, s->key);
    return item != NULL ? meta_namespace(item->object) : "";
}

static bool is_needed(const struct controller_settings *settings)
{
    return !settings->keeps_garbage;
}

static void deinit(void *state)
{
    struct collector *collector = state;
    records_clear(&collector->items);
    records_clear(&collector->owners);
    records_clear(&collector->gone);
}

const struct controller garbage_controller = {
    .name = "garbage-collector-controller",
    .alias = "garbagecollector",
    .account = "generic-garbage-collector",
    .changed_anywhere = on_change,
    .sync = sync_item,
    .namespace_of = namespace_of,
    .is_needed = is_needed,
    .state_bytes = sizeof(struct collector),
    .deinit = deinit,
};

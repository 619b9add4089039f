/* namespace.c - empty a deleted namespace, and then let it go.
 *
 * Two rounds take turns. A survey lists every resource at the server and reads the namespace.
 * A sweep deletes what the survey found. The cache only says when to look.
 * Pods go first, so that none outlives its network policies. While the cache shows content, a survey
 * leaves out the resources that it shows as empty. Only a complete survey lets the namespace go.
 */
#include <inttypes.h>

#include "api/kube/object/words.h"
#include "base/dict.h"
#include "controllers/frame/dates.h"
#include "controllers/manager/all.h"

#define NOTICE_US (5 * TIMESTAMP_SECOND) /* for every API server to start refusing new objects */
#define SOON_US (TIMESTAMP_SECOND / 5)   /* until the survey after a change */
#define POLL_US (15 * TIMESTAMP_SECOND)  /* until the survey without one */
#define PAGE_QUERY "?limit=500"
#define AS_METADATA                                                                                \
    "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json"

struct findings {
    struct val *errors, *remaining; /* lists of phrases */
    struct dict finalizers;         /* int64_t: the objects that each one holds */
    bool deleted_more;
};

enum reach { ONLY_PODS, LIKELY_RESOURCES, ALL_RESOURCES };

enum obstacle { DISCOVERY, PARSING, DELETION, CONTENT, FINALIZERS, N_OBSTACLES };

static const struct {
    const char *type, *reason, *clear_reason, *clear_message;
} conditions[N_OBSTACLES] = {
    [DISCOVERY] = {"NamespaceDeletionDiscoveryFailure", "DiscoveryFailed", "ResourcesDiscovered",
                   "All resources successfully discovered"},
    [PARSING] = {"NamespaceDeletionGroupVersionParsingFailure", "GroupVersionParsingFailed",
                 "ParsedGroupVersions", "All legacy kube types successfully parsed"},
    [DELETION] = {"NamespaceDeletionContentFailure", "ContentDeletionFailed", "ContentDeleted",
                  "All content successfully deleted, may be waiting on finalization"},
    [CONTENT] = {"NamespaceContentRemaining", "SomeResourcesRemain", "ContentRemoved",
                 "All content successfully removed"},
    [FINALIZERS] = {"NamespaceFinalizersRemaining", "SomeFinalizersRemain",
                    "ContentHasNoFinalizers", "All content-preserving finalizers finished"},
};

static const struct kube_resource *next_content(const struct sync *s, size_t *cursor)
{
    const unsigned verbs = KUBE_VERB_LIST | KUBE_VERB_DELETE;
    const struct kube_resource *resource = NULL;
    do {
        resource = cached_next_resource(s->cache, cursor);
    } while (resource != NULL && !(resource->namespaced && (resource->verbs & verbs) == verbs));
    return resource;
}

static bool may_have_content(const struct sync *s, const struct kube_resource *resource)
{
    return !cached_is_loaded(s->cache, resource) || cached_count(s->cache, resource, s->name) > 0;
}

static enum reach reach_for_cache(const struct sync *s)
{
    if (cached_count(s->cache, KUBE_RESOURCE(pods), s->name) > 0) {
        return ONLY_PODS;
    }
    size_t cursor = 0;
    for (const struct kube_resource *r; (r = next_content(s, &cursor)) != NULL;) {
        if (cached_count(s->cache, r, s->name) > 0) {
            return LIKELY_RESOURCES;
        }
    }
    return ALL_RESOURCES;
}

static const struct action *answer_about(const struct sync *s, const struct kube_resource *resource)
{
    const struct action *action = s->previous;
    while (action != NULL && !(action->resource == resource && str_eq(action->method, "GET"))) {
        action = action->next;
    }
    return action;
}

/* The namespace is read last: if it is still the deleted one, all that was listed is its own.
 * That request carries the errors of the last sweep to the next one. */
static void survey(struct sync *s, enum reach reach)
{
    size_t cursor = 0;
    for (const struct kube_resource *r; (r = next_content(s, &cursor)) != NULL;) {
        if (reach == ALL_RESOURCES || r == KUBE_RESOURCE(pods) ||
            (reach == LIKELY_RESOURCES && may_have_content(s, r))) {
            struct action *list = act_call(s, "GET", r, s->name, "", "", NULL);
            list->path = str_printf(s->arena, "%s" PAGE_QUERY, list->path);
            list->accept = AS_METADATA;
            list->with_previous = true;
        }
    }
    struct val *errors = val_new_list(s->arena);
    for (const struct action *action = s->previous; action != NULL; action = action->next) {
        if (str_eq(action->method, "DELETE") && action_failed(action)) {
            words_add(s->arena, errors, action->error);
        }
    }
    struct action *get = act_call(s, "GET", KUBE_RESOURCE(namespaces), "", s->name, "", NULL);
    get->despite_failure = true;
    get->memo = errors;
}

/* The lists are in the order of the resources. */
static bool survey_is_complete(const struct sync *s)
{
    const struct action *list = s->previous;
    size_t cursor = 0;
    for (const struct kube_resource *r; (r = next_content(s, &cursor)) != NULL;) {
        while (list != NULL && list->resource != r) {
            list = list->next;
        }
    }
    return list != NULL;
}

static bool survey_found_content(const struct sync *s)
{
    for (const struct action *list = s->previous; list->next != NULL; list = list->next) {
        if (action_succeeded(list) && val_count(list->reply, "items") > 0) {
            return true;
        }
    }
    return false;
}

static void in_background(struct sync *s, struct action *deletion)
{
    val_set_str(s->arena, deletion->body, "propagationPolicy", "Background");
    deletion->with_previous = true;
}

static void count_finalizers(struct dict *counts, const struct val *object)
{
    VAL_EACH (finalizer, val_at(object, "metadata.finalizers")) {
        int64_t *count = dict_ensure(counts, val_slice(finalizer, ""), sizeof(*count));
        ++*count;
    }
}

static void sweep_resource(struct sync *s, const struct action *list, struct findings *found)
{
    struct arena *a = s->arena;
    const struct kube_resource *resource = list->resource;
    if (list->code == 404 || list->code == 405) { /* discovery was out of date, or wrong */
        return;
    }
    if (!action_succeeded(list) || list->reply == NULL) {
        words_add(a, found->errors, list->error);
        return;
    }
    bool all_at_once = (resource->verbs & KUBE_VERB_DELETECOLLECTION) != 0;
    bool has_more = val_str(list->reply, "metadata.continue")[0] != '\0';
    VAL_EACH (object, val_get(list->reply, "items")) {
        count_finalizers(&found->finalizers, object);
        if (!meta_is_deleting(object) && meta_name(object)[0] != '\0') {
            has_more = found->deleted_more = true;
            if (!all_at_once && str_eq(meta_namespace(object), s->name)) {
                in_background(s, act_delete(s, resource, object));
            }
        }
    }
    if (has_more && all_at_once) {
        in_background(s, act_call(s, "DELETE", resource, s->name, "", "", val_new_map(a)));
    }
    uint64_t n = val_count(list->reply, "items") +
                 (uint64_t)val_int(list->reply, "metadata.remainingItemCount");
    if (n > 0 || has_more) {
        const char *phrase = str_printf(a, "%s.%s has %" PRIu64 " resource instances",
                                        resource->plural, resource->group, n);
        words_add(a, found->remaining, phrase);
    }
}

/* NULL without phrases. */
static const char *sentence(struct arena *a, const char *start, struct val *phrases)
{
    if (phrases->len == 0) {
        return NULL;
    }
    val_sort_strings(phrases);
    return str_printf(a, "%s%s", start, words_join(a, phrases, ", "));
}

static const char *discovery_message(struct sync *s)
{
    struct arena *a = s->arena;
    struct val *phrases = val_new_list(a);
    for (const char **name = str_split(a, cached_discovery_failures(s->cache), ','); *name != NULL;
         name++) {
        words_addf(a, phrases, "%s: stale GroupVersion discovery: %s", *name, *name);
    }
    const char *start = str_printf(a,
                                   "Discovery failed for some groups, %u failing: unable to "
                                   "retrieve the complete list of server APIs: ",
                                   phrases->len);
    return sentence(a, start, phrases);
}

/* Returns the write, if the status changes. As upstream, it names no content while pods are ending. */
static struct action *report(struct sync *s, const struct val *namespace,
                             const struct findings *found, bool has_pods)
{
    struct arena *a = s->arena;
    const char *failed =
        str_printf(a, "Failed to delete all resource types, %u remaining: ", found->errors->len);
    const char *messages[N_OBSTACLES] = {
        [DISCOVERY] = discovery_message(s), [DELETION] = sentence(a, failed, found->errors)};
    if (!has_pods) {
        struct val *held = val_new_list(a);
        DICT_EACH (entry, &found->finalizers) {
            const char *phrase = str_printf(a, "%s in %" PRId64 " resource instances",
                                            str_of_slice(a, entry->key), *(int64_t *)entry->value);
            words_add(a, held, phrase);
        }
        messages[CONTENT] = sentence(a, "Some resources are remaining: ", found->remaining);
        messages[FINALIZERS] =
            sentence(a, "Some content in the namespace has finalizers remaining: ", held);
    }
    struct val *changed = val_clone(a, namespace);
    val_set_str(a, changed, "status.phase", "Terminating");
    for (size_t i = 0; i < N_OBSTACLES; i++) {
        bool clear = messages[i] == NULL;
        meta_set_condition(a, changed, s->now_us, conditions[i].type, clear ? "False" : "True",
                           clear ? conditions[i].clear_reason : conditions[i].reason,
                           clear ? conditions[i].clear_message : messages[i]);
    }
    struct action *update = act_update(s, KUBE_RESOURCE(namespaces), "status", namespace, changed);
    if (update != NULL) {
        update->despite_failure = true;
    }
    return update;
}

static void finalize(struct sync *s, const struct val *namespace)
{
    struct val *changed = val_clone(s->arena, namespace);
    struct val *finalizers = val_at(changed, "spec.finalizers");
    VAL_EACH (finalizer, finalizers) {
        if (val_str_is(finalizer, "", "kubernetes")) {
            val_detach(finalizers, finalizer);
        }
    }
    act_update(s, KUBE_RESOURCE(namespaces), "finalize", namespace, changed);
}

static void sweep(struct sync *s, const struct val *namespace, const struct val *errors)
{
    const struct action *pods = answer_about(s, KUBE_RESOURCE(pods));
    bool has_pods = pods != NULL && (action_failed(pods) || val_count(pods->reply, "items") > 0);
    if (!has_pods && !survey_found_content(s) && !survey_is_complete(s)) {
        survey(s, ALL_RESOURCES);
        return;
    }
    struct findings found = {.errors = val_copy(s->arena, errors),
                             .remaining = val_new_list(s->arena),
                             .finalizers = {.arena = s->arena}};
    for (const struct action *list = s->previous; list->next != NULL; list = list->next) {
        if (!has_pods || list == pods) {
            sweep_resource(s, list, &found);
        }
    }
    if (found.deleted_more && found.errors->len == 0) {
        sync_enqueue_at(s, s->key, s->now_us + SOON_US);
        return;
    }
    struct action *update = report(s, namespace, &found, has_pods);
    if (found.errors->len > 0 || found.remaining->len > 0 ||
        cached_discovery_failures(s->cache)[0] != '\0') {
        sync_enqueue_at(s, s->key, s->now_us + POLL_US);
    } else if (update != NULL) {
        update->wants_result = true; /* see is_reported_empty */
    } else {
        finalize(s, namespace);
    }
}

/* Whether the last round found nothing and only had to say so, which spares another survey. */
static bool is_reported_empty(const struct sync *s, const struct val *namespace)
{
    const struct action *update = s->previous;
    return update != NULL && str_eq(update->method, "PUT") && update->wants_result &&
           action_succeeded(update) && meta_revision(update->reply) == meta_revision(namespace);
}

static void sync_namespace(struct sync *s)
{
    const struct val *namespace = sync_object(s, KUBE_RESOURCE(namespaces));
    if (!meta_is_deleting(namespace) || val_count(namespace, "spec.finalizers") == 0) {
        return;
    }
    int64_t start_us =
        sync_past_us(s, timestamp_at(namespace, "metadata.deletionTimestamp")) + NOTICE_US;
    const struct action *live = answer_about(s, KUBE_RESOURCE(namespaces));
    if (s->now_us < start_us) {
        sync_enqueue_at(s, s->key, start_us);
    } else if (is_reported_empty(s, namespace)) {
        finalize(s, namespace);
    } else if (live == NULL || action_failed(live)) {
        survey(s, reach_for_cache(s));
    } else if (meta_is_deleting(live->reply) &&
               str_eq(meta_uid(live->reply), meta_uid(namespace))) {
        sweep(s, namespace, live->memo);
    } else {
        sync_enqueue_at(s, s->key, s->now_us + POLL_US);
    }
}

/* A change during a survey would use up its turn in the sweep, so it has a key of its own. */
static void on_content(struct sync *s, const struct val *before, const struct val *after)
{
    const char *name = meta_namespace(after != NULL ? after : before);
    const char *path = "metadata.finalizers";
    if ((after == NULL || !val_equal(val_at(before, path), val_at(after, path))) &&
        meta_is_deleting(cached_get(s->cache, KUBE_RESOURCE(namespaces), "", name))) {
        sync_enqueue_at(s, str_printf(s->arena, "changed/%s", name), s->now_us + SOON_US);
    }
}

static void sync_key(struct sync *s)
{
    if (s->namespace[0] != '\0') {
        sync_enqueue(s, s->name);
    } else {
        sync_namespace(s);
    }
}

static const struct controller_watch watches[] = {{KUBE_RESOURCE(namespaces), sync_enqueue_object},
                                                  {0}};

static const char *namespace_of(const struct sync *s)
{
    return s->key;
}

const struct controller namespace_controller = {
    .name = "namespace-controller",
    .alias = "namespace",
    .account = "namespace-controller",
    .watches = watches,
    .changed_anywhere = on_content,
    .sync = sync_key,
    .namespace_of = namespace_of,
};

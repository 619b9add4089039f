/* resource_claim.c - make ResourceClaims from templates, and free them when their pods end.
 *
 * A key is "namespace/name" for a pod, and "namespace/claim:name" for a claim.
 */
#include "api/kube/object/pod.h"
#include "api/kube/object/well_known.h"
#include "controllers/frame/links.h"
#include "controllers/manager/all.h"

#define CLAIMS KUBE_RESOURCE(resourceclaims)
#define CLAIM_KEY "claim:"
#define ENTRY_ANNOTATION "resource.kubernetes.io/pod-claim-name"
#define FAILURE "FailedResourceClaimCreation"
#define NAME_PREFIX_MAX 57u               /* leaves room for the random part within 63 characters */
#define RECHECK_US (5 * TIMESTAMP_SECOND) /* for a consumer that the cache does not show yet */

static bool will_not_run(const struct val *pod)
{
    return pod_has_ended(pod) || (meta_is_deleting(pod) && !val_has(pod, "spec.nodeName"));
}

static struct dict statuses_of(struct arena *a, const struct val *pod)
{
    return dict_of_elements(a, val_at(pod, "status.resourceClaimStatuses"), "name");
}

/* What holds the resourceClaimName for an entry of spec.resourceClaims; NULL when nothing does. */
static const struct val *source_of(const struct dict *statuses, const struct val *entry)
{
    return val_has(entry, "resourceClaimName") ? entry
                                               : dict_get(statuses, val_slice(entry, "name"));
}

static const char *name_prefix(struct arena *a, const char *pod, const char *entry)
{
    const char *whole = str_printf(a, "%s-%s-", pod, entry);
    size_t len = strlen(whole);
    if (len <= NAME_PREFIX_MAX) {
        return whole;
    }
    return str_printf(a, "%.*s-%.*s", (int)(strlen(pod) * NAME_PREFIX_MAX / len), pod,
                      (int)(strlen(entry) * NAME_PREFIX_MAX / len), entry);
}

static void create_claim(struct sync *s, const struct val *pod, const struct val *entry)
{
    struct arena *a = s->arena;
    const char *name = val_str(entry, "name");
    const char *from = val_str(entry, "resourceClaimTemplateName");
    const struct val *template =
        cached_get(s->cache, KUBE_RESOURCE(resourceclaimtemplates), s->namespace, from);
    if (template == NULL) {
        act_event(s, pod, "Warning", FAILURE,
                  "PodResourceClaim %s: resource claim template \"%s\": "
                  "resourceclaimtemplate.resource.k8s.io \"%s\" not found",
                  name, from, from);
        return;
    }
    struct val *claim = val_new_map(a);
    val_carry_all(a, claim, val_get(template, "spec"),
                  STRINGS("metadata.labels", "metadata.annotations", "spec"));
    val_set_str(a, claim, "metadata.namespace", s->namespace);
    val_set_str(a, claim, "metadata.generateName", name_prefix(a, s->name, name));
    meta_set_annotation(a, claim, ENTRY_ANNOTATION, name);
    struct val *owners = val_ensure(a, claim, "metadata.ownerReferences", VAL_LIST);
    val_remove(val_push(owners, meta_controller_reference(a, pod)), "blockOwnerDeletion");
    act_on_failure(s, action_set_apart(act_create(s, CLAIMS, claim)), pod, FAILURE,
                   "PodResourceClaim %s: create ResourceClaim : ", name);
}

/* The oldest claim that was made for each entry, by the entry's name. */
static struct dict find_generated(struct sync *s, const struct val *pod)
{
    struct dict generated = {.arena = s->arena};
    struct objects owned = cached_owned_by(s->cache, s->arena, CLAIMS, meta_uid(pod));
    objects_sort_by_age(owned);
    OBJECTS_EACH (claim, owned) {
        const char *name = meta_annotation(claim, ENTRY_ANNOTATION);
        if (name != NULL && meta_is_controlled_by(claim, pod) &&
            str_eq(meta_namespace(claim), s->namespace)) {
            dict_put_new(&generated, slice_str(name), claim);
        }
    }
    return generated;
}

/* A pod that was created with a node's name has not passed the scheduler. */
static void reserve(struct sync *s, const struct val *pod, const struct val *claim)
{
    if (!val_has(pod, "spec.nodeName") || !val_has(claim, "status.allocation") ||
        val_find(val_at(claim, "status.reservedFor"), "uid", meta_uid(pod)) != NULL) {
        return;
    }
    struct arena *a = s->arena;
    struct val *changed = val_clone(a, claim);
    struct val *consumer = val_append_map(a, changed, "status.reservedFor");
    val_set_str(a, consumer, "resource", "pods");
    val_set_str(a, consumer, "name", meta_name(pod));
    val_set_str(a, consumer, "uid", meta_uid(pod));
    action_set_apart(act_update(s, CLAIMS, "status", claim, changed));
}

static void sync_pod(struct sync *s, const struct val *pod)
{
    struct arena *a = s->arena;
    struct val *patch = val_new_map(a);
    const struct dict statuses = statuses_of(a, pod);
    const struct dict generated = find_generated(s, pod);
    VAL_EACH (entry, val_at(pod, "spec.resourceClaims")) {
        const struct val *source = source_of(&statuses, entry);
        const char *name = val_str(source, "resourceClaimName");
        const struct val *claim = cached_get(s->cache, CLAIMS, s->namespace, name);
        if (source == entry || (source != NULL && name[0] == '\0') ||
            meta_is_controlled_by(claim, pod)) {
            reserve(s, pod, claim);
            continue;
        }
        claim = dict_get(&generated, val_slice(entry, "name"));
        if (claim == NULL) {
            if (sync_has_room(s)) {
                create_claim(s, pod, entry);
            }
            continue;
        }
        struct val *status = val_append_map(a, patch, "status.resourceClaimStatuses");
        val_carry(a, status, entry, "name");
        val_set_str(a, status, "resourceClaimName", meta_name(claim));
    }
    if (patch->len > 0) {
        act_patch(s, KUBE_RESOURCE(pods), "status", pod, ACTION_STRATEGIC_PATCH, patch);
    }
}

/* The cache may lag, so only the server can say that a pod is gone. */
static bool has_left(struct sync *s, const struct val *consumer)
{
    const char *name = val_str(consumer, "name");
    const char *uid = val_str(consumer, "uid");
    if (val_has(consumer, "apiGroup") || !val_str_is(consumer, "resource", "pods")) {
        return false;
    }
    const struct val *pod = cached_get(s->cache, KUBE_RESOURCE(pods), s->namespace, name);
    if (str_eq(meta_uid(pod), uid)) {
        return will_not_run(pod);
    }
    for (const struct action *asked = s->previous; asked != NULL; asked = asked->next) {
        if (asked->memo != NULL && str_eq(asked->memo, uid) &&
            (asked->code == 404 || action_succeeded(asked))) {
            sync_enqueue_at(s, s->key, s->now_us + RECHECK_US);
            return asked->code == 404 || !str_eq(meta_uid(asked->reply), uid);
        }
    }
    action_set_apart(act_call(s, "GET", KUBE_RESOURCE(pods), s->namespace, name, "", NULL))->memo =
        str_copy(s->arena, uid);
    return false;
}

static void remove_finalizer(struct sync *s, const struct val *claim)
{
    struct val *changed = val_clone(s->arena, claim);
    struct val *finalizers = val_at(changed, "metadata.finalizers");
    val_detach(finalizers, val_find(finalizers, "", FINALIZER_RESOURCE_CLAIM));
    act_update(s, CLAIMS, "", claim, changed);
}

/* One write a sync: the reservations and the allocation, then the finalizer, then the claim. */
static void sync_claim(struct sync *s, const struct val *claim)
{
    struct val *changed = val_clone(s->arena, claim);
    struct val *consumers = val_at(changed, "status.reservedFor");
    bool was_used = val_first(consumers) != NULL;
    VAL_EACH (consumer, consumers) {
        if (has_left(s, consumer)) {
            val_detach(consumers, consumer);
        }
    }
    bool is_unused = val_first(consumers) == NULL;
    bool is_protected = meta_has_finalizer(claim, FINALIZER_RESOURCE_CLAIM);
    if (is_unused && is_protected && (was_used || meta_is_deleting(claim))) {
        val_remove(changed, "status");
    }
    struct action *update = act_update(s, CLAIMS, "status", claim, changed);
    if (update != NULL || !is_unused) {
        if (update != NULL) {
            update->wants_result = true;
        }
        return;
    }
    /* At other times a finalizer without an allocation means that the scheduler is at work. */
    bool was_freed = s->previous != NULL || meta_is_deleting(claim);
    const struct val *owner = cached_get(s->cache, KUBE_RESOURCE(pods), s->namespace,
                                         val_str(meta_controller(claim), "name"));
    if (is_protected && was_freed && !val_has(claim, "status.allocation")) {
        remove_finalizer(s, claim);
    } else if (owner != NULL && meta_is_controlled_by(claim, owner) && will_not_run(owner) &&
               !meta_is_deleting(claim)) {
        act_delete(s, CLAIMS, claim);
    }
}

static void sync_key(struct sync *s)
{
    if (str_starts(s->name, CLAIM_KEY)) {
        const struct val *claim =
            cached_get(s->cache, CLAIMS, s->namespace, s->name + strlen(CLAIM_KEY));
        if (claim != NULL) {
            sync_claim(s, claim);
        }
        return;
    }
    const struct val *pod = sync_object(s, KUBE_RESOURCE(pods));
    if (pod != NULL && !meta_is_deleting(pod) && !pod_has_ended(pod)) {
        sync_pod(s, pod);
    }
}

static void enqueue_claim(struct sync *s, const char *namespace, const char *name)
{
    sync_enqueue_name(s, namespace, str_printf(s->arena, CLAIM_KEY "%s", name));
}

static const char *user_key(struct arena *a, const struct val *object, const char *field,
                            const char *name)
{
    return str_printf(a, "%s/%s/%s", meta_namespace(object), field, name);
}

/* The state links the claims and templates that pods name to those pods. */
static void link_user(struct sync *s, const struct val *pod, bool present)
{
    VAL_EACH (entry, val_at(pod, "spec.resourceClaims")) {
        const char *field =
            val_has(entry, "resourceClaimName") ? "resourceClaimName" : "resourceClaimTemplateName";
        (present ? links_add : links_remove)(
            s, s->state, user_key(s->arena, pod, field, val_str(entry, field)), pod);
    }
}

static void on_pod(struct sync *s, const struct val *before, const struct val *after)
{
    link_user(s, before, false);
    link_user(s, after, true);
    const struct val *pod = after != NULL ? after : before;
    bool is_over = after == NULL || will_not_run(pod);
    const struct dict statuses = statuses_of(s->arena, pod);
    VAL_EACH (entry, val_at(pod, "spec.resourceClaims")) {
        if (is_over) {
            enqueue_claim(s, meta_namespace(pod),
                          val_str(source_of(&statuses, entry), "resourceClaimName"));
        } else {
            sync_enqueue_object(s, NULL, pod);
        }
    }
    const char *extended = val_str(pod, "status.extendedResourceClaimStatus.resourceClaimName");
    if (is_over && extended[0] != '\0') {
        enqueue_claim(s, meta_namespace(pod), extended);
    }
}

static void enqueue_users(struct sync *s, const struct val *object, const char *field)
{
    links_enqueue(s, s->state, user_key(s->arena, object, field, meta_name(object)));
}

static void on_claim(struct sync *s, const struct val *before, const struct val *after)
{
    sync_enqueue_owner(s, before, after);
    if (after != NULL) {
        enqueue_claim(s, meta_namespace(after), meta_name(after));
    }
    if (!val_has(before, "status.allocation") && val_has(after, "status.allocation") &&
        meta_annotation(after, ENTRY_ANNOTATION) == NULL) {
        enqueue_users(s, after, "resourceClaimName");
    }
}

static void on_template(struct sync *s, const struct val *before, const struct val *after)
{
    if (before == NULL) {
        enqueue_users(s, after, "resourceClaimTemplateName");
    }
}

static const struct controller_watch watches[] = {
    {KUBE_RESOURCE(pods), on_pod},
    {CLAIMS, on_claim},
    {KUBE_RESOURCE(resourceclaimtemplates), on_template},
    {0},
};

const struct controller resource_claim_controller = {
    .name = "resourceclaim-controller",
    .alias = "resource-claim-controller",
    .account = "resource-claim-controller",
    .component = "resource_claim",
    .watches = watches,
    .sync = sync_key,
    .state_bytes = sizeof(struct dict),
    .deinit = links_clear,
};

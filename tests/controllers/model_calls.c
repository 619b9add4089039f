/* model_calls.c - the verbs and subresources of the model. */
#include <inttypes.h>

#include "api/kube/object/json.h"
#include "api/kube/object/normalize.h"
#include "api/kube/object/pod.h"
#include "api/kube/object/selector.h"
#include "api/kube/patch/patch.h"
#include "api/kube/rules/rules.h"
#include "controllers/frame/action.h"
#include "tests/controllers/model.h"

#define VERSION "metadata.resourceVersion"
#define GRACE "metadata.deletionGracePeriodSeconds"

static struct kube_status *conflict(const struct call *c, const char *why)
{
    return kube_conflict(c->arena, c->resource->group, c->resource->plural, c->name, "%s", why);
}

/* `wanted` is metadata or preconditions. */
static struct kube_status *check_identity(const struct call *c, const struct val *old,
                                          const struct val *wanted)
{
    if (val_has(wanted, "uid") && !val_str_is(wanted, "uid", meta_uid(old))) {
        return conflict(c, "Precondition failed: the object has another UID");
    }
    if (val_has(wanted, "resourceVersion") &&
        !val_str_is(wanted, "resourceVersion", val_str(old, VERSION))) {
        return conflict(c, "the object has been modified; please apply your changes to the latest "
                           "version and try again");
    }
    return NULL;
}

static struct kube_status *decode(const struct call *c, struct val *object)
{
    struct val *findings = val_new_list(c->arena);
    const char *error = kube_normalize(c->arena, object, c->resource->type, findings);
    if (error != NULL || findings->len > 0) {
        return kube_bad_request(c->arena, "%s", error != NULL ? error : findings->first->string);
    }
    val_set_str(c->arena, object, "kind", c->resource->kind);
    val_set_str(c->arena, object, "apiVersion", c->resource->api_version);
    kube_apply_defaults(c->arena, c->resource->type, object);
    return NULL;
}

static struct kube_status *apply_rules(const struct call *c, const struct val *old,
                                       struct val *object)
{
    struct kube_change change = {
        .arena = c->arena,
        .resource = c->resource,
        .subresource = c->subresource,
        .object = object,
        .old = old,
        .user = c->is_fixture ? val_clone(c->arena, val_at(object, "spec")) : NULL,
        .now_s = c->model->now_us / TIMESTAMP_SECOND,
        .allow_privileged = true,
    };
    kube_prepare(&change);
    return kube_validate(&change);
}

static bool is_held(const struct val *object)
{
    return val_count(object, "metadata.finalizers") > 0 ||
           val_count(object, "spec.finalizers") > 0 || val_int(object, GRACE) > 0;
}

/* Store the object as a client would decode it, or end its deletion. */
static void save(struct call *c, const struct val *old, const struct val *object)
{
    const struct kube_type *type = c->resource->type;
    struct val *decoded =
        kube_json_parse_stored(c->arena, kube_json_encode(c->arena, object, type), type);
    if (meta_is_deleting(decoded) && !is_held(decoded)) {
        model_remove(c->model, c->arena, c->resource, val_clone(c->arena, old));
        c->reply = decoded; /* as upstream, with the revision from before the removal */
    } else if (val_equal(old, decoded)) {
        c->reply = old;
    } else {
        c->reply = model_store(c->model, c->arena, c->resource, decoded);
    }
}

static void name_new_object(const struct call *c, struct val *object)
{
    static const char letters[] = "bcdfghjklmnpqrstvwxz2456789";
    struct arena *a = c->arena;
    struct model *m = c->model;
    if (meta_name(object)[0] == '\0' && val_has(object, "metadata.generateName")) {
        char suffix[6] = "";
        for (size_t i = 0; i + 1 < sizeof(suffix); i++) {
            suffix[i] = letters[rng_below(&m->rng, sizeof(letters) - 1)];
        }
        val_set_str(a, object, "metadata.name",
                    str_printf(a, "%.58s%s", val_str(object, "metadata.generateName"), suffix));
    }
    if (c->resource->namespaced) {
        val_set_str(a, object, "metadata.namespace", c->namespace);
    }
    if (!c->is_fixture || !val_has(object, "metadata.uid")) {
        val_set_str(a, object, "metadata.uid",
                    str_printf(a, "%08x-0000-4000-8000-%012" PRId64, (unsigned)rng_next(&m->rng),
                               m->revision));
    }
    if (!c->is_fixture || !val_has(object, "metadata.creationTimestamp")) {
        timestamp_set(a, object, "metadata.creationTimestamp", m->now_us, TIMESTAMP_SECONDS);
    }
}

static struct kube_status *create(struct call *c)
{
    struct val *object = c->body;
    struct kube_status *status = decode(c, object);
    if (status != NULL) {
        return status;
    }
    const struct val *given = c->is_fixture ? val_clone(c->arena, val_at(object, "status")) : NULL;
    name_new_object(c, object);
    status = model_admit(c, object);
    status = status != NULL ? status : apply_rules(c, NULL, object);
    if (status != NULL) {
        return status;
    }
    if (model_get(c->model, c->resource, c->namespace, meta_name(object)) != NULL) {
        return kube_already_exists(c->arena, c->resource->group, c->resource->plural,
                                   meta_name(object));
    }
    if (given != NULL) {
        kube_patch_merge(c->arena, val_ensure(c->arena, object, "status", VAL_MAP), given);
    }
    save(c, NULL, object);
    return NULL;
}

static struct kube_status *update(struct call *c, const struct val *old, struct val *object)
{
    struct kube_status *status = decode(c, object);
    status = status != NULL ? status : check_identity(c, old, val_at(object, "metadata"));
    val_carry(c->arena, object, old, VERSION);
    status = status != NULL ? status : apply_rules(c, old, object);
    if (status == NULL) {
        save(c, old, object);
    }
    return status;
}

/* Turn the body of a PATCH into the body of a PUT. */
static struct kube_status *resolve_patch(struct call *c, const struct val *old)
{
    if (!str_eq(c->method, "PATCH")) {
        return NULL;
    }
    const struct val *patch = c->body;
    c->body = val_clone(c->arena, old);
    if (str_eq(c->content_type, "application/strategic-merge-patch+json")) {
        return kube_patch_strategic(c->arena, c->resource->type, c->body, patch);
    }
    if (val_is(patch, VAL_LIST)) {
        return kube_patch_json(c->arena, c->body, patch);
    }
    kube_patch_merge(c->arena, c->body, patch);
    return NULL;
}

static struct val *scale_of(const struct call *c, const struct val *object)
{
    static const char *const shared[] = {"metadata.name", "metadata.namespace", "metadata.uid",
                                         VERSION,         "spec.replicas",      "status.replicas"};
    struct val *scale = val_new_map(c->arena);
    val_set_str(c->arena, scale, "kind", "Scale");
    val_set_str(c->arena, scale, "apiVersion", "autoscaling/v1");
    for (size_t i = 0; i < ARRAY_LEN(shared); i++) {
        val_carry(c->arena, scale, object, shared[i]);
    }
    struct selector selector;
    if (c->resource == KUBE_RESOURCE(replicationcontrollers)) {
        selector = selector_from_map(c->arena, val_at(object, "spec.selector"));
    } else {
        ASSERT(selector_from_object(c->arena, val_at(object, "spec.selector"), &selector) == NULL);
    }
    val_set_str(c->arena, scale, "status.selector", selector_text(c->arena, &selector));
    return scale;
}

static struct kube_status *call_scale(struct call *c, const struct val *old)
{
    c->reply = old;
    struct kube_status *status = resolve_patch(c, scale_of(c, old));
    if (status == NULL && !str_eq(c->method, "GET")) {
        struct val *object = val_clone(c->arena, old);
        val_carry(c->arena, object, c->body, VERSION);
        val_set_int(c->arena, object, "spec.replicas", val_int(c->body, "spec.replicas"));
        c->subresource = "";
        status = update(c, old, object);
        c->subresource = "scale";
    }
    c->reply = scale_of(c, c->reply);
    return status;
}

static struct kube_status *bind_pod(struct call *c, const struct val *old)
{
    if (meta_is_deleting(old) || val_has(old, "spec.nodeName") ||
        val_count(old, "spec.schedulingGates") > 0) {
        return conflict(c, "the pod is being deleted, is gated or is already assigned to a node");
    }
    struct kube_status *status = check_identity(c, old, val_at(c->body, "metadata"));
    if (status == NULL) {
        struct val *pod = val_clone(c->arena, old);
        val_set_str(c->arena, pod, "spec.nodeName", val_str(c->body, "target.name"));
        val_unset(pod, "status.nominatedNodeName");
        meta_set_condition(c->arena, pod, c->model->now_us, "PodScheduled", "True", "", "");
        save(c, old, pod);
        c->reply = NULL;
    }
    return status;
}

static void set_finalizer(struct arena *a, struct val *object, const char *name, bool wanted)
{
    struct val *finalizers = val_ensure(a, object, "metadata.finalizers", VAL_LIST);
    struct val *found = val_find(finalizers, "", name);
    if (found == NULL && wanted) {
        val_push(finalizers, val_new_str(a, name));
    } else if (found != NULL && !wanted) {
        val_detach(finalizers, found);
    }
}

static void mark_deleted(const struct call *c, struct val *object)
{
    bool marked = meta_is_deleting(object);
    bool runs = c->resource->graceful && val_has(object, "spec.nodeName") && !pod_has_ended(object);
    int64_t usual_s = val_int(object, marked ? GRACE : "spec.terminationGracePeriodSeconds");
    int64_t grace_s = marked || runs ? val_int_or(c->body, "gracePeriodSeconds", usual_s) : 0;
    if (marked && grace_s >= usual_s) {
        return;
    }
    timestamp_set(c->arena, object, "metadata.deletionTimestamp",
                  c->model->now_us + grace_s * TIMESTAMP_SECOND, TIMESTAMP_SECONDS);
    if (c->resource == KUBE_RESOURCE(namespaces)) {
        val_set_str(c->arena, object, "status.phase", "Terminating");
        return;
    }
    val_set_int(c->arena, object, GRACE, grace_s);
    int64_t generation = val_int(object, "metadata.generation");
    val_set_int(c->arena, object, "metadata.generation", generation + (generation > 0 && !marked));
}

static struct kube_status *delete_one(struct call *c, const struct val *old)
{
    struct kube_status *status = check_identity(c, old, val_at(c->body, "preconditions"));
    if (status != NULL) {
        return status;
    }
    struct val *object = val_clone(c->arena, old);
    const char *policy = val_str(c->body, "propagationPolicy");
    if (policy[0] == '\0' && c->resource->delete_orphans &&
        !meta_has_finalizer(old, "foregroundDeletion")) {
        policy = "Orphan";
    }
    if (policy[0] != '\0') {
        set_finalizer(c->arena, object, "orphan", str_eq(policy, "Orphan"));
        set_finalizer(c->arena, object, "foregroundDeletion", str_eq(policy, "Foreground"));
    }
    mark_deleted(c, object);
    if (is_held(object)) {
        save(c, old, object);
    } else {
        const struct val *last = model_remove(c->model, c->arena, c->resource, object);
        c->reply = c->resource->delete_answers_object ? last : NULL;
    }
    return NULL;
}

static struct kube_status *call_collection(struct call *c)
{
    if (str_eq(c->method, "POST")) {
        return create(c);
    }
    struct objects found = model_list(c->model, c->arena, c->resource, c->namespace, c->labels);
    objects_sort_by_name(found);
    struct val *list = val_new_map(c->arena);
    val_set_str(c->arena, list, VERSION, str_printf(c->arena, "%" PRId64, c->model->revision));
    struct val *items = val_ensure(c->arena, list, "items", VAL_LIST);
    struct kube_status *status = NULL;
    for (size_t i = 0; i < found.n && status == NULL; i++) {
        val_push(items, val_clone(c->arena, found.items[i]));
        status = str_eq(c->method, "DELETE") ? delete_one(c, found.items[i]) : NULL;
    }
    c->reply = list;
    return status;
}

struct kube_status *model_call(struct call *c)
{
    if (c->resource == NULL ||
        (c->subresource[0] != '\0' && kube_subresource_find(c->resource, c->subresource) == NULL)) {
        return kube_no_such_path(c->arena);
    }
    if (c->name[0] == '\0') {
        return call_collection(c);
    }
    const struct val *old = model_get(c->model, c->resource, c->namespace, c->name);
    if (old == NULL) {
        return kube_not_found(c->arena, c->resource->group, c->resource->plural, c->name);
    }
    if (str_eq(c->subresource, "scale")) {
        return call_scale(c, old);
    }
    if (str_eq(c->subresource, "binding")) {
        return bind_pod(c, old);
    }
    if (str_eq(c->method, "GET")) {
        c->reply = old;
        return NULL;
    }
    if (str_eq(c->method, "DELETE")) {
        return delete_one(c, old);
    }
    struct kube_status *status = resolve_patch(c, old);
    return status != NULL ? status : update(c, old, c->body);
}

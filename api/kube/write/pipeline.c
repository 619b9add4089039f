/* pipeline.c - one attempt at a create, an update or a patch, of any kind and subresource.
 *
 * The table in write_pipeline lists the steps. Their order decides which of several mistakes a
 * client hears about, so it is upstream's.
 */
#include "api/kube/auth/authz.h"
#include "api/kube/identity/identity.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/timestamp.h"
#include "api/kube/rules/later_defaults.h"
#include "api/kube/rules/pod_level.h"
#include "api/kube/rules/rules.h"
#include "api/kube/write/issued.h"
#include "api/kube/write/pod_certificates.h"
#include "api/kube/write/service_internal.h"
#include "base/dict.h"

#define GENERATED_NAME_ATTEMPTS_MAX 8u

static bool is_scale(const struct write *w)
{
    return str_eq(w->subresource, "scale");
}

static bool is_patch(const struct write *w)
{
    return w->verb != KUBE_WRITE_CREATE && w->verb != KUBE_WRITE_UPDATE;
}

/* The hooks of a custom resource or of a definition; NULL for other objects. */
static const struct kube_custom_hooks *hooks_of(const struct write *w)
{
    bool has_hooks =
        w->resource->custom != NULL || w->resource == KUBE_RESOURCE(customresourcedefinitions);
    return has_hooks ? w->request->server->custom_hooks : NULL;
}

struct kube_status *write_match_namespace(struct write *w, struct val *object)
{
    const char *namespace = w->request->namespace;
    const char *claimed = meta_namespace(object);
    if (!w->resource->namespaced) {
        val_unset(object, "metadata.namespace");
    } else if (claimed[0] == '\0') {
        val_set_str(w->arena, object, "metadata.namespace", namespace);
    } else if (!str_eq(claimed, namespace)) {
        return kube_bad_request(w->arena, "the namespace of the provided object does not match the "
                                          "namespace sent on the request");
    }
    return NULL;
}

/* The namespace and the name of the client's object must be those of the URL. */
static struct kube_status *match_url(struct write *w)
{
    struct kube_status *status = write_match_namespace(w, w->seen);
    const char *name = meta_name(w->seen);
    if (w->verb == KUBE_WRITE_CREATE) {
        w->name = name;
    }
    if (status != NULL || str_eq(name, w->name)) {
        return status;
    }
    if (name[0] == '\0') {
        return kube_bad_request(
            w->arena,
            "the name of the object (%s based on URL) was undeterminable: name must be provided",
            w->name);
    }
    return kube_bad_request(w->arena,
                            "the name of the object (%s) does not match the name on the URL (%s)",
                            name, w->name);
}

struct kube_admission write_admission(struct write *w, enum admit_operation operation)
{
    static const char *const kinds[] = {[ADMIT_CREATE] = "CreateOptions",
                                        [ADMIT_UPDATE] = "UpdateOptions",
                                        [ADMIT_DELETE] = "DeleteOptions"};
    struct kube_admission admission = {
        .request = w->request,
        .operation = operation,
        .name = w->name,
        .object = w->seen,
        .old = w->seen_old,
        .options = w->options,
        .dry_run = w->dry_run,
    };
    if (!val_str_is(w->options, "kind", kinds[operation])) {
        struct val *options = val_clone(w->arena, w->options);
        val_remove(options, "force");
        val_set_str(w->arena, options, "kind", kinds[operation]);
        val_set_str(w->arena, options, "apiVersion", "meta.k8s.io/v1");
        admission.options = options;
    }
    return admission;
}

static void drop_repeated_owners(struct write *w, const char *when)
{
    struct val *owners = val_at(w->seen, "metadata.ownerReferences");
    if (val_count(owners, "") < 2) {
        return;
    }
    struct dict first = dict_of_elements(w->arena, owners, "uid");
    struct bytes uids = {0};
    struct val *previous = NULL;
    VAL_EACH (owner, owners) {
        const struct val *earlier = dict_get(&first, val_slice(owner, "uid"));
        if (earlier != owner && val_equal(earlier, owner)) {
            bytes_printf(&uids, "%s%s", uids.len > 0 ? ", " : "", val_str(owner, "uid"));
            val_detach_after(owners, previous);
        } else {
            previous = owner;
        }
    }
    const char *repeated = str_take_bytes(w->arena, &uids);
    if (repeated[0] != '\0') {
        kube_warn(w->request,
                  ".metadata.ownerReferences contains duplicate entries%s; API server dedups owner "
                  "references in 1.20+, and may reject such requests as early as 1.24; please fix "
                  "your requests; duplicate UID(s) observed: %s",
                  when, repeated);
    }
}

static void drop_system_fields(struct val *object)
{
    struct val *metadata = val_get(object, "metadata");
    val_remove_all(metadata, STRINGS("uid", "creationTimestamp", "deletionTimestamp",
                                     "deletionGracePeriodSeconds", "selfLink"));
}

/* --- the steps --- */

static struct kube_status *take_body(struct write *w)
{
    if (is_patch(w)) {
        return NULL;
    }
    w->seen = val_clone(w->arena, w->body);
    if (w->verb == KUBE_WRITE_CREATE) {
        drop_system_fields(w->seen);
    }
    drop_repeated_owners(w, "");
    return match_url(w);
}

static struct kube_status *load(struct write *w)
{
    if (w->verb == KUBE_WRITE_CREATE) {
        return NULL;
    }
    bool may_create =
        w->subresource[0] == '\0' &&
        (w->verb == KUBE_WRITE_APPLY || (w->verb == KUBE_WRITE_UPDATE && w->resource->put_creates));
    struct kube_status *status = write_load(w);
    if (status != NULL && !(may_create && kube_status_is(status, "NotFound"))) {
        return status;
    }
    status = write_require(w, meta_uid(w->seen), "");
    return status == NULL && is_scale(w) ? scale_extract(w) : status;
}

/* A kubelet may ask to patch any pod's status, and NodeRestriction refuses only after the patch has
 * been applied. By then a patch can have tested the pod's fields, or failed with a message that
 * quotes the pod. So a joined host gets the same refusal earlier. */
static struct kube_status *refuse_foreign_pod(const struct write *w)
{
    const struct kube_user *user = &w->request->user;
    const char *node = kube_user_node(user);
    if (node == NULL || w->resource != KUBE_RESOURCE(pods) || !str_eq(w->subresource, "status") ||
        !val_contains(user->groups, KUBE_JOINED_HOSTS) ||
        val_str_is(w->old, "spec.nodeName", node)) {
        return NULL;
    }
    return kube_forbidden(
        w->arena, "", "pods", w->name,
        "node %s can only update pod status for pods with spec.nodeName set to itself",
        str_quote(w->arena, node));
}

/* Patch, default, and record the owners of the changed fields. */
static struct kube_status *compose(struct write *w)
{
    struct fields_writer writer = write_client_as_owner(w);
    if (is_patch(w)) {
        struct kube_status *status = refuse_foreign_pod(w);
        status = status != NULL ? status : write_patch(w, &writer);
        status = status != NULL ? status : match_url(w);
        if (status != NULL) {
            return status;
        }
    }
    const struct kube_custom_hooks *hooks = hooks_of(w);
    if (hooks == NULL) {
        kube_apply_defaults(w->arena, writer.type, w->seen);
        pod_level_default_decoded(w->arena, w->request->server->settings.gates, writer.type,
                                  w->seen);
        later_defaults_apply(storage_later_defaults(w->request->server->storage), w->arena,
                             writer.type, w->seen);
    } else if (!is_scale(w) && !write_is_idle_apply(w)) {
        hooks->apply_defaults(w->arena, w->resource, w->seen);
    }
    w->object = w->seen;
    write_add_implied_fields(w);
    return w->verb == KUBE_WRITE_APPLY || w->is_whole
               ? NULL
               : fields_update(&writer, w->seen_old, w->seen);
}

static struct kube_status *permit_creation(struct write *w)
{
    struct kube_request *r = w->request;
    if (w->old != NULL) {
        return NULL;
    }
    if (w->resource->custom != NULL && w->resource->custom->terminating) {
        return kube_forbidden(w->arena, w->resource->group, w->resource->plural, w->name,
                              "create not allowed while custom resource definition is terminating");
    }
    if (w->verb == KUBE_WRITE_CREATE || w->trusted) {
        return NULL;
    }
    struct kube_access access = {.user = &r->user, .target = r->target};
    access.target.verb = "create";
    return kube_authz_require(r, &access);
}

static struct kube_status *mutate(struct write *w)
{
    struct kube_admission admission =
        write_admission(w, w->old != NULL ? ADMIT_UPDATE : ADMIT_CREATE);
    struct kube_status *status = kube_admit_mutate(&admission);
    status = status != NULL ? status : match_url(w);
    if (status != NULL) {
        return status;
    }
    drop_repeated_owners(w, " after mutating admission happens");
    status = is_scale(w) ? scale_fold(w) : kube_check_escalation(w->request, w->object, w->old);
    return status != NULL ? status : kube_check_param_access(w->request, w->object, w->old);
}

static struct kube_status *identify_new(struct write *w)
{
    if (w->old != NULL) {
        return NULL;
    }
    struct kube_server *server = w->request->server;
    struct val *metadata = val_ensure(w->arena, w->object, "metadata", VAL_MAP);
    if (w->verb != KUBE_WRITE_CREATE) {
        drop_system_fields(w->object);
        val_remove(metadata, "resourceVersion");
    }
    val_set_str(w->arena, metadata, "uid", kube_new_uid(server, w->arena));
    whole_keep(w, STRINGS("metadata.uid"));
    timestamp_set(w->arena, metadata, "creationTimestamp", kube_now_us(server), TIMESTAMP_SECONDS);
    if (w->name[0] == '\0' && val_has(metadata, "generateName")) {
        w->name = kube_generate_name(server, w->arena, val_str(metadata, "generateName"));
        w->name_generated = true;
        val_set_str(w->arena, metadata, "name", w->name);
    }
    return NULL;
}

static struct kube_status *check_version(struct write *w)
{
    if (w->old == NULL) {
        return NULL;
    }
    struct arena *a = w->arena;
    const struct kube_resource *resource = w->resource;
    const char *text = val_str(w->object, "metadata.resourceVersion");
    int64_t version = 0;
    if (text[0] != '\0' && (text[0] < '0' || !str_to_int(text, &version))) {
        return kube_fail(a, 500, "", "strconv.ParseUint: parsing %s: invalid syntax",
                         str_quote(a, text));
    }
    if (version == 0 && !resource->put_without_version && !is_scale(w)) {
        struct kube_causes causes = {0};
        kube_causes_add(a, &causes, "FieldValueInvalid", "metadata.resourceVersion",
                        "Invalid value: 0: must be specified for an update");
        return kube_invalid(a, resource->group, resource->plural, w->name, &causes);
    }
    if (version == 0) {
        val_carry(a, w->object, w->old, "metadata.resourceVersion");
    } else if (version != w->current.revision) {
        return kube_conflict(a, resource->stored->group, resource->plural, w->name,
                             "the object has been modified; please apply your changes to the "
                             "latest version and try again");
    }
    return NULL;
}

static struct kube_status *allocate(struct write *w)
{
    bool is_service = w->resource == KUBE_RESOURCE(services) && w->subresource[0] == '\0';
    return is_service ? service_allocate(w) : NULL;
}

static struct kube_status *validate(struct write *w)
{
    struct kube_request *r = w->request;
    const struct kube_custom_hooks *hooks = hooks_of(w);
    struct kube_change change = {
        .arena = w->arena,
        .resource = w->resource,
        .rules = hooks != NULL ? hooks->rules(w->resource) : NULL,
        .subresource = is_scale(w) ? "" : w->subresource,
        .object = w->object,
        .old = w->old,
        .user = kube_user_to_val(w->arena, &r->user),
        .now_s = kube_now_s(r->server),
        .pause = kube_request_pause,
        .pause_arg = r,
        .allow_privileged = r->server->settings.allow_privileged,
        .gates = r->server->settings.gates,
    };
    if (w->is_whole) {
        whole_prepare(w, &change);
    } else {
        kube_prepare(&change);
    }
    write_check_device_claim(w, &change);
    struct kube_status *status = kube_validate(&change);
    status = status != NULL ? status : write_check_signer(w, &change);
    VAL_EACH (warning, change.warnings) {
        kube_warn(r, "%s", warning->string);
    }
    if (status != NULL) {
        return status;
    }
    val_unset(w->object, "metadata.selfLink");
    fields_keep_times(w->arena, w->resource->type, w->old, w->object);
    struct kube_admission admission =
        write_admission(w, w->old != NULL ? ADMIT_UPDATE : ADMIT_CREATE);
    return kube_admit_validate(&admission);
}

/* The failure of a create whose name is taken, or `otherwise` when the name is free. */
static struct kube_status *refuse_taken_name(struct write *w, struct kube_status *otherwise)
{
    struct kube_status *status = write_load(w);
    if (status != NULL) {
        return kube_status_is(status, "NotFound") ? otherwise : status;
    }
    status =
        kube_already_exists(w->arena, w->resource->stored->group, w->resource->plural, w->name);
    w->lost_race = w->name_generated && w->n_earlier_attempts + 1 < GENERATED_NAME_ATTEMPTS_MAX;
    if (w->name_generated) {
        status->message = str_printf(
            w->arena, "%s, the server was not able to generate a unique name for the object",
            status->message);
        status->retry_after_s = 1;
    } else if (meta_is_deleting(w->old)) {
        status->message = str_printf(w->arena, "object is being deleted: %s", status->message);
    }
    return status;
}

/* An update that removes the last finalizer completes a deletion, and is itself not stored. */
static struct kube_status *complete_deletion(struct write *w)
{
    struct kube_status *status = write_remove(w);
    w->outcome.object.json = storage_encode(w->arena, w->resource, w->object);
    w->outcome.object.revision = w->current.revision;
    return status;
}

static struct kube_status *store(struct write *w)
{
    w->outcome.code = w->old != NULL ? 200 : 201;
    if (meta_is_deleting(w->old) && !write_is_held(w, w->object) &&
        val_int(w->old, "metadata.deletionGracePeriodSeconds") == 0) {
        return complete_deletion(w);
    }
    int64_t version = 0;
    if (w->old == NULL && !w->dry_run &&
        str_to_int(val_str(w->object, "metadata.resourceVersion"), &version) && version > 0) {
        return kube_fail(w->arena, 500, "",
                         "resourceVersion should not be set on objects to be created");
    }
    struct kube_status *status = write_put(w);
    if (status != NULL && status->failure == KUBE_TOO_LARGE_FOR_STORE &&
        w->verb != KUBE_WRITE_APPLY && val_unset(w->object, "metadata.managedFields") != NULL) {
        status = write_put(w);
    }
    if (w->verb == KUBE_WRITE_CREATE && (w->dry_run || w->lost_race)) {
        return refuse_taken_name(w, status);
    }
    return status;
}

struct kube_status *write_pipeline(struct write *w)
{
    static write_step *const steps[] = {
        take_body,
        load,
        compose,
        permit_creation,
        mutate,
        identify_new,
        check_version,
        allocate,
        validate,
        store,
        write_count_issued,
        write_answer_as_read,
    };
    struct kube_status *status = NULL;
    for (size_t i = 0; status == NULL && i < ARRAY_LEN(steps); i++) {
        status = steps[i](w);
    }
    return status;
}

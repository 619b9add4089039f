/* send.c - see send.h.
 *
 *   read ──► record ──► server-side apply ──refused──► create or update ──► record
 *
 * After a create or update, managedFields lists the fields as owned by an update, so a later apply
 * would not remove them when they leave the file. The step "record" moves them to the entry of the
 * apply. It also runs at the beginning, in case an earlier run was interrupted before that step.
 */
#include "cluster/manifests/send.h"

#include <strings.h>

#include "api/http/fields.h"
#include "api/kube/fields/client_side.h"
#include "api/kube/object/json.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/well_known.h"
#include "api/kube/object/words.h"
#include "base/url_escape.h"
#include "cluster/manifests/objects.h"

#define MANAGER "pintle-manifests"
#define QUERY "?fieldValidation=Strict&fieldManager=" MANAGER
#define MEDIA_APPLY "application/apply-patch+yaml"
#define MEDIA_MERGE_PATCH "application/merge-patch+json"
/* Attempts while a controller also writes the object. After that, it waits for the next round. */
#define RECORD_TRIES_MAX 10

/* The value of a Warning header has the form `299 - "text"`. Its escapes are valid in JSON too, so
 * the JSON parser reads it. */
static void read_warnings(struct sender *s, struct slice fields)
{
    for (struct http_field field; http_fields_next(&fields, &field);) {
        if (strcasecmp(field.name, "Warning") == 0) {
            const char *quoted = field.value + strcspn(field.value, "\"");
            const struct val *text = kube_json_parse(s->arena, slice_str(quoted), NULL);
            words_add(s->arena, s->warnings, text != NULL ? val_str(text, "") : field.value);
        }
    }
}

/* `media` is NULL for JSON. */
static struct api_reply call(struct sender *s, const char *method, const char *path,
                             const char *media, const struct val *body)
{
    if (s->silence != NULL) {
        return (struct api_reply){.error = s->silence};
    }
    struct slice fields = {0};
    struct kube_call request = {
        .method = method, .content_type = media, .server = s->url, .answer_fields = &fields};
    struct bytes target = {0};
    url_escape(&target, slice_str(path), URL_PATH);
    if (body != NULL) {
        bool forces = str_eq(str_or(media, ""), MEDIA_APPLY) && !s->is_export;
        bytes_add_str(&target, forces ? QUERY "&force=true" : QUERY);
        request.body = kube_json_encode(s->arena, body, NULL);
    }
    request.path = str_take_bytes(s->arena, &target);
    struct val *answer = NULL;
    int code = kube_client_wait(s->client, s->task, &request, s->arena, &answer);
    if (code / 100 == 2) {
        read_warnings(s, fields);
        return (struct api_reply){.object = answer, .code = code};
    }
    s->silence = code == 0 ? val_str(answer, "message") : NULL;
    return (struct api_reply){NULL, val_str(answer, "message"), code, val_str(answer, "reason")};
}

static struct api_reply get(struct sender *s, const char *path)
{
    return call(s, "GET", path, NULL, NULL);
}

static const char *namespace_of(const struct val *object)
{
    return meta_namespace(object)[0] != '\0' ? meta_namespace(object) : "default";
}

/* On success, *out is the path of the object's collection. */
static struct api_reply discover(struct sender *s, const struct val *object, const char **out)
{
    struct arena *a = s->arena;
    const char *version = val_str(object, "apiVersion");
    const char *path = str_printf(a, "/%s/%s", strchr(version, '/') ? "apis" : "api", version);
    const struct api_reply *found = dict_get(&s->discovered, slice_str(version));
    if (found == NULL) {
        const struct api_reply reply = get(s, path);
        found = arena_dup(a, &reply, sizeof(reply));
        dict_put(&s->discovered, slice_str(version), found);
    }
    VAL_EACH (resource, val_get(found->object, "resources")) {
        const char *plural = val_str(resource, "name");
        if (val_str_is(resource, "kind", val_str(object, "kind")) && strchr(plural, '/') == NULL) {
            *out = val_bool(resource, "namespaced")
                       ? str_printf(a, "%s/namespaces/%s/%s", path, namespace_of(object), plural)
                       : str_printf(a, "%s/%s", path, plural);
            return *found;
        }
    }
    if (found->error != NULL && found->code != 404) {
        return *found;
    }
    const char *unknown = str_printf(
        a, "the cluster has no such kind in %s; correct it, or add its CustomResourceDefinition",
        version);
    return (struct api_reply){.code = 404, .error = str_or(manifest_advice(object), unknown)};
}

/* The step "record" of the diagram above. Returns the object as it is afterwards. For `config`, see
 * fields_record_as_applied. */
static struct api_reply record(struct sender *s, const char *path, struct api_reply live,
                               const struct val *config)
{
    for (int n_tries = 1; live.error == NULL; n_tries++) {
        const struct val *patch = fields_record_as_applied(s->arena, manifest_type(live.object),
                                                           MANAGER, live.object, config);
        if (patch == NULL) {
            break;
        }
        live = call(s, "PATCH", path, MEDIA_MERGE_PATCH, patch);
        if (live.code != 409 || n_tries == RECORD_TRIES_MAX) {
            break;
        }
        live = get(s, path);
    }
    return live;
}

/* `live` is NULL if the object does not exist. */
static struct api_reply write_object(struct sender *s, const char *collection, const char *path,
                                     const struct val *live, const struct val *config)
{
    struct api_reply reply = call(s, "PATCH", path, MEDIA_APPLY, config);
    if (reply.code == 409 && str_starts(reply.error, "Apply failed")) {
        words_add(s->arena, s->warnings,
                  "not applied, because the cluster has other values than this export. To "
                  "overwrite them, use `kubectl edit`, or remove uid, resourceVersion and "
                  "creationTimestamp from the file");
        return (struct api_reply){.object = val_clone(s->arena, live), .code = 409};
    }
    if (!sender_is_refusal(reply)) {
        return reply;
    }
    const struct kube_type *type = manifest_type(config);
    reply = live == NULL ? call(s, "POST", collection, NULL, config)
                         : call(s, "PUT", path, NULL,
                                fields_merge_client_side(s->arena, type, MANAGER, live, config));
    reply = record(s, path, reply, config);
    if (reply.error == NULL && type == NULL) {
        /* For a custom resource, only the server can tell its defaults from the fields in the file,
         * so the apply is tried once more. If it is still refused, the entry in managedFields
         * merely lists some defaults too. */
        (void)call(s, "PATCH", path, MEDIA_APPLY, config);
    }
    return reply;
}

/* The server refuses any change of a claim's volumeName. So the claim gets the name of its current
 * volume in two cases: if it is an export that names another volume, and if the file names none,
 * since the apply would then remove the field. In the second case that is not needed if the volume
 * controller has set the name, because an apply removes only fields that it owns. */
static void keep_binding(struct sender *s, struct val *claim, const struct val *live)
{
    const char *named = manifest_volume_name(claim), *bound = manifest_volume_name(live);
    bool is_exported =
        val_remove(val_at(claim, "metadata.annotations"), ANNOTATION_BOUND_BY_CONTROLLER) != NULL;
    bool keeps =
        named != NULL ? is_exported : meta_annotation(live, ANNOTATION_BOUND_BY_CONTROLLER) == NULL;
    if (bound == NULL || !keeps || !val_is(val_at(claim, "spec"), VAL_MAP)) {
        return;
    }
    if (named != NULL && !str_eq(named, bound)) {
        words_addf(s->arena, s->warnings,
                   "it keeps the volume %s, although it had %s when it was exported; check that it "
                   "has the right data",
                   bound, named);
    }
    val_set_str(s->arena, claim, "spec.volumeName", bound);
}

static void warn_if_unbound(struct sender *s, const struct val *claim)
{
    const char *name = manifest_volume_name(claim);
    if (name == NULL || val_str_is(claim, "status.phase", "Bound")) {
        return;
    }
    const struct api_reply volume =
        get(s, str_printf(s->arena, "/api/v1/persistentvolumes/%s", name));
    const struct val *user = val_at(volume.object, "spec.claimRef");
    bool is_taken = user != NULL && (!str_eq(meta_name(claim), val_str(user, "name")) ||
                                     !str_eq(meta_namespace(claim), val_str(user, "namespace")) ||
                                     !str_in(val_str(user, "uid"), STRINGS("", meta_uid(claim))));
    if (volume.code == 404 || is_taken) {
        words_addf(s->arena, s->warnings,
                   "it waits for the PersistentVolume %s, which %s. For an empty volume instead, "
                   "delete the claim and remove volumeName from its file",
                   name, is_taken ? "belongs to another claim" : "does not exist");
    }
}

/* Checks that the ServiceAccount of a token Secret exists. Otherwise the token controller would
 * delete the Secret at once. */
static struct api_reply check_account(struct sender *s, const struct val *object)
{
    const char *name = str_or(meta_annotation(object, ANNOTATION_ACCOUNT_NAME), "");
    if (!manifest_is_token(object) || name[0] == '\0') {
        return (struct api_reply){0};
    }
    struct api_reply reply = get(s, str_printf(s->arena, "/api/v1/namespaces/%s/serviceaccounts/%s",
                                               namespace_of(object), name));
    if (reply.code == 404) {
        reply.error = str_printf(
            s->arena, "the cluster would delete it without its ServiceAccount %s; add that", name);
    }
    return reply;
}

static struct api_reply check_not_deleted(struct arena *a, struct api_reply reply)
{
    if (!meta_is_deleting(reply.object)) {
        return reply;
    }
    const char *holders = words_join(a, val_at(reply.object, "metadata.finalizers"), ", ");
    return (struct api_reply){
        .code = 409,
        .error = str_printf(a, "it is being deleted%s%s. A run after it is gone creates a new one",
                            holders[0] != '\0' ? ", and waits only for " : "", holders)};
}

struct api_reply sender_apply(struct sender *s, const struct val *object)
{
    s->warnings = val_new_list(s->arena);
    const char *collection = NULL;
    struct api_reply reply = discover(s, object, &collection);
    if (reply.error != NULL) {
        return reply;
    }
    reply = check_account(s, object);
    if (reply.error != NULL) {
        return reply;
    }
    const char *path = str_printf(s->arena, "%s/%s", collection, meta_name(object));
    const struct api_reply live = record(s, path, get(s, path), NULL);
    if (live.error != NULL && live.code != 404) {
        return live;
    }
    struct val *config = val_clone(s->arena, object);
    if (manifest_type(config) == KUBE_TYPE(core_v1_PersistentVolumeClaim)) {
        keep_binding(s, config, live.object);
    }
    reply = check_not_deleted(s->arena, write_object(s, collection, path, live.object, config));
    warn_if_unbound(s, reply.object);
    words_sort_unique(s->warnings);
    return reply;
}

/* Server-side apply refuses a misspelt field or a repeated key with 500. Unlike a real internal
 * error, that status has no `reason`. */
bool sender_is_refusal(struct api_reply reply)
{
    if (reply.code == 500) {
        return str_or(reply.reason, "")[0] == '\0';
    }
    return reply.code / 100 == 4 && reply.code != 403 && reply.code != 404 && reply.code != 409 &&
           reply.code != 429;
}

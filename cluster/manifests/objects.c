/* objects.c - see objects.h. */
#include "cluster/manifests/objects.h"

#include "api/kube/object/json.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/well_known.h"
#include "api/kube/object/words.h"
#include "api/kube/object/yaml.h"
#include "cluster/manifests/export.h"
#include "cluster/manifests/finished.h"

/* The order in which objects are applied. A claim that names its volume comes before those that
 * would take any free one. A webhook comes after the workload that serves it, and before the custom
 * resources that it checks. */
enum stage { DEFINITIONS, DEFAULTS, BOUND_CLAIMS, OTHERS, WORKLOADS, WEBHOOKS, CUSTOM };

static const char *const *const kinds_of_stage[CUSTOM] = {
    [DEFINITIONS] = STRINGS("CustomResourceDefinition", "Namespace"),
    [DEFAULTS] = STRINGS("IngressClass", "LimitRange", "PersistentVolume", "ResourceQuota",
                         "ServiceAccount", "StorageClass"),
    [WORKLOADS] = STRINGS("CronJob", "DaemonSet", "Deployment", "Job", "Pod", "ReplicaSet",
                          "ReplicationController", "StatefulSet"),
    [WEBHOOKS] =
        STRINGS("APIService", "MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"),
};

struct manifests *manifests_create(struct arena *a)
{
    const struct manifests m = {.arena = a,
                                .objects = val_new_list(a),
                                .errors = val_new_list(a),
                                .notes = val_new_list(a),
                                .warnings = val_new_list(a),
                                .exports.arena = a};
    return arena_dup(a, &m, sizeof(m));
}

/* Moves a Secret's stringData into data. The server would do that too, but then the apply would not
 * own the keys in data, so a key that is later removed from the file would stay in the Secret. */
static void fold_string_data(struct arena *a, struct val *secret)
{
    const struct val *texts = val_at(secret, "stringData");
    bool is_valid = val_is(texts, VAL_MAP) &&
                    (!val_has(secret, "data") || val_is(val_at(secret, "data"), VAL_MAP));
    VAL_EACH (text, texts) {
        is_valid &= text->type == VAL_STRING || text->type == VAL_NULL;
    }
    if (!is_valid) {
        return; /* leave it to the server to report the error */
    }
    struct val *data = val_ensure(a, secret, "data", VAL_MAP);
    struct dict encoded = dict_of_members(a, data);
    VAL_EACH (text, val_remove(secret, "stringData")) {
        struct val *value = val_new_str(a, str_base64(a, val_slice(text, ""), BASE64_PADDED));
        struct val *same_key = dict_get(&encoded, val_key(text));
        if (same_key != NULL) {
            val_assign(same_key, value);
        } else {
            val_push(data, val_name(a, value, val_key(text)));
        }
    }
}

/* Checks the fields that identify an object, because they become parts of a URL's path. */
static const char *identity_error(struct arena *a, const struct val *object)
{
    STRINGS_EACH (field, STRINGS("apiVersion", "kind", "metadata.name", "metadata.namespace")) {
        const struct val *value = val_at(object, *field);
        const char *text = val_str(value, "");
        const char *slash = strchr(text, '/');
        if (value != NULL && !val_is(value, VAL_STRING)) {
            return str_printf(a, "%s is not a string; put it in quotes", *field);
        }
        if (text[0] == '\0' && !str_eq(*field, "metadata.namespace")) {
            return str_printf(a, "%s is missing", *field);
        }
        if (str_in(text, STRINGS(".", "..")) ||
            (slash != NULL && (!str_eq(*field, "apiVersion") || slash != strrchr(text, '/')))) {
            return str_printf(a, "%s cannot be %s", *field, str_quote(a, text));
        }
    }
    return NULL;
}

/* Adds an object, or each item of a list. The recursion is bounded, because the parsers limit the
 * depth of nesting. */
static void add_document(struct manifests *m, const char *path, struct val *document, size_t *count)
{
    struct arena *a = m->arena;
    const char *kind = val_str(document, "kind");
    struct val *items = str_ends(kind, "List") ? val_get(document, "items") : document;
    if (val_is(items, VAL_LIST) || val_is(items, VAL_NULL)) {
        while (val_first(items) != NULL) {
            struct val *item = val_detach_after(items, NULL);
            if (items != document && val_is(item, VAL_MAP) && !val_has(item, "kind")) {
                val_put(a, item, "kind",
                        val_new_slice(a, slice_of(kind, strlen(kind) - strlen("List"))));
                val_carry(a, item, document, "apiVersion");
            }
            add_document(m, path, item, count);
        }
        return;
    }
    ++*count;
    const char *error = identity_error(a, document);
    if (error != NULL) {
        words_addf(a, m->errors, "%s: object %zu: %s", path, *count, error);
        return;
    }
    val_push(m->objects, val_name(a, document, slice_str(path)));
}

/* JSON is tried first, because the YAML parser does not take JSON's escapes for surrogate pairs. */
void manifests_add(struct manifests *m, const char *path, struct slice text)
{
    const char *error = NULL;
    struct val *documents = kube_json_parse(m->arena, text, NULL);
    documents = documents != NULL ? documents : kube_yaml_parse_all(m->arena, text, &error);
    if (documents == NULL) {
        words_addf(m->arena, m->errors, "%s: %s", path, error);
    } else {
        add_document(m, path, documents, &(size_t){0});
    }
}

static enum stage stage_of(const struct val *object)
{
    const char *version = val_str(object, "apiVersion");
    if (strchr(version, '.') != NULL && strstr(version, ".k8s.io/") == NULL) {
        return CUSTOM;
    }
    if (manifest_volume_name(object) != NULL) {
        return BOUND_CLAIMS;
    }
    for (enum stage stage = DEFINITIONS; stage < CUSTOM; stage++) {
        if (str_in(val_str(object, "kind"), kinds_of_stage[stage])) {
            return stage;
        }
    }
    return OTHERS;
}

static int by_stage(const struct val *x, const struct val *y)
{
    return (int)stage_of(x) - (int)stage_of(y);
}

/* If the files have two different versions of an object, neither is applied, because they would
 * undo each other at every run. */
void manifests_order(struct manifests *m)
{
    struct arena *a = m->arena;
    struct dict first = {.arena = a};
    struct val *all = m->objects;
    m->may_lack_storage = m->errors->len > 0;
    struct dict left_out = finished_find(m);
    VAL_EACH (object, all) {
        const struct slice identity = manifest_identity(a, object);
        if (export_has_marks(object)) {
            dict_add(&m->exports, identity);
        }
        const char *note = export_remove_marks(a, object);
        if (note != NULL && dict_get(&left_out, identity) == NULL) {
            words_add(a, m->notes, manifest_line(a, object, note));
        }
        if (manifest_type(object) == KUBE_TYPE(core_v1_Secret)) {
            fold_string_data(a, object);
        }
        const struct val *other = dict_get(&first, identity);
        if (other == NULL) {
            dict_put(&first, identity, object);
        } else if (!val_equal(object, other)) {
            dict_add(&left_out, identity);
            m->may_lack_storage |= str_in(val_str(object, "kind"),
                                          STRINGS("PersistentVolume", "PersistentVolumeClaim"));
            words_addf(a, m->errors, "%s %s, so neither is applied",
                       manifest_line(a, object, "it differs from the one in"), other->key);
        }
    }
    m->objects = val_new_list(a);
    while (val_first(all) != NULL) {
        struct val *object = val_detach_after(all, NULL);
        if (dict_add(&left_out, manifest_identity(a, object))) {
            val_push(m->objects, object);
        }
    }
    val_sort(m->objects, by_stage);
}

struct slice manifest_key(struct arena *a, const char *version, const char *kind,
                          const char *namespace, const char *name)
{
    return slice_str(str_printf(a, "%.*s/%s/%s/%s", (int)strcspn(version, "/"), version, kind,
                                str_eq(namespace, "default") ? "" : namespace, name));
}

struct slice manifest_identity(struct arena *a, const struct val *object)
{
    return manifest_key(a, val_str(object, "apiVersion"), val_str(object, "kind"),
                        meta_namespace(object), meta_name(object));
}

const struct kube_type *manifest_type(const struct val *object)
{
    const char *version = val_str(object, "apiVersion");
    const struct kube_type *type = kube_type_of_kind(version, val_str(object, "kind"));
    return type != NULL && str_eq(type->api_version, version) ? type : NULL;
}

const char *manifest_volume_name(const struct val *object)
{
    const char *name = val_str(object, "spec.volumeName");
    bool is_claim = manifest_type(object) == KUBE_TYPE(core_v1_PersistentVolumeClaim);
    return is_claim && name[0] != '\0' ? name : NULL;
}

bool manifest_is_token(const struct val *object)
{
    return manifest_type(object) == KUBE_TYPE(core_v1_Secret) &&
           val_str_is(object, "type", SECRET_TYPE_ACCOUNT_TOKEN);
}

const char *manifest_line(struct arena *a, const struct val *object, const char *text)
{
    const char *namespace = meta_namespace(object);
    return str_printf(a, "%s: %s %s%s%s: %s", object->key, val_str(object, "kind"), namespace,
                      namespace[0] != '\0' ? "/" : "", meta_name(object), text);
}

const char *manifest_advice(const struct val *object)
{
    return str_starts(val_str(object, "apiVersion"), "helm.cattle.io/")
               ? "Pintle has no Helm controller. Use `helm install`, or replace this object with "
                 "the output of `helm template --include-crds --no-hooks`"
               : NULL;
}

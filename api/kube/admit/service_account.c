/* service_account.c - ServiceAccount: each pod gets an account, its token and its pull secrets. */
#include "api/kube/admit/plugin.h"
#include "api/kube/object/json.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/names.h"
#include "api/kube/object/pod.h"
#include "api/kube/object/well_known.h"
#include "base/dict.h"

#define DEFAULT_TRIES 25u /* further looks for a missing default account; then 403 */
#define DEFAULT_RETRY_MS 40u
#define VOLUME_PREFIX "kube-api-access-"
#define MOUNT_PATH "/var/run/secrets/kubernetes.io/serviceaccount"

static const char token_volume[] =
    "{\"projected\":{\"sources\":["
    "{\"serviceAccountToken\":{\"expirationSeconds\":3607,\"path\":\"token\"}},"
    "{\"configMap\":{\"name\":\"kube-root-ca.crt\","
    "\"items\":[{\"key\":\"ca.crt\",\"path\":\"ca.crt\"}]}},"
    "{\"downwardAPI\":{\"items\":[{\"path\":\"namespace\","
    "\"fieldRef\":{\"apiVersion\":\"v1\",\"fieldPath\":\"metadata.namespace\"}}]}}"
    "],\"defaultMode\":420}}";

static struct kube_status *find_account(struct kube_admission *ad, const struct val **account)
{
    const char *name = val_str(ad->object, "spec.serviceAccountName");
    if (*name == '\0') {
        return admit_forbid(ad, "no service account specified for pod %s/%s", ad->namespace,
                            ad->name);
    }
    struct kube_status *failure = admit_find(ad, KUBE_RESOURCE(serviceaccounts), name, account);
    /* A controller creates the default account a moment after its namespace. */
    for (unsigned i = 0; i < DEFAULT_TRIES && kube_status_is(failure, "NotFound") &&
                         str_eq(name, "default") && task_sleep(ad->request->task, DEFAULT_RETRY_MS);
         i++) {
        failure = admit_find(ad, KUBE_RESOURCE(serviceaccounts), name, account);
    }
    if (kube_status_is(failure, "NotFound")) {
        return admit_forbid(ad,
                            "error looking up service account %s/%s: serviceaccount %s not found",
                            ad->namespace, name, str_quote(ad->arena, name));
    }
    return failure;
}

static size_t add_mounts(struct arena *a, struct val *containers, const struct val *volume_name)
{
    size_t n = 0;
    VAL_EACH (container, containers) {
        if (val_find(val_get(container, "volumeMounts"), "mountPath", MOUNT_PATH) == NULL) {
            struct val *mount = val_append_map(a, container, "volumeMounts");
            val_add(mount, "name", val_clone(a, volume_name));
            val_add(mount, "readOnly", val_new_bool(a, true));
            val_add(mount, "mountPath", val_new_str(a, MOUNT_PATH));
            n++;
        }
    }
    return n;
}

static void mount_token(struct kube_admission *ad, struct val *spec)
{
    struct arena *a = ad->arena;
    struct val *volume = val_first(val_get(spec, "volumes"));
    while (volume != NULL && !(str_starts(val_str(volume, "name"), VOLUME_PREFIX) &&
                               name_is_valid(NAME_DNS_LABEL, val_str(volume, "name")))) {
        volume = volume->next;
    }
    struct val *name =
        val_new_str(a, volume != NULL ? val_str(volume, "name")
                                      : kube_generate_name(ad->request->server, a, VOLUME_PREFIX));
    size_t n_mounts = add_mounts(a, val_get(spec, "initContainers"), name) +
                      add_mounts(a, val_get(spec, "containers"), name);
    if (n_mounts > 0 && volume == NULL) {
        volume = kube_json_parse(a, slice_str(token_volume), NULL);
        val_add(volume, "name", name);
        val_push(val_ensure(a, spec, "volumes", VAL_LIST), volume);
    }
}

static struct kube_status *check_mirror(struct kube_admission *ad)
{
    if (val_has(ad->object, "spec.serviceAccountName")) {
        return admit_forbid(ad, "a mirror pod may not reference service accounts");
    }
    if (pod_secret_names(ad->arena, ad->object)->len > 0) {
        return admit_forbid(ad, "a mirror pod may not reference secrets");
    }
    VAL_EACH (volume, val_at(ad->object, "spec.volumes")) {
        VAL_EACH (source, val_at(volume, "projected.sources")) {
            if (val_has(source, "serviceAccountToken")) {
                return admit_forbid(
                    ad, "a mirror pod may not use ServiceAccountToken volume projections");
            }
        }
    }
    return NULL;
}

/* The first element of `list` whose secret at `path` is not among the `allowed` ones. */
static const struct val *find_foreign(const struct val *list, const char *path,
                                      const struct dict *allowed)
{
    VAL_EACH (element, list) {
        if (val_has(element, path) && dict_get(allowed, val_slice(element, path)) == NULL) {
            return element;
        }
    }
    return NULL;
}

static struct kube_status *refuse_secret(struct kube_admission *ad, const char *user,
                                         const char *secret)
{
    return admit_forbid(ad,
                        "%s secret.secretName=\"%s\" is not allowed because service account %s "
                        "does not reference that secret",
                        user, secret, val_str(ad->object, "spec.serviceAccountName"));
}

static struct kube_status *check_containers(struct kube_admission *ad, const char *path,
                                            const char *role, const struct dict *allowed)
{
    VAL_EACH (container, val_at(ad->object, path)) {
        const char *name = val_str(container, "name");
        const struct val *variable =
            find_foreign(val_at(container, "env"), "valueFrom.secretKeyRef.name", allowed);
        if (variable != NULL) {
            return refuse_secret(ad,
                                 str_printf(ad->arena, "%s %s with envVar %s referencing", role,
                                            name, val_str(variable, "name")),
                                 val_str(variable, "valueFrom.secretKeyRef.name"));
        }
        const struct val *source =
            find_foreign(val_at(container, "envFrom"), "secretRef.name", allowed);
        if (source != NULL) {
            return refuse_secret(
                ad, str_printf(ad->arena, "%s %s with envFrom referencing", role, name),
                val_str(source, "secretRef.name"));
        }
    }
    return NULL;
}

static struct kube_status *check_pull_secrets(struct kube_admission *ad, const struct val *account)
{
    struct dict allowed = dict_of_elements(ad->arena, val_at(account, "imagePullSecrets"), "name");
    size_t index = 0;
    VAL_EACH (secret, val_at(ad->object, "spec.imagePullSecrets")) {
        if (dict_get(&allowed, val_slice(secret, "name")) == NULL) {
            return admit_forbid(ad,
                                "imagePullSecrets[%zu].name=\"%s\" is not allowed because service "
                                "account %s does not reference that imagePullSecret",
                                index, val_str(secret, "name"), meta_name(account));
        }
        index++;
    }
    return NULL;
}

static struct kube_status *check_secrets(struct kube_admission *ad, const struct val *account)
{
    const char *enforce = meta_annotation(account, ANNOTATION_MOUNTABLE_SECRETS);
    if (enforce == NULL || !str_in(enforce, STRINGS("1", "t", "T", "true", "TRUE", "True"))) {
        return NULL;
    }
    struct dict allowed = dict_of_elements(ad->arena, val_at(account, "secrets"), "name");
    if (ad->operation == ADMIT_UPDATE) {
        return check_containers(ad, "spec.ephemeralContainers", "ephemeral container", &allowed);
    }
    const struct val *volume =
        find_foreign(val_at(ad->object, "spec.volumes"), "secret.secretName", &allowed);
    if (volume != NULL) {
        return refuse_secret(ad, "volume with", val_str(volume, "secret.secretName"));
    }
    struct kube_status *failure =
        check_containers(ad, "spec.initContainers", "init container", &allowed);
    failure =
        failure != NULL ? failure : check_containers(ad, "spec.containers", "container", &allowed);
    return failure != NULL ? failure : check_pull_secrets(ad, account);
}

static struct kube_status *complete(struct kube_admission *ad)
{
    if (ad->operation != ADMIT_CREATE || *ad->subresource != '\0') {
        return NULL;
    }
    if (pod_is_mirror(ad->object)) {
        return check_mirror(ad);
    }
    struct arena *a = ad->arena;
    struct val *spec = val_ensure(a, ad->object, "spec", VAL_MAP);
    if (!val_has(spec, "serviceAccountName")) {
        val_set_str(a, spec, "serviceAccountName", "default");
        val_set_str(a, spec, "serviceAccount", "default");
    }
    const struct val *account = NULL;
    struct kube_status *failure = find_account(ad, &account);
    if (failure != NULL) {
        return failure;
    }
    if (val_bool_or(spec, "automountServiceAccountToken",
                    val_bool_or(account, "automountServiceAccountToken", true))) {
        mount_token(ad, spec);
    }
    if (val_count(spec, "imagePullSecrets") == 0) {
        val_put(a, spec, "imagePullSecrets", val_copy(a, val_at(account, "imagePullSecrets")));
    }
    return check_secrets(ad, account);
}

static struct kube_status *check(struct kube_admission *ad)
{
    if (!str_eq(ad->subresource, ad->operation == ADMIT_CREATE ? "" : "ephemeralcontainers")) {
        return NULL;
    }
    if (pod_is_mirror(ad->object)) {
        return check_mirror(ad);
    }
    const struct val *account = NULL;
    struct kube_status *failure = find_account(ad, &account);
    return failure != NULL ? failure : check_secrets(ad, account);
}

const struct admit_plugin admit_service_account = {
    .name = "ServiceAccount",
    .operations = ADMIT_CREATE | ADMIT_UPDATE,
    .resource = KUBE_RESOURCE(pods),
    .mutate = complete,
    .validate = check,
};

/* pod.c - a pod's state, the nodes that it accepts and the objects that it refers to. */
#include "api/kube/object/pod.h"

#include "api/kube/object/meta.h"
#include "api/kube/object/names.h"
#include "api/kube/object/selector.h"
#include "api/kube/object/words.h"

const char *const pod_container_lists[] = {"initContainers", "containers", "ephemeralContainers",
                                           NULL};

/* Where a pod names objects of one kind: a path within each element of the list of that name. */
struct references {
    const char *env_from;
    const char *env;
    const char *projected;
    const char *const *volumes;
};

static const struct references secrets = {
    "secretRef.name", "valueFrom.secretKeyRef.name", "secret.name",
    STRINGS("secret.secretName", "azureFile.secretName", "cephfs.secretRef.name",
            "cinder.secretRef.name", "flexVolume.secretRef.name", "rbd.secretRef.name",
            "scaleIO.secretRef.name", "iscsi.secretRef.name", "storageos.secretRef.name",
            "csi.nodePublishSecretRef.name")};
static const struct references config_maps = {"configMapRef.name", "valueFrom.configMapKeyRef.name",
                                              "configMap.name", STRINGS("configMap.name")};

bool pod_is_sidecar(const struct val *init_container)
{
    return val_str_is(init_container, "restartPolicy", "Always");
}

bool pod_is_mirror(const struct val *pod)
{
    return val_get(val_at(pod, "metadata.annotations"), POD_MIRROR_ANNOTATION) != NULL;
}

bool pod_has_ended(const struct val *pod)
{
    return str_in(val_str(pod, "status.phase"), STRINGS("Succeeded", "Failed"));
}

bool pod_is_ready(const struct val *pod)
{
    return meta_condition_is(pod, "Ready", "True");
}

static bool covers(const struct val *toleration, const struct val *taint, const char *field)
{
    struct slice wanted = val_slice(toleration, field);
    return wanted.len == 0 || slice_eq(wanted, val_slice(taint, field));
}

bool toleration_matches(const struct val *toleration, const struct val *taint)
{
    if (!covers(toleration, taint, "effect") || !covers(toleration, taint, "key")) {
        return false;
    }
    const char *op = val_str(toleration, "operator");
    return str_eq(op, "Exists") ||
           (str_in(op, STRINGS("", "Equal")) &&
            slice_eq(val_slice(toleration, "value"), val_slice(taint, "value")));
}

const struct val *tolerations_find(const struct val *tolerations, const struct val *taint)
{
    VAL_EACH (toleration, tolerations) {
        if (toleration_matches(toleration, taint)) {
            return toleration;
        }
    }
    return NULL;
}

/* `actual` is NULL when the node lacks the key. */
static bool holds(const struct val *requirement, const char *actual)
{
    const char *op = val_str(requirement, "operator");
    const struct val *values = val_get(requirement, "values");
    if (actual == NULL) {
        return str_eq(op, "NotIn") || str_eq(op, "DoesNotExist");
    }
    if (str_eq(op, "In") || str_eq(op, "NotIn")) {
        return val_contains(values, actual) == str_eq(op, "In");
    }
    if (str_eq(op, "Gt") || str_eq(op, "Lt")) {
        int64_t number = 0;
        int64_t bound = 0;
        return str_to_int(actual, &number) && str_to_int(val_str(val_first(values), ""), &bound) &&
               (str_eq(op, "Gt") ? number > bound : number < bound);
    }
    return str_eq(op, "Exists");
}

bool node_term_matches(const struct val *term, const struct val *node)
{
    const struct val *labels = meta_labels(node);
    VAL_EACH (requirement, val_get(term, "matchExpressions")) {
        if (!holds(requirement, val_get_str(labels, val_str(requirement, "key")))) {
            return false;
        }
    }
    VAL_EACH (requirement, val_get(term, "matchFields")) {
        if (!holds(requirement, val_str(node, val_str(requirement, "key")))) {
            return false;
        }
    }
    return val_count(term, "matchExpressions") + val_count(term, "matchFields") > 0;
}

bool node_selector_matches(const struct val *selector, const struct val *node)
{
    VAL_EACH (term, val_get(selector, "nodeSelectorTerms")) {
        if (node_term_matches(term, node)) {
            return true;
        }
    }
    return false;
}

bool pod_selects_node(const struct val *pod, const struct val *node)
{
    const struct val *required =
        val_at(pod, "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution");
    return selector_map_matches(val_at(pod, "spec.nodeSelector"), meta_labels(node)) &&
           (required == NULL || node_selector_matches(required, node));
}

static void collect(struct arena *a, struct val *names, const struct val *list, const char *path)
{
    VAL_EACH (element, list) {
        struct slice name = val_slice(element, path);
        if (name.len > 0) {
            val_push(names, val_new_slice(a, name));
        }
    }
}

static struct val *referenced(struct arena *a, const struct val *pod, const struct references *at)
{
    struct val *names = val_new_list(a);
    POD_EACH_CONTAINER (container, pod) {
        collect(a, names, val_get(container, "envFrom"), at->env_from);
        collect(a, names, val_get(container, "env"), at->env);
    }
    const struct val *volumes = val_at(pod, "spec.volumes");
    for (const char *const *path = at->volumes; *path != NULL; path++) {
        collect(a, names, volumes, *path);
    }
    VAL_EACH (volume, volumes) {
        collect(a, names, val_at(volume, "projected.sources"), at->projected);
    }
    return names;
}

struct val *pod_secret_names(struct arena *a, const struct val *pod)
{
    struct val *names = referenced(a, pod, &secrets);
    collect(a, names, val_at(pod, "spec.imagePullSecrets"), "name");
    return names;
}

struct val *pod_config_map_names(struct arena *a, const struct val *pod)
{
    return referenced(a, pod, &config_maps);
}

struct val *pod_claim_names(struct arena *a, const struct val *pod)
{
    struct val *names = val_new_list(a);
    collect(a, names, val_at(pod, "spec.volumes"), "persistentVolumeClaim.claimName");
    VAL_EACH (volume, val_at(pod, "spec.volumes")) {
        if (val_has(volume, "ephemeral")) {
            words_addf(a, names, "%.*s-%s", (int)NAME_SUBDOMAIN_BYTES_MAX, meta_name(pod),
                       val_str(volume, "name"));
        }
    }
    return names;
}

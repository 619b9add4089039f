/* stranded.c - see stranded.h. */
#include "controllers/manager/workload/stranded.h"

#include "api/kube/object/well_known.h"
#include "controllers/manager/cluster/node_pods.h"
#include "controllers/manager/workload/adoption.h"
#include "controllers/manager/workload/pods.h"

#define DEFAULT_TOLERATION_S 300

/* A misspelled "false" must not let a pod run twice. */
static bool opts_out(const struct val *object)
{
    return !str_eq(str_or(meta_annotation(object, SILENCE_OPT_OUT_ANNOTATION), "true"), "true");
}

/* Its rollouts run two copies of a pod anyway. */
static bool may_surge(struct arena *a, const struct val *deployment)
{
    return val_str_is(deployment, "spec.strategy.type", "RollingUpdate") && !opts_out(deployment) &&
           amount_of(a, val_at(deployment, "spec.strategy.rollingUpdate.maxSurge"),
                     val_int(deployment, "spec.replicas"), ROUND_UP) > 0;
}

static bool is_default_toleration(const struct val *toleration)
{
    return str_in(val_str(toleration, "key"), STRINGS(TAINT_NOT_READY, TAINT_UNREACHABLE)) &&
           val_str_is(toleration, "effect", "NoExecute") &&
           val_int_or(toleration, "tolerationSeconds", INT64_MAX) <= DEFAULT_TOLERATION_S;
}

static bool is_private_volume(const struct val *volume)
{
    STRINGS_EACH (kind, STRINGS("emptyDir", "configMap", "secret", "downwardAPI", "projected")) {
        if (val_has(volume, *kind)) {
            return true;
        }
    }
    return false;
}

/* Admission may have added to the template, so the pod itself is judged too. */
static bool may_run_twice(const struct val *set, const struct val *pod)
{
    bool may = !opts_out(pod) && val_count(pod, "spec.resourceClaims") == 0 &&
               !val_has(pod, "status.extendedResourceClaimStatus") &&
               val_count(set, "spec.template.spec.tolerations") == 0 &&
               val_str(set, "spec.template.spec.nodeName")[0] == '\0';
    VAL_EACH (toleration, val_at(pod, "spec.tolerations")) {
        may = may && is_default_toleration(toleration);
    }
    VAL_EACH (volume, val_at(pod, "spec.volumes")) {
        may = may && is_private_volume(volume);
    }
    return may;
}

/* The mark goes with a deleted Node, while its pod may still look ready. That pod stays out, or its
 * replacement might be taken for the surplus. */
struct stranded stranded_set_apart(struct sync *s, const struct val *set, struct objects active)
{
    struct arena *a = s->arena;
    struct stranded out = {.counted = objects_with_room(a, active.n),
                           .unreplaced = objects_with_room(a, active.n)};
    struct dict replaced = {.arena = a};
    OBJECTS_EACH (pod, active) {
        const char *name = meta_annotation(pod, SILENCE_REPLACES_ANNOTATION);
        if (name != NULL) {
            dict_add(&replaced, slice_str(name));
        }
    }
    int64_t room = may_surge(a, adoption_owner(s, KUBE_RESOURCE(deployments), set))
                       ? val_int(set, "spec.replicas")
                       : 0;
    OBJECTS_EACH (pod, active) {
        const struct val *node = node_of_pod(s, pod);
        bool is_replaced = dict_get(&replaced, slice_str(meta_name(pod))) != NULL;
        bool is_lost = node != NULL ? silence_of(node) == SILENCE_LOST : is_replaced;
        if (!is_lost || room == 0 || !may_run_twice(set, pod)) {
            out.counted.items[out.counted.n++] = pod;
            continue;
        }
        room--;
        if (!is_replaced) {
            out.unreplaced.items[out.unreplaced.n++] = pod;
        }
    }
    out.n_ordinary = val_int(set, "spec.replicas") - (int64_t)(out.counted.n + out.unreplaced.n);
    return out;
}

struct val *stranded_next_pod(struct sync *s, const struct val *set, struct stranded *stranded,
                              struct val *pod)
{
    const struct val *lost = NULL;
    if (stranded->n_ordinary-- > 0 || !objects_take(&stranded->unreplaced, &lost)) {
        return pod;
    }
    struct val *replacement = val_clone(s->arena, pod);
    meta_set_annotation(s->arena, replacement, SILENCE_REPLACES_ANNOTATION, meta_name(lost));
    act_event(s, set, "Normal", "ReplacingPod", "Replacing pod %s of the silent node %s",
              meta_name(lost), val_str(lost, "spec.nodeName"));
    return replacement;
}

static const struct val *original_of(const struct sync *s, const struct val *pod)
{
    const char *name = meta_annotation(pod, SILENCE_REPLACES_ANNOTATION);
    return name != NULL ? cached_get(s->cache, KUBE_RESOURCE(pods), s->namespace, name) : NULL;
}

bool stranded_is_spare(const struct sync *s, const struct val *pod)
{
    const struct val *original = original_of(s, pod);
    return node_of_pod(s, original) != NULL && pods_is_active(original) &&
           node_pod_is_ready(s, original);
}

void stranded_settle(struct sync *s, struct objects counted)
{
    struct arena *a = s->arena;
    OBJECTS_EACH (pod, counted) {
        const struct val *original = original_of(s, pod);
        if (node_of_pod(s, original) != NULL && !node_pod_is_silent(s, original)) {
            struct val *patch = val_new_map(a);
            val_put(a, val_ensure(a, patch, "metadata.annotations", VAL_MAP),
                    SILENCE_REPLACES_ANNOTATION, val_new(a, VAL_NULL));
            act_patch(s, KUBE_RESOURCE(pods), "", pod, ACTION_MERGE_PATCH, patch)->blocks_nothing =
                true;
        }
    }
}

void stranded_on_node(struct sync *s, const struct val *before, const struct val *after)
{
    OBJECTS_EACH (pod, node_pods_of_changed_silence(s, before, after)) {
        sync_enqueue_owner(s, NULL, pod);
    }
}

void stranded_on_deployment(struct sync *s, const struct val *before, const struct val *after)
{
    if (may_surge(s->arena, before) != may_surge(s->arena, after)) {
        OBJECTS_EACH (set, cached_owned_by(s->cache, s->arena, KUBE_RESOURCE(replicasets),
                                           meta_uid(after != NULL ? after : before))) {
            sync_enqueue_object(s, NULL, set);
        }
    }
}

/* node_pods.c - the pods of nodes that fail. */
#include "controllers/manager/cluster/node_pods.h"

const struct val *node_of_pod(const struct sync *s, const struct val *pod)
{
    return cached_get(s->cache, KUBE_RESOURCE(nodes), "", val_str(pod, "spec.nodeName"));
}

void node_enqueue_pods(struct sync *s, const struct val *node)
{
    OBJECTS_EACH (pod, cached_on_node(s->cache, s->arena, KUBE_RESOURCE(pods), meta_name(node))) {
        sync_enqueue_object(s, NULL, pod);
    }
}

void node_pod_mark_disrupted(struct sync *s, const struct val *pod, struct val *patch,
                             const char *reason, const char *message)
{
    struct val *condition =
        meta_set_condition(s->arena, patch, s->now_us, "DisruptionTarget", "True", reason, message);
    val_set_int(s->arena, condition, "observedGeneration", val_int(pod, "metadata.generation"));
    if (meta_condition_is(pod, "DisruptionTarget", "True")) {
        val_carry(s->arena, condition, meta_condition(pod, "DisruptionTarget"),
                  "lastTransitionTime");
    }
}

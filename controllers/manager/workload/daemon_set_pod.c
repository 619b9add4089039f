/* daemon_set_pod.c - the tolerations and the node affinity of daemon pods. */
#include "controllers/manager/workload/daemon_set_pod.h"

#include "api/kube/object/well_known.h"
#include "controllers/manager/workload/pods.h"

#define NODE_TERMS                                                                                 \
    "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms"

static const struct {
    const char *key, *effect;
    bool needs_host_network;
} tolerated[] = {
    {TAINT_NOT_READY, "NoExecute", false},      {TAINT_UNREACHABLE, "NoExecute", false},
    {TAINT_DISK_PRESSURE, "NoSchedule", false}, {TAINT_MEMORY_PRESSURE, "NoSchedule", false},
    {TAINT_PID_PRESSURE, "NoSchedule", false},  {TAINT_UNSCHEDULABLE, "NoSchedule", false},
    {TAINT_NO_NETWORK, "NoSchedule", true},
};

static void tolerate(struct arena *a, struct val *tolerations, const char *key, const char *effect)
{
    bool found = false;
    VAL_EACH (toleration, tolerations) {
        if (val_str_is(toleration, "key", key) && val_str_is(toleration, "effect", effect) &&
            val_str_is(toleration, "operator", "Exists")) {
            val_remove(toleration, "tolerationSeconds");
            found = true;
        }
    }
    if (!found) {
        struct val *toleration = val_push(tolerations, val_new_map(a));
        val_set_str(a, toleration, "key", key);
        val_set_str(a, toleration, "operator", "Exists");
        val_set_str(a, toleration, "effect", effect);
    }
}

struct val *daemon_pod_model(struct arena *a, const struct val *set)
{
    struct val *pod = pods_from_template(a, set, val_at(set, "spec.template"));
    struct val *tolerations = val_ensure(a, pod, "spec.tolerations", VAL_LIST);
    for (size_t i = 0; i < ARRAY_LEN(tolerated); i++) {
        if (!tolerated[i].needs_host_network || val_bool(pod, "spec.hostNetwork")) {
            tolerate(a, tolerations, tolerated[i].key, tolerated[i].effect);
        }
    }
    return pod;
}

enum daemon_fit daemon_pod_fit(const struct val *model, const struct val *node)
{
    if (!str_in(val_str(model, "spec.nodeName"), STRINGS("", meta_name(node))) ||
        !pod_selects_node(model, node)) {
        return DAEMON_UNWANTED;
    }
    enum daemon_fit fit = DAEMON_WANTED;
    VAL_EACH (taint, val_at(node, "spec.taints")) {
        if (tolerations_find(val_at(model, "spec.tolerations"), taint) != NULL) {
            continue;
        }
        if (val_str_is(taint, "effect", "NoExecute")) {
            return DAEMON_UNWANTED;
        }
        if (val_str_is(taint, "effect", "NoSchedule")) {
            fit = DAEMON_MAY_STAY;
        }
    }
    return fit;
}

struct val *daemon_pod_for(struct arena *a, const struct val *model, const char *node)
{
    struct val *pod = val_clone(a, model);
    struct val *term = val_push(val_set(a, pod, NODE_TERMS, val_new_list(a)), val_new_map(a));
    struct val *field = val_append_map(a, term, "matchFields");
    val_set_str(a, field, "key", "metadata.name");
    val_set_str(a, field, "operator", "In");
    val_append_str(a, field, "values", node);
    return pod;
}

const char *daemon_pod_node(const struct val *pod)
{
    if (val_has(pod, "spec.nodeName")) {
        return val_str(pod, "spec.nodeName");
    }
    VAL_EACH (term, val_at(pod, NODE_TERMS)) {
        const struct val *field = val_find(val_at(term, "matchFields"), "operator", "In");
        if (field != NULL) {
            return val_str(val_first(val_at(field, "values")), "");
        }
    }
    return "";
}

/* remote_pods.c - see smoke_test.h. */
#include "api/kube/object/meta.h"
#include "api/kube/object/silence.h"
#include "cluster/checks/act/smoke_test.h"

#define PAGE "limit=50"
#define NODES_MAX 10u /* the most Nodes that one search reads */

struct candidate {
    const struct val *node; /* NULL if it cannot be read */
    bool has_pod;
};

struct search {
    struct task *task;
    struct arena *arena;
    struct kube_client *reader;
    const char *own_node;
    struct dict guarded; /* by namespace: a bool, whether it may have a NetworkPolicy */
    struct dict nodes;   /* by name: struct candidate */
    struct remote_pods out;
};

static struct val *get(const struct search *s, const char *path)
{
    return kube_client_call(s->reader, s->task, s->arena, "GET", path, NULL).object;
}

static bool is_guarded(struct search *s, const char *namespace)
{
    bool *guarded = dict_get(&s->guarded, slice_str(namespace));
    if (guarded == NULL) {
        const struct val *list =
            get(s, str_printf(s->arena,
                              "/apis/networking.k8s.io/v1/namespaces/%s/networkpolicies?limit=1",
                              namespace));
        guarded = dict_ensure(&s->guarded, slice_str(namespace), sizeof(*guarded));
        *guarded = list == NULL || val_count(list, "items") > 0;
    }
    return *guarded;
}

/* Whether the node is healthy, and `address` is in its pod range. Anyone who can write an
 * EndpointSlice can put any address into it, and the probes must not go outside the cluster. */
static bool is_served_by(const struct val *node, const struct ip *address)
{
    bool is_in_range = false;
    VAL_EACH (text, val_at(node, "spec.podCIDRs")) {
        struct cidr range;
        is_in_range = is_in_range ||
                      (cidr_parse(val_slice(text, ""), &range) && cidr_contains(&range, address));
    }
    return is_in_range && meta_condition_is(node, "Ready", "True") &&
           silence_of(node) == SILENCE_NONE;
}

/* Returns the entry for a node, reading the Node if necessary. Returns NULL for a new one once
 * NODES_MAX have been read. */
static struct candidate *candidate_of(struct search *s, const char *name)
{
    struct candidate *candidate = dict_get(&s->nodes, slice_str(name));
    if (candidate == NULL && s->nodes.n < NODES_MAX) {
        candidate = dict_ensure(&s->nodes, slice_str(name), sizeof(*candidate));
        const char *path =
            str_printf(s->arena, "/api/v1/nodes?fieldSelector=metadata.name%%3D%s", name);
        candidate->node = val_first(val_get(get(s, path), "items"));
    }
    return candidate;
}

static void consider(struct search *s, const char *namespace, const char *name, const char *address)
{
    struct remote_pod pod = {.node = name};
    if (s->out.n == REMOTE_PODS_MAX || str_in(name, STRINGS("", s->own_node)) ||
        !ip_parse(slice_str(address), &pod.address) || is_guarded(s, namespace)) {
        return;
    }
    struct candidate *candidate = candidate_of(s, name);
    if (candidate != NULL && !candidate->has_pod && is_served_by(candidate->node, &pod.address)) {
        candidate->has_pod = true;
        s->out.items[s->out.n++] = pod;
    }
}

struct remote_pods remote_pods_find(struct task *task, struct arena *a, struct kube_client *reader,
                                    const char *own_node)
{
    struct search s = {task, a, reader, own_node, .guarded.arena = a, .nodes.arena = a};
    const struct val *nodes =
        val_get(get(&s, str_printf(a, "/api/v1/nodes?limit=1&fieldSelector=metadata.name!%%3D%s",
                                   own_node)),
                "items");
    s.out.has_other_nodes = val_first(nodes) != NULL;
    if (!s.out.has_other_nodes) {
        return s.out;
    }
    const struct val *pods =
        get(&s, str_printf(a,
                           "/api/v1/pods?" PAGE
                           "&fieldSelector=status.phase%%3DRunning,spec.nodeName!%%3D%s",
                           own_node));
    VAL_EACH (pod, val_get(pods, "items")) {
        if (meta_condition_is(pod, "Ready", "True") && !meta_is_deleting(pod) &&
            !val_bool(pod, "spec.hostNetwork")) {
            consider(&s, meta_namespace(pod), val_str(pod, "spec.nodeName"),
                     val_str(pod, "status.podIP"));
        }
    }
    const struct val *slices =
        pods == NULL ? get(&s, "/apis/discovery.k8s.io/v1/endpointslices?" PAGE) : NULL;
    VAL_EACH (slice, val_get(slices, "items")) {
        VAL_EACH (endpoint, val_get(slice, "endpoints")) {
            if (val_bool(endpoint, "conditions.ready")) {
                consider(&s, meta_namespace(slice), val_str(endpoint, "nodeName"),
                         val_str(val_first(val_get(endpoint, "addresses")), ""));
            }
        }
    }
    return s.out;
}

/* taint_eviction.c - delete pods that do not tolerate a NoExecute taint of their node.
 *
 * A key is a pod. The state holds the deadline of each pod with a limited toleration. As upstream,
 * the time counts from when this process first saw the taint. The cache may have missed the taint's
 * removal, so the node is read from the server before a pod goes.
 */
#include "api/kube/object/pod.h"
#include "controllers/frame/records.h"
#include "controllers/manager/all.h"
#include "controllers/manager/cluster/node_pods.h"

#define FOREVER_S INT64_C(10000000000)    /* 300 years; it still fits a time in microseconds */
#define RECHECK_US (5 * TIMESTAMP_SECOND) /* while the cache and the server disagree */
#define EVENT_REASON "TaintManagerEviction"

static int64_t tolerated_s(const struct val *node, const struct val *pod)
{
    int64_t shortest_s = FOREVER_S;
    VAL_EACH (taint, val_at(node, "spec.taints")) {
        if (val_str_is(taint, "effect", "NoExecute")) {
            const struct val *match = tolerations_find(val_at(pod, "spec.tolerations"), taint);
            int64_t seconds = match != NULL ? val_int_or(match, "tolerationSeconds", FOREVER_S) : 0;
            shortest_s = seconds < shortest_s ? seconds : shortest_s;
        }
    }
    return shortest_s > 0 ? shortest_s : 0;
}

static void evict(struct sync *s, const struct val *pod)
{
    struct val *patch = val_new_map(s->arena);
    val_carry(s->arena, patch, pod, "metadata.resourceVersion");
    node_pod_mark_disrupted(s, pod, patch, "DeletionByTaintManager",
                            "Taint manager: deleting due to NoExecute taint");
    act_patch(s, KUBE_RESOURCE(pods), "status", pod, ACTION_STRATEGIC_PATCH, patch);
    struct action *deletion = act_delete(s, KUBE_RESOURCE(pods), pod);
    action_announce(deletion, "evicted a pod from a tainted node",
                    str_copy(s->arena, val_str(pod, "spec.nodeName")));
    act_on_success(s, deletion, pod, EVENT_REASON, "Marking for deletion Pod %s", s->key);
}

static void evict_if_confirmed(struct sync *s, const struct val *pod, int64_t seconds)
{
    const char *node = val_str(pod, "spec.nodeName");
    const struct action *read = s->previous;
    if (read == NULL || read->resource != KUBE_RESOURCE(nodes) || !str_eq(read->name, node) ||
        action_failed(read)) {
        act_call(s, "GET", KUBE_RESOURCE(nodes), "", node, "", NULL);
    } else if (tolerated_s(read->reply, pod) <= seconds) {
        evict(s, pod);
    } else {
        sync_enqueue_at(s, s->key, s->now_us + RECHECK_US);
    }
}

static void sync_pod(struct sync *s)
{
    const struct val *pod = sync_object(s, KUBE_RESOURCE(pods));
    if (pod == NULL || meta_is_deleting(pod)) {
        return;
    }
    int64_t seconds = tolerated_s(node_of_pod(s, pod), pod);
    if (seconds == FOREVER_S) {
        if (records_find(s->state, meta_uid(pod)) != NULL) {
            records_remove(s->state, meta_uid(pod));
            act_event(s, pod, "Normal", EVENT_REASON, "Cancelling deletion of Pod %s", s->key);
        }
        return;
    }
    int64_t *deadline_us = records_ensure(s->state, meta_uid(pod), sizeof(*deadline_us));
    int64_t latest_us = s->now_us + seconds * TIMESTAMP_SECOND;
    if (*deadline_us == 0 || latest_us < *deadline_us) {
        *deadline_us = latest_us;
    }
    if (*deadline_us <= s->now_us) {
        evict_if_confirmed(s, pod, seconds);
    } else {
        sync_enqueue_at(s, s->key, *deadline_us);
    }
}

static void on_pod(struct sync *s, const struct val *before, const struct val *after)
{
    if (after == NULL) {
        records_remove(s->state, meta_uid(before));
    } else if (val_has(node_of_pod(s, after), "spec.taints")) {
        sync_enqueue_object(s, before, after);
    }
}

static void on_node(struct sync *s, const struct val *before, const struct val *after)
{
    if (!val_equivalent(val_at(before, "spec.taints"), val_at(after, "spec.taints"))) {
        node_enqueue_pods(s, after != NULL ? after : before);
    }
}

static const struct controller_watch watches[] = {
    {KUBE_RESOURCE(pods), on_pod},
    {KUBE_RESOURCE(nodes), on_node},
    {0},
};

const struct controller taint_eviction_controller = {
    .name = "taint-eviction-controller",
    .account = "node-controller",
    .watches = watches,
    .sync = sync_pod,
    .state_bytes = sizeof(struct dict),
    .deinit = records_clear,
};

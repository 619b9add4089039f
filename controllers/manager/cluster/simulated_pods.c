/* simulated_pods.c - the status of the pods on a simulated node.
 *
 * A node is not synced again before the cache shows its writes, so no address is given twice.
 */
#include "api/kube/object/pod.h"
#include "controllers/manager/cluster/simulated.h"

#define PODS KUBE_RESOURCE(pods)
#define FIRST_POD_OFFSET 2u /* in a node's range; the node has the address before it */

enum pod_state { READY, UNREADY, SUCCEEDED, FAILED, MANUAL, N_POD_STATES };

static const struct {
    const char *name, *phase;
    const char *reason; /* why the containers are not ready */
} states[N_POD_STATES] = {
    [READY] = {"ready", "Running", ""},
    [UNREADY] = {"unready", "Running", "ContainersNotReady"},
    [SUCCEEDED] = {"succeeded", "Succeeded", "PodCompleted"},
    [FAILED] = {"failed", "Failed", "PodFailed"},
    [MANUAL] = {"manual", NULL, NULL},
};

static enum pod_state wanted_state(struct sync *s, const struct val *pod)
{
    const char *name = meta_annotation(pod, SIMULATED_STATE_ANNOTATION);
    if (meta_is_deleting(pod)) {
        return FAILED; /* a Job must not count a deleted pod as a success */
    }
    if (name == NULL) {
        return val_str_is(meta_controller(pod), "kind", "Job") ? SUCCEEDED : READY;
    }
    for (enum pod_state state = READY; state < N_POD_STATES; state++) {
        if (str_eq(name, states[state].name)) {
            return state;
        }
    }
    act_event(s, pod, "Warning", "UnknownState",
              "%s must be ready, unready, succeeded, failed or manual", SIMULATED_STATE_ANNOTATION);
    return MANUAL;
}

/* NULL when the range is full. */
static const char *take_address(struct arena *a, const char *text, struct dict *taken)
{
    struct cidr range;
    uint64_t size = cidr_parse(slice_str(text), &range) ? cidr_size(&range) : 0;
    for (uint64_t offset = FIRST_POD_OFFSET; offset + 1 < size; offset++) {
        const struct ip ip = cidr_address(&range, offset);
        const char *address = ip_text(a, &ip);
        if (dict_add(taken, slice_str(address))) {
            return address;
        }
    }
    return NULL;
}

static bool give_addresses(struct arena *a, struct val *pod, const struct val *node,
                           struct dict *taken)
{
    const char *host =
        val_str(val_find(val_at(node, "status.addresses"), "type", "InternalIP"), "address");
    val_set_str(a, pod, "status.hostIP", host);
    val_unset(pod, "status.hostIPs");
    val_set_str(a, val_append_map(a, pod, "status.hostIPs"), "ip", host);
    if (val_bool(pod, "spec.hostNetwork")) {
        val_set_str(a, val_append_map(a, pod, "status.podIPs"), "ip", host);
    } else {
        VAL_EACH (range, val_at(node, "spec.podCIDRs")) {
            const char *address = take_address(a, range->string, taken);
            if (address == NULL) {
                return false;
            }
            val_set_str(a, val_append_map(a, pod, "status.podIPs"), "ip", address);
        }
    }
    val_set_str(a, pod, "status.podIP", val_str(val_first(val_at(pod, "status.podIPs")), "ip"));
    return true;
}

static struct val *container_status(struct arena *a, const struct val *pod,
                                    const struct val *container, enum pod_state state,
                                    int64_t ended_us)
{
    bool runs = state == READY || state == UNREADY;
    struct val *status = val_new_map(a);
    val_carry_all(a, status, container, STRINGS("name", "image"));
    val_set_str(a, status, "containerID",
                str_printf(a, "simulated://%s-%s", meta_uid(pod), val_str(container, "name")));
    val_set_bool(a, status, "ready", state == READY);
    val_set_bool(a, status, "started", runs);
    struct val *run = val_ensure(a, status, runs ? "state.running" : "state.terminated", VAL_MAP);
    val_set_str(a, run, "startedAt", val_str(pod, "status.startTime"));
    if (!runs) {
        timestamp_set(a, run, "finishedAt", ended_us, TIMESTAMP_SECONDS);
        val_set_int(a, run, "exitCode", state == FAILED);
        val_set_str(a, run, "reason", state == FAILED ? "Error" : "Completed");
    }
    return status;
}

static void fill_containers(const struct sync *s, struct val *pod, enum pod_state state)
{
    struct arena *a = s->arena;
    int64_t started_us = timestamp_at(pod, "status.startTime");
    val_remove_all(val_at(pod, "status"), STRINGS("initContainerStatuses", "containerStatuses"));
    VAL_EACH (container, val_at(pod, "spec.initContainers")) {
        struct val *status = NULL;
        if (pod_is_sidecar(container)) {
            status = container_status(a, pod, container, state, s->now_us);
        } else {
            status = container_status(a, pod, container, SUCCEEDED, started_us);
            val_set_bool(a, status, "ready", true);
        }
        val_append(a, pod, "status.initContainerStatuses", status);
    }
    VAL_EACH (container, val_at(pod, "spec.containers")) {
        val_append(a, pod, "status.containerStatuses",
                   container_status(a, pod, container, state, s->now_us));
    }
}

/* The condition is true unless there is a reason. */
static void set_condition(const struct sync *s, struct val *pod, const char *type,
                          const char *reason)
{
    meta_set_condition(s->arena, pod, s->now_us, type, reason[0] == '\0' ? "True" : "False", reason,
                       "");
}

static void fill_status(const struct sync *s, struct val *pod, enum pod_state state)
{
    if (!val_has(pod, "status.startTime")) {
        timestamp_set(s->arena, pod, "status.startTime", s->now_us, TIMESTAMP_SECONDS);
    }
    val_set_str(s->arena, pod, "status.phase", states[state].phase);
    val_set_int(s->arena, pod, "status.observedGeneration", val_int(pod, "metadata.generation"));
    fill_containers(s, pod, state);
    const char *reason = states[state].reason;
    set_condition(s, pod, "PodScheduled", "");
    set_condition(s, pod, "PodReadyToStartContainers", pod_has_ended(pod) ? reason : "");
    set_condition(s, pod, "Initialized", "");
    set_condition(s, pod, "ContainersReady", reason);
    VAL_EACH (gate, val_at(pod, "spec.readinessGates")) {
        if (state == READY && !meta_condition_is(pod, val_str(gate, "conditionType"), "True")) {
            reason = "ReadinessGatesNotReady";
        }
    }
    set_condition(s, pod, "Ready", reason);
}

static void sync_pod(struct sync *s, const struct val *pod, const struct val *node,
                     struct dict *taken)
{
    if (pod_has_ended(pod)) {
        if (val_int(pod, "metadata.deletionGracePeriodSeconds") > 0) {
            struct action *deletion = action_set_apart(act_delete(s, PODS, pod));
            val_set_int(s->arena, deletion->body, "gracePeriodSeconds", 0);
        }
        return;
    }
    enum pod_state state = wanted_state(s, pod);
    if (state == MANUAL) {
        return;
    }
    struct val *next = val_clone(s->arena, pod);
    if (meta_is_deleting(pod) || val_count(pod, "status.podIPs") > 0 ||
        give_addresses(s->arena, next, node, taken)) {
        fill_status(s, next, state);
        action_set_apart(act_update(s, PODS, "status", pod, next));
    }
}

void simulated_sync_pods(struct sync *s, const struct val *node)
{
    const struct objects pods = cached_on_node(s->cache, s->arena, PODS, s->name);
    struct dict taken = {.arena = s->arena};
    OBJECTS_EACH (pod, pods) {
        VAL_EACH (address, pod_has_ended(pod) ? NULL : val_at(pod, "status.podIPs")) {
            dict_add(&taken, val_slice(address, "ip"));
        }
    }
    for (size_t i = 0; i < pods.n && sync_has_room(s); i++) {
        sync_pod(s, pods.items[i], node, &taken);
    }
}

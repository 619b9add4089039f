/* safety.c - what must hold after every change, whatever the faults. */
#include "base/hash.h"
#include "controllers/manager/workload/common.h"
#include "controllers/scheduler/scheduler.h"
#include "tests/controllers/sim/sim.h"

struct past *safety_past(struct sim *s, const char *key)
{
    struct past *past = dict_get(&s->pasts, slice_str(key));
    if (past == NULL) {
        past = xarena_calloc(s->arena, 1, sizeof(*past));
        dict_put(&s->pasts, slice_str(key), past);
    }
    return past;
}

static bool is_big(const struct val *pod)
{
    return str_starts(meta_name(pod), "big");
}

bool safety_pod_fits(struct sim *s, const struct val *pod, const struct val *node,
                     int64_t priority_min)
{
    size_t n_big = 0;
    SIM_EACH (other, s, pods) {
        n_big += other != pod && is_big(other) && !pod_has_ended(other) &&
                 val_int(other, "spec.priority") >= priority_min &&
                 val_str_is(other, "spec.nodeName", meta_name(node));
    }
    return pod_selects_node(pod, node) && (!is_big(pod) || n_big < SIM_BIG_PODS_ON_A_NODE);
}

int64_t safety_active_pods(struct sim *s, const struct val *owner)
{
    int64_t n = 0;
    SIM_EACH (pod, s, pods) {
        n += meta_is_controlled_by(pod, owner) && !pod_has_ended(pod) && !meta_is_deleting(pod);
    }
    return n;
}

const struct val *safety_owner(struct sim *s, const struct val *dependent,
                               const struct val *reference)
{
    if (reference == NULL) {
        return NULL;
    }
    const struct val *owner = sim_get(s, world_resource(val_str(reference, "kind")),
                                      meta_namespace(dependent), val_str(reference, "name"));
    return val_str_is(reference, "uid", meta_uid(owner)) ? owner : NULL;
}

static unsigned ordinal_bit(const struct val *pod)
{
    return 1u << (strrchr(meta_name(pod), '-')[1] - '0');
}

/* The controller has deleted this pod. It is an update, unless it may be for a smaller size or the
 * pod has ended. The collector fails a pod of a removed node, and leaves it Ready.
 * While the request was under way, the pod may have outlasted minReadySeconds or been adopted. */
static void check_rollout(struct sim *s, const struct val *pod)
{
    const struct val *set = safety_owner(s, pod, meta_controller(pod));
    struct past *past = safety_past(s, meta_uid(set));
    if (set == NULL || (past->removed & ordinal_bit(pod)) != 0 || !pod_is_ready(pod) ||
        pod_has_ended(pod) || val_int(set, "spec.minReadySeconds") > 0 ||
        meta_created_us(pod) < meta_created_us(set) || s->had_two_leaders || s->had_lost_answers) {
        return;
    }
    past->rolling |= ordinal_bit(pod);
    const struct val *limit = val_at(set, "spec.updateStrategy.rollingUpdate.maxUnavailable");
    int64_t n_max = amount_of(s->arena, limit, past->replicas_max, ROUND_DOWN);
    sim_require(s, __builtin_popcount(past->rolling & ~past->removed) <= larger_of(n_max, 1), set,
                "a rollout takes down at most maxUnavailable pods");
}

static void check_deletion(struct sim *s, const struct val *object)
{
    const struct controller *actor = s->world->actor;
    if (actor == &garbage_controller) {
        const struct val *references = val_at(object, "metadata.ownerReferences");
        sim_require(s, references != NULL, object, "an orphan is not collected");
        VAL_EACH (reference, references) {
            const struct val *owner = safety_owner(s, object, reference);
            sim_require(s, owner == NULL || meta_is_deleting(owner), object,
                        "an object with a living owner is not collected");
        }
    } else if (actor == &taint_eviction_controller) {
        sim_require(s, safety_past(s, val_str(object, "spec.nodeName"))->was_being_emptied, object,
                    "pods are evicted only from tainted nodes");
    } else if (actor == &stateful_set_controller && val_str_is(object, "kind", "Pod")) {
        check_rollout(s, object);
    } else if (actor == &scheduler_controller) {
        sim_require(s, is_big(object), object, "only pods of low priority are preempted");
    } else if (actor == &namespace_controller && !s->had_two_leaders) {
        const struct val *namespace =
            sim_get(s, KUBE_RESOURCE(namespaces), "", meta_namespace(object));
        sim_require(s, meta_is_deleting(namespace), object, "only deleted namespaces are emptied");
    }
}

static void check_pod(struct sim *s, const struct val *before, const struct val *pod)
{
    const struct val *owner = safety_owner(s, pod, meta_controller(pod));
    struct past *past = safety_past(s, meta_uid(owner));
    past->n_pods += before == NULL;
    past->n_succeeded += !pod_has_ended(before) && val_str_is(pod, "status.phase", "Succeeded");
    if (past->rolling != 0 && pod_is_ready(pod) && !meta_is_deleting(pod)) {
        past->rolling &= ~ordinal_bit(pod);
    }
    if (str_eq(meta_name(owner), SIM_PINNED)) {
        int64_t n_max = s->had_delays ? SIM_PINNED_DELAYED_PODS_MAX : SIM_PINNED_PODS_MAX;
        sim_require(s, past->n_pods <= n_max * (s->had_two_leaders ? 2 : 1), owner,
                    "pods that never run are replaced slowly");
    }
    if (s->had_two_leaders || s->had_lost_answers) {
        return;
    }
    if (before == NULL && past->replicas_max > 0 && !val_str_is(owner, "kind", "StatefulSet")) {
        bool may_double = s->had_silences && val_str_is(owner, "kind", "ReplicaSet");
        sim_require(s, safety_active_pods(s, owner) <= past->replicas_max * (1 + may_double), owner,
                    "no pod is created twice");
    }
    const struct val *node = sim_get(s, KUBE_RESOURCE(nodes), "", val_str(pod, "spec.nodeName"));
    if (node != NULL && !val_has(before, "spec.nodeName")) {
        sim_require(s, safety_pod_fits(s, pod, node, INT64_MIN), pod,
                    "a pod is bound to a node that fits");
    }
}

static void check_job(struct sim *s, const struct val *job)
{
    const struct past *past = safety_past(s, meta_uid(job));
    int64_t n_succeeded = val_int(job, "status.succeeded");
    sim_require(s,
                s->had_two_leaders || (n_succeeded <= past->n_succeeded &&
                                       n_succeeded + val_int(job, "status.failed") <= past->n_pods),
                job, "a Job counts no pod twice");
    sim_require(s,
                !meta_condition_is(job, "Complete", "True") ||
                    n_succeeded >= val_int(job, "spec.completions"),
                job, "a complete Job has its completions");
}

static bool is_unique(struct sim *s, const struct kube_resource *resource, const struct val *object,
                      const char *path)
{
    const struct val *value = val_at(object, path);
    DICT_EACH (other, &s->world->model.tables[resource->id].objects) {
        if (value != NULL && other->value != object &&
            val_equal(value, val_at(other->value, path))) {
            return false;
        }
    }
    return true;
}

static void check_stored(struct sim *s, const struct kube_resource *resource,
                         const struct val *before, const struct val *object)
{
    struct past *past = safety_past(s, meta_uid(object));
    int64_t n_wanted = val_int_or(object, "spec.replicas", val_int(object, "spec.parallelism"));
    past->replicas_max = n_wanted > past->replicas_max ? n_wanted : past->replicas_max;
    if (resource == KUBE_RESOURCE(pods)) {
        check_pod(s, before, object);
    } else if (resource == KUBE_RESOURCE(statefulsets)) {
        past->removed |= ~0u << n_wanted;
    } else if (resource == KUBE_RESOURCE(jobs)) {
        check_job(s, object);
    } else if (resource == KUBE_RESOURCE(persistentvolumeclaims)) {
        sim_require(s, is_unique(s, resource, object, "spec.volumeName"), object,
                    "a volume has one claim");
    } else if (resource == KUBE_RESOURCE(nodes)) {
        safety_past(s, meta_name(object))->was_being_emptied |=
            val_find(val_at(object, "spec.taints"), "effect", "NoExecute") != NULL;
        sim_require(s,
                    safety_past(s, meta_name(object))->was_down ||
                        !meta_condition_is(object, "Ready", "Unknown"),
                    object, "a node that sends heartbeats is not marked as unknown");
        sim_require(s, s->had_two_leaders || is_unique(s, resource, object, "spec.podCIDR"), object,
                    "an address range has one node");
    }
}

static void on_changed(void *arg, const struct kube_resource *resource, const struct val *before,
                       const struct val *after)
{
    struct sim *s = arg;
    const struct val *object = after != NULL ? after : before;
    struct slice name = val_slice(object, "metadata.name");
    s->digest = s->digest * 31 + hash64(name.data, name.len) + (uint64_t)s->world->model.now_us;
    if (resource == KUBE_RESOURCE(leases) || resource->stored == KUBE_RESOURCE(events)) {
        return;
    }
    /* As upstream, only a start removes Endpoints that were created after their Service ended. */
    bool is_leftover = resource == KUBE_RESOURCE(endpoints) && after == NULL;
    sim_require(s, !s->must_be_quiet || is_leftover || s->world->actor == NULL, object,
                "a new leader finds nothing to do");
    if (!meta_is_deleting(before) && (after == NULL || meta_is_deleting(after))) {
        check_deletion(s, before);
    }
    if (after != NULL) {
        check_stored(s, resource, before, after);
    }
}

/* A patch without a resourceVersion can meet an object that no longer allows it. */
static void on_refused(void *arg, const struct call *call, const struct kube_status *status)
{
    struct sim *s = arg;
    if (status->code == 400 || status->code == 500 ||
        (status->code == 422 && !str_eq(call->method, "PATCH"))) {
        sim_require(s, false, call->body,
                    str_printf(s->arena, "requests are valid, but: %s", status->message));
    }
}

void safety_begin(struct sim *s)
{
    s->world->model.changed = on_changed;
    s->world->model.arg = s;
    s->world->refused = on_refused;
}

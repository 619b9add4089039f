/* outcome.c - the state that each kind of object asks for, judged without the controllers' code. */
#include "api/kube/object/selector.h"
#include "tests/controllers/sim/sim.h"

static const char *image_of(const struct val *pod)
{
    return val_str(val_first(val_at(pod, "spec.containers")), "image");
}

static bool selects(const struct val *object, const struct val *labels, const struct val *pod)
{
    return str_eq(meta_namespace(object), meta_namespace(pod)) &&
           selector_map_matches(labels, meta_labels(pod));
}

/* A pod that the pod garbage collector fails keeps its Ready condition. */
static int64_t count_ready(struct sim *s, const struct val *object, const char *selector_path,
                           bool counts_ended)
{
    int64_t n = 0;
    SIM_EACH (pod, s, pods) {
        n += selects(object, val_at(object, selector_path), pod) && pod_is_ready(pod) &&
             (counts_ended || !pod_has_ended(pod));
    }
    return n;
}

static void check_status(struct sim *s, const struct val *object, int64_t n,
                         const char *const *fields)
{
    const struct val *status = val_at(object, "status");
    for (; *fields != NULL; fields++) {
        sim_require(s, val_int(status, *fields) == n, object,
                    str_printf(s->arena, "status.%s is right", *fields));
    }
    sim_require(s, val_int(status, "observedGeneration") == val_int(object, "metadata.generation"),
                object, "the last generation is observed");
}

static void check_replicas(struct sim *s, const struct val *set)
{
    int64_t n = val_int(set, "spec.replicas");
    sim_require(s, safety_active_pods(s, set) == n, set, "a set has its replicas");
    check_status(s, set, n, STRINGS("replicas"));
}

/* Counts the pods of the workload and those of its ReplicaSets. */
static void check_rolled_out(struct sim *s, const struct val *workload, int64_t n_wanted)
{
    int64_t n = 0;
    SIM_EACH (pod, s, pods) {
        const struct val *owner = safety_owner(s, pod, meta_controller(pod));
        if (!pod_has_ended(pod) && (owner == workload || meta_is_controlled_by(owner, workload))) {
            n++;
            sim_require(s, str_eq(image_of(pod), image_of(val_at(workload, "spec.template"))), pod,
                        "each pod has the newest image");
        }
    }
    sim_require(s, n == n_wanted, workload, "a workload has its pods");
}

static void check_rollout(struct sim *s, const struct val *workload)
{
    int64_t n = val_int(workload, "spec.replicas");
    check_rolled_out(s, workload, n);
    check_status(s, workload, n,
                 STRINGS("replicas", "updatedReplicas", "readyReplicas", "availableReplicas"));
}

static void check_daemon_set(struct sim *s, const struct val *set)
{
    int64_t n_wanted = 0;
    SIM_EACH (node, s, nodes) {
        int64_t n = 0;
        SIM_EACH (pod, s, pods) {
            n += meta_is_controlled_by(pod, set) &&
                 val_str_is(pod, "spec.nodeName", meta_name(node));
        }
        sim_require(s, n == pod_selects_node(val_at(set, "spec.template"), node), set,
                    "each selected node has one daemon");
        n_wanted += n;
    }
    check_rolled_out(s, set, n_wanted);
    check_status(s, set, n_wanted,
                 STRINGS("desiredNumberScheduled", "updatedNumberScheduled", "numberAvailable"));
}

static void check_job(struct sim *s, const struct val *job)
{
    sim_require(
        s, meta_condition_is(job, "Complete", "True") || meta_condition_is(job, "Failed", "True"),
        job, "a Job finishes");
    sim_require(s, !val_has(job, "spec.ttlSecondsAfterFinished"), job, "an expired Job is deleted");
    sim_require(s, s->had_two_leaders || s->had_lost_answers || safety_active_pods(s, job) == 0,
                job, "a finished Job runs no pod");
}

static void check_cron_job(struct sim *s, const struct val *cron)
{
    int64_t n_complete = 0;
    SIM_EACH (job, s, jobs) {
        n_complete +=
            meta_is_controlled_by(job, cron) && meta_condition_is(job, "Complete", "True");
    }
    sim_require(s, n_complete <= val_int(cron, "spec.successfulJobsHistoryLimit"), cron,
                "old Jobs are deleted");
    sim_require(s, val_count(cron, "status.active") == 0, cron, "finished Jobs are not active");
}

static void check_pod(struct sim *s, const struct val *pod)
{
    if (!val_has(pod, "spec.nodeName")) {
        SIM_EACH (node, s, nodes) {
            sim_require(s, !safety_pod_fits(s, pod, node, INT64_MIN), pod,
                        "a pod that fits is scheduled");
            /* Two schedulers can overfill a node so far that no preemption makes room. */
            sim_require(s, !safety_pod_fits(s, pod, node, val_int(pod, "spec.priority")), pod,
                        "a pod does not wait for one of lower priority");
        }
    } else {
        sim_require(s, sim_get(s, KUBE_RESOURCE(nodes), "", val_str(pod, "spec.nodeName")) != NULL,
                    pod, "the pods of a deleted node are deleted");
    }
    sim_require(s, val_count(pod, "metadata.finalizers") == 0, pod, "no finalizer is forgotten");
}

static void check_address(struct sim *s, const struct val *service, const struct val *address,
                          const char *ip)
{
    const struct val *pod = safety_owner(s, service, val_at(address, "targetRef"));
    sim_require(s,
                selects(service, val_at(service, "spec.selector"), pod) && pod_is_ready(pod) &&
                    val_str_is(pod, "status.podIP", ip),
                service, "a ready address belongs to a ready pod of the Service");
}

static void check_service(struct sim *s, const struct val *service)
{
    int64_t n_wanted = count_ready(s, service, "spec.selector", false);
    const struct val *endpoints =
        sim_get(s, KUBE_RESOURCE(endpoints), meta_namespace(service), meta_name(service));
    int64_t n = 0;
    VAL_EACH (subset, val_at(endpoints, "subsets")) {
        VAL_EACH (address, val_at(subset, "addresses")) {
            check_address(s, service, address, val_str(address, "ip"));
            n++;
        }
    }
    sim_require(s, endpoints != NULL && n == n_wanted, service, "Endpoints list the ready pods");
    n = 0;
    SIM_EACH (slice, s, endpointslices) {
        VAL_EACH (endpoint, val_at(slice, "endpoints")) {
            if (meta_is_controlled_by(slice, service) && val_bool(endpoint, "conditions.ready")) {
                check_address(s, service, endpoint,
                              val_str(val_first(val_at(endpoint, "addresses")), ""));
                n++;
            }
        }
    }
    sim_require(s, n == n_wanted, service, "EndpointSlices list each ready pod once");
}

static void check_budget(struct sim *s, const struct val *budget)
{
    check_status(s, budget, count_ready(s, budget, "spec.selector.matchLabels", true),
                 STRINGS("currentHealthy"));
}

static void check_quota(struct sim *s, const struct val *quota)
{
    size_t n = 0;
    SIM_EACH (pod, s, pods) {
        n += selects(quota, NULL, pod) && !pod_has_ended(pod);
    }
    sim_require(s, val_str_is(quota, "status.used.pods", str_printf(s->arena, "%zu", n)), quota,
                "a quota counts the pods");
}

static void check_claim(struct sim *s, const struct val *claim)
{
    bool is_bound = val_str_is(claim, "status.phase", "Bound");
    SIM_EACH (volume, s, persistentvolumes) {
        sim_require(s, is_bound || val_has(volume, "spec.claimRef"), claim,
                    "a claim takes a free volume");
        sim_require(s,
                    val_str_is(volume, "spec.claimRef.uid", meta_uid(claim)) ==
                        (is_bound && val_str_is(claim, "spec.volumeName", meta_name(volume))),
                    claim, "a claim and its volume name each other");
    }
}

static void check_node(struct sim *s, const struct val *node)
{
    sim_require(s, val_count(node, "spec.taints") == 0, node, "a healthy node has no taint");
    sim_require(s, val_has(node, "spec.podCIDR"), node, "a node has an address range");
}

static void check_namespace(struct sim *s, const struct val *namespace)
{
    sim_require(s, sim_get(s, KUBE_RESOURCE(serviceaccounts), meta_name(namespace), "default"),
                namespace, "a namespace has its service account");
}

static void check_any(struct sim *s, const struct val *object)
{
    const char *namespace = meta_namespace(object);
    sim_require(s, !meta_is_deleting(object), object, "a deletion ends");
    sim_require(s, namespace[0] == '\0' || sim_get(s, KUBE_RESOURCE(namespaces), "", namespace),
                object, "nothing outlives its namespace");
    VAL_EACH (reference, val_at(object, "metadata.ownerReferences")) {
        sim_require(s, safety_owner(s, object, reference) != NULL, object, "garbage is collected");
    }
}

static void (*const checks[KUBE_RESOURCE_COUNT])(struct sim *s, const struct val *object) = {
    [KUBE_RESOURCE_replicasets] = check_replicas,
    [KUBE_RESOURCE_replicationcontrollers] = check_replicas,
    [KUBE_RESOURCE_deployments] = check_rollout,
    [KUBE_RESOURCE_statefulsets] = check_rollout,
    [KUBE_RESOURCE_daemonsets] = check_daemon_set,
    [KUBE_RESOURCE_jobs] = check_job,
    [KUBE_RESOURCE_cronjobs] = check_cron_job,
    [KUBE_RESOURCE_pods] = check_pod,
    [KUBE_RESOURCE_services] = check_service,
    [KUBE_RESOURCE_poddisruptionbudgets] = check_budget,
    [KUBE_RESOURCE_resourcequotas] = check_quota,
    [KUBE_RESOURCE_persistentvolumeclaims] = check_claim,
    [KUBE_RESOURCE_nodes] = check_node,
    [KUBE_RESOURCE_namespaces] = check_namespace,
};

void outcome_check(struct sim *s)
{
    for (size_t i = 0; i < KUBE_RESOURCE_COUNT; i++) {
        if (i == KUBE_RESOURCE_events_v1_events) {
            continue; /* the model keeps them apart from the core group's */
        }
        DICT_EACH (entry, &s->world->model.tables[i].objects) {
            check_any(s, entry->value);
            if (checks[i] != NULL) {
                checks[i](s, entry->value);
            }
        }
    }
}

/* replica_set.c - keep the number of pods of a ReplicaSet or a ReplicationController. */
#include "api/kube/object/selector.h"
#include "controllers/frame/backlog.h"
#include "controllers/manager/all.h"
#include "controllers/manager/cluster/node_pods.h"
#include "controllers/manager/workload/adoption.h"
#include "controllers/manager/workload/deletion_order.h"
#include "controllers/manager/workload/pods.h"
#include "controllers/manager/workload/stranded.h"

/* The pods of all sets with the same controller count towards a crowded node. */
static void delete_surplus(struct sync *s, const struct kube_resource *resource,
                           const struct val *set, struct objects active, size_t n_surplus)
{
    struct dict crowding = {.arena = s->arena};
    const struct val *owner = meta_controller(set);
    if (owner != NULL) {
        OBJECTS_EACH (peer, cached_owned_by(s->cache, s->arena, resource, val_str(owner, "uid"))) {
            deletion_order_count(&crowding, adoption_children(s, KUBE_RESOURCE(pods), peer));
        }
    }
    deletion_order_of_replicas(s, active, &crowding);
    pods_delete(s, set, (struct objects){active.items, n_surplus});
}

static void count_pods(struct sync *s, struct val *set, struct objects active)
{
    const struct val *labels = val_at(set, "spec.template.metadata.labels");
    int64_t n_labeled = 0;
    int64_t n_ready = 0;
    int64_t n_available = 0;
    OBJECTS_EACH (pod, active) {
        n_labeled += selector_map_matches(labels, meta_labels(pod));
        if (node_pod_is_ready(s, pod)) {
            n_ready++;
            n_available += pods_check_available(s, set, pod);
        }
    }
    val_set_int(s->arena, set, "status.replicas", (int64_t)active.n);
    val_set_int(s->arena, set, "status.fullyLabeledReplicas", n_labeled);
    val_set_int(s->arena, set, "status.readyReplicas", n_ready);
    val_set_int(s->arena, set, "status.availableReplicas", n_available);
}

/* The condition keeps the first error until the number of pods is right. */
static void note_failure(struct sync *s, struct val *set, int64_t n_missing)
{
    const struct action *failure =
        workload_last_failure(s, n_missing > 0 ? "POST" : "DELETE", KUBE_RESOURCE(pods));
    if (n_missing == 0) {
        meta_remove_condition(set, "ReplicaFailure");
    } else if (failure != NULL && meta_condition(set, "ReplicaFailure") == NULL) {
        meta_set_condition(
            s->arena, set, s->now_us, "ReplicaFailure", "True",
            n_missing > 0 ? "FailedCreate" : "FailedDelete",
            str_printf(s->arena, "%s%s",
                       n_missing > 0 ? "" : "unable to delete pods: ", failure->error));
    }
}

static void sync_replicas(struct sync *s, const struct kube_resource *resource)
{
    struct arena *a = s->arena;
    const struct val *set = sync_object(s, resource);
    struct adoption adoption = {resource, KUBE_RESOURCE(pods), set, .matters = pods_is_active};
    struct objects pods;
    if (set == NULL || !adoption_claim(s, &adoption, &pods)) {
        return;
    }
    struct stranded stranded = stranded_set_apart(s, set, objects_where(a, pods, pods_is_active));
    struct objects active = stranded.counted;
    int64_t n_missing =
        meta_is_deleting(set) ? 0 : val_int(set, "spec.replicas") - (int64_t)active.n;
    sync_pursue(s, set, larger_of(val_int(set, "spec.replicas"), (int64_t)active.n),
                (int64_t)objects_where(a, active, pod_is_ready).n);
    if (n_missing > 0) {
        struct val *pod = pods_from_template(a, set, val_at(set, "spec.template"));
        int64_t n_allowed = backlog_allow(s, set, pods, smaller_of(n_missing, PODS_PER_SYNC_MAX));
        for (int64_t i = 0; i < n_allowed && sync_may_create(s); i++) {
            pods_create(s, set, stranded_next_pod(s, set, &stranded, pod), i);
        }
    } else if (n_missing < 0) {
        delete_surplus(s, resource, set, active, (size_t)-n_missing);
    }
    if (n_missing >= 0 && !meta_is_deleting(set)) {
        stranded_settle(s, active);
    }

    struct val *changed = val_clone(a, set);
    count_pods(s, changed, active);
    note_failure(s, changed, n_missing);
    if (resource == KUBE_RESOURCE(replicasets)) {
        val_set_int(a, changed, "status.terminatingReplicas",
                    (int64_t)objects_where(a, pods, pods_is_terminating).n);
    }
    workload_report(s, resource, set, changed);
}

static void sync_set(struct sync *s)
{
    sync_replicas(s, KUBE_RESOURCE(replicasets));
}

static const struct controller_watch set_watches[] = {
    {KUBE_RESOURCE(replicasets), sync_enqueue_object},
    {KUBE_RESOURCE(pods), adoption_enqueue},
    {KUBE_RESOURCE(nodes), stranded_on_node},
    {KUBE_RESOURCE(deployments), stranded_on_deployment},
    {0},
};

const struct controller replica_set_controller = {
    .name = "replicaset-controller",
    .alias = "replicaset",
    .account = "replicaset-controller",
    .watches = set_watches,
    .sync = sync_set,
};

static void sync_replication(struct sync *s)
{
    sync_replicas(s, KUBE_RESOURCE(replicationcontrollers));
}

static const struct controller_watch replication_watches[] = {
    {KUBE_RESOURCE(replicationcontrollers), sync_enqueue_object},
    {KUBE_RESOURCE(pods), adoption_enqueue},
    {KUBE_RESOURCE(nodes), stranded_on_node},
    {0},
};

const struct controller replication_controller = {
    .name = "replicationcontroller-controller",
    .alias = "replicationcontroller",
    .account = "replication-controller",
    .component = "replication-controller",
    .watches = replication_watches,
    .sync = sync_replication,
};

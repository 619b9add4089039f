/* test_failover.c - what the controllers and the scheduler do about the taint of quick failover. */
#include "api/kube/object/json.h"
#include "api/kube/object/silence.h"
#include "controllers/scheduler/scheduler.h"
#include "tests/controllers/manager/workload/fixture.h"

#define TEST(test) cmocka_unit_test_setup_teardown(test, open_cluster, close_world)
#define WEB "deployments/w"

static int open_cluster(void **state)
{
    struct world *w = *state =
        WORLD_OF(&scheduler_controller, &replica_set_controller, &deployment_controller,
                 &disruption_controller, &endpoints_controller, &endpoint_slice_controller,
                 &node_lifecycle_controller, &taint_eviction_controller);
    world_options(w)->binds_pods = false;
    world_options(w)->adds_tolerations = true;
    world_add_node(w, "n1", "");
    return 0;
}

static void mark(struct world *w, const char *name, enum silence silence)
{
    struct arena *a = world_arena(w);
    const char *path = str_printf(a, "nodes/%s", name);
    world_set_node_up(w, name, silence == SILENCE_NONE);
    world_patch(w, path, "%s", kube_json_text(a, silence_patch(a, world_get(w, path), silence)));
    world_advance(w, 3);
}

/* One pod on n1, and then a second node. `patch` changes the Deployment before it has a pod. */
static const char *start_on_n1(struct world *w, const char *patch)
{
    put_workload(w, "Deployment", "replicas: 1");
    world_patch(w, WEB, "%s", patch);
    world_advance(w, 5);
    world_add_node(w, "n2", "");
    world_advance(w, 1);
    assert_string_equal(world_column(w, "pods", "app=w", "spec.nodeName"), "n1");
    return world_path(w, world_list(w, "pods", "app=w").items[0]);
}

/* One pod on each of three nodes. */
static void start_three(struct world *w)
{
    world_add_node(w, "n2", "");
    world_add_node(w, "n3", "");
    put_workload(w, "Deployment", "replicas: 3");
    world_put(w, "{kind: Service, metadata: {name: w}, spec: {selector: {app: w},"
                 " ipFamilies: [IPv4], ports: [{name: web, port: 80}]}}");
    world_advance(w, 5);
}

static int by_node(const struct val *x, const struct val *y)
{
    return strcmp(val_str(x, "spec.nodeName"), val_str(y, "spec.nodeName"));
}

static const char *nodes_of_active(struct world *w)
{
    struct arena *a = world_arena(w);
    struct objects pods = objects_where(a, world_list(w, "pods", "app=w"), pods_is_active);
    objects_sort(pods, by_node);
    const char *text = "";
    OBJECTS_EACH (pod, pods) {
        text = str_printf(a, "%s%s;", text, val_str(pod, "spec.nodeName"));
    }
    return text;
}

/* The nodes of the ready endpoints. Endpoints and EndpointSlices have to agree. */
static const char *served_from(struct world *w)
{
    struct arena *a = world_arena(w);
    const char *text = "";
    STRINGS_EACH (node, STRINGS("n1", "n2", "n3")) {
        bool in_slice = false;
        bool in_endpoints = false;
        OBJECTS_EACH (slice, world_list(w, "endpointslices", "")) {
            VAL_EACH (endpoint, val_at(slice, "endpoints")) {
                in_slice |= val_str_is(endpoint, "nodeName", *node) &&
                            (val_bool(endpoint, "conditions.ready") ||
                             val_bool(endpoint, "conditions.serving"));
            }
        }
        VAL_EACH (subset, val_at(world_get(w, "endpoints/w"), "subsets")) {
            in_endpoints |= val_find(val_at(subset, "addresses"), "nodeName", *node) != NULL;
        }
        assert_int_equal(in_slice, in_endpoints);
        text = in_slice ? str_printf(a, "%s%s;", text, *node) : text;
    }
    return text;
}

static void a_suspect_loses_its_endpoints_and_gets_them_back(void **state)
{
    struct world *w = *state;
    start_three(w);
    mark(w, "n1", SILENCE_SUSPECT);
    assert_string_equal(served_from(w), "n2;n3;");
    assert_string_equal(nodes_of_active(w), "n1;n2;n3;");
    assert_int_equal(status_of(w, WEB, "availableReplicas"), 2);
    assert_string_not_equal(world_event(w, "NodeSuspect"), "");
    mark(w, "n1", SILENCE_NONE);
    assert_string_equal(served_from(w), "n1;n2;n3;");
    assert_int_equal(status_of(w, WEB, "availableReplicas"), 3);
    assert_string_not_equal(world_event(w, "NodeReturned"), "");
}

static void a_service_keeps_its_last_endpoint_until_the_replacement_is_ready(void **state)
{
    struct world *w = *state;
    start_on_n1(w, "{}");
    world_put(w, "{kind: Service, metadata: {name: w}, spec: {selector: {app: w},"
                 " ipFamilies: [IPv4], ports: [{port: 80}]}}");
    world_options(w)->pod_start_s = 10;
    mark(w, "n1", SILENCE_LOST);
    assert_string_equal(nodes_of_active(w), "n1;n2;");
    assert_string_equal(served_from(w), "n1;");
    world_advance(w, 10);
    assert_string_equal(served_from(w), "n2;");
}

static void the_last_endpoint_of_a_named_port_stays(void **state)
{
    struct world *w = *state;
    start_three(w);
    world_put(w, "{kind: Pod, metadata: {name: only, labels: {app: w}}, spec: {nodeName: n1,"
                 " containers: [{name: c, image: v1, ports: [{name: admin, containerPort: 9}]}]}}");
    world_patch(w, "services/w", "{spec: {ports: [{name: admin, port: 9, targetPort: admin}]}}");
    world_advance(w, 5);
    mark(w, "n1", SILENCE_SUSPECT);
    assert_string_equal(served_from(w), "n1;n2;n3;");
    world_delete(w, "pods/only", "{gracePeriodSeconds: 0}");
    world_advance(w, 1);
    assert_string_equal(served_from(w), "n2;n3;");
}

static void a_replacement_goes_when_the_node_returns(void **state)
{
    struct world *w = *state;
    start_three(w);
    world_put(w, "{kind: PodDisruptionBudget, metadata: {name: w},"
                 " spec: {maxUnavailable: 1, selector: {matchLabels: {app: w}}}}");
    world_advance(w, 600);
    const char *before = names(w, "pods");
    mark(w, "n1", SILENCE_SUSPECT);
    assert_int_equal(status_of(w, "poddisruptionbudgets/w", "disruptionsAllowed"), 0);
    mark(w, "n1", SILENCE_LOST);
    assert_true(str_in(nodes_of_active(w), STRINGS("n1;n2;n2;n3;", "n1;n2;n3;n3;")));
    assert_int_equal(status_of(w, "poddisruptionbudgets/w", "disruptionsAllowed"), 1);
    assert_int_equal(status_of(w, WEB, "replicas"), 3);
    assert_int_equal(status_of(w, WEB, "availableReplicas"), 3);
    assert_string_not_equal(world_event(w, "ReplacingPod"), "");
    world_restart(w, 1);
    world_advance(w, 5);
    assert_int_equal(world_count(w, "DELETE", "pods"), 0);
    mark(w, "n1", SILENCE_NONE);
    assert_string_equal(names(w, "pods"), before);
}

static void originals_stay_although_their_node_has_most_pods(void **state)
{
    struct world *w = *state;
    put_workload(w, "Deployment", "replicas: 3");
    world_advance(w, 5);
    world_add_node(w, "n2", "");
    world_add_node(w, "n3", "");
    const char *before = names(w, "pods");
    mark(w, "n1", SILENCE_LOST);
    assert_int_equal(world_list(w, "pods", "app=w").n, 6);
    mark(w, "n1", SILENCE_NONE);
    assert_string_equal(names(w, "pods"), before);
}

static void a_pod_keeps_its_own_dns_name(void **state)
{
    struct world *w = *state;
    start_three(w);
    world_delete(w, "services/w", "");
    world_put(w, "{kind: Service, metadata: {name: w}, spec: {selector: {app: w}, clusterIP: None,"
                 " ipFamilies: [IPv4], ports: [{port: 80}]}}");
    world_put(w, "{kind: Pod, metadata: {name: db-0, labels: {app: w}}, spec: {nodeName: n1,"
                 " hostname: db-0, subdomain: w, containers: [{name: c, image: v1}]}}");
    world_advance(w, 5);
    mark(w, "n1", SILENCE_SUSPECT);
    mark(w, "n2", SILENCE_SUSPECT);
    assert_string_equal(served_from(w), "n1;n3;");
}

static void the_lost_pod_keeps_its_300_seconds(void **state)
{
    struct world *w = *state;
    const char *lost = start_on_n1(w, "{}");
    mark(w, "n1", SILENCE_LOST);
    world_advance(w, 320);
    assert_false(meta_is_deleting(world_get(w, lost)));
    world_advance(w, 60);
    assert_true(meta_is_deleting(world_get(w, lost)));
    assert_string_equal(nodes_of_active(w), "n2;");
    assert_int_equal(world_count(w, "POST", "pods"), 2);
}

static void the_replacement_outlives_a_deleted_node(void **state)
{
    struct world *w = *state;
    start_on_n1(w, "{}");
    world_advance(w, 600);
    mark(w, "n1", SILENCE_LOST);
    world_delete(w, "nodes/n1", "");
    world_patch(w, WEB, "{metadata: {annotations: {wakes: the-set}}}");
    world_advance(w, 5);
    assert_string_equal(nodes_of_active(w), "n1;n2;");
}

static void a_rollout_and_a_smaller_size_keep_the_living_pods(void **state)
{
    struct world *w = *state;
    start_three(w);
    mark(w, "n1", SILENCE_SUSPECT);
    world_patch(w, WEB, "{spec: {replicas: 2}}");
    world_advance(w, 3);
    assert_string_equal(nodes_of_active(w), "n2;n3;");
    mark(w, "n2", SILENCE_LOST);
    set_image(w, WEB, "v2");
    world_advance(w, 20);
    assert_string_equal(nodes_of_active(w), "n3;n3;");
    assert_int_equal(status_of(w, WEB, "updatedReplicas"), 2);
    assert_string_equal(reason_of(w, WEB, "Progressing"), "NewReplicaSetAvailable");
}

static void only_harmless_pods_are_replaced(void **state)
{
#define POD(spec) "{spec: {template: {spec: {" spec "}}}}"
#define OPT_OUT "metadata: {annotations: {pintle/quick-failover: 'false'}}"
    static const struct {
        const char *patch;
        bool is_replaced;
    } rows[] = {
        {POD("volumes: [{name: a, emptyDir: {}}, {name: b, configMap: {name: b}},"
             " {name: c, secret: {secretName: c}}, {name: d, downwardAPI: {}},"
             " {name: e, projected: {}}]"),
         true},
        {"{spec: {paused: false, strategy: {rollingUpdate: {maxSurge: 1%}}}}", true},
        {POD("volumes: [{name: a, emptyDir: {}}, {name: b, hostPath: {path: /b}}]"), false},
        {POD("volumes: [{name: a, nfs: {server: s, path: /a}}]"), false},
        {POD("tolerations: [{operator: Exists}]"), false},
        {POD("tolerations: [{key: node.kubernetes.io/unreachable, operator: Exists,"
             " effect: NoExecute, tolerationSeconds: 3600}]"),
         false},
        {POD("volumes: [{name: a, csi: {driver: d}}]"), false},
        {POD("volumes: [{name: a, image: {reference: v1}}]"), false},
        {POD("nodeName: n1"), false},
        {"{spec: {strategy: {rollingUpdate: null, type: Recreate}}}", false},
        {"{spec: {strategy: {rollingUpdate: {maxSurge: 0}}}}", false},
        {"{" OPT_OUT "}", false},
        {"{metadata: {annotations: {pintle/quick-failover: 'False'}}}", false},
        {"{metadata: {annotations: {pintle/quick-failover: 'true'}}}", true},
        {"{spec: {template: {" OPT_OUT "}}}", false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        close_world(state);
        open_cluster(state);
        start_on_n1(*state, rows[i].patch);
        mark(*state, "n1", SILENCE_LOST);
        assert_string_equal(nodes_of_active(*state), rows[i].is_replaced ? "n1;n2;" : "n1;");
    }
}

/* Such a pod would wait for its claim, so it is made by hand and adopted. */
static void a_pod_with_a_claim_and_one_without_a_deployment_stay_alone(void **state)
{
    STRINGS_EACH (spec, STRINGS("volumes: [{name: a, persistentVolumeClaim: {claimName: a}}]",
                                "resourceClaims: [{name: a, resourceClaimName: a}]", "")) {
        close_world(state);
        open_cluster(state);
        struct world *w = *state;
        world_add_node(w, "n2", "");
        put_workload(w, **spec != '\0' ? "Deployment" : "ReplicaSet", "replicas: 0");
        world_advance(w, 1);
        const struct val *set = world_list(w, "replicasets", "").items[0];
        world_restart(w, 0);
        world_put(w, "{kind: Pod, metadata: {name: p, labels: %s}, spec: {nodeName: n1, %s}}",
                  kube_json_text(world_arena(w), val_at(set, "spec.template.metadata.labels")),
                  *spec);
        world_patch(w, world_path(w, set), "{spec: {replicas: 1}}");
        world_patch(w, **spec != '\0' ? WEB : "replicasets/w", "{spec: {replicas: 1}}");
        world_advance(w, 5);
        mark(w, "n1", SILENCE_LOST);
        assert_string_equal(names(w, "pods"), "p");
    }
}

/* As a webhook and the scheduler do, which leave the template alone. */
static void what_only_the_pod_has_counts_too(void **state)
{
    STRINGS_EACH (
        patch,
        STRINGS("{spec: {tolerations: [{key: node.kubernetes.io/unreachable,"
                " operator: Exists, effect: NoExecute, tolerationSeconds: 3600},"
                " {key: node.kubernetes.io/not-ready,"
                " operator: Exists, effect: NoExecute, tolerationSeconds: 300}]}}",
                "{status: {extendedResourceClaimStatus: {resourceClaimName: a,"
                " requestMappings: [{containerName: c, resourceName: a.b/c, requestName: a}]}}}")) {
        close_world(state);
        open_cluster(state);
        struct world *w = *state;
        world_patch(w, "nodes/n1:status", "{status: {allocatable: {a.b/c: 1}}}");
        const char *pod = start_on_n1(w, POD("containers: [{name: c, image: v1, resources:"
                                             " {limits: {a.b/c: 1}, requests: {a.b/c: 1}}}]"));
        const char *part = str_starts(*patch, "{status") ? ":status" : "";
        world_patch(w, str_printf(world_arena(w), "%s%s", pod, part), "%s", *patch);
        mark(w, "n1", SILENCE_LOST);
        assert_string_equal(nodes_of_active(w), "n1;");
    }
}

/* n1 is lost, and a pod of lower priority leaves no room for the replacement. */
static void start_without_room(struct world *w)
{
#define LARGE "containers: [{name: c, image: v1, resources: {requests: {cpu: 6}}}]"
    start_on_n1(w, POD("priority: 100, " LARGE));
    world_put(w, "{kind: Pod, metadata: {name: low}, spec: {nodeName: n2, " LARGE "}}");
    world_advance(w, 5);
    mark(w, "n1", SILENCE_LOST);
}

static void a_replacement_preempts_only_when_the_lost_pod_is_deleted(void **state)
{
    struct world *w = *state;
    start_without_room(w);
    world_advance(w, 320);
    assert_string_equal(nodes_of_active(w), ";n1;");
    assert_non_null(world_get(w, "pods/low"));
    world_advance(w, 60);
    assert_null(world_get(w, "pods/low"));
    assert_string_equal(nodes_of_active(w), "n2;");
}

static void a_surplus_replacement_preempts_nothing(void **state)
{
    struct world *w = *state;
    start_without_room(w);
    mark(w, "n1", SILENCE_NONE);
    world_advance(w, 60);
    assert_string_equal(nodes_of_active(w), "n1;");
    assert_non_null(world_get(w, "pods/low"));
}

static void a_replacement_that_stays_becomes_an_ordinary_pod(void **state)
{
    struct world *w = *state;
    start_without_room(w);
    world_restart(w, 0);
    world_patch(w, WEB, "{spec: {replicas: 2}}");
    world_patch(w, world_path(w, world_list(w, "replicasets", "").items[0]),
                "{spec: {replicas: 2}}");
    mark(w, "n1", SILENCE_NONE);
    world_advance(w, 60);
    assert_string_equal(nodes_of_active(w), "n1;n2;");
    assert_int_equal(world_count(w, "POST", "pods"), 2);
}

static void a_pod_that_is_missing_for_another_reason_may_preempt(void **state)
{
    struct world *w = *state;
    start_without_room(w);
    world_patch(w, WEB, "{spec: {replicas: 2}}");
    world_advance(w, 60);
    assert_string_equal(nodes_of_active(w), ";n1;n2;");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_suspect_loses_its_endpoints_and_gets_them_back),
        TEST(a_service_keeps_its_last_endpoint_until_the_replacement_is_ready),
        TEST(the_last_endpoint_of_a_named_port_stays),
        TEST(a_replacement_goes_when_the_node_returns),
        TEST(originals_stay_although_their_node_has_most_pods),
        TEST(a_pod_keeps_its_own_dns_name),
        TEST(the_lost_pod_keeps_its_300_seconds),
        TEST(the_replacement_outlives_a_deleted_node),
        TEST(a_rollout_and_a_smaller_size_keep_the_living_pods),
        TEST(only_harmless_pods_are_replaced),
        TEST(a_pod_with_a_claim_and_one_without_a_deployment_stay_alone),
        TEST(what_only_the_pod_has_counts_too),
        TEST(a_replacement_preempts_only_when_the_lost_pod_is_deleted),
        TEST(a_surplus_replacement_preempts_nothing),
        TEST(a_replacement_that_stays_becomes_an_ordinary_pod),
        TEST(a_pod_that_is_missing_for_another_reason_may_preempt),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

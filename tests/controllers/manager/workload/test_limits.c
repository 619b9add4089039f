/* test_limits.c - workloads that are large, stalled, refused or caught in a loop. */
#include "controllers/frame/backlog.h"
#include "tests/controllers/manager/workload/fixture.h"
#include "tests/controllers/world_internal.h"

#define SELECTOR "selector: {matchLabels: {app: %s}}"
#define TEMPLATE(spec)                                                                             \
    "template: {metadata: {labels: {app: %s}}, spec: {containers: [{name: c, image: %s}], " spec   \
    "}}"
#define CLAIM "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}"

static void put_set(struct world *w, const char *namespace, const char *name, int replicas,
                    const char *pod_spec)
{
    world_put(
        w,
        "{kind: ReplicaSet, metadata: {namespace: %s, name: %s}, spec: {replicas: %d, " SELECTOR
        ", " TEMPLATE("%s") "}}",
        namespace, name, replicas, name, name, "v1", pod_spec);
}

static size_t count(struct world *w, const char *plural, const char *labels)
{
    return world_list(w, plural, labels).n;
}

static size_t count_slowed(const struct world *w)
{
    size_t n = 0;
    struct controller_figures figures;
    for (size_t i = 0; manager_figures(w->hosts[0].manager, i, &figures); i++) {
        n += figures.n_slowed;
    }
    return n;
}

static void refuse(struct world *w, const char *method, const char *plural, const char *text)
{
    world_obstruct(w, (struct world_obstacle){method, plural, text, .code = 403});
}

/* --- shares --- */

static void stalled_pods_of_one_namespace_delay_no_other(void **state)
{
    struct world *w = *state;
    world_obstruct(w, (struct world_obstacle){"POST", "pods", "/mesh/", .delay_s = 30});
    for (unsigned i = 0; i < MANAGER_BUSY_KEYS_MAX + 10; i++) {
        put_set(w, "mesh", str_printf(w->arena, "m%u", i), 1, "");
    }
    world_advance(w, 1);
    put_workload(w, "Deployment", "replicas: 20");
    world_advance(w, 0);
    assert_int_equal(count(w, "pods", ""), 20);
    world_obstruct(w, (struct world_obstacle){0});
    world_options(w)->binds_pods = false;
    world_advance(w, 30);
    assert_int_equal(count(w, "pods", ""), 20 + MANAGER_BUSY_KEYS_MAX + 10);
}

static void a_given_rate_holds_for_each_controller(void **state)
{
    struct world *w = *state;
    world_options(w)->settings.requests_per_s = 2;
    world_options(w)->settings.requests_burst = 5;
    put_set(w, "default", "many", 100, "");
    put_workload(w, "DaemonSet", "");
    world_advance(w, 10);
    assert_int_equal(count(w, "pods", "app=many"), 5 + 2 * 10);
    assert_int_equal(count(w, "pods", "app=w"), 3);
}

/* --- pace --- */

static void pods_that_are_always_evicted_come_slowly_until_that_is_mended(void **state)
{
    (void)state;
    struct world *w = WORLD_OF(&replica_set_controller, &taint_eviction_controller);
    world_put(w,
              "{kind: Node, metadata: {name: n1}, spec: {taints: [{key: k, effect: NoExecute}]}}");
    world_options(w)->binds_pods = false;
    put_set(w, "default", "a", 5, "nodeName: n1");
    put_set(w, "default", "b", 1, "nodeName: n1");
    world_advance(w, 5);
    size_t n_before = count(w, "pods", "");
    assert_in_range(n_before, 26, 55);
    world_advance(w, 10);
    assert_in_range(count(w, "pods", "") - n_before, 20, 26); /* they share one rate */
    assert_int_equal(count_slowed(w), 2);

    n_before = count(w, "pods", "app=a");
    world_patch(w, "replicasets/a", "{spec: {replicas: 50, template: {spec: {nodeName: null}}}}");
    world_advance(w, 1);
    assert_int_equal(count(w, "pods", "app=a") - n_before, 50);
    world_destroy(&w);
}

static void a_lasting_loop_gets_slower_and_recovers_when_pods_run(void **state)
{
    (void)state;
    struct world *w = WORLD_OF(&replica_set_controller, &taint_eviction_controller);
    world_add_node(w, "n1", "");
    world_patch(w, "nodes/n1", "{spec: {taints: [{key: k, effect: NoExecute}]}}");
    put_set(w, "default", "a", 10, "nodeName: n1");
    world_advance(w, 100);
    size_t n_before = world_count(w, "POST", "pods");
    world_advance(w, 20);
    assert_in_range(world_count(w, "POST", "pods") - n_before, 5, 25);
    world_patch(w, "nodes/n1", "{spec: {taints: null}}");
    world_advance(w, 6);
    assert_int_equal(status_of(w, "replicasets/a", "readyReplicas"), 10);
    world_destroy(&w);
}

static void label_templates(struct arena *a, const struct kube_resource *resource, struct val *set)
{
    if (resource == KUBE_RESOURCE(replicasets)) {
        meta_set_label(a, val_at(set, "spec.template"), "injected", "yes");
    }
}

static void sets_that_a_policy_always_changes_come_slowly(void **state)
{
    struct world *w = *state;
    w->model.mutate = label_templates;
    world_options(w)->binds_pods = false;
    for (int i = 0; i < 20; i++) {
        world_put(
            w,
            "{kind: Deployment, metadata: {namespace: n%d, name: d}, spec: {replicas: %d, " SELECTOR
            ", " TEMPLATE("") "}}",
            i, i == 0 ? 40 : 1, "d", "d", "v1");
    }
    world_advance(w, 15);
    assert_in_range(count(w, "replicasets", ""), 20 + 15, 20 + 30);

    put_set(w, "n0", "healthy", 300, "");
    world_advance(w, 0);
    assert_int_equal(count(w, "pods", "app=healthy"), 300);
}

static void spoil_revisions(struct arena *a, const struct kube_resource *resource,
                            struct val *object)
{
    if (resource == KUBE_RESOURCE(controllerrevisions)) {
        meta_set_label(a, val_at(object, "data.spec.template"), "injected", "yes");
    }
}

static void revisions_that_a_policy_always_changes_come_slowly(void **state)
{
    struct world *w = *state;
    w->model.mutate = spoil_revisions;
    for (int i = 0; i < 10; i++) {
        world_put(
            w,
            "{kind: StatefulSet, metadata: {namespace: n%d, name: d}, spec: {replicas: 1, " SELECTOR
            ", " TEMPLATE("") "}}",
            i, "d", "d", "v1");
        world_put(w,
                  "{kind: DaemonSet, metadata: {namespace: n%d, name: e}, spec: {" SELECTOR
                  ", " TEMPLATE("") "}}",
                  i, "e", "e", "v1");
    }
    world_advance(w, 10);
    size_t n_before = count(w, "controllerrevisions", "");
    world_advance(w, 10);
    assert_in_range(count(w, "controllerrevisions", "") - n_before, 1, 40);
}

static void large_work_that_gets_somewhere_is_not_slowed(void **state)
{
    struct world *w = *state;
    world_options(w)->pod_start_s = world_options(w)->pod_stop_s = 0;
    world_put(w,
              "{kind: Job, metadata: {name: j}, spec: {completions: 150, parallelism: 1, " TEMPLATE(
                  "restartPolicy: Never") "}}",
              "j", "exit-0-after-0");
    const char *path =
        put_workload(w, "Deployment",
                     "replicas: 100, strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}");
    world_advance(w, 0);
    assert_int_equal(status_of(w, "jobs/j", "succeeded"), 150);
    set_image(w, path, "v2");
    world_advance(w, 0);
    assert_int_equal(status_of(w, path, "updatedReplicas"), 100);
    for (int i = 0; i < 6; i++) {
        world_try(w, "DELETE", "pods", "");
        world_advance(w, 0);
        assert_int_equal(status_of(w, path, "readyReplicas"), 100);
    }
}

static void a_job_whose_pods_are_often_evicted_is_not_slowed(void **state)
{
    struct world *w = *state;
    world_put(
        w,
        "{kind: Job, metadata: {name: j}, spec: {completions: 12, parallelism: 12, "
        "completionMode: Indexed, backoffLimitPerIndex: 9, " TEMPLATE("restartPolicy: Never") "}}",
        "j", "v1");
    for (int round = 0; round < 48; round++) {
        for (int second = 0; second < 15; second++) {
            world_advance(w, 1);
            assert_int_equal(count_slowed(w), 0);
        }
        const char *index =
            str_printf(w->arena, "batch.kubernetes.io/job-completion-index=%d", round % 12);
        OBJECTS_EACH (pod, world_list(w, "pods", index)) {
            world_delete(w, world_path(w, pod), "");
        }
    }
    assert_true(world_count(w, "POST", "pods") > 1 + 12 * MANAGER_PACE_PER_WANTED);
}

static void a_role_that_gathers_many_others_is_not_slowed(void **state)
{
    (void)state;
    struct world *w = WORLD_OF(&role_aggregation_controller);
    world_put(w, "{kind: ClusterRole, metadata: {name: all}, aggregationRule: "
                 "{clusterRoleSelectors: [{matchLabels: {part: x}}]}}");
    for (int i = 0; i < 70; i++) {
        world_put(w,
                  "{kind: ClusterRole, metadata: {name: r%d, labels: {part: x}}, "
                  "rules: [{apiGroups: [g], resources: [r%d], verbs: [get]}]}",
                  i, i);
        world_advance(w, 0);
    }
    assert_int_equal(val_count(world_get(w, "clusterroles/all"), "rules"), 70);
    world_destroy(&w);
}

static void twin_sets_come_to_rest(void **state)
{
    struct world *w = *state;
    for (const char *name = "ba"; *name != '\0'; name++) {
        world_put(w,
                  "{kind: ReplicaSet, metadata: {name: %c, labels: {app: w}}, spec: {replicas: "
                  "1, " SELECTOR ", " TEMPLATE("") "}}",
                  *name, "w", "w", "v1");
    }
    const char *path = put_workload(w, "Deployment", "replicas: 2");
    world_advance(w, 20);
    assert_string_equal(world_column(w, "replicasets", "", "spec.replicas"), "2 0");
    assert_string_equal(meta_annotation(world_get(w, path), "deployment.kubernetes.io/revision"),
                        "1");
}

/* --- bytes --- */

static void a_sync_of_large_pods_is_cut_and_goes_on(void **state)
{
    struct world *w = *state;
    char *large = xarena_calloc(w->arena, MANAGER_SYNC_BYTES_MAX / 4 + 1, 1);
    memset(large, 'x', MANAGER_SYNC_BYTES_MAX / 4);
    world_options(w)->binds_pods = false;
    world_obstruct(w, (struct world_obstacle){"POST", "pods", .delay_s = 1});
    put_set(w, "default", "a", 9,
            str_printf(w->arena, "initContainers: [{name: i, image: %s}]", large));
    world_advance(w, 3);
    assert_int_equal(count(w, "pods", ""), 4); /* batches of 1, 2 and the last one */
    world_advance(w, 10);
    assert_int_equal(count(w, "pods", ""), 9);
}

static void a_stateful_set_with_many_claims_is_cut_too(void **state)
{
    struct world *w = *state;
    struct bytes claims = {0};
    for (int i = 0; i < 100; i++) {
        bytes_printf(&claims, "{metadata: {name: c%d}, " CLAIM "},", i);
    }
    world_obstruct(w, (struct world_obstacle){"POST", "persistentvolumeclaims", .delay_s = 100});
    put_workload(
        w, "StatefulSet",
        str_printf(w->arena,
                   "replicas: 500, podManagementPolicy: Parallel, volumeClaimTemplates: [%s]",
                   str_take_bytes(w->arena, &claims)));
    world_advance(w, 0);
    assert_in_range(world_count_planned(w), 100, MANAGER_SYNC_BYTES_MAX / 1024);
}

/* --- refusals --- */

static void a_deadline_stops_a_pod_that_cannot_be_updated(void **state)
{
    struct world *w = *state;
    refuse(w, "PATCH", "pods", NULL);
    world_put(w,
              "{kind: Job, metadata: {name: j}, spec: {activeDeadlineSeconds: 3, " TEMPLATE(
                  "restartPolicy: Never") "}}",
              "j", "v1");
    world_advance(w, 3);
    assert_true(meta_is_deleting(world_list(w, "pods", "").items[0]));
}

static void a_suspension_stops_the_pods_that_could_be_released(void **state)
{
    struct world *w = *state;
    world_put(w,
              "{kind: Job, metadata: {name: j}, spec: {parallelism: 3, " TEMPLATE(
                  "restartPolicy: Never") "}}",
              "j", "v1");
    world_advance(w, 3);
    const char *kept = meta_name(world_list(w, "pods", "").items[1]);
    refuse(w, "PATCH", "pods", kept);
    world_patch(w, "jobs/j", "{spec: {suspend: true}}");
    world_advance(w, 10);
    assert_string_equal(names(w, "pods"), kept);
    assert_int_equal(status_of(w, "jobs/j", "failed"), 0);
}

static void a_job_whose_pods_are_refused_retries_each_minute(void **state)
{
    struct world *w = *state;
    refuse(w, "POST", "pods", NULL);
    world_put(w, "{kind: Job, metadata: {name: j}, spec: {" TEMPLATE("restartPolicy: Never") "}}",
              "j", "v1");
    world_advance(w, 1000);
    size_t n_before = world_count(w, "POST", "pods");
    world_advance(w, 600);
    assert_int_equal(world_count(w, "POST", "pods") - n_before, 10);
}

static void daemons_reach_the_nodes_where_nothing_is_refused(void **state)
{
    struct world *w = *state;
    refuse(w, "POST", "pods", "\"n1\"");
    put_workload(w, "DaemonSet", "");
    world_advance(w, 60);
    assert_int_equal(count(w, "pods", ""), 2);
    refuse(w, "DELETE", "pods", NULL);
    world_patch(w, "nodes/n2", "{spec: {taints: [{key: k, effect: NoExecute}]}}");
    world_add_node(w, "n4", "");
    world_advance(w, 1);
    assert_int_equal(count(w, "pods", ""), 4);
}

static void a_refused_claim_keeps_only_its_own_pod(void **state)
{
    struct world *w = *state;
    const char *set = put_workload(w, "StatefulSet",
                                   "replicas: 3, podManagementPolicy: Parallel,"
                                   " persistentVolumeClaimRetentionPolicy: {whenScaled: Delete},"
                                   " volumeClaimTemplates: [{metadata: {name: d}, " CLAIM "}]");
    world_advance(w, 10);
    refuse(w, "PUT", "persistentvolumeclaims", "d-w-1");
    world_patch(w, set, "{spec: {replicas: 0}}");
    world_advance(w, 10);
    assert_string_equal(names(w, "pods"), "w-1");
}

/* --- backlogs --- */

#define HUGE_COUNT "3000000"
#define BACKLOG_MAX (BACKLOG_PODS + PODS_PER_SYNC_MAX + BACKLOG_PODS_PER_S)

static void pods_without_a_place_come_slowly_from_every_kind_of_workload(void **state)
{
    (void)state;
    static const char *const workloads[] = {
        "kind: ReplicaSet, spec: {replicas: " HUGE_COUNT ", selector: {matchLabels: {app: w}}, "
        "template: {metadata: {labels: {app: w}}, spec: {",
        "kind: ReplicaSet, spec: {replicas: " HUGE_COUNT ", selector: {matchLabels: {app: w}}, "
        "template: {metadata: {labels: {app: w}}, spec: {nodeName: absent, ",
        "kind: StatefulSet, spec: {replicas: " HUGE_COUNT ", podManagementPolicy: Parallel, "
        "selector: {matchLabels: {app: w}}, template: {metadata: {labels: {app: w}}, spec: {",
        "kind: Job, spec: {parallelism: " HUGE_COUNT ", template: {spec: {restartPolicy: Never, ",
    };
    for (size_t i = 0; i < ARRAY_LEN(workloads); i++) {
        struct world *w =
            WORLD_OF(&replica_set_controller, &stateful_set_controller, &job_controller);
        world_put(w, "{metadata: {name: w}, %s containers: [{name: c, image: v1}]}}}}",
                  workloads[i]);
        world_advance(w, 0);
        size_t at_once = count(w, "pods", "");
        assert_in_range(at_once, BACKLOG_PODS, BACKLOG_MAX);
        assert_string_equal(world_event(w, "TooManyPendingPods"), "");
        world_advance(w, i == 0 ? 31 : 3);
        assert_int_equal(count(w, "pods", "") - at_once, (i == 0 ? 31 : 3) * BACKLOG_PODS_PER_S);
        assert_true(i > 0 || world_event(w, "TooManyPendingPods")[0] != '\0');
        world_destroy(&w);
    }
}

static void pods_that_find_a_node_come_at_once(void **state)
{
    struct world *w = *state;
    put_set(w, "default", "many", BACKLOG_MAX + 500, "");
    world_advance(w, 0);
    assert_int_equal(count(w, "pods", ""), BACKLOG_MAX + 500);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        WORLD_TEST(stalled_pods_of_one_namespace_delay_no_other),
        WORLD_TEST(a_given_rate_holds_for_each_controller),
        cmocka_unit_test(pods_that_are_always_evicted_come_slowly_until_that_is_mended),
        cmocka_unit_test(a_lasting_loop_gets_slower_and_recovers_when_pods_run),
        WORLD_TEST(sets_that_a_policy_always_changes_come_slowly),
        WORLD_TEST(revisions_that_a_policy_always_changes_come_slowly),
        WORLD_TEST(large_work_that_gets_somewhere_is_not_slowed),
        WORLD_TEST(a_job_whose_pods_are_often_evicted_is_not_slowed),
        cmocka_unit_test(a_role_that_gathers_many_others_is_not_slowed),
        WORLD_TEST(twin_sets_come_to_rest),
        WORLD_TEST(pods_that_find_a_node_come_at_once),
        WORLD_TEST(a_sync_of_large_pods_is_cut_and_goes_on),
        WORLD_TEST(a_stateful_set_with_many_claims_is_cut_too),
        WORLD_TEST(a_deadline_stops_a_pod_that_cannot_be_updated),
        WORLD_TEST(a_suspension_stops_the_pods_that_could_be_released),
        WORLD_TEST(a_job_whose_pods_are_refused_retries_each_minute),
        WORLD_TEST(daemons_reach_the_nodes_where_nothing_is_refused),
        WORLD_TEST(a_refused_claim_keeps_only_its_own_pod),
        cmocka_unit_test(pods_without_a_place_come_slowly_from_every_kind_of_workload),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

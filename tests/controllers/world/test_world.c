/* test_world.c - the simulated world behaves as a cluster does. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "api/kube/object/pod.h"
#include "tests/controllers/world.h"

static void kubelets_run_and_stop_pods(void **state)
{
    (void)state;
    struct world *w = WORLD_OF(&node_lifecycle_controller);
    world_add_node(w, "n1", "east");
    world_put(w, "{kind: Pod, metadata: {name: a, finalizers: [example.com/x]}}\n---\n"
                 "{kind: Pod, metadata: {name: b}, spec: {restartPolicy: Never,"
                 " containers: [{name: c, image: exit-0-after-5}]}}");
    world_advance(w, 6);
    assert_string_equal(world_column(w, "pods", "", "status.phase"), "Running Succeeded");

    world_set_node_up(w, "n1", false);
    world_advance(w, 60);
    assert_false(pod_is_ready(world_get(w, "pods/a")));
    assert_string_not_equal(world_event(w, "NodeNotReady"), "");
    world_set_node_up(w, "n1", true);
    world_advance(w, 10);
    assert_true(pod_is_ready(world_get(w, "pods/a")));

    world_delete(w, "pods", "");
    world_advance(w, 1);
    assert_string_equal(world_column(w, "pods", "", "status.phase"), "Failed");
    world_patch(w, "pods/default/a", "{metadata: {finalizers: null}}");
    assert_null(world_get(w, "pods/a"));
    world_destroy(&w);
}

static void writes_follow_the_real_rules(void **state)
{
    (void)state;
    struct world *w = WORLD_OF(&service_account_controller);
    const char *path = world_path(
        w,
        world_put(w, "{kind: Service, metadata: {name: r}, spec: {ports: [{port: 80}]}}\n---\n"
                     "{kind: ReplicationController, metadata: {name: r}, spec: {template: {"
                     "metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: i}]}}}}"));
    world_patch(w, "replicationcontrollers/r:scale", "{spec: {replicas: 3}}");
    assert_int_equal(val_int(world_get(w, path), "metadata.generation"), 2);
    assert_int_equal(world_try(w, "PATCH", path, "{spec: {replicas: -1}}"), 422);
    assert_int_equal(world_try(w, "PATCH", path, "{spec: {replica: 1}}"), 400);
    assert_int_equal(world_try(w, "PATCH", path, "{metadata: {resourceVersion: '1'}}"), 409);
    world_delete(w, path, "");
    assert_true(meta_has_finalizer(world_get(w, path), "orphan"));
    world_destroy(&w);
}

static void faults_reach_the_controllers(void **state)
{
    (void)state;
    struct world *w = WORLD_OF(&service_account_controller);
    world_fail(w, "POST", "serviceaccounts", 500, 3);
    world_advance(w, 1);
    assert_int_equal(world_count(w, "POST", ""), world_list(w, "namespaces", "").n + 3);

    world_hold(w, "serviceaccounts", true);
    world_delete(w, "serviceaccounts/default", "");
    world_advance(w, 100);
    assert_null(world_get(w, "serviceaccounts/default"));
    world_hold(w, "serviceaccounts", false);
    world_advance(w, 0);
    assert_non_null(world_get(w, "serviceaccounts/default"));
    world_destroy(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(kubelets_run_and_stop_pods),
        cmocka_unit_test(writes_follow_the_real_rules),
        cmocka_unit_test(faults_reach_the_controllers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* test_disruption.c - what a disruption budget allows. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/controllers/world.h"

#define BUDGETS "poddisruptionbudgets"

static struct world *world_with_budget(void)
{
    struct world *w = WORLD_OF(&disruption_controller, &stateful_set_controller);
    world_add_node(w, "n1", "");
    world_put(w, "{kind: StatefulSet, metadata: {name: p}, spec: {replicas: 3, selector: "
                 "{matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: "
                 "{containers: [{name: c, image: i}]}}}}");
    world_put(w, "{kind: PodDisruptionBudget, metadata: {name: b}, spec: {selector: {}, "
                 "maxUnavailable: '50%%'}}");
    world_advance(w, 10);
    assert_string_equal(world_column(w, BUDGETS, "", "status.disruptionsAllowed"), "2");
    return w;
}

static void an_eviction_that_never_happens_is_void_after_two_minutes(void **state)
{
    (void)state;
    struct world *w = world_with_budget();
    world_patch(w, BUDGETS "/b:status", "{status: {disruptedPods: {p-0: '2026-01-01T00:00:10Z'}}}");
    world_patch(w, "pods/p-0:status",
                "{status: {conditions: [{type: DisruptionTarget, status: 'True', "
                "lastTransitionTime: '2026-01-01T00:00:10Z'}]}}");
    world_advance(w, 119);
    assert_string_equal(world_column(w, BUDGETS, "", "status.disruptionsAllowed"), "1");
    assert_true(meta_condition_is(world_get(w, "pods/p-0"), "DisruptionTarget", "True"));
    world_advance(w, 2);
    assert_string_equal(world_column(w, BUDGETS, "", "status.disruptionsAllowed"), "2");
    assert_true(meta_condition_is(world_get(w, "pods/p-0"), "DisruptionTarget", "False"));
    world_destroy(&w);
}

static void nothing_is_allowed_until_every_scale_is_known(void **state)
{
    (void)state;
    struct world *w = world_with_budget();
    world_put(w, "{kind: Pod, metadata: {name: x, ownerReferences: [{apiVersion: batch/v1, kind: "
                 "Job, name: j, uid: u, controller: true}]}}");
    world_advance(w, 5);
    assert_true(meta_condition_is(world_get(w, BUDGETS "/b"), "DisruptionAllowed", "False"));
    world_answer(w, "/apis/batch/v1/namespaces/default/jobs/j/scale", 200,
                 "{metadata: {uid: u}, spec: {replicas: 4}}");
    world_advance(w, 30);
    assert_string_equal(world_column(w, BUDGETS, "", "status.expectedPods"), "7");
    assert_string_equal(world_column(w, BUDGETS, "", "status.disruptionsAllowed"), "1");
    world_destroy(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_eviction_that_never_happens_is_void_after_two_minutes),
        cmocka_unit_test(nothing_is_allowed_until_every_scale_is_known),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

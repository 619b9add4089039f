/* test_stale_cache.c - the framework limits the harm that a lagging cache can do. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/controllers/world.h"

static void a_deleted_owner_causes_no_flood_of_pods(void **state)
{
    (void)state;
    struct world *w = WORLD_OF(&replication_controller);
    world_add_node(w, "n1", "");
    world_put(w, "{kind: ReplicationController, metadata: {name: r}, spec: {template: {"
                 "metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: i}]}}}}");
    world_advance(w, 5);
    world_hold(w, "replicationcontrollers", true);
    world_delete(w, "replicationcontrollers/r", "{propagationPolicy: Background}");
    for (int i = 0; i < 50; i++) {
        world_delete(w, "pods", "{gracePeriodSeconds: 0}"); /* as a garbage collector elsewhere */
        world_advance(w, 0);
    }
    assert_int_equal(world_count(w, "POST", "pods"), 2);
    world_advance(w, 6);
    assert_int_equal(world_count(w, "POST", "pods"), 3); /* the wait is bounded */
    world_destroy(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_deleted_owner_causes_no_flood_of_pods)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

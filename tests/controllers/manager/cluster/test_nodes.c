/* test_nodes.c - failing nodes and their pods, in simulated time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/controllers/world_internal.h"

#define WORLD_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

static int set_up(void **state)
{
    *state =
        WORLD_OF(&node_lifecycle_controller, &taint_eviction_controller, &pod_garbage_controller);
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;
    world_destroy(&w);
    return 0;
}

static void add_zone(struct world *w, const char *zone, int n_nodes, int n_down)
{
    for (int i = 0; i < n_nodes; i++) {
        const char *name = str_printf(world_arena(w), "%s%d", zone, i);
        world_add_node(w, name, zone);
        world_set_node_up(w, name, i >= n_down);
    }
}

static size_t count_emptied(struct world *w, const char *zone)
{
    struct objects nodes =
        world_list(w, "nodes", str_printf(world_arena(w), "topology.kubernetes.io/zone=%s", zone));
    size_t n = 0;
    for (size_t i = 0; i < nodes.n; i++) {
        n += val_find(val_at(nodes.items[i], "spec.taints"), "effect", "NoExecute") != NULL;
    }
    return n;
}

/* The node a0 runs the pod "web", and has just got its NoExecute taint. */
static void lose_a_node(struct world *w)
{
    add_zone(w, "a", 2, 0);
    world_put(w, "{kind: Pod, metadata: {name: web}, spec: {nodeName: a0}}");
    world_advance(w, 200);
    world_set_node_up(w, "a0", false);
    world_advance(w, 39);
    assert_true(meta_condition_is(world_get(w, "pods/web"), "Ready", "True"));
    for (int i = 0; i < 16 && count_emptied(w, "a") == 0; i++) {
        world_advance(w, 1);
    }
    assert_int_equal(count_emptied(w, "a"), 1);
}

static void pods_leave_a_lost_node_after_300_seconds(void **state)
{
    struct world *w = *state;
    lose_a_node(w);
    assert_true(meta_condition_is(world_get(w, "nodes/a0"), "Ready", "Unknown"));
    assert_true(meta_condition_is(world_get(w, "pods/web"), "Ready", "False"));
    world_advance(w, 299);
    assert_false(meta_is_deleting(world_get(w, "pods/web")));
    world_advance(w, 1);
    assert_true(meta_is_deleting(world_get(w, "pods/web")));
    assert_true(meta_condition_is(world_get(w, "pods/web"), "DisruptionTarget", "True"));

    world_advance(w, 600);
    assert_non_null(world_get(w, "pods/web"));
    world_patch(w, "nodes/a0",
                "{spec: {taints: [{key: node.kubernetes.io/out-of-service, effect: NoExecute}]}}");
    world_advance(w, 0);
    assert_null(world_get(w, "pods/web"));
}

static void a_node_that_returns_keeps_its_pods(void **state)
{
    struct world *w = *state;
    lose_a_node(w);
    world_advance(w, 280);
    world_set_node_up(w, "a0", true);
    world_advance(w, 600);
    assert_string_equal(world_column(w, "pods", "", "metadata.deletionTimestamp"), "-");
    assert_int_equal(val_count(world_get(w, "nodes/a0"), "spec.taints"), 0);
    assert_string_equal(world_event(w, "TaintManagerEviction"),
                        "Cancelling deletion of Pod default/web");
}

static void a_restart_changes_no_node(void **state)
{
    struct world *w = *state;
    lose_a_node(w);
    size_t n_requests = world_count(w, "", "");
    world_restart(w, 1000);
    world_advance(w, 299);
    assert_int_equal(world_count(w, "", ""), n_requests);
}

static void a_silent_watch_of_leases_hides_only_a_silent_node(void **state)
{
    struct world *w = *state;
    add_zone(w, "a", 2, 0);
    world_advance(w, 20);
    world_hold(w, "leases", true);
    world_advance(w, 200);
    assert_int_equal(world_count(w, "PUT", "nodes:status"), 0);
    world_set_node_up(w, "a0", false);
    world_advance(w, 100);
    assert_true(meta_condition_is(world_get(w, "nodes/a0"), "Ready", "Unknown"));
    assert_true(meta_condition_is(world_get(w, "nodes/a1"), "Ready", "True"));
}

static void a_taint_that_only_the_cache_has_evicts_nothing(void **state)
{
    struct world *w = *state;
    lose_a_node(w);
    world_hold(w, "nodes", true);
    world_patch(w, "nodes/a0", "{spec: {taints: null}}");
    world_advance(w, 600);
    assert_false(meta_is_deleting(world_get(w, "pods/web")));
}

static void each_zone_has_its_own_rate(void **state)
{
    struct world *w = *state;
    static const struct {
        const char *zone;
        int n_nodes, n_down;
        size_t after_25_s, after_250_s;
    } rows[] = {
        {"healthy", 10, 5, 3, 5},          {"small-unhealthy", 10, 6, 0, 0},
        {"large-unhealthy", 51, 40, 1, 3}, {"wholly-down", 5, 5, 3, 5},
        {"only-two-down", 3, 2, 2, 2},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        add_zone(w, rows[i].zone, rows[i].n_nodes, rows[i].n_down);
    }
    world_advance(w, 55 + 25);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_int_equal(count_emptied(w, rows[i].zone), rows[i].after_25_s);
    }
    world_advance(w, 225);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_int_equal(count_emptied(w, rows[i].zone), rows[i].after_250_s);
    }
}

static void nothing_is_evicted_while_all_nodes_are_lost(void **state)
{
    struct world *w = *state;
    lose_a_node(w);
    world_set_node_up(w, "a1", false);
    world_advance(w, 3600);
    assert_int_equal(count_emptied(w, "a"), 0);
    assert_string_equal(world_column(w, "pods", "", "metadata.deletionTimestamp"), "-");
    world_set_node_up(w, "a1", true);
    world_advance(w, 20);
    assert_int_equal(count_emptied(w, "a"), 1);
}

static void a_jump_of_the_clock_is_not_silence(void **state)
{
    struct world *w = *state;
    add_zone(w, "a", 1, 1);
    world_advance(w, 1);
    w->model.now_us += 3600 * TIMESTAMP_SECOND;
    world_advance(w, 49);
    assert_true(meta_condition_is(world_get(w, "nodes/a0"), "Ready", "True"));
    world_advance(w, 1);
    assert_true(meta_condition_is(world_get(w, "nodes/a0"), "Ready", "Unknown"));
}

static void a_node_that_never_reports_has_a_minute(void **state)
{
    struct world *w = *state;
    world_put(w, "{kind: Node, metadata: {name: mute}}");
    world_advance(w, 59);
    assert_null(meta_condition(world_get(w, "nodes/mute"), "Ready"));
    world_advance(w, 1);
    assert_string_equal(val_str(meta_condition(world_get(w, "nodes/mute"), "Ready"), "reason"),
                        "NodeStatusNeverUpdated");
}

static void the_longest_toleration_does_not_overflow(void **state)
{
    struct world *w = *state;
    add_zone(w, "a", 1, 0);
    world_put(w, "{kind: Pod, metadata: {name: plain}, spec: {nodeName: a0}}");
    world_put(w, "{kind: Pod, metadata: {name: calm}, spec: {nodeName: a0, tolerations: [{key: "
                 "repair, effect: NoExecute, tolerationSeconds: 9223372036854775807}]}}");
    world_patch(w, "nodes/a0", "{spec: {taints: [{key: repair, effect: NoExecute}]}}");
    world_advance(w, 100);
    assert_string_equal(world_column(w, "pods", "", "metadata.name"), "calm");
}

static void only_the_server_can_say_that_a_node_is_gone(void **state)
{
    struct world *w = *state;
    world_advance(w, 0);
    world_hold(w, "nodes", true);
    add_zone(w, "a", 1, 0);
    world_put(w, "{kind: Pod, metadata: {name: kept}, spec: {nodeName: a0}}");
    world_put(w, "{kind: Pod, metadata: {name: lost}, spec: {nodeName: none}}");
    world_fail(w, "GET", "nodes", 500, 6);
    world_advance(w, 39);
    assert_string_equal(world_column(w, "pods", "", "metadata.name"), "kept lost");
    world_advance(w, 200);
    assert_string_equal(world_column(w, "pods", "", "metadata.name"), "kept");
}

static void evicted_and_old_pods_make_room(void **state)
{
    struct world *w = *state;
    world_options(w)->settings.ended_pods_max = 1;
    world_put(w, "{kind: Pod, metadata: {name: waiting}}");
    world_put(w, "{kind: Pod, metadata: {name: old}, status: {phase: Succeeded}}");
    world_advance(w, 1);
    world_put(w, "{kind: Pod, metadata: {name: new}, status: {phase: Succeeded}}");
    world_advance(w, 1);
    world_put(w,
              "{kind: Pod, metadata: {name: evicted}, status: {phase: Failed, reason: Evicted}}");
    world_advance(w, 20);
    assert_string_equal(world_column(w, "pods", "", "metadata.name"), "new waiting");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        WORLD_TEST(pods_leave_a_lost_node_after_300_seconds),
        WORLD_TEST(a_node_that_returns_keeps_its_pods),
        WORLD_TEST(a_restart_changes_no_node),
        WORLD_TEST(a_silent_watch_of_leases_hides_only_a_silent_node),
        WORLD_TEST(a_taint_that_only_the_cache_has_evicts_nothing),
        WORLD_TEST(each_zone_has_its_own_rate),
        WORLD_TEST(nothing_is_evicted_while_all_nodes_are_lost),
        WORLD_TEST(a_jump_of_the_clock_is_not_silence),
        WORLD_TEST(a_node_that_never_reports_has_a_minute),
        WORLD_TEST(the_longest_toleration_does_not_overflow),
        WORLD_TEST(only_the_server_can_say_that_a_node_is_gone),
        WORLD_TEST(evicted_and_old_pods_make_room),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

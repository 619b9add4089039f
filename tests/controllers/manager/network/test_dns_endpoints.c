/* test_dns_endpoints.c - the endpoints of the built-in Service kube-dns. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/kube_dns.h"
#include "tests/controllers/world.h"

#define SERVICE "services/kube-system/kube-dns"
#define NOT_READY "{status: {conditions: [{type: Ready, status: Unknown}]}}"

static void put_node(struct world *w, int number, const char *range)
{
    world_put(w,
              "{kind: Node, metadata: {name: n%04d, annotations: {" KUBE_DNS_NODE_ANNOTATION
              ": 'true'}}, spec: {podCIDRs: [%s]}, status: {conditions: [{type: Ready, status: "
              "'True'}]}}",
              number, range);
}

/* Of all slices. A '!' marks one that is not ready. */
static const char *endpoints(struct world *w)
{
    world_advance(w, 2);
    const char *text = "";
    const struct objects slices = world_list(w, "endpointslices", "");
    OBJECTS_EACH (slice, slices) {
        VAL_EACH (endpoint, val_at(slice, "endpoints")) {
            text = str_printf(world_arena(w), "%s%s%s ", text,
                              val_bool(endpoint, "conditions.ready") ? "" : "!",
                              val_str(val_first(val_at(endpoint, "addresses")), ""));
        }
    }
    return text;
}

static int open_world(void **state)
{
    struct world *w = WORLD_OF(&dns_endpoints_controller, &endpoint_mirror_controller,
                               &endpoints_controller, &endpoint_slice_controller);
    world_put(w,
              "{kind: Service, metadata: {namespace: kube-system, name: kube-dns, labels: "
              "{app.kubernetes.io/managed-by: " KUBE_DNS_OWNER "}}, spec: {clusterIP: 10.96.0.10, "
              "ports: [{port: 53}]}}");
    put_node(w, 1, "10.244.1.0/24, 'fd00:1::/64'");
    put_node(w, 2, "10.244.2.0/24");
    *state = w;
    return 0;
}

static int close_world(void **state)
{
    world_destroy((struct world **)state);
    return 0;
}

static void only_nodes_that_answer_are_listed(void **state)
{
    struct world *w = *state;
    world_put(w, "{kind: Node, metadata: {name: upstream}, spec: {podCIDRs: [10.244.3.0/24]}}");
    put_node(w, 4, "169.254.4.0/24");
    put_node(w, 5, "");
    assert_string_equal(endpoints(w), "10.244.1.1 10.244.2.1 ");
    world_patch(w, "nodes/n0002:status", NOT_READY);
    assert_string_equal(endpoints(w), "10.244.1.1 !10.244.2.1 ");
    world_delete(w, "nodes/n0001", "");
    assert_string_equal(endpoints(w), "!10.244.2.1 ");
    size_t before = world_count(w, "", "");
    world_restart(w, 1);
    assert_string_equal(endpoints(w), "!10.244.2.1 ");
    assert_int_equal(world_count(w, "", ""), before);
}

static void a_silent_node_leaves_unless_it_is_the_last(void **state)
{
    struct world *w = *state;
#define SILENT "{spec: {taints: [{key: pintle/silent, value: suspect, effect: NoSchedule}]}}"
    assert_string_equal(endpoints(w), "10.244.1.1 10.244.2.1 ");
    world_patch(w, "nodes/n0002", SILENT);
    assert_string_equal(endpoints(w), "10.244.1.1 !10.244.2.1 ");
    world_delete(w, "nodes/n0001", "");
    assert_string_equal(endpoints(w), "10.244.2.1 ");
}

static void a_selector_takes_the_endpoints_over(void **state)
{
    struct world *w = *state;
    assert_string_equal(endpoints(w), "10.244.1.1 10.244.2.1 ");
    world_patch(w, SERVICE, "{spec: {selector: {k8s-app: kube-dns}}}");
    assert_string_equal(endpoints(w), "");
    assert_false(kube_dns_wrote(world_get(w, "endpoints/kube-system/kube-dns")));
    world_patch(w, SERVICE, "{spec: {selector: null}}");
    assert_string_equal(endpoints(w), "10.244.1.1 10.244.2.1 ");
    world_patch(w, SERVICE, "{metadata: {labels: null}}");
    assert_string_equal(endpoints(w), "");
}

static void endpoints_written_by_hand_stay(void **state)
{
    struct world *w = *state;
    world_put(w, "{kind: Endpoints, metadata: {namespace: kube-system, name: kube-dns}, subsets: "
                 "[{addresses: [{ip: 192.0.2.53}], ports: [{port: 53}]}]}");
    assert_string_equal(endpoints(w), "192.0.2.53 ");
    world_delete(w, "endpoints/kube-system/kube-dns", "");
    assert_string_equal(endpoints(w), "10.244.1.1 10.244.2.1 ");
}

static void a_large_cluster_has_one_slice_that_seldom_changes(void **state)
{
    struct world *w = *state;
    for (int i = 3; i <= 5000; i++) {
        put_node(w, i, str_printf(world_arena(w), "10.%d.%d.0/24", i / 256, i % 256));
        if (i == 100) {
            world_advance(w, 2);
        }
    }
    size_t before = world_count(w, "", "");
    world_advance(w, 2);
    for (int i = 4990; i <= 5000; i++) {
        world_patch(w, str_printf(world_arena(w), "nodes/n%04d:status", i), NOT_READY);
        world_advance(w, 2);
    }
    assert_int_equal(world_count(w, "", ""), before);
    world_patch(w, "nodes/n0001:status", NOT_READY);
    assert_null(strchr(endpoints(w), '!'));
    assert_int_equal(world_count(w, "", ""), before + 2);
    const struct objects slices = world_list(w, "endpointslices", "");
    assert_int_equal(slices.n, 1);
    assert_int_equal(val_count(slices.items[0], "endpoints"), 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_nodes_that_answer_are_listed, open_world, close_world),
        cmocka_unit_test_setup_teardown(a_silent_node_leaves_unless_it_is_the_last, open_world,
                                        close_world),
        cmocka_unit_test_setup_teardown(a_selector_takes_the_endpoints_over, open_world,
                                        close_world),
        cmocka_unit_test_setup_teardown(endpoints_written_by_hand_stay, open_world, close_world),
        cmocka_unit_test_setup_teardown(a_large_cluster_has_one_slice_that_seldom_changes,
                                        open_world, close_world),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

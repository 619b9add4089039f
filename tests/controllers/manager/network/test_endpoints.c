/* test_endpoints.c - Endpoints, EndpointSlices, hints and mirroring. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "api/kube/object/words.h"
#include "tests/controllers/world.h"

static struct world *world_with_service(void)
{
    struct world *w =
        WORLD_OF(&endpoints_controller, &endpoint_slice_controller, &endpoint_mirror_controller);
    world_add_node(w, "n1", "east");
    world_add_node(w, "n2", "west");
    world_put(w, "{kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: "
                 "[{name: b, port: 80}, {name: a, port: 81}]}}");
    return w;
}

static void add_pods(struct world *w, int from, int to)
{
    for (int i = from; i < to; i++) {
        world_put(w, "{kind: Pod, metadata: {name: p%d, labels: {app: web}}, spec: {nodeName: n1}}",
                  i);
    }
    world_advance(w, 5);
}

/* The endpoints with a hint for `zone`; "" counts those without a hint. */
static size_t count_endpoints(struct world *w, const char *zone)
{
    struct objects slices = world_list(w, "endpointslices", "");
    size_t n = 0;
    for (size_t i = 0; i < slices.n; i++) {
        VAL_EACH (endpoint, val_at(slices.items[i], "endpoints")) {
            n += str_eq(val_str(val_first(val_at(endpoint, "hints.forZones")), "name"), zone);
        }
    }
    return n;
}

static void one_change_writes_one_slice_and_a_restart_none(void **state)
{
    (void)state;
    struct world *w = world_with_service();
    world_options(w)->settings.slice_endpoints_max = 3;
    add_pods(w, 0, 8);
    assert_int_equal(world_list(w, "endpointslices", "").n, 3);
    size_t before = world_count(w, "", "endpointslices");
    world_patch(w, "pods/p1", "{metadata: {labels: {app: other}}}");
    world_advance(w, 5);
    assert_int_equal(count_endpoints(w, ""), 7);
    assert_int_equal(world_count(w, "", "endpointslices"), before + 1);
    before = world_count(w, "", "");
    world_restart(w, 5);
    world_advance(w, 5);
    assert_int_equal(world_count(w, "", ""), before);
    world_patch(w, "services/web", "{spec: {selector: {app: other}}}");
    world_advance(w, 5);
    assert_int_equal(count_endpoints(w, ""), 1);
    assert_int_equal(world_list(w, "endpointslices", "").n, 1);
    world_destroy(&w);
}

static void a_lost_answer_leaves_no_second_slice(void **state)
{
    (void)state;
    struct world *w = world_with_service();
    world_advance(w, 1);
    world_delete(w, "endpointslices", "");
    world_advance(w, 0);
    world_hold(w, "endpointslices", true);
    world_fail(w, "POST", "endpointslices", ACTION_UNANSWERED, 1);
    add_pods(w, 0, 2);
    assert_int_equal(world_list(w, "endpointslices", "").n, 2);
    world_hold(w, "endpointslices", false);
    world_advance(w, 5);
    assert_int_equal(world_list(w, "endpointslices", "").n, 1);
    assert_int_equal(count_endpoints(w, ""), 2);
    world_destroy(&w);
}

static void endpoints_are_cut_at_a_thousand_and_slices_are_not(void **state)
{
    (void)state;
    struct world *w = world_with_service();
    world_put(w, "{kind: Node, metadata: {name: big}}");
    for (int i = 0; i < 1001; i++) {
        world_put(w,
                  "{kind: Pod, metadata: {name: p%d, labels: {app: web}}, spec: {nodeName: big}, "
                  "status: {podIPs: [{ip: 10.9.%d.%d}]}}",
                  i, i / 200, i % 200);
    }
    world_advance(w, 0);
    const struct val *endpoints = world_get(w, "endpoints/web");
    assert_int_equal(val_count(val_first(val_at(endpoints, "subsets")), "notReadyAddresses"), 1000);
    assert_non_null(meta_annotation(endpoints, "endpoints.kubernetes.io/over-capacity"));
    assert_int_equal(count_endpoints(w, ""), 1001);
    world_destroy(&w);
}

static void automatic_hints_follow_the_cpus_of_the_zones(void **state)
{
    (void)state;
    struct world *w = world_with_service();
    world_patch(w, "services/web",
                "{metadata: {annotations: {service.kubernetes.io/topology-mode: Auto}}}");
    add_pods(w, 0, 3);
    assert_int_equal(count_endpoints(w, ""), 3);
    add_pods(w, 3, 6);
    assert_int_equal(count_endpoints(w, "west"), 3);
    world_add_node(w, "n3", "west");
    world_advance(w, 5);
    assert_int_equal(count_endpoints(w, "west"), 4);
    assert_int_equal(count_endpoints(w, "east"), 2);
    world_destroy(&w);
}

static void handmade_endpoints_wait_for_their_service(void **state)
{
    (void)state;
    struct world *w = WORLD_OF(&endpoints_controller, &endpoint_mirror_controller);
    world_advance(w, 1);
    world_put(w, "{kind: Endpoints, metadata: {name: db}, subsets: [{addresses: [{ip: 10.1.1.1}, "
                 "{ip: 'fd00::1'}], ports: [{port: 5432}]}]}");
    world_advance(w, 60);
    assert_int_equal(count_endpoints(w, ""), 0);
    world_put(w, "{kind: Service, metadata: {name: db}, spec: {ports: [{port: 5432}]}}");
    world_advance(w, 5);
    assert_int_equal(world_list(w, "endpointslices", "").n, 2);
    world_delete(w, "services/db", "");
    world_advance(w, 5);
    assert_null(world_get(w, "endpoints/db"));
    assert_int_equal(world_list(w, "endpointslices", "").n, 0);
    world_destroy(&w);
}

/* The ports and then the pods of each subset or slice. */
static const char *groups_of(struct world *w, const struct val *group, const char *pods)
{
    struct bytes text = {0};
    VAL_EACH (port, val_at(group, "ports")) {
        bytes_printf(&text, "%s=%d ", val_str(port, "name"), (int)val_int(port, "port"));
    }
    VAL_EACH (address, val_at(group, pods)) {
        bytes_add_str(&text, val_str(address, "targetRef.name"));
    }
    return str_take_bytes(world_arena(w), &text);
}

static void named_ports_divide_the_pods(void **state)
{
    (void)state;
    struct world *w = world_with_service();
    world_put(w, "{kind: Service, metadata: {name: mixed}, spec: {selector: {app: m}, ports: ["
                 "{name: a, port: 1, targetPort: web}, {name: b, port: 2}, "
                 "{name: c, port: 3, targetPort: web}, "
                 "{name: d, port: 4, targetPort: web, protocol: UDP}]}}");
    static const char *const specs[] = {
        "containers: [{name: c, image: i, ports: [{name: web, containerPort: 80}]}]",
        "containers: [{name: c, image: i}], initContainers: [{name: s, image: i, restartPolicy: "
        "Always, ports: [{name: web, containerPort: 81}]}]"};
    for (size_t i = 0; i < ARRAY_LEN(specs); i++) {
        world_put(w,
                  "{kind: Pod, metadata: {name: p%zu, labels: {app: m}}, spec: {nodeName: n1, %s}}",
                  i, specs[i]);
    }
    world_advance(w, 5);
    struct val *found = val_new_list(world_arena(w));
    VAL_EACH (subset, val_at(world_get(w, "endpoints/mixed"), "subsets")) {
        words_add(world_arena(w), found, groups_of(w, subset, "addresses"));
    }
    OBJECTS_EACH (slice, world_list(w, "endpointslices", "kubernetes.io/service-name=mixed")) {
        words_add(world_arena(w), found, groups_of(w, slice, "endpoints"));
    }
    assert_string_equal(words_join(world_arena(w), words_sort_unique(found), "; "),
                        "a=80 b=2 c=80 p0; a=80 c=80 p0; a=81 b=2 c=81 p1; a=81 c=81 p1; b=2 p0p1");
    world_destroy(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_change_writes_one_slice_and_a_restart_none),
        cmocka_unit_test(a_lost_answer_leaves_no_second_slice),
        cmocka_unit_test(endpoints_are_cut_at_a_thousand_and_slices_are_not),
        cmocka_unit_test(automatic_hints_follow_the_cpus_of_the_zones),
        cmocka_unit_test(handmade_endpoints_wait_for_their_service),
        cmocka_unit_test(named_ports_divide_the_pods),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

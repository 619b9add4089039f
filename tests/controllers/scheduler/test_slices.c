/* test_slices.c - cycles that pause at each look at the clock, while the cluster changes. */
#include "api/kube/object/pod.h"
#include "api/kube/object/quantity.h"
#include "tests/controllers/scheduler/scene.h"
#include "tests/controllers/world_internal.h"

#define N_NODES 50
#define N_SEEDS 6
#define N_STEPS 500
#define APART                                                                                      \
    "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: " \
    "kubernetes.io/hostname, labelSelector: {matchExpressions: [{key: apart, operator: "           \
    "Exists}]}}]}}"

struct stage {
    struct world *w;
    int64_t cpu_us;
    int n_nodes, n_pods;
};

static int64_t read_racing_clock(void *arg)
{
    struct stage *stage = arg;
    return stage->cpu_us += MANAGER_SLICE_US;
}

static void add_node(struct stage *stage)
{
    world_add_node(stage->w, str_printf(world_arena(stage->w), "n%d", stage->n_nodes++), "");
}

static void open_stage(struct stage *stage, uint64_t seed)
{
    const struct controller *const controllers[] = {
        &scheduler_controller, &resource_claim_controller, &volume_binder_controller, NULL};
    *stage = (struct stage){.w = world_create(controllers, seed)};
    world_options(stage->w)->binds_pods = false;
    stage->w->discards_events = true;
    while (stage->n_nodes < N_NODES) {
        add_node(stage);
    }
    world_advance(stage->w, 0);
    manager_set_cpu_clock(stage->w->hosts[0].manager, read_racing_clock, stage);
}

static void take_turns(struct stage *stage, int n)
{
    for (int i = 0; i < n; i++) {
        host_turn(stage->w, &stage->w->hosts[0]);
    }
}

static const char *node_of(struct world *w, const char *pod)
{
    return val_str(world_get(w, str_printf(world_arena(w), "pods/%s", pod)), "spec.nodeName");
}

static void nodes_that_fitted_before_a_pause_are_checked_again(void **state)
{
    (void)state;
    struct stage stage;
    open_stage(&stage, 1);
    struct world *w = stage.w;
    scene_pod(w, "p", 8, "");
    take_turns(&stage, 1);
    assert_int_equal(world_count(w, "POST", "pods:binding"), 0);
    for (int i = 0; i < N_NODES - 1; i++) {
        const char *name = str_printf(world_arena(w), "n%d", i);
        const char *path = str_printf(world_arena(w), "nodes/%s", name);
        if (i % 3 == 0) {
            scene_pod(w, name, 1, str_printf(world_arena(w), "nodeName: %s", name));
        } else if (i % 3 == 1) {
            world_patch(w, path, "{spec: {unschedulable: true}}");
        } else {
            world_delete(w, path, "");
        }
    }
    world_advance(w, 1);
    assert_string_equal(node_of(w, "p"), "n49");
    world_destroy(&w);
}

static void a_cycle_ends_although_nodes_keep_coming(void **state)
{
    (void)state;
    struct stage stage;
    open_stage(&stage, 1);
    scene_pod(stage.w, "p", 1, "");
    int n_turns = 0;
    for (; n_turns < 20 && node_of(stage.w, "p")[0] == '\0'; n_turns++) {
        add_node(&stage);
        take_turns(&stage, 1);
    }
    assert_in_range(n_turns, 3, 19);
    world_destroy(&stage.w);
}

static void a_node_that_joins_during_a_pause_is_not_missed(void **state)
{
    (void)state;
    struct stage stage;
    open_stage(&stage, 1);
    scene_pod(stage.w, "p", 1, "nodeSelector: {kubernetes.io/hostname: n50}");
    take_turns(&stage, 1);
    add_node(&stage);
    world_advance(stage.w, 2);
    assert_string_equal(node_of(stage.w, "p"), "n50");
    world_destroy(&stage.w);
}

static void victims_are_those_of_the_last_slice(void **state)
{
    (void)state;
    struct stage stage;
    open_stage(&stage, 1);
    struct world *w = stage.w;
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < N_NODES; i++) {
            const char *name = str_printf(world_arena(w), "r%d-%d", round, i);
            if (round == 1) {
                world_delete(w, str_printf(world_arena(w), "pods/r0-%d", i),
                             "{gracePeriodSeconds: 0}");
            }
            scene_pod(
                w, name, 8,
                str_printf(world_arena(w), "nodeName: n%d, priority: %d", i, round == 0 ? 0 : 9));
        }
        if (round == 0) {
            scene_pod(w, "p", 8, "priority: 5");
            take_turns(&stage, 15); /* it is halfway through the candidates */
        }
    }
    world_advance(w, 5);
    assert_int_equal(world_count(w, "DELETE", "pods"), 0);
    assert_false(val_has(world_get(w, "pods/p"), "status.nominatedNodeName"));
    expect_outcome(w, "p", "No preemption victims found");
    world_destroy(&w);
}

static void room_that_appears_during_a_pause_spares_the_victims(void **state)
{
    (void)state;
    struct stage stage;
    open_stage(&stage, 1);
    struct world *w = stage.w;
    for (int i = 0; i < N_NODES; i++) {
        scene_pod(w, str_printf(world_arena(w), "r%d", i), 8,
                  str_printf(world_arena(w), "nodeName: n%d", i));
    }
    scene_pod(w, "p", 8, "priority: 5");
    take_turns(&stage, 15); /* it is halfway through the candidates */
    world_delete(w, "pods/r7", "{gracePeriodSeconds: 0}");
    world_advance(w, 5);
    assert_int_equal(world_count(w, "DELETE", "pods"), 0);
    assert_string_equal(node_of(w, "p"), "n7");
    world_destroy(&w);
}

static void a_pod_that_grows_during_a_pause_is_filtered_again(void **state)
{
    (void)state;
    struct stage stage;
    open_stage(&stage, 1);
    struct world *w = stage.w;
    scene_pod(w, "p", 1, "");
    take_turns(&stage, 1);
    world_patch(w, "pods/p:resize",
                "{spec: {containers: [{name: c, image: i, resources: "
                "{requests: {cpu: 9}}}]}}");
    world_advance(w, 5);
    expect_outcome(w, "p", "Insufficient cpu");
    world_destroy(&w);
}

/* --- random changes --- */

static uint64_t below(struct stage *stage, int n)
{
    return rng_below(&stage->w->model.rng, (uint64_t)n);
}

static void add_supply(struct stage *stage, int step)
{
    struct world *w = stage->w;
    int node = (int)below(stage, stage->n_nodes);
    if (below(stage, 2) == 0) {
        world_put(
            w,
            "{kind: ResourceSlice, metadata: {name: s%d}, spec: {driver: d.example, nodeName: "
            "n%d, pool: {name: s%d, resourceSliceCount: 1}, devices: [{name: a}]}}",
            step, node, step);
        return;
    }
    world_put(w,
              "{kind: PersistentVolume, metadata: {name: v%d}, spec: {storageClassName: late, "
              "accessModes: [ReadWriteOnce], capacity: {storage: 9}, local: {path: /v}, "
              "nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: "
              "kubernetes.io/hostname, operator: In, values: [n%d]}]}]}}}}",
              step, node);
}

static void add_pod(struct stage *stage)
{
    struct world *w = stage->w;
    const char *name = str_printf(world_arena(w), "p%d", stage->n_pods++);
    const char *const specs[] = {
        "",
        "priority: 5",
        APART,
        "nodeSelector: {pool: rare}",
        "resourceClaims: [{name: c, resourceClaimTemplateName: t}]",
        str_printf(world_arena(w), "volumes: [{name: v, persistentVolumeClaim: {claimName: %s}}]",
                   name),
    };
    uint64_t kind = below(stage, ARRAY_LEN(specs));
    if (kind == ARRAY_LEN(specs) - 1) {
        world_put(w,
                  "{kind: PersistentVolumeClaim, metadata: {name: %s}, spec: {storageClassName: "
                  "late, accessModes: [ReadWriteOnce], resources: {requests: {storage: 5}}}}",
                  name);
    }
    world_put(w,
              "{kind: Pod, metadata: {name: %s, labels: {%s: x}}, spec: {containers: [{name: c, "
              "image: i, resources: {requests: {cpu: %d}}}], %s}}",
              name, str_eq(specs[kind], APART) ? "apart" : "app", 3 + (int)below(stage, 6),
              specs[kind]);
}

static void change_something(struct stage *stage, int step)
{
    struct world *w = stage->w;
    const char *node = str_printf(world_arena(w), "nodes/n%d", (int)below(stage, stage->n_nodes));
    const char *pod = str_printf(world_arena(w), "pods/p%d", (int)below(stage, stage->n_pods + 1));
    uint64_t choice = below(stage, 20);
    if (choice < 7 && step < N_STEPS * 3 / 4) {
        add_pod(stage);
    } else if (choice == 7) {
        add_node(stage);
    } else if (choice == 8) {
        add_supply(stage, step);
    } else if (choice == 9) {
        (void)world_try(w, "DELETE", node, "{}");
    } else if (choice == 10 && world_get(w, node) != NULL) {
        world_patch(w, node, "{metadata: {labels: {pool: rare}}}");
    } else if (choice == 11 && world_get(w, node) != NULL) {
        world_patch(w, node, "{spec: {unschedulable: %s}}", below(stage, 2) ? "true" : "false");
    } else if (choice == 12) {
        (void)world_try(w, "DELETE", pod, "{gracePeriodSeconds: 0}");
    }
}

static void assert_nothing_is_overbooked(struct world *w)
{
    struct arena *a = world_arena(w);
    struct dict cpus = {.arena = a};
    struct dict taken = {.arena = a};
    OBJECTS_EACH (pod, world_list(w, "pods", "")) {
        struct slice node = val_slice(pod, "spec.nodeName");
        if (node.len > 0) {
            int64_t *sum = dict_ensure(&cpus, node, sizeof(*sum));
            *sum += quantity_value(quantities_get(pod_requests(a, pod, POD_WITH_STATUS), "cpu"));
            assert_true(*sum <= 8);
            assert_true(meta_label(pod, "apart") == NULL || dict_add(&taken, node));
        }
    }
    OBJECTS_EACH (claim, world_list(w, "resourceclaims", "")) {
        VAL_EACH (result, val_at(claim, "status.allocation.devices.results")) {
            assert_true(dict_add(&taken, val_slice(result, "pool")));
        }
    }
}

/* A new scheduler looks at all nodes without a pause, so it would place what this one has missed. */
static void no_room_is_overbooked_or_overlooked(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= N_SEEDS; seed++) {
        struct stage stage;
        open_stage(&stage, seed);
        struct world *w = stage.w;
        world_put(w, "{kind: DeviceClass, metadata: {name: any}}");
        world_put(w, "{kind: ResourceClaimTemplate, metadata: {name: t}, spec: {spec: {devices: "
                     "{requests: [{name: r, exactly: {deviceClassName: any}}]}}}}");
        world_put(w, "{kind: StorageClass, metadata: {name: late}, volumeBindingMode: "
                     "WaitForFirstConsumer, provisioner: kubernetes.io/no-provisioner}");
        for (int step = 0; step < N_STEPS; step++) {
            change_something(&stage, step);
            take_turns(&stage, (int)below(&stage, 12));
            if (step % 40 == 0) {
                world_advance(w, 1);
            }
        }
        world_advance(w, 60);
        assert_nothing_is_overbooked(w);
        const char *placed = world_column(w, "pods", "", "spec.nodeName");
        world_restart(w, 0);
        world_advance(w, 5);
        assert_string_equal(world_column(w, "pods", "", "spec.nodeName"), placed);
        world_destroy(&w);
    }
}

static void a_label_that_begins_to_matter_during_a_pause_counts(void **state)
{
    (void)state;
    struct stage stage;
    open_stage(&stage, 1);
    world_put(stage.w, "{kind: Pod, metadata: {name: p, labels: {apart: x}}, spec: {nodeSelector: "
                       "{kubernetes.io/hostname: n7}}}");
    take_turns(&stage, 1);
    assert_int_equal(world_count(stage.w, "POST", "pods:binding"), 0);
    scene_pod(stage.w, "objector", 1, "nodeName: n7, " APART);
    world_advance(stage.w, 1);
    expect_outcome(stage.w, "p", "existing pods anti-affinity");
    world_destroy(&stage.w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nodes_that_fitted_before_a_pause_are_checked_again),
        cmocka_unit_test(a_cycle_ends_although_nodes_keep_coming),
        cmocka_unit_test(a_node_that_joins_during_a_pause_is_not_missed),
        cmocka_unit_test(victims_are_those_of_the_last_slice),
        cmocka_unit_test(room_that_appears_during_a_pause_spares_the_victims),
        cmocka_unit_test(a_pod_that_grows_during_a_pause_is_filtered_again),
        cmocka_unit_test(no_room_is_overbooked_or_overlooked),
        cmocka_unit_test(a_label_that_begins_to_matter_during_a_pause_counts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

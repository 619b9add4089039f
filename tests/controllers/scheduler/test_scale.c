/* test_scale.c - fill 5,000 nodes without a server, and print the CPU time for each pod.
 *
 * The time covers queues, cycles and the encoding of bindings. It leaves out the cache and events.
 */
#include <time.h>

#include "api/kube/object/scan.h"
#include "api/kube/object/yaml.h"
#include "controllers/frame/manager.h"
#include "tests/controllers/scheduler/scene.h"

#define N_NODES 5000
#define SELECTOR "labelSelector: {matchLabels: {app: web}}"

struct shape {
    const char *name, *spec;
    int pods_per_node; /* the nodes' limit; each case allows one pod on a node */
};

static void load(struct manager *m, struct arena *a, const struct kube_resource *resource,
                 const char *yaml)
{
    const char *error = NULL;
    struct val *object = kube_yaml_parse(a, slice_str(yaml), &error);
    struct cache_table *table = cache_table_of(manager_cache(m), resource);
    for (int i = 0; i < N_NODES; i++) {
        const char *name = str_printf(a, "o%d", i);
        val_set_str(a, object, "metadata.name", name);
        val_set_str(a, object, "metadata.uid", name);
        if (resource == KUBE_RESOURCE(nodes)) {
            meta_set_label(a, object, "kubernetes.io/hostname", name);
            meta_set_label(a, object, "zone", str_printf(a, "z%d", i % 4));
        }
        cache_list_put(table, object);
    }
}

static void fill(const struct shape *shape)
{
    const struct controller *const controllers[] = {&scheduler_controller, NULL};
    const struct controller_settings settings = {.instance = "test"};
    struct arena *a = xarena_create(0);
    struct manager *m = manager_create(controllers, &settings, 1);
    manager_discover(m, NULL, 0, "");
    load(m, a, KUBE_RESOURCE(nodes),
         str_printf(a, "{status: {allocatable: {cpu: 4, memory: 8Gi, pods: %d}}}",
                    shape->pods_per_node));
    load(m, a, KUBE_RESOURCE(pods),
         str_printf(a,
                    "{metadata: {namespace: d, labels: {app: web}}, spec: {schedulerName: "
                    "default-scheduler, containers: [{image: i}], %s}}",
                    shape->spec));
    struct dict used = {.arena = a};
    clock_t start = clock();
    while (manager_step(m)) {
        struct action *action = manager_next_action(m);
        if (action != NULL) {
            dict_add(&used,
                     slice_str(str_of_slice(a, kube_scan_path(action->json, "target.name"))));
            action->on_success = NULL;
            manager_complete(m, action, 201, slice_str("{}"));
            assert_null(dict_get(&used, slice_str(""))); /* a refusal */
        }
    }
    print_message("%s: %.1f microseconds a pod\n", shape->name,
                  (double)(clock() - start) * 1e6 / CLOCKS_PER_SEC / N_NODES);
    assert_int_equal(used.n, N_NODES);
    manager_destroy(&m);
    arena_destroy(&a);
}

static void sampling_finds_the_last_free_node(void **state)
{
    (void)state;
    static const struct shape shapes[] = {
        {"plain", "", 1},
        {"spread",
         "topologySpreadConstraints: [{topologyKey: zone, maxSkew: 5, whenUnsatisfiable: "
         "ScheduleAnyway, " SELECTOR "}, {topologyKey: kubernetes.io/hostname, maxSkew: 3, "
         "whenUnsatisfiable: ScheduleAnyway, " SELECTOR "}]",
         1},
        {"anti-affinity",
         "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: "
         "[{topologyKey: kubernetes.io/hostname, " SELECTOR "}]}}",
         110},
    };
    for (size_t i = 0; i < ARRAY_LEN(shapes); i++) {
        fill(&shapes[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(sampling_finds_the_last_free_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

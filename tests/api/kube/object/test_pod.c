/* What follows from a pod: resources, placement and references. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "api/kube/object/pod.h"
#include "api/kube/object/yaml.h"

#define CPU(n) "resources: {requests: {cpu: " #n "}}"
#define SIDECAR(n) "{restartPolicy: Always, " CPU(n) "}"

static struct val *tree(struct arena *a, const char *yaml)
{
    const char *error = NULL;
    struct val *v = kube_yaml_parse(a, slice_str(str_printf(a, "{%s}", yaml)), &error);
    assert_non_null(v);
    return v;
}

static void requests_are_the_peak(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    static const char *const rows[][3] = {
        {"containers add up", "spec: {containers: [{" CPU(1) "}, {" CPU(500m) "}]}", "1500m"},
        {"init containers take turns", "spec: {initContainers: [{" CPU(3) "}, {" CPU(2) "}]}", "3"},
        {"only earlier sidecars run beside an init container",
         "spec: {initContainers: [" SIDECAR(1) ", {" CPU(8) "}, " SIDECAR(2) "]}", "9"},
        {"the pod's own request wins, and overhead is added",
         "spec: {" CPU(4) ", overhead: {cpu: 1}, containers: [{" CPU(1) "}]}", "5"},
        {"the totals of the status have the overhead in them already",
         "spec: {" CPU(2) ", overhead: {cpu: 1}}, status: {" CPU(5) "}", "5"},
        {"a shrinking container still holds its share",
         "spec: {containers: [{" CPU(1) "}]}, status: {containerStatuses: [{" CPU(2) "}]}", "2"},
        {"a share that moves between containers counts once",
         "spec: {containers: [{name: a, " CPU(1) "}, {name: b, " CPU(
             3) "}]}, status: "
                "{containerStatuses: [{name: a, " CPU(3) "}, {name: b, " CPU(1) "}]}",
         "4"},
        {"an init container holds what it was granted",
         "spec: {initContainers: [{" CPU(1) "}]}, status: {initContainerStatuses: "
                                            "[{allocatedResources: {cpu: 2}}]}",
         "2"},
        {"an infeasible resize does not count",
         "spec: {containers: [{" CPU(9) "}]}, status: {containerStatuses: [{" CPU(
             2) "}], conditions: [{type: PodResizePending, reason: Infeasible}]}",
         "2"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *cpu = val_str(pod_requests(a, tree(a, rows[i][1]), POD_WITH_STATUS), "cpu");
        if (!str_eq(cpu, rows[i][2])) {
            fail_msg("%s: %s", rows[i][0], cpu);
        }
    }
    arena_destroy(&a);
}

static void terms_select_nodes(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    static const struct {
        const char *term;
        bool matches;
    } rows[] = {
        {"", false},
        {"matchExpressions: [{key: cores, operator: Gt, values: ['9']}]", true},
        {"matchExpressions: [{key: cores, operator: Lt, values: ['16']}]", false},
        {"matchExpressions: [{key: zone, operator: NotIn, values: [a]}]", true},
        {"matchExpressions: [{key: cores, operator: DoesNotExist}]", false},
        {"matchFields: [{key: metadata.name, operator: In, values: [one]}]", true},
    };
    const struct val *node = tree(a, "metadata: {name: one, labels: {cores: '16'}}");
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (node_term_matches(tree(a, rows[i].term), node) != rows[i].matches) {
            fail_msg("{%s}", rows[i].term);
        }
    }
    arena_destroy(&a);
}

static void tolerations_cover_taints(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    const struct val *taint = tree(a, "key: k, value: v, effect: NoExecute");
    assert_true(toleration_matches(tree(a, "operator: Exists"), taint));
    assert_true(toleration_matches(tree(a, "key: k, value: v"), taint));
    assert_false(toleration_matches(tree(a, "key: k"), taint));
    assert_false(toleration_matches(tree(a, "operator: Exists, effect: NoSchedule"), taint));
    arena_destroy(&a);
}

static void references_are_found_everywhere(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    const struct val *pod =
        tree(a, "metadata: {name: p}, spec: {imagePullSecrets: [{name: c}], ephemeralContainers: "
                "[{envFrom: [{secretRef: {name: a}}]}], volumes: [{name: v, ephemeral: {}}, "
                "{projected: {sources: [{secret: {name: b}}, {configMap: {name: m}}]}}]}");
    assert_string_equal(kube_json_text(a, pod_secret_names(a, pod)), "[\"a\",\"b\",\"c\"]");
    assert_string_equal(kube_json_text(a, pod_config_map_names(a, pod)), "[\"m\"]");
    assert_string_equal(kube_json_text(a, pod_claim_names(a, pod)), "[\"p-v\"]");
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(requests_are_the_peak),
        cmocka_unit_test(terms_select_nodes),
        cmocka_unit_test(tolerations_cover_taints),
        cmocka_unit_test(references_are_found_everywhere),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

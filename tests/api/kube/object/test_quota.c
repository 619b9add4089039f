/* test_quota.c - what objects count against a quota, and which scopes they are in. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/quota.h"
#include "api/kube/object/timestamp.h"
#include "api/kube/object/yaml.h"
#include "base/assert.h"

#define DELETED "metadata: {deletionTimestamp: '1970-01-01T00:00:00Z', deletionGracePeriodSeconds: "
#define SELECTOR "spec: {scopeSelector: {matchExpressions: [{scopeName: "

static struct val *parse(struct arena *a, const char *text)
{
    const char *error = NULL;
    struct val *tree = kube_yaml_parse(a, slice_str(text), &error);
    assert_non_null(tree);
    return tree;
}

static void usage_is_reported_under_names_that_count(void **state)
{
    static const struct {
        const char *claim, *group, *plural, *object, *name, *amount;
    } rows[] = {
        {"any object is counted", "apps", "deployments", "{}", "count/deployments.apps", "1"},
        {"an ended pod is no pod", "", "pods", "status: {phase: Failed}", "pods", ""},
        {"an ended pod is an object", "", "pods", "status: {phase: Failed}", "count/pods", "1"},
        {"a pod in its grace period counts", "", "pods", DELETED "90}", "pods", "1"},
        {"a pod after it does not", "", "pods", DELETED "30}", "pods", ""},
        {"extended resources count as requests", "", "pods",
         "spec: {containers: [{resources: {requests: {a.io/gpu: '2', hugepages-2Mi: 2Mi}}}]}",
         "requests.a.io/gpu", "2"},
        {"a balancer without allocation counts its stated ports", "", "services",
         "spec: {type: LoadBalancer, allocateLoadBalancerNodePorts: false, ports: [{nodePort: 1}, "
         "{}]}",
         "services.nodeports", "1"},
        {"a claim counts what was allocated", "", "persistentvolumeclaims",
         "{spec: {storageClassName: c, resources: {requests: {storage: 1Gi}}}, status: "
         "{allocatedResources: {storage: 2Gi}}}",
         "c.storageclass.storage.k8s.io/requests.storage", "2Gi"},
        {"alternatives count with their largest", "resource.k8s.io", "resourceclaims",
         "spec: {devices: {requests: [{exactly: {deviceClassName: c, count: 1}}, {firstAvailable: "
         "[{deviceClassName: c, count: 2}, {deviceClassName: c, count: 4}]}]}}",
         "c.deviceclass.resource.k8s.io/devices", "5"},
    };
    (void)state;
    struct arena *a = xarena_create(4096);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct val *usage = quota_usage(a, rows[i].group, rows[i].plural,
                                              parse(a, rows[i].object), 60 * TIMESTAMP_SECOND);
        if (!str_eq(val_str(val_get(usage, rows[i].name), ""), rows[i].amount)) {
            fail_msg("%s", rows[i].claim);
        }
        VAL_EACH (amount, usage) {
            assert_true(quota_counts(rows[i].group, rows[i].plural, amount->key));
            assert_false(quota_counts("example.com", rows[i].plural, amount->key));
        }
    }
    arena_destroy(&a);
}

static void scopes_select_objects(void **state)
{
    static const struct {
        const char *claim, *plural, *quota, *inside, *outside;
    } rows[] = {
        {"all scopes have to match", "pods", "spec: {scopes: [BestEffort, NotTerminating]}", "{}",
         "spec: {activeDeadlineSeconds: 1}"},
        {"NotIn takes pods without a class", "pods",
         SELECTOR "PriorityClass, operator: NotIn, values: [high]}]}}", "{}",
         "spec: {priorityClassName: high}"},
        {"an empty namespace selector crosses namespaces", "pods",
         "spec: {scopes: [CrossNamespacePodAffinity]}",
         "spec: {affinity: {podAffinity: {preferredDuringSchedulingIgnoredDuringExecution: "
         "[{podAffinityTerm: {namespaceSelector: {}}}]}}}",
         "{}"},
        {"a claim's current class counts too", "persistentvolumeclaims",
         SELECTOR "VolumeAttributesClass, operator: In, values: [gold]}]}}",
         "status: {currentVolumeAttributesClassName: gold}",
         "spec: {volumeAttributesClassName: tin}"},
    };
    (void)state;
    struct arena *a = xarena_create(4096);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct val *quota = parse(a, rows[i].quota);
        if (!quota_in_scope(quota, "", rows[i].plural, parse(a, rows[i].inside)) ||
            quota_in_scope(quota, "", rows[i].plural, parse(a, rows[i].outside)) ||
            quota_in_scope(quota, "", "secrets", NULL)) {
            fail_msg("%s", rows[i].claim);
        }
    }
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(usage_is_reported_under_names_that_count),
        cmocka_unit_test(scopes_select_objects),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

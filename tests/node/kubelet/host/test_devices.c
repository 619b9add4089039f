/* test_devices.c - the choice of devices, and the two checkpoints. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/pod.h"
#include "node/kubelet/device/claim_list.h"
#include "node/kubelet/device/ledger.h"
#include "tests/node/kubelet/host/scratch.h"

static void assert_json(struct arena *a, const struct val *tree, const char *expected)
{
    if (!val_equal(tree, yaml(a, expected))) {
        fail_msg("%s is not %s", kube_json_text(a, tree), expected);
    }
}

static void only_the_devices_of_ended_init_containers_are_reused(void **state)
{
    struct arena *a = *state;
    const struct val *pod = yaml(
        a, "{metadata: {uid: u}, spec: {initContainers: [{name: first, count: 2, gets: [b, d]},"
           "{name: side, restartPolicy: Always, count: 1, gets: [b]}, {name: last, count: 1, gets: "
           "[d]}],"
           "containers: [{name: one, count: 2, gets: [d, e]}, {name: two, count: 2, gets: [f]}]}}");
    const struct val *healthy = yaml(a, "[a, b, d, e, f]");
    struct val *ledger = yaml(a, "[{PodUID: other, ResourceName: r, DeviceIDs: {'0': [a]}},"
                                 " {PodUID: other, ResourceName: s, DeviceIDs: {'0': [b]}}]");
    POD_EACH_CONTAINER (container, pod) {
        struct device_need need = {pod, container, "r", val_int(container, "count")};
        struct val *ids = device_choose(a, device_offer(a, ledger, &need, healthy), NULL, need.n);
        assert_true(val_equal(ids, val_get(container, "gets")));
        val_push(ledger, ledger_entry(a, &need, ids, NULL, slice_str("")));
    }
}

static void a_preference_counts_only_for_free_devices(void **state)
{
    struct arena *a = *state;
    struct device_offer offer = {yaml(a, "[k]"), yaml(a, "[a, b, c]")};
    assert_json(a, device_choose(a, offer, yaml(a, "[taken, c, c, k]"), 3), "[k, c, a]");
}

/* test_node_devices.py shows that upstream's kubelet accepts such a checksum. */
static void the_ledger_has_upstreams_checksum(void **state)
{
    static const char text[] =
        "{\"Data\":{\"PodDeviceEntries\":[{\"PodUID\":\"u\",\"ContainerName\":\"c\","
        "\"ResourceName\":\"a.b/"
        "c\",\"DeviceIDs\":{\"-1\":[\"y\"],\"0\":[\"x\",\"z\"]},\"AllocResp\":\"CgA=\"}],"
        "\"RegisteredDevices\":{\"a.b/c\":[\"x\",\"y\"],\"a.b/d\":[]}},\"Checksum\":551808481}";
    struct arena *a = *state;
    const struct val *registered = NULL;
    const struct val *ledger = ledger_decode(a, slice_str(text), &registered);
    assert_string_equal(ledger_encode(a, ledger, val_clone(a, registered)), text);
    assert_null(ledger_decode(a, slice_of(text, sizeof(text) - 2), &registered));
}

static void a_device_on_two_numa_nodes_is_one_device(void **state)
{
    struct arena *a = *state;
    const struct val *devices =
        yaml(a, "[{ID: a, topology: {nodes: [{ID: 10}, {ID: 2}]}}, {ID: b}]");
    const struct val *entry = ledger_entry(a, &(struct device_need){.resource = "r"},
                                           yaml(a, "[a, b]"), devices, slice_str(""));
    assert_string_equal(kube_json_text(a, val_get(entry, "DeviceIDs")),
                        "{\"-1\":[\"b\"],\"2\":[\"a\"],\"10\":[\"a\"]}");
    assert_json(a, ledger_ids(a, entry), "[b, a]");
}

static void a_container_gets_the_devices_of_its_requests(void **state)
{
    struct arena *a = *state;
    const struct val *list =
        yaml(a, "[{Namespace: ns, ClaimName: made, DriverState: {d: {Devices: ["
                "{DeviceName: x, RequestNames: [gpu/large]}, {DeviceName: w, RequestNames: [gpus]},"
                "{DeviceName: all}]}}}, {Namespace: ns, ClaimName: extended, DriverState: {d: "
                "{Devices: [{DeviceName: e, RequestNames: [r1]}, {RequestNames: [r2]}]}}}]");
    struct val *pod = yaml(
        a, "{metadata: {namespace: ns}, spec: {resourceClaims: [{name: c}, {name: needless}]}}");
    struct val *claims = val_new_map(a);
    assert_non_null(claims_of_pod(a, pod, claims));
    val_set(a, pod, "status",
            yaml(a,
                 "{resourceClaimStatuses: [{name: c, resourceClaimName: made}, {name: needless}],"
                 "extendedResourceClaimStatus: {resourceClaimName: extended, requestMappings: ["
                 "{containerName: main, requestName: r1}, {containerName: b, requestName: r2}]}}"));
    assert_null(claims_of_pod(a, pod, claims));
    assert_json(a, claims, "{made: true, extended: false}");

    const struct val *container =
        yaml(a, "{name: main, resources: {claims: [{name: c, request: gpu}, {name: needless}]}}");
    struct val *names = val_new_list(a);
    VAL_EACH (claim, claims_of_container(a, list, pod, container)) {
        VAL_EACH (device, val_get(claim, "claim_resources")) {
            val_push(names, val_new_str(a, val_str(device, "DeviceName")));
        }
    }
    assert_json(a, names, "[x, all, e]");
}

static void a_changed_list_of_claims_is_refused(void **state)
{
    struct arena *a = *state;
    char *text = str_copy(a, claim_list_encode(a, yaml(a, "[{ClaimName: abc, prepared: true}]")));
    assert_json(a, claim_list_decode(a, slice_str(text)),
                "[{ClaimName: abc, PodUIDs: {}, DriverState: {}}]");
    *strstr(text, "abc") = 'x';
    assert_null(claim_list_decode(a, slice_str(text)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_devices_of_ended_init_containers_are_reused),
        cmocka_unit_test(a_preference_counts_only_for_free_devices),
        cmocka_unit_test(the_ledger_has_upstreams_checksum),
        cmocka_unit_test(a_device_on_two_numa_nodes_is_one_device),
        cmocka_unit_test(a_container_gets_the_devices_of_its_requests),
        cmocka_unit_test(a_changed_list_of_claims_is_refused),
    };
    return cmocka_run_group_tests(tests, scratch_open, scratch_close);
}

/* test_devices.c - devices and CPUs, when checkpoints are lost and plugins or containers hang. */
#include <stdio.h>
#include <utime.h>

#include "node/kubelet/device/ledger.h"
#include "tests/node/kubelet/shell/rig.h"

#define ONE_GPU "resources: {limits: {" GPU ": '1'}}"
#define ONE_CPU "resources: {limits: {cpu: '1', memory: 10Mi}}"
#define STATIC_CPUS "cpuManagerPolicy: static, reservedSystemCPUs: '0'"
#define CHECKPOINT RIG_ROOT "/device-plugins/kubelet_internal_checkpoint"

static const char *device_of(struct rig *r, const char *pod)
{
    return val_str(val_find(val_at(runtime_running(r, pod), "config.envs"), "key", "DEVICE"),
                   "value");
}

static bool has_cpus(struct rig *r, const char *pod, const char *set)
{
    return val_str_is(runtime_running(r, pod), "config.linux.resources.cpuset_cpus", set);
}

static const struct val *health_in(struct rig *r, const char *pod, const char *resource)
{
    const struct val *status =
        val_first(val_at(api_get(r, KUBE_RESOURCE(pods), pod), "status.containerStatuses"));
    return val_first(val_get(
        val_find(val_get(status, "allocatedResourcesStatus"), "name", resource), "resources"));
}

static bool has_health(struct rig *r, const char *pod, const char *resource, const char *health)
{
    return val_str_is(health_in(r, pod, resource), "health", health);
}

/* --- device plugins --- */

/* Leaves the kubelet and the plugin stopped. */
static struct fake *run_a_pod_with_a_device(struct rig *r)
{
    struct fake *plugin = fake_device_plugin(r, GPU);
    rig_start(r, "");
    rig_pass(r, 2);
    rig_add_pod(r, "old", "", ONE_GPU);
    RIG_AWAIT(r, 10, rig_phase_is(r, "old", "Running"));
    assert_string_equal(device_of(r, "old"), "d0");
    rig_stop(r);
    fake_stop(plugin);
    return plugin;
}

static void a_container_awaits_its_device_when_the_checkpoint_is_damaged(void **state)
{
    struct rig *r = *state;
    struct fake *plugin = run_a_pod_with_a_device(r);
    assert_null(file_write(r->a, CHECKPOINT, slice_str("{\"Data\":"), 0600));
    runtime_end_container(r, "old");
    rig_start(r, "");
    rig_add_pod(r, "plain", "", "");
    RIG_AWAIT(r, 10, rig_phase_is(r, "plain", "Running"));
    rig_pass(r, 30);
    assert_null(runtime_running(r, "old"));
    fake_start(plugin);
    RIG_AWAIT(r, 5, runtime_running(r, "old") != NULL);
    assert_string_equal(device_of(r, "old"), "d0");
}

static void a_container_keeps_its_device_though_the_checkpoint_lists_no_plugin(void **state)
{
    struct rig *r = *state;
    run_a_pod_with_a_device(r);
    const struct val *registered = NULL;
    struct val *ledger =
        ledger_decode(r->a, slice_str(file_read_kernel(r->a, CHECKPOINT)), &registered);
    const char *text = ledger_encode(r->a, ledger, val_new_map(r->a));
    assert_null(file_write(r->a, CHECKPOINT, slice_str(text), 0600));
    runtime_end_container(r, "old");
    rig_start(r, "");
    RIG_AWAIT(r, 400, runtime_running(r, "old") != NULL);
    assert_string_equal(device_of(r, "old"), "d0");
}

static void a_pod_shows_the_health_of_its_device(void **state)
{
    struct rig *r = *state;
    struct fake *plugin = fake_device_plugin(r, GPU);
    rig_start(r, "");
    rig_pass(r, 2);
    rig_add_pod(r, "p", "", "resources: {limits: {" GPU ": '1'}, requests: {" GPU ": '1'}}");
    RIG_AWAIT(r, 10, rig_phase_is(r, "p", "Running") && has_health(r, "p", GPU, "Healthy"));
    assert_string_equal(val_str(health_in(r, "p", GPU), "resourceID"), "d0");
    fake_stop(plugin);
    RIG_AWAIT(r, 2, has_health(r, "p", GPU, "Unknown"));
    val_set_bool(r->a, plugin->state, "is_ill", true);
    fake_start(plugin);
    RIG_AWAIT(r, 5, has_health(r, "p", GPU, "Unhealthy"));
    assert_non_null(runtime_running(r, "p"));
}

static void a_device_is_in_the_checkpoint_before_its_sandbox_is_made(void **state)
{
    struct rig *r = *state;
    fake_device_plugin(r, GPU);
    rig_start(r, "");
    rig_pass(r, 2);
    fake_break(r->runtime, "RunPodSandbox", "", FAULT_STALLS);
    rig_add_pod(r, "p", "", ONE_GPU);
    RIG_AWAIT(r, 10, fake_count_stalled(r->runtime) == 1);
    assert_non_null(strstr(file_read_kernel(r->a, CHECKPOINT), "\"PodUID\":\"p\""));
}

static void a_new_pod_awaits_its_device_when_the_checkpoint_is_missing(void **state)
{
    struct rig *r = *state;
    struct fake *plugin = run_a_pod_with_a_device(r);
    assert_int_equal(remove(CHECKPOINT), 0);
    rig_delete_pod(r, "old");
    rig_add_pod(r, "new", "", ONE_GPU);
    rig_start(r, "");
    RIG_AWAIT(r, 30, rig_has_event(r, "waiting for the device plugin of " GPU));
    assert_int_equal(runtime_items(r, "sandboxes", "new")->len, 0);
    fake_start(plugin);
    RIG_AWAIT(r, 5, rig_phase_is(r, "new", "Running"));
    assert_string_equal(device_of(r, "new"), "d0");
}

static void a_second_restart_does_not_end_the_wait_for_a_plugin(void **state)
{
    struct rig *r = *state;
    run_a_pod_with_a_device(r);
    assert_int_equal(remove(CHECKPOINT), 0);
    rig_delete_pod(r, "old");
    fake_device_plugin(r, "example.com/other"); /* its arrival writes a checkpoint */
    rig_start(r, "");
    rig_pass(r, 5);
    rig_stop(r);
    rig_add_pod(r, "new", "", ONE_GPU);
    rig_start(r, "");
    RIG_AWAIT(r, 30, rig_has_event(r, "waiting for the device plugin of " GPU));
    assert_null(runtime_running(r, "new"));
}

static void offer_by_hand(struct rig *r)
{
    api_patch(r, KUBE_RESOURCE(nodes), "n1", rig_yaml(r, "{status: {capacity: {" GPU ": '9'}}}"));
}

static void a_resource_without_a_plugin_is_awaited_only_after_a_loss(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    rig_pass(r, 2);
    offer_by_hand(r);
    rig_add_pod(r, "first", "", ONE_GPU);
    RIG_AWAIT(r, 10, rig_phase_is(r, "first", "Running"));
    rig_stop(r);
    rig_start(r, "");
    rig_add_pod(r, "second", "", ONE_GPU);
    RIG_AWAIT(r, 10, rig_phase_is(r, "second", "Running"));

    rig_stop(r);
    assert_int_equal(remove(CHECKPOINT), 0);
    rig_start(r, "");
    rig_add_pod(r, "third", "", ONE_GPU);
    rig_pass(r, 240);
    assert_null(runtime_running(r, "third"));
    RIG_AWAIT(r, 90, rig_phase_is(r, "third", "Running"));
}

static void a_plugin_that_restarts_during_an_allocation_is_asked_again(void **state)
{
    struct rig *r = *state;
    struct fake *plugin = fake_device_plugin(r, GPU);
    fake_break(plugin, "Allocate", "", FAULT_LOSES_REPLY);
    rig_start(r, "");
    rig_pass(r, 2);
    rig_add_pod(r, "p", "", ONE_GPU);
    RIG_AWAIT(r, 10, fake_count_stalled(plugin) == 1);
    fake_stop(plugin);
    rig_pass(r, 10);
    fake_start(plugin);
    RIG_AWAIT(r, 5, rig_phase_is(r, "p", "Running"));
    assert_string_equal(device_of(r, "p"), "d0");
}

static void of_two_plugins_the_newer_counts_though_it_answers_first(void **state)
{
    struct rig *r = *state;
    struct fake *older = fake_device_plugin(r, "example.com/older");
    val_set_str(r->a, older->state, "info.name", GPU);
    assert_int_equal(utime(RIG_REGISTRY "older", &(struct utimbuf){.modtime = 1}), 0);
    fake_break(older, "GetDevicePluginOptions", "", FAULT_STALLS);
    struct fake *newer = fake_device_plugin(r, GPU);
    rig_start(r, "");
    RIG_AWAIT(r, 5, fake_count_stalled(older) == 1 && fake_count(newer, "ListAndWatch", "") == 1);
    fake_mend(older);
    RIG_AWAIT(r, 5, fake_count(older, "NotifyRegistrationStatus", "") == 1);
    rig_add_pod(r, "p", "", ONE_GPU);
    RIG_AWAIT(r, 10, rig_phase_is(r, "p", "Running"));
    assert_int_equal(fake_count(newer, "Allocate", ""), 1);
    assert_int_equal(fake_count(older, "Allocate", ""), 0);
}

/* --- dynamic resources --- */

static void add_pod_with_claim(struct rig *r)
{
    api_put(r, KUBE_RESOURCE(resourceclaims),
            rig_yaml(r, "{metadata: {name: c}, status: {reservedFor: [{uid: p}], allocation: "
                        "{devices: {results: [{driver: cards, pool: p, device: d0}]}}}}"));
    rig_add_pod(r, "p", "resourceClaims: [{name: c, resourceClaimName: c}]",
                "resources: {claims: [{name: c}]}");
}

static void a_claim_that_may_be_prepared_is_unprepared_after_a_restart(void **state)
{
    struct rig *r = *state;
    struct fake *driver = fake_dra_driver(r, "cards");
    fake_break(driver, "NodePrepareResources", "", FAULT_LOSES_REPLY);
    rig_start(r, "");
    add_pod_with_claim(r);
    RIG_AWAIT(r, 10, fake_count_stalled(driver) == 1);
    rig_stop(r);
    fake_stop(driver);
    rig_delete_pod(r, "p");
    rig_start(r, "");
    rig_pass(r, 20);
    assert_true(rig_phase_is(r, "p", "Pending")); /* or its devices would go to another pod */
    fake_start(driver);
    RIG_AWAIT(r, 5, rig_phase_is(r, "p", "gone"));
    assert_int_equal(val_count(driver->state, "prepared"), 0);
}

static void the_health_of_a_claim_lasts_as_long_as_its_report(void **state)
{
    struct rig *r = *state;
    struct fake *driver = fake_dra_driver(r, "cards");
    rig_start(r, "");
    add_pod_with_claim(r);
    rig_pass(r, 60);
    assert_true(has_health(r, "p", "claim:c", "Unknown"));
    assert_string_equal(val_str(health_in(r, "p", "claim:c"), "resourceID"), "example.com/card=d0");
    assert_int_equal(fake_count(driver, "NodeWatchResources", ""), 2); /* one for each version */

    fake_stop(driver);
    rig_pass(r, 2);
    val_add(driver->state, "health",
            rig_yaml(r,
                     "[{device: {PoolName: p, DeviceName: d0}, health: Unhealthy, "
                     "timeout_seconds: 100, message: '%01023d\u00e9'}]",
                     0));
    fake_start(driver);
    RIG_AWAIT(r, 5, has_health(r, "p", "claim:c", "Unhealthy"));
    assert_int_equal(val_slice(health_in(r, "p", "claim:c"), "message").len, 1023);
    rig_pass(r, 90);
    assert_true(has_health(r, "p", "claim:c", "Unhealthy"));
    RIG_AWAIT(r, 30, has_health(r, "p", "claim:c", "Unknown"));
    assert_false(val_has(health_in(r, "p", "claim:c"), "message"));

    val_set_bool(r->a, driver->state, "only_v1", true);
    fake_restart(driver);
    RIG_AWAIT(r, 15, has_health(r, "p", "claim:c", "Unhealthy"));
    fake_stop(driver);
    RIG_AWAIT(r, 2, has_health(r, "p", "claim:c", "Unknown"));
}

static void a_preparation_that_hangs_is_repeated(void **state)
{
    struct rig *r = *state;
    struct fake *driver = fake_dra_driver(r, "cards");
    fake_break(driver, "NodePrepareResources", "", FAULT_STALLS);
    rig_start(r, "");
    add_pod_with_claim(r);
    RIG_AWAIT(r, 90, fake_count(driver, "NodePrepareResources", "") == 2);
    assert_int_equal(runtime_items(r, "sandboxes", "p")->len, 0);
    fake_mend(driver);
    RIG_AWAIT(r, 5, rig_phase_is(r, "p", "Running"));
    assert_non_null(val_find(val_at(runtime_running(r, "p"), "config.CDI_devices"), "name",
                             "example.com/card=d0"));
}

/* --- CPUs --- */

static void a_hung_container_delays_only_one_start_with_its_own_cpus(void **state)
{
    struct rig *r = *state;
    rig_start(r, STATIC_CPUS);
    rig_add_pod(r, "hung", "", "");
    rig_add_pod(r, "sound", "", "");
    RIG_AWAIT(r, 10, rig_phase_is(r, "hung", "Running") && rig_phase_is(r, "sound", "Running"));
    fake_break(r->runtime, "UpdateContainerResources", "hung", FAULT_STALLS);
    rig_add_pod(r, "first", "", ONE_CPU);
    RIG_AWAIT(r, 15, has_cpus(r, "first", "1"));
    assert_true(has_cpus(r, "sound", "0,2-3"));

    size_t n_tries = fake_count(r->runtime, "UpdateContainerResources", "hung");
    RIG_AWAIT(r, 20, fake_count(r->runtime, "UpdateContainerResources", "hung") > n_tries);
    rig_add_pod(r, "second", "", ONE_CPU);
    RIG_AWAIT(r, 10, has_cpus(r, "second", "2"));
    assert_int_equal(fake_count(r->runtime, "UpdateContainerResources", "hung"), n_tries + 1);
    assert_int_equal(fake_count_stalled(r->runtime), 1);
    assert_true(has_cpus(r, "sound", "0,3"));

    fake_mend(r->runtime); /* it gets the set from before the second pod */
    RIG_AWAIT(r, 30, has_cpus(r, "hung", "0,3"));
}

/* Upstream's kubelet does not start beside the state of another policy. */
static void the_state_of_the_static_policy_goes_with_it(void **state)
{
    struct rig *r = *state;
    rig_start(r, STATIC_CPUS);
    RIG_AWAIT(r, 5, val_contains(host_list(r->a, RIG_ROOT), "cpu_manager_state"));
    rig_stop(r);
    rig_start(r, "");
    assert_false(val_contains(host_list(r->a, RIG_ROOT), "cpu_manager_state"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_CASE(a_container_awaits_its_device_when_the_checkpoint_is_damaged),
        RIG_CASE(a_container_keeps_its_device_though_the_checkpoint_lists_no_plugin),
        RIG_CASE(a_pod_shows_the_health_of_its_device),
        RIG_CASE(a_device_is_in_the_checkpoint_before_its_sandbox_is_made),
        RIG_CASE(a_new_pod_awaits_its_device_when_the_checkpoint_is_missing),
        RIG_CASE(a_second_restart_does_not_end_the_wait_for_a_plugin),
        RIG_CASE(a_resource_without_a_plugin_is_awaited_only_after_a_loss),
        RIG_CASE(a_plugin_that_restarts_during_an_allocation_is_asked_again),
        RIG_CASE(of_two_plugins_the_newer_counts_though_it_answers_first),
        RIG_CASE(a_claim_that_may_be_prepared_is_unprepared_after_a_restart),
        RIG_CASE(the_health_of_a_claim_lasts_as_long_as_its_report),
        RIG_CASE(a_preparation_that_hangs_is_repeated),
        RIG_CASE(a_hung_container_delays_only_one_start_with_its_own_cpus),
        RIG_CASE(the_state_of_the_static_policy_goes_with_it),
    };
    rig_isolate();
    return cmocka_run_group_tests(tests, NULL, NULL);
}

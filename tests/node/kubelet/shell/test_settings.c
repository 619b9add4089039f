/* test_settings.c - small features whose effect shows in one call to the runtime or the API server. */
#include "tests/node/kubelet/shell/rig.h"

static void the_back_off_has_a_configurable_maximum(void **state)
{
    struct rig *r = *state;
    rig_start(r, "crashLoopBackOff: {maxContainerRestartPeriod: 4s}");
    rig_add_pod(r, "p", "", "");
    for (int i = 0; i < 5; i++) {
        RIG_AWAIT(r, 8, runtime_running(r, "p") != NULL);
        rig_pass(r, 2);
        runtime_end_container(r, "p");
    }
}

static void a_quota_has_the_configured_period(void **state)
{
    struct rig *r = *state;
    rig_start(r, "cpuCFSQuotaPeriod: 20ms");
    rig_add_pod(r, "p", "", "resources: {limits: {cpu: 500m}}");
    RIG_AWAIT(r, 5, rig_phase_is(r, "p", "Running"));
    const struct val *resources = val_at(runtime_running(r, "p"), "config.linux.resources");
    assert_int_equal(val_int(resources, "cpu_period"), 20000);
    assert_int_equal(val_int(resources, "cpu_quota"), 10000);
}

static void the_runtimes_cgroup_driver_overrides_the_configured_one(void **state)
{
    struct rig *r = *state;
    val_set_str(r->a, r->runtime->state, "linux.cgroup_driver", "CGROUPFS");
    rig_start(r, "cgroupDriver: systemd");
    rig_add_pod(r, "p", "", "");
    RIG_AWAIT(r, 5, rig_phase_is(r, "p", "Running"));
    assert_string_equal(
        val_str(val_first(runtime_items(r, "sandboxes", "p")), "config.linux.cgroup_parent"),
        "/kubepods/besteffort/podp");
}

static void the_node_reports_no_proxy_version_and_its_events_name_it(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    RIG_AWAIT(r, 15, rig_has_event(r, "NodeReady"));
    const struct val *node = api_get(r, KUBE_RESOURCE(nodes), "n1");
    assert_string_equal(val_str(node, "status.nodeInfo.kubeProxyVersion"), "");
    assert_true(val_is(val_at(node, "status.nodeInfo.runningInUserNamespace"), VAL_BOOL));
    assert_string_equal(val_str(val_find(api_list(r, KUBE_RESOURCE(events)), "reason", "NodeReady"),
                                "involvedObject.uid"),
                        "n1");
}

static void a_pod_says_why_it_cannot_start_containers(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    fake_break(r->runtime, "RunPodSandbox", "", FAULT_STALLS);
    rig_add_pod(r, "p",
                "securityContext: {sysctls: [{name: net.ipv4.tcp_notsent_lowat, value: '1'}, "
                "{name: net.ipv4.tcp_slow_start_after_idle, value: '0'}]}",
                "");
    STRINGS_EACH (message, STRINGS("no pod sandbox exists", "")) {
        RIG_AWAIT(r, 5,
                  val_str_is(meta_condition(api_get(r, KUBE_RESOURCE(pods), "p"),
                                            "PodReadyToStartContainers"),
                             "message", *message));
        fake_mend(r->runtime);
    }
}

static void an_image_volume_is_mounted_by_the_runtime(void **state)
{
    struct rig *r = *state;
    val_put(r->a, val_ensure(r->a, r->runtime->state, "tags", VAL_MAP), "data:1",
            val_new_str(r->a, "sha256:d"));
    rig_start(r, "");
    rig_add_pod(r, "p", "volumes: [{name: v, image: {reference: 'data:1'}}]",
                "volumeMounts: [{name: v, mountPath: /v, subPath: s}]");
    RIG_AWAIT(r, 5, rig_phase_is(r, "p", "Running"));
    const struct val *mount =
        val_find(val_at(runtime_running(r, "p"), "config.mounts"), "container_path", "/v");
    assert_string_equal(val_str(mount, "image.image"), "sha256:d");
    assert_string_equal(val_str(mount, "image_sub_path"), "s");
    assert_true(val_bool(mount, "readonly"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_CASE(the_back_off_has_a_configurable_maximum),
        RIG_CASE(a_quota_has_the_configured_period),
        RIG_CASE(the_runtimes_cgroup_driver_overrides_the_configured_one),
        RIG_CASE(the_node_reports_no_proxy_version_and_its_events_name_it),
        RIG_CASE(a_pod_says_why_it_cannot_start_containers),
        RIG_CASE(an_image_volume_is_mounted_by_the_runtime),
    };
    rig_isolate();
    return cmocka_run_group_tests(tests, NULL, NULL);
}

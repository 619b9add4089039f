/* test_runtime.c - pods on a runtime that fails, hangs and restarts in the middle of a call. */
#include "node/kubelet/cri/shims.h"
#include "node/kubelet/run/pods.h"
#include "node/kubelet/volume/volumes.h"
#include "tests/node/kubelet/shell/rig.h"

#define SHIM_GROUP "io.containerd.runc.v2.group"

static const char *const starting_calls[] = {
    "ListPodSandbox",   "ListContainers",  "RunPodSandbox",
    "PodSandboxStatus", "ImageStatus",     "CreateContainer",
    "StartContainer",   "ContainerStatus", NULL};
static const char *const ending_calls[] = {"StopContainer", "StopPodSandbox", "RemoveContainer",
                                           "RemovePodSandbox", NULL};

static const struct accident {
    const char *name;
    void (*happen)(struct fake *f);
} accidents[] = {
    {"late", fake_answer_late}, {"runtime", fake_restart}, {"kubelet", fake_restart_client}};

static int64_t restart_count(struct rig *r, const char *name)
{
    const struct val *pod = api_get(r, KUBE_RESOURCE(pods), name);
    return val_int(val_first(val_at(pod, "status.containerStatuses")), "restartCount");
}

static bool runs_once(struct rig *r, const char *name)
{
    return rig_phase_is(r, name, "Running") && runtime_running(r, name) != NULL &&
           runtime_items(r, "sandboxes", name)->len == 1 &&
           runtime_items(r, "containers", name)->len == 1 && restart_count(r, name) == 0;
}

static bool has_left_nothing(struct rig *r, const char *name)
{
    return rig_phase_is(r, name, "gone") && runtime_items(r, "sandboxes", name)->len == 0 &&
           runtime_items(r, "containers", name)->len == 0 &&
           !val_contains(host_list(r->a, RIG_ROOT "/pods"), name);
}

/* Returns a name for the pod of this case. */
static const char *stall(struct rig *r, const char *call, enum fault_kind kind, const char *what)
{
    const char *name = str_lower(r->a, str_printf(r->a, "%s-%d-%s", call, kind, what));
    r->subject = name;
    fake_break(r->runtime, call, str_eq(call, "ImageStatus") ? "" : name, kind);
    return name;
}

static void end_pod(struct rig *r, const char *name)
{
    rig_delete_pod(r, name);
    RIG_AWAIT(r, 60, has_left_nothing(r, name));
}

/* The policy Never makes a pod fail if its start is counted as a run. */
static void a_start_survives_an_accident_at_each_call(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    STRINGS_EACH (call, starting_calls) {
        for (size_t i = 0; i < 2 * ARRAY_LEN(accidents); i++) {
            const struct accident *accident = &accidents[i / 2];
            const char *name =
                stall(r, *call, i % 2 == 0 ? FAULT_STALLS : FAULT_LOSES_REPLY, accident->name);
            rig_add_pod(r, name, "restartPolicy: Never", "");
            RIG_AWAIT(r, 10, fake_count_stalled(r->runtime) > 0);
            accident->happen(r->runtime);
            RIG_AWAIT(r, 15, runs_once(r, name));
            end_pod(r, name);
        }
    }
}

static void a_deletion_survives_an_accident_at_each_call(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    STRINGS_EACH (call, ending_calls) {
        for (size_t i = 0; i < 2 * ARRAY_LEN(accidents); i++) {
            const struct accident *accident = &accidents[i / 2];
            const char *name =
                stall(r, *call, i % 2 == 0 ? FAULT_STALLS : FAULT_LOSES_REPLY, accident->name);
            rig_add_pod(r, name, "", "");
            RIG_AWAIT(r, 10, runs_once(r, name));
            rig_delete_pod(r, name);
            RIG_AWAIT(r, 10, fake_count_stalled(r->runtime) > 0);
            accident->happen(r->runtime);
            RIG_AWAIT(r, 45, has_left_nothing(r, name));
        }
    }
}

static void a_start_is_repeated_after_a_failure_of_each_call(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    STRINGS_EACH (call, starting_calls) {
        const char *name = stall(r, *call, FAULT_FAILS, "fails");
        rig_add_pod(r, name, "", "");
        rig_pass(r, 5);
        assert_false(rig_phase_is(r, name, "Running"));
        fake_mend(r->runtime);
        RIG_AWAIT(r, 30, runs_once(r, name));
        end_pod(r, name);
    }
}

static void a_call_that_never_returns_times_out_and_holds_up_no_other_pod(void **state)
{
    struct rig *r = *state;
    rig_start(r, "runtimeRequestTimeout: 20s");
    STRINGS_EACH (call, STRINGS("RunPodSandbox", "CreateContainer", "StartContainer")) {
        const char *name = stall(r, *call, FAULT_LOSES_REPLY, "hangs");
        const char *other = str_lower(r->a, *call);
        rig_add_pod(r, name, "restartPolicy: Never", "");
        RIG_AWAIT(r, 10, fake_count_stalled(r->runtime) == 1);
        rig_add_pod(r, other, "", "");
        RIG_AWAIT(r, 5, runs_once(r, other));
        RIG_AWAIT(r, 180, runs_once(r, name));
        assert_int_equal(fake_count(r->runtime, *call, name), 1);
    }
}

static void a_pod_that_is_deleted_during_a_call_of_its_start_leaves_nothing(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    STRINGS_EACH (call, starting_calls) {
        const char *name = stall(r, *call, FAULT_STALLS, "deleted");
        rig_add_pod(r, name, "", "");
        RIG_AWAIT(r, 10, fake_count_stalled(r->runtime) > 0);
        rig_delete_pod(r, name);
        fake_answer_late(r->runtime);
        RIG_AWAIT(r, 15, has_left_nothing(r, name));
    }
}

static bool node_is_ready(struct rig *r)
{
    return meta_condition_is(api_get(r, KUBE_RESOURCE(nodes), "n1"), "Ready", "True");
}

static void a_long_outage_makes_the_node_unready_and_leaves_its_pods_alone(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    rig_add_pod(r, "lasts", "", "");
    rig_add_pod(r, "ends", "restartPolicy: Never", "");
    RIG_AWAIT(r, 10, runs_once(r, "lasts") && runs_once(r, "ends") && node_is_ready(r));
    fake_stop(r->runtime);
    runtime_end_container(r, "ends");
    RIG_AWAIT(r, 60, !node_is_ready(r));
    assert_true(rig_phase_is(r, "lasts", "Running"));
    fake_start(r->runtime);
    RIG_AWAIT(r, 15, node_is_ready(r) && rig_phase_is(r, "ends", "Succeeded"));
    assert_true(runs_once(r, "lasts"));
    assert_int_equal(fake_count(r->runtime, "StartContainer", ""), 2);
}

static void a_container_that_cannot_be_stopped_keeps_its_pod_and_its_volume(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    rig_add_pod(r, "p", "volumes: [{name: v, emptyDir: {}}]",
                "volumeMounts: [{name: v, mountPath: /v}]");
    RIG_AWAIT(r, 10, runs_once(r, "p"));
    fake_break(r->runtime, "StopContainer", "", FAULT_FAILS);
    fake_break(r->runtime, "StopPodSandbox", "", FAULT_FAILS);
    rig_delete_pod(r, "p");
    rig_pass(r, 60);
    assert_true(rig_phase_is(r, "p", "Running"));
    assert_int_equal(node_volumes_on_disk(&r->kubelet, r->a, "p")->len, 1);
    fake_mend(r->runtime);
    RIG_AWAIT(r, 60, has_left_nothing(r, "p"));
}

static void a_sandbox_that_appears_after_its_pod_has_gone_is_removed(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    const char *name = stall(r, "RunPodSandbox", FAULT_STALLS, "orphan");
    rig_add_pod(r, name, "", "");
    RIG_AWAIT(r, 10, fake_count_stalled(r->runtime) == 1);
    rig_delete_pod(r, name);
    RIG_AWAIT(r, 300, has_left_nothing(r, name));
    rig_pass(r, 5);
    fake_replay(r->runtime, "RunPodSandbox");
    RIG_AWAIT(r, 30, has_left_nothing(r, name));
}

static void a_pod_of_an_earlier_kubelet_counts_as_no_start(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    rig_add_pod(r, "p", "", "");
    RIG_AWAIT(r, 10, runs_once(r, "p"));
    assert_int_equal(rig_metric(r, "kubelet_pod_start_duration_seconds_count"), 1);
    fake_restart_client(r->runtime);
    runtime_end_container(r, "p");
    RIG_AWAIT(r, 30, restart_count(r, "p") == 1 && runtime_running(r, "p") != NULL);
    assert_int_equal(rig_metric(r, "kubelet_pod_start_duration_seconds_count"), 1);
}

/* --- pulls, hooks and probes --- */

static void the_queue_of_pulls_moves_on_when_their_pods_are_deleted(void **state)
{
    struct rig *r = *state;
    rig_start(r, "serializeImagePulls: true");
    fake_break(r->runtime, "PullImage", "endless", FAULT_STALLS);
    STRINGS_EACH (name, STRINGS("endless", "impatient", "patient")) {
        rig_add_pod(r, *name, "", "imagePullPolicy: Always");
        rig_pass(r, 2);
    }
    rig_pass(r, 150); /* a pull has no time limit */
    end_pod(r, "impatient");
    assert_int_equal(fake_count(r->runtime, "PullImage", ""), 1);
    end_pod(r, "endless");
    RIG_AWAIT(r, 5, runs_once(r, "patient"));
    assert_int_equal(fake_count_stalled(r->runtime), 0);
}

static void a_pull_that_a_restart_breaks_off_is_repeated_without_a_back_off(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    const char *name = stall(r, "PullImage", FAULT_STALLS, "runtime");
    rig_add_pod(r, name, "", "imagePullPolicy: Always");
    RIG_AWAIT(r, 10, fake_count_stalled(r->runtime) == 1);
    fake_restart(r->runtime);
    RIG_AWAIT(r, 5, runs_once(r, name));
}

static void an_import_ends_the_back_off_after_failed_pulls(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    fake_break(r->runtime, "PullImage", "", FAULT_FAILS);
    rig_add_pod(r, "waiting", "", "imagePullPolicy: Always");
    RIG_AWAIT(r, 60, fake_count(r->runtime, "PullImage", "") == 3);
    rig_pass(r, 1);
    fake_mend(r->runtime);
    rig_pass(r, 10);
    assert_null(runtime_running(r, "waiting"));
    pods_retry_starts(&r->kubelet, "waiting");
    RIG_AWAIT(r, 2, runs_once(r, "waiting"));
}

static void a_hook_that_hangs_does_not_outlast_the_grace_period(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    STRINGS_EACH (hook, STRINGS("postStart", "preStop")) {
        const char *name = stall(r, "ExecSync", FAULT_STALLS, *hook);
        rig_add_pod(r, name, "",
                    str_printf(r->a, "lifecycle: {%s: {exec: {command: [wait]}}}", *hook));
        RIG_AWAIT(r, 10, runtime_running(r, name) != NULL);
        rig_pass(r, 1);
        rig_delete_pod(r, name);
        rig_pass(r, 20);
        assert_true(runtime_running(r, name) != NULL || str_eq(*hook, "postStart"));
        RIG_AWAIT(r, 15, has_left_nothing(r, name));
        assert_int_equal(fake_count(r->runtime, "ExecSync", name), 1);
        assert_int_equal(fake_count_stalled(r->runtime), 0);
    }
}

static void a_probe_that_the_runtime_cannot_make_kills_nothing(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    rig_add_pod(r, "p", "",
                "livenessProbe: {exec: {command: [check]}, periodSeconds: 1, failureThreshold: 1}");
    RIG_AWAIT(r, 10, fake_count(r->runtime, "ExecSync", "") > 0);
    fake_break(r->runtime, "ExecSync", "", FAULT_FAILS);
    size_t n_probes = fake_count(r->runtime, "ExecSync", "");
    RIG_AWAIT(r, 10, fake_count(r->runtime, "ExecSync", "") >= n_probes + 10);
    fake_restart(r->runtime);
    n_probes = fake_count(r->runtime, "ExecSync", "");
    rig_pass(r, 15);
    assert_true(fake_count(r->runtime, "ExecSync", "") > n_probes);
    assert_true(runs_once(r, "p"));
    assert_int_equal(fake_count(r->runtime, "StopContainer", ""), 0);
}

static void a_termination_message_is_found_at_a_relative_path(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    rig_add_pod(r, "p", "restartPolicy: Never", "terminationMessagePath: tmp/end");
    RIG_AWAIT(r, 10, rig_phase_is(r, "p", "Running"));
    const struct val *mount =
        val_find(val_at(runtime_running(r, "p"), "config.mounts"), "container_path", "/tmp/end");
    assert_null(file_write(r->a, val_str(mount, "host_path"), slice_str("bye"), 0644));
    runtime_end_container(r, "p");
    RIG_AWAIT(r, 70, rig_phase_is(r, "p", "Succeeded"));
    const struct val *pod = api_get(r, KUBE_RESOURCE(pods), "p");
    assert_string_equal(
        val_str(val_first(val_at(pod, "status.containerStatuses")), "state.terminated.message"),
        "bye");
}

static void a_halt_stops_a_running_pod_that_is_not_admitted_again_yet(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    rig_add_pod(r, "p", "", "");
    RIG_AWAIT(r, 10, runs_once(r, "p"));
    rig_stop(r);
    api_ignore(r, KUBE_RESOURCE(services));
    rig_start(r, "");
    rig_pass(r, 2);
    struct pod_view pod;
    assert_true(pods_find_uid(&r->kubelet, "p", &pod));
    assert_false(pod.active);
    pods_halt(&r->kubelet, "p", 5);
    RIG_AWAIT(r, 10, pods_find_uid(&r->kubelet, "p", &pod) && pod.at_rest);
    assert_null(runtime_running(r, "p"));
    api_mend(r);
}

static void pass_annotations(struct rig *r, const char *names)
{
    const struct val *config = rig_yaml(
        r, "{containerd: {defaultRuntimeName: d, runtimes: {d: {PodAnnotations: [%s]}}}}", names);
    val_set_str(r->a, r->runtime->state, "info.config", kube_json_text(r->a, config));
}

static const char *shim_of(struct rig *r, const char *pod)
{
    RIG_AWAIT(r, 10, runs_once(r, pod));
    const struct val *sandbox = val_first(runtime_items(r, "sandboxes", pod));
    return val_str(val_get(val_get(sandbox, "annotations"), SHIM_GROUP), "");
}

static void eight_pods_share_a_shim_once_the_runtime_asks_for_it(void **state)
{
    struct rig *r = *state;
    pass_annotations(r, SHIM_GROUP);
    rig_start(r, "");
    rig_add_pod(r, "alone", "", "");
    assert_string_equal(shim_of(r, "alone"), "");
    pass_annotations(r, SHIM_GROUP ", " CRI_SHARED_SHIMS);
    rig_add_pod(r, "first", "", "");
    const char *shim = shim_of(r, "first");
    for (int i = 0; i < 10; i++) {
        rig_add_pod(r, str_printf(r->a, "p%d", i), "", "");
    }
    size_t n = 1;
    for (int i = 0; i < 10; i++) {
        n += str_eq(shim_of(r, str_printf(r->a, "p%d", i)), shim);
    }
    assert_int_equal(n, 8);
}

static void a_pod_enters_no_shim_whose_first_sandbox_hangs(void **state)
{
    struct rig *r = *state;
    pass_annotations(r, SHIM_GROUP ", " CRI_SHARED_SHIMS);
    rig_start(r, "");
    fake_break(r->runtime, "RunPodSandbox", "first", FAULT_STALLS);
    rig_add_pod(r, "first", "", "");
    RIG_AWAIT(r, 10, fake_count_stalled(r->runtime) == 1);
    rig_add_pod(r, "second", "", "");
    const char *shim = shim_of(r, "second");
    fake_mend(r->runtime);
    assert_string_not_equal(shim_of(r, "first"), shim);
}

static void pods_wait_longer_for_their_shims_while_several_start(void **state)
{
    struct rig *r = *state;
    pass_annotations(r, SHIM_GROUP ", " CRI_SHARED_SHIMS);
    rig_start(r, "");
    for (int i = 0; i < 24; i++) {
        const char *name = str_printf(r->a, "p%d", i);
        fake_break(r->runtime, "RunPodSandbox", name, FAULT_STALLS);
        rig_add_pod(r, name, "", "");
    }
    rig_pass(r, 10);
    assert_int_equal(fake_count_stalled(r->runtime), 3);
    RIG_AWAIT(r, 10, fake_count_stalled(r->runtime) > 3);
    /* A pod that began a tick later counts those that have given up, and so waits its full minute. */
    RIG_AWAIT(r, 50, fake_count_stalled(r->runtime) == 24);
    fake_mend(r->runtime);
}

static void the_last_sandbox_of_a_shim_waits_a_while_for_one_that_enters(void **state)
{
    struct rig *r = *state;
    pass_annotations(r, SHIM_GROUP ", " CRI_SHARED_SHIMS);
    rig_start(r, "");
    rig_add_pod(r, "first", "", "");
    RIG_AWAIT(r, 10, runs_once(r, "first"));
    fake_break(r->runtime, "RunPodSandbox", "second", FAULT_STALLS);
    rig_add_pod(r, "second", "", "");
    RIG_AWAIT(r, 10, fake_count_stalled(r->runtime) == 1);
    rig_delete_pod(r, "first");
    rig_pass(r, 3);
    assert_null(runtime_running(r, "first"));
    assert_int_equal(fake_count(r->runtime, "StopPodSandbox", "first"), 0);
    RIG_AWAIT(r, 10, has_left_nothing(r, "first"));
    fake_mend(r->runtime);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_CASE(a_start_survives_an_accident_at_each_call),
        RIG_CASE(a_deletion_survives_an_accident_at_each_call),
        RIG_CASE(a_start_is_repeated_after_a_failure_of_each_call),
        RIG_CASE(a_call_that_never_returns_times_out_and_holds_up_no_other_pod),
        RIG_CASE(a_pod_that_is_deleted_during_a_call_of_its_start_leaves_nothing),
        RIG_CASE(a_long_outage_makes_the_node_unready_and_leaves_its_pods_alone),
        RIG_CASE(a_container_that_cannot_be_stopped_keeps_its_pod_and_its_volume),
        RIG_CASE(a_sandbox_that_appears_after_its_pod_has_gone_is_removed),
        RIG_CASE(a_pod_of_an_earlier_kubelet_counts_as_no_start),
        RIG_CASE(the_queue_of_pulls_moves_on_when_their_pods_are_deleted),
        RIG_CASE(a_pull_that_a_restart_breaks_off_is_repeated_without_a_back_off),
        RIG_CASE(an_import_ends_the_back_off_after_failed_pulls),
        RIG_CASE(a_hook_that_hangs_does_not_outlast_the_grace_period),
        RIG_CASE(a_probe_that_the_runtime_cannot_make_kills_nothing),
        RIG_CASE(a_termination_message_is_found_at_a_relative_path),
        RIG_CASE(a_halt_stops_a_running_pod_that_is_not_admitted_again_yet),
        RIG_CASE(eight_pods_share_a_shim_once_the_runtime_asks_for_it),
        RIG_CASE(a_pod_enters_no_shim_whose_first_sandbox_hangs),
        RIG_CASE(pods_wait_longer_for_their_shims_while_several_start),
        RIG_CASE(the_last_sandbox_of_a_shim_waits_a_while_for_one_that_enters),
    };
    rig_isolate();
    return cmocka_run_group_tests(tests, NULL, NULL);
}

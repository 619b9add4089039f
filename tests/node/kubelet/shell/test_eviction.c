/* test_eviction.c - what a node without room gives up, and in which order. */
#include "node/kubelet/run/pods.h"
#include "tests/node/kubelet/shell/rig.h"

static void restart_without_room(struct rig *r)
{
    rig_stop(r);
    rig_start(r, "evictionHard: {nodefs.inodesFree: 1Pi}");
}

static const char *container_state(struct rig *r)
{
    const struct val *pod = api_get(r, KUBE_RESOURCE(pods), "p");
    return kube_json_text(r->a,
                          val_get(val_first(val_at(pod, "status.containerStatuses")), "state"));
}

static void a_full_disk_loses_the_containers_of_finished_pods(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    rig_add_pod(r, "p", "restartPolicy: Never", "");
    RIG_AWAIT(r, 10, rig_phase_is(r, "p", "Running"));
    runtime_end_container(r, "p");
    RIG_AWAIT(r, 70, rig_phase_is(r, "p", "Succeeded"));
    rig_pass(r, 30);
    assert_int_equal(runtime_items(r, "containers", "p")->len, 1);
    const char *ended = container_state(r);
    restart_without_room(r);
    RIG_AWAIT(r, 30, runtime_items(r, "containers", "p")->len == 0);
    rig_pass(r, 30);
    assert_true(rig_phase_is(r, "p", "Succeeded"));
    assert_non_null(strstr(ended, "finishedAt"));
    assert_string_equal(container_state(r), ended);
}

static void an_evicted_pod_frees_its_disk_though_its_status_is_refused(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    rig_add_pod(r, "p", "", "");
    RIG_AWAIT(r, 10, rig_phase_is(r, "p", "Running"));
    api_refuse(r, "containerStatuses", 500);
    restart_without_room(r);
    RIG_AWAIT(r, 30, runtime_items(r, "containers", "p")->len == 0);
    assert_true(rig_phase_is(r, "p", "Running"));
    api_refuse(r, NULL, 0);
    RIG_AWAIT(r, 70, rig_phase_is(r, "p", "Failed"));
    assert_string_equal(val_str(api_get(r, KUBE_RESOURCE(pods), "p"), "status.reason"), "Evicted");
}

static void use_all_memory(struct rig *r)
{
    assert_null(
        file_write(r->a, "/sys/fs/cgroup/memory.stat", slice_str("anon 999999999999999\n"), 0644));
}

static void eviction_for_memory_waits_for_no_disk(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    rig_add_pod(r, "p", "", "");
    RIG_AWAIT(r, 10, rig_phase_is(r, "p", "Running"));
    rig_stop(r);
    fake_break(r->runtime, "ListContainerStats", "", FAULT_STALLS);
    rig_start(r, "evictionHard: {nodefs.inodesFree: 1Pi, memory.available: 1Mi}");
    RIG_AWAIT(r, 20, fake_count_stalled(r->runtime) == 1);
    use_all_memory(r);
    RIG_AWAIT(r, 20, rig_has_event(r, "low on resource: memory"));
}

static void start_two_pods_that_cannot_end(struct rig *r)
{
    rig_start(r, "evictionHard: {memory.available: 1Mi}");
    rig_add_pod(r, "p", "priority: 1", "");
    rig_add_pod(r, "q", "priority: 2", "");
    RIG_AWAIT(r, 10, rig_phase_is(r, "p", "Running") && rig_phase_is(r, "q", "Running"));
    fake_break(r->runtime, "StopContainer", "", FAULT_STALLS);
}

static bool is_ending(struct rig *r, const char *uid)
{
    struct pod_view pod;
    assert_true(pods_find_uid(&r->kubelet, uid, &pod));
    return pod.ending;
}

static void a_pod_that_outlives_its_eviction_is_passed_over(void **state)
{
    struct rig *r = *state;
    start_two_pods_that_cannot_end(r);
    use_all_memory(r);
    RIG_AWAIT(r, 15, is_ending(r, "p"));
    rig_pass(r, 20);
    assert_false(is_ending(r, "q"));
    RIG_AWAIT(r, 30, is_ending(r, "q"));
}

static void a_dead_runtime_costs_only_one_pod(void **state)
{
    struct rig *r = *state;
    start_two_pods_that_cannot_end(r);
    fake_stop(r->runtime);
    use_all_memory(r);
    rig_pass(r, 120);
    assert_true(is_ending(r, "p"));
    assert_false(is_ending(r, "q"));
    fake_start(r->runtime);
}

static void a_mounted_image_is_kept_after_its_tag_has_moved(void **state)
{
    struct rig *r = *state;
    val_set_str(r->a, r->runtime->state, "tags.model:1", "old");
    rig_start(r, "imageMinimumGCAge: 1s, imageMaximumGCAge: 2s");
    rig_add_pod(r, "p", "volumes: [{name: v, image: {reference: 'model:1'}}]",
                "volumeMounts: [{name: v, mountPath: /v}]");
    RIG_AWAIT(r, 10, rig_phase_is(r, "p", "Running"));
    val_set_str(r->a, r->runtime->state, "tags.model:1", "new");
    val_set(r->a, r->runtime->state, "images", rig_yaml(r, "[{id: old}, {id: new}, {id: spare}]"));
    RIG_AWAIT(r, 700, fake_count(r->runtime, "RemoveImage", "spare") > 0);
    rig_pass(r, 1);
    assert_int_equal(fake_count(r->runtime, "RemoveImage", ""), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_CASE(a_full_disk_loses_the_containers_of_finished_pods),
        RIG_CASE(an_evicted_pod_frees_its_disk_though_its_status_is_refused),
        RIG_CASE(eviction_for_memory_waits_for_no_disk),
        RIG_CASE(a_pod_that_outlives_its_eviction_is_passed_over),
        RIG_CASE(a_dead_runtime_costs_only_one_pod),
        RIG_CASE(a_mounted_image_is_kept_after_its_tag_has_moved),
    };
    rig_isolate();
    return cmocka_run_group_tests(tests, NULL, NULL);
}

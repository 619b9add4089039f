/* test_volumes.c - a CSI volume whose driver fails, hangs and restarts between its steps. */
#include <stdlib.h>
#include <sys/mount.h>

#include "node/kubelet/cluster/problem.h"
#include "node/kubelet/volume/volumes.h"
#include "tests/node/kubelet/shell/rig.h"

#define NOTE RIG_ROOT "/pods/p/volumes/kubernetes.io~csi/data/vol_data.json"

static const char *const mounting_calls[] = {"NodeStageVolume", "NodePublishVolume", NULL};
static const char *const unmounting_calls[] = {"NodeUnpublishVolume", "NodeUnstageVolume", NULL};

static void time_out(struct fake *driver)
{
    size_t n_unstagings =
        fake_count(driver, "NodeUnstageVolume", ""); /* the next follows at once */
    RIG_AWAIT(driver->rig, 130,
              fake_count_stalled(driver) == 0 ||
                  fake_count(driver, "NodeUnstageVolume", "") > n_unstagings);
    fake_mend(driver);
}

static void (*const accidents[])(struct fake *driver) = {fake_answer_late, fake_restart,
                                                         fake_restart_client, time_out};

static void add_volume(struct rig *r, const char *name)
{
    api_put(r, KUBE_RESOURCE(persistentvolumeclaims),
            rig_yaml(r, "{metadata: {name: %s}, spec: {volumeName: %s}, status: {phase: Bound}}",
                     name, name));
    api_put(r, KUBE_RESOURCE(persistentvolumes),
            rig_yaml(r,
                     "{metadata: {name: %s}, spec: {claimRef: {uid: %s}, accessModes: "
                     "[ReadWriteOnce], csi: {driver: disks, volumeHandle: %s}}}",
                     name, name, name));
}

static struct fake *start_with_driver(struct rig *r)
{
    struct fake *driver = fake_csi_driver(r, "disks");
    api_put(r, KUBE_RESOURCE(csidrivers),
            rig_yaml(r, "{metadata: {name: disks}, spec: {attachRequired: false}}"));
    add_volume(r, "data");
    rig_start(r, "");
    return driver;
}

static void add_pod(struct rig *r, const char *name, const char *claim)
{
    r->subject = name;
    rig_add_pod(
        r, name,
        str_printf(r->a, "volumes: [{name: v, persistentVolumeClaim: {claimName: %s}}]", claim),
        "volumeMounts: [{name: v, mountPath: /v}]");
}

static size_t count_in_use(struct rig *r)
{
    return val_count(api_get(r, KUBE_RESOURCE(nodes), "n1"), "status.volumesInUse");
}

static bool driver_has(const struct fake *driver, size_t n_staged, size_t n_published)
{
    return val_count(driver->state, "staged") == n_staged &&
           val_count(driver->state, "published") == n_published;
}

static bool is_released(struct rig *r, const struct fake *driver, const char *pod)
{
    return rig_phase_is(r, pod, "gone") && driver_has(driver, 0, 0) && count_in_use(r) == 0 &&
           host_list(r->a, RIG_ROOT "/pods")->len == 0;
}

/* Returns a name for the pod of this case. */
static const char *stall(struct fake *driver, const char *call, size_t variant)
{
    fake_break(driver, call, "", variant % 2 == 0 ? FAULT_STALLS : FAULT_LOSES_REPLY);
    return str_lower(driver->rig->a, str_printf(driver->rig->a, "%s-%zu", call, variant));
}

static void mounting_survives_an_accident_at_each_call(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    STRINGS_EACH (call, mounting_calls) {
        for (size_t i = 0; i < 2 * ARRAY_LEN(accidents); i++) {
            const char *name = stall(driver, *call, i);
            add_pod(r, name, "data");
            RIG_AWAIT(r, 10, fake_count_stalled(driver) == 1 && count_in_use(r) == 1);
            assert_int_equal(runtime_items(r, "sandboxes", name)->len, 0);
            accidents[i / 2](driver);
            RIG_AWAIT(r, 5, rig_phase_is(r, name, "Running"));
            assert_true(driver_has(driver, 1, 1));
            rig_delete_pod(r, name);
            RIG_AWAIT(r, 10, is_released(r, driver, name));
        }
    }
}

static void a_pod_that_is_deleted_while_it_mounts_leaves_nothing(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    STRINGS_EACH (call, mounting_calls) {
        for (size_t i = 0; i < 2 * ARRAY_LEN(accidents); i++) {
            const char *name = stall(driver, *call, i);
            add_pod(r, name, "data");
            RIG_AWAIT(r, 10, fake_count_stalled(driver) == 1);
            rig_delete_pod(r, name);
            accidents[i / 2](driver);
            RIG_AWAIT(r, 30, is_released(r, driver, name));
            assert_int_equal(fake_count(r->runtime, "RunPodSandbox", name), 0);
        }
    }
}

static void unmounting_survives_an_accident_at_each_call(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    STRINGS_EACH (call, unmounting_calls) {
        for (size_t i = 0; i < 2 * ARRAY_LEN(accidents); i++) {
            const char *name = stall(driver, *call, i);
            add_pod(r, name, "data");
            RIG_AWAIT(r, 10, rig_phase_is(r, name, "Running"));
            rig_delete_pod(r, name);
            RIG_AWAIT(r, 10, fake_count_stalled(driver) == 1);
            rig_pass(r, 1);
            assert_int_equal(count_in_use(r), 1); /* or it would be detached while mounted */
            accidents[i / 2](driver);
            RIG_AWAIT(r, 30, is_released(r, driver, name));
        }
    }
}

static void a_volume_that_was_only_staged_is_unstaged(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    fake_break(driver, "NodePublishVolume", "", FAULT_FAILS);
    add_pod(r, "p", "data");
    RIG_AWAIT(r, 10, rig_has_event(r, "MountVolume.SetUp failed for volume \"v\" : rpc error"));
    assert_true(driver_has(driver, 1, 0));
    rig_delete_pod(r, "p");
    RIG_AWAIT(r, 10, is_released(r, driver, "p"));
}

static void a_volume_that_stays_staged_is_in_use_and_holds_no_pod(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    fake_break(driver, "NodeUnstageVolume", "", FAULT_FAILS);
    STRINGS_EACH (name, STRINGS("first", "second")) {
        add_pod(r, *name, "data");
        RIG_AWAIT(r, 10, rig_phase_is(r, *name, "Running"));
        rig_pass(r, 40);
        rig_delete_pod(r, *name);
        RIG_AWAIT(r, 10, rig_phase_is(r, *name, "gone"));
        rig_pass(r, 40);
        assert_true(driver_has(driver, 1, 0));
        assert_int_equal(count_in_use(r), 1);
    }
    assert_int_equal(fake_count(driver, "NodeUnpublishVolume", ""), 2);
    fake_restart_client(driver);
    RIG_AWAIT(r, 10, is_released(r, driver, "second"));
}

static void a_driver_that_loses_its_staging_in_a_restart_stages_again(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    fake_break(driver, "NodePublishVolume", "", FAULT_STALLS);
    add_pod(r, "p", "data");
    RIG_AWAIT(r, 10, fake_count_stalled(driver) == 1);
    val_remove(driver->state, "staged");
    fake_restart(driver);
    RIG_AWAIT(r, 5, rig_phase_is(r, "p", "Running"));
    assert_true(driver_has(driver, 1, 1));
}

static void a_successor_is_not_unstaged_by_the_pod_before_it(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    STRINGS_EACH (call, unmounting_calls) {
        const char *old = stall(driver, *call, 0);
        const char *next = str_printf(r->a, "%s-next", old);
        add_pod(r, old, "data");
        RIG_AWAIT(r, 10, rig_phase_is(r, old, "Running"));
        rig_delete_pod(r, old);
        RIG_AWAIT(r, 10, fake_count_stalled(driver) == 1);
        add_pod(r, next, "data");
        fake_answer_late(driver);
        RIG_AWAIT(r, 10, rig_phase_is(r, old, "gone") && rig_phase_is(r, next, "Running"));
        assert_true(driver_has(driver, 1, 1));
        rig_delete_pod(r, next);
        RIG_AWAIT(r, 10, is_released(r, driver, next));
    }
}

static void a_shared_volume_stays_staged_for_its_last_pod(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    add_pod(r, "first", "data");
    add_pod(r, "last", "data");
    RIG_AWAIT(r, 10, driver_has(driver, 1, 2));
    rig_delete_pod(r, "first");
    fake_restart_client(driver);
    RIG_AWAIT(r, 10, rig_phase_is(r, "first", "gone"));
    assert_true(driver_has(driver, 1, 1));
    assert_int_equal(count_in_use(r), 1);
    rig_delete_pod(r, "last");
    RIG_AWAIT(r, 10, is_released(r, driver, "last"));
}

static void a_hung_volume_holds_up_no_other_one(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    add_volume(r, "hung");
    fake_break(driver, "NodeStageVolume", "hung", FAULT_STALLS);
    add_pod(r, "waits", "hung");
    RIG_AWAIT(r, 10, fake_count_stalled(driver) == 1);
    add_pod(r, "runs", "data");
    RIG_AWAIT(r, 5, rig_phase_is(r, "runs", "Running"));
}

static void a_running_pod_stays_while_its_driver_is_away_after_a_restart(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    add_pod(r, "p", "data");
    RIG_AWAIT(r, 10, rig_phase_is(r, "p", "Running"));
    fake_stop(driver);
    fake_restart_client(driver);
    rig_pass(r, 60);
    assert_non_null(runtime_running(r, "p"));
    rig_delete_pod(r, "p");
    rig_pass(r, 60);
    assert_false(rig_phase_is(r, "p", "gone"));
    assert_int_equal(count_in_use(r), 1);
    fake_start(driver);
    RIG_AWAIT(r, 30, is_released(r, driver, "p"));
}

static void only_a_fault_counts_as_a_failed_mount(void **state)
{
    const char *failures = "storage_operation_duration_seconds_count{"
                           "operation_name=\"volume_mount\",status=\"fail";
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    const struct kube_resource *drivers = KUBE_RESOURCE(csidrivers);
    api_patch(r, drivers, "disks", rig_yaml(r, "{spec: {attachRequired: true}}"));
    add_pod(r, "p", "data");
    RIG_AWAIT(r, 150, rig_has_event(r, "not attached to this node yet"));
    assert_int_equal(rig_metric(r, failures), 0);
    fake_break(driver, "NodePublishVolume", "", FAULT_FAILS);
    api_patch(r, drivers, "disks", rig_yaml(r, "{spec: {attachRequired: false}}"));
    RIG_AWAIT(r, 150, rig_metric(r, failures) > 0);
}

static void only_one_pod_at_a_time_gets_a_volume_for_one_pod(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    api_patch(r, KUBE_RESOURCE(persistentvolumes), "data",
              rig_yaml(r, "{spec: {accessModes: [ReadWriteOncePod]}}"));
    add_pod(r, "first", "data");
    RIG_AWAIT(r, 10, rig_phase_is(r, "first", "Running"));
    add_pod(r, "second", "data");
    RIG_AWAIT(r, 60, rig_has_event(r, "in use by another pod"));
    fake_restart_client(driver);
    rig_pass(r, 10);
    assert_true(driver_has(driver, 1, 1));
    rig_delete_pod(r, "first");
    RIG_AWAIT(r, 30, rig_phase_is(r, "second", "Running"));

    fake_break(driver, "NodeUnstageVolume", "", FAULT_FAILS);
    rig_delete_pod(r, "second");
    RIG_AWAIT(r, 10, rig_phase_is(r, "second", "gone"));
    add_pod(r, "third", "data");
    RIG_AWAIT(r, 30, rig_phase_is(r, "third", "Running"));
}

static void a_second_pod_does_not_stage_again(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    add_pod(r, "first", "data");
    add_pod(r, "second", "data");
    RIG_AWAIT(r, 10, driver_has(driver, 1, 2));
    assert_int_equal(fake_count(driver, "NodeStageVolume", ""), 1);
}

static void a_volume_that_was_never_attached_is_released_without_its_driver(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    api_patch(r, KUBE_RESOURCE(csidrivers), "disks", rig_yaml(r, "{spec: {attachRequired: true}}"));
    add_pod(r, "p", "data");
    RIG_AWAIT(r, 10, count_in_use(r) == 1);
    fake_stop(driver);
    rig_delete_pod(r, "p");
    RIG_AWAIT(r, 30, is_released(r, driver, "p"));
}

/* A mount of the given kind in the directory of the running pod "p". */
static const char *add_mount(struct rig *r, const char *below_volumes)
{
    const char *path = path_join(r->a, RIG_ROOT "/pods/p/volumes", below_volumes);
    add_pod(r, "p", "data");
    RIG_AWAIT(r, 10, rig_phase_is(r, "p", "Running"));
    assert_null(file_make_dirs(r->a, path, 0750));
    assert_int_equal(mount("none", path, "tmpfs", 0, NULL), 0);
    return path;
}

static void a_leftover_mount_keeps_the_disks_on_the_node(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    const char *leftover = add_mount(r, "kubernetes.io~empty-dir/e/leftover");
    rig_delete_pod(r, "p");
    rig_pass(r, 30);
    assert_true(driver_has(driver, 1, 1));
    assert_int_equal(umount(leftover), 0);
    RIG_AWAIT(r, 150, is_released(r, driver, "p"));
}

static void an_nfs_mount_keeps_no_disk_and_is_forced_off_only_when_it_hangs(void **state)
{
    static const char program[] = "#!/bin/sh\nPATH=/usr/bin:/bin\n"
                                  "[ $2 = -f ] && exec umount $3\n"
                                  "[ -e /run/dead ] && exec sleep 600\nexit 1\n";
    struct rig *r = *state;
    const char *path = str_copy(r->a, getenv("PATH"));
    struct fake *driver = start_with_driver(r);
    const char *mounted = add_mount(r, "kubernetes.io~nfs/n");
    assert_null(file_write(r->a, "/run/umount", slice_str(program), 0755));
    assert_int_equal(setenv("PATH", "/run", 1), 0);
    rig_delete_pod(r, "p");
    RIG_AWAIT(r, 60, driver_has(driver, 0, 0) && count_in_use(r) == 0);
    rig_pass(r, 20);
    assert_true(host_is_mount(mounted));
    assert_null(file_write(r->a, "/run/dead", slice_str(""), 0644));
    RIG_AWAIT(r, 3000, is_released(r, driver, "p"));
    assert_int_equal(setenv("PATH", path, 1), 0);
}

static void a_damaged_note_does_not_hide_that_the_volume_is_published(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    add_pod(r, "p", "data");
    RIG_AWAIT(r, 10, rig_phase_is(r, "p", "Running"));
    assert_null(file_write(r->a, NOTE, slice_str("{"), 0644));
    assert_null(host_remove_tree(r->a, RIG_ROOT "/plugins/kubernetes.io")); /* no sign of staging */
    api_patch(r, KUBE_RESOURCE(csidrivers), "disks", rig_yaml(r, "{spec: {attachRequired: true}}"));
    fake_restart_client(driver);
    RIG_AWAIT(r, 10, strlen(file_read_kernel(r->a, NOTE)) > 1);
    rig_delete_pod(r, "p");
    RIG_AWAIT(r, 30, is_released(r, driver, "p"));
}

static void a_silent_volume_holds_up_neither_its_neighbour_nor_the_end_of_its_pod(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    add_volume(r, "hung");
    fake_break(driver, "NodeStageVolume", "hung", FAULT_STALLS);
    rig_add_pod(r, "p",
                "volumes: [{name: a, persistentVolumeClaim: {claimName: hung}}, "
                "{name: b, persistentVolumeClaim: {claimName: data}}]",
                "volumeMounts: [{name: a, mountPath: /a}, {name: b, mountPath: /b}]");
    RIG_AWAIT(r, 10, fake_count_stalled(driver) == 1 && driver_has(driver, 1, 1));
    rig_delete_pod(r, "p");
    RIG_AWAIT(r, 10, rig_phase_is(r, "p", "Failed") && count_in_use(r) == 1);
    fake_mend(driver);
    RIG_AWAIT(r, 10, is_released(r, driver, "p"));
    assert_int_equal(fake_count(driver, "NodePublishVolume", "hung"), 0);
}

static void a_claim_that_is_named_twice_is_writable_where_the_pod_says_so(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    rig_add_pod(r, "p",
                "volumes: [{name: a, persistentVolumeClaim: {claimName: data, readOnly: true}}, "
                "{name: b, persistentVolumeClaim: {claimName: data}}]",
                "volumeMounts: [{name: a, mountPath: /a}, {name: b, mountPath: /b}]");
    RIG_AWAIT(r, 10, rig_phase_is(r, "p", "Running"));
    const struct val *mounts = val_at(runtime_running(r, "p"), "config.mounts");
    assert_true(val_bool(val_find(mounts, "container_path", "/a"), "readonly"));
    assert_false(val_bool(val_find(mounts, "container_path", "/b"), "readonly"));
    assert_int_equal(fake_count(driver, "NodePublishVolume", "\"readonly\":true"), 0);
}

static const char *host_problem(struct rig *r)
{
    return val_str(meta_condition(api_get(r, KUBE_RESOURCE(nodes), "n1"), "HostProblem"),
                   "message");
}

static void a_volume_that_cannot_be_released_is_shown_beside_other_problems(void **state)
{
    const char *text = "the volume data of the pod default/p cannot be released: rpc error";
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    struct node_problem *other = xarena_alloc(r->a, sizeof(*other));
    node_problem_start(other, &r->kubelet, "HostProblem", "FailedHostCheck");
    node_problem_set(other, "other");
    fake_break(driver, "NodeUnpublishVolume", "", FAULT_FAILS);
    add_pod(r, "p", "data");
    RIG_AWAIT(r, 10, rig_phase_is(r, "p", "Running"));
    rig_delete_pod(r, "p");
    RIG_AWAIT(r, 60, rig_has_event(r, text) && strstr(host_problem(r), text) != NULL);
    assert_true(str_starts(host_problem(r), "other\n"));
    fake_mend(driver);
    RIG_AWAIT(r, 30, is_released(r, driver, "p") && str_eq(host_problem(r), "other"));
    node_problem_deinit(other);
}

static void a_takeover_names_the_pod_whose_volume_it_could_not_release(void **state)
{
    struct rig *r = *state;
    start_with_driver(r);
    const char *mounted = add_mount(r, "kubernetes.io~iscsi/lun");
    assert_null(node_volumes_take_over(&r->kubelet, r->a)); /* an upgrade is no takeover */
    assert_null(file_make_dirs(r->a, RIG_ROOT "/cpu_manager_state", 0750));
    assert_non_null(
        strstr(str_or(node_volumes_take_over(&r->kubelet, r->a), ""), "the pod default/p has"));
    assert_int_equal(umount(mounted), 0);
    assert_null(node_volumes_take_over(&r->kubelet, r->a));
    assert_null(file_make_dirs(r->a, RIG_ROOT "/pods/q/volumeDevices/kubernetes.io~fc/lun", 0750));
    assert_non_null(strstr(str_or(node_volumes_take_over(&r->kubelet, r->a), ""), "the UID q has"));
}

static void set_size(struct rig *r, const char *size)
{
    api_patch(r, KUBE_RESOURCE(persistentvolumes), "data",
              rig_yaml(r, "{spec: {capacity: {storage: %s}}}", size));
    api_patch(r, KUBE_RESOURCE(persistentvolumeclaims), "data",
              rig_yaml(r,
                       "{spec: {accessModes: [ReadWriteMany]}, status: {capacity: {storage: %s}}}",
                       size));
}

static void a_shared_volume_is_expanded_here_too(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    set_size(r, "1k");
    add_pod(r, "p", "data");
    RIG_AWAIT(r, 10, rig_phase_is(r, "p", "Running"));
    assert_int_equal(fake_count(driver, "NodeExpandVolume", ""), 0);
    set_size(r, "2k"); /* as after another node's report */
    for (int i = 0; i < 2; i++) {
        ((struct volume_state *)node_volumes_of(&r->kubelet, "p"))->due_us = 0; /* wall clock */
        rig_pass(r, 65);
        assert_int_equal(fake_count(driver, "NodeExpandVolume", "2000"), 1);
    }
}

static const struct val *entry_of(struct rig *r, const char *driver)
{
    return val_find(val_at(api_get(r, KUBE_RESOURCE(csinodes), "n1"), "spec.drivers"), "name",
                    driver);
}

static void a_driver_that_is_refused_keeps_no_other_out_of_the_csi_node(void **state)
{
    static const char *const infos[] = {"{node_id: bad}",
                                        "{node_id: x, accessible_topology: {segments: {a: bad}}}"};
    struct rig *r = *state;
    start_with_driver(r);
    RIG_AWAIT(r, 10, entry_of(r, "disks") != NULL);
    for (size_t i = 0; i < ARRAY_LEN(infos); i++) {
        const char *later = str_printf(r->a, "later-%zu", i);
        api_refuse(r, i == 0 ? "\"nodeID\":\"bad" : "\"a\":\"bad", i == 0 ? 422 : 403);
        struct fake *broken = fake_csi_driver(r, "broken");
        val_add(broken->state, "node_info", rig_yaml(r, "%s", infos[i]));
        rig_pass(r, 5);
        assert_non_null(entry_of(r, "disks"));
        fake_csi_driver(r, later);
        RIG_AWAIT(r, 70, entry_of(r, later) != NULL);
        assert_null(entry_of(r, "broken"));
        fake_stop(broken);
        rig_pass(r, 5);
    }
}

static void a_limit_that_changes_is_followed_and_a_pod_over_it_fails(void **state)
{
    struct rig *r = *state;
    struct fake *driver = start_with_driver(r);
    RIG_AWAIT(r, 10, entry_of(r, "disks") != NULL);
    api_patch(
        r, KUBE_RESOURCE(csidrivers), "disks",
        rig_yaml(r, "{spec: {attachRequired: true, nodeAllocatableUpdatePeriodSeconds: 10}}"));
    add_pod(r, "p", "data");
    for (int n = 3; n > 0; n--) {
        val_set(r->a, driver->state, "node_info",
                rig_yaml(r, "{node_id: id-1, max_volumes_per_node: %d}", n));
        RIG_AWAIT(r, 12, val_int(entry_of(r, "disks"), "allocatable.count") == n);
    }
    fake_break(driver, "NodeGetInfo", "", FAULT_FAILS);
    rig_pass(r, 30);
    assert_int_equal(val_int(entry_of(r, "disks"), "allocatable.count"), 1);
    assert_true(rig_phase_is(r, "p", "Pending"));

    const struct val *file = kube_json_parse(r->a, slice_str(file_read_kernel(r->a, NOTE)), NULL);
    api_put(r, KUBE_RESOURCE(volumeattachments),
            rig_yaml(r, "{metadata: {name: %s}, status: {attachError: {errorCode: 8}}}",
                     val_str(file, "attachmentID")));
    RIG_AWAIT(r, 130, rig_phase_is(r, "p", "Failed") && count_in_use(r) == 0);
    assert_string_equal(val_str(api_get(r, KUBE_RESOURCE(pods), "p"), "status.reason"),
                        "VolumeAttachmentLimitExceeded");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_CASE(mounting_survives_an_accident_at_each_call),
        RIG_CASE(a_pod_that_is_deleted_while_it_mounts_leaves_nothing),
        RIG_CASE(unmounting_survives_an_accident_at_each_call),
        RIG_CASE(a_volume_that_was_only_staged_is_unstaged),
        RIG_CASE(a_volume_that_stays_staged_is_in_use_and_holds_no_pod),
        RIG_CASE(a_driver_that_loses_its_staging_in_a_restart_stages_again),
        RIG_CASE(a_successor_is_not_unstaged_by_the_pod_before_it),
        RIG_CASE(a_shared_volume_stays_staged_for_its_last_pod),
        RIG_CASE(a_hung_volume_holds_up_no_other_one),
        RIG_CASE(a_running_pod_stays_while_its_driver_is_away_after_a_restart),
        RIG_CASE(only_a_fault_counts_as_a_failed_mount),
        RIG_CASE(only_one_pod_at_a_time_gets_a_volume_for_one_pod),
        RIG_CASE(a_second_pod_does_not_stage_again),
        RIG_CASE(a_volume_that_was_never_attached_is_released_without_its_driver),
        RIG_CASE(a_leftover_mount_keeps_the_disks_on_the_node),
        RIG_CASE(a_damaged_note_does_not_hide_that_the_volume_is_published),
        RIG_CASE(an_nfs_mount_keeps_no_disk_and_is_forced_off_only_when_it_hangs),
        RIG_CASE(a_silent_volume_holds_up_neither_its_neighbour_nor_the_end_of_its_pod),
        RIG_CASE(a_claim_that_is_named_twice_is_writable_where_the_pod_says_so),
        RIG_CASE(a_volume_that_cannot_be_released_is_shown_beside_other_problems),
        RIG_CASE(a_takeover_names_the_pod_whose_volume_it_could_not_release),
        RIG_CASE(a_shared_volume_is_expanded_here_too),
        RIG_CASE(a_driver_that_is_refused_keeps_no_other_out_of_the_csi_node),
        RIG_CASE(a_limit_that_changes_is_followed_and_a_pod_over_it_fails),
    };
    rig_isolate();
    return cmocka_run_group_tests(tests, NULL, NULL);
}

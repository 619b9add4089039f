/* test_volumes.c - binding, reclaiming, protection and attachment, also with a lagging cache. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "controllers/manager/volume/disk.h"
#include "tests/controllers/world_internal.h"

#define CLAIMS "persistentvolumeclaims"
#define VOLUMES "persistentvolumes"
#define CSI "csi: {driver: csi.example.com, volumeHandle: h}"
#define UNIQUE_NAME "kubernetes.io/csi/csi.example.com^h"

static struct world *world_with_volumes(void)
{
    struct world *w = WORLD_OF(&volume_binder_controller, &claim_protection_controller,
                               &volume_protection_controller, &attributes_protection_controller,
                               &volume_attachment_controller, &ephemeral_volume_controller);
    world_options(w)->binds_pods = false;
    for (int i = 1; i <= 2; i++) {
        world_put(w,
                  "{kind: Node, metadata: {name: n%d, annotations: "
                  "{volumes.kubernetes.io/controller-managed-attach-detach: 'true'}}, status: "
                  "{conditions: [{type: Ready, status: 'True'}]}}",
                  i);
    }
    world_advance(w, 1);
    return w;
}

static void add_volume(struct world *w, const char *name, int size_gib, const char *spec)
{
    world_put(w,
              "{kind: PersistentVolume, metadata: {name: %s}, spec: {accessModes: [ReadWriteOnce], "
              "capacity: {storage: %dGi}, %s}}",
              name, size_gib, spec);
    world_advance(w, 1);
}

static const struct val *add_claim(struct world *w, const char *name)
{
    return world_put(w,
                     "{kind: PersistentVolumeClaim, metadata: {name: %s}, spec: {accessModes: "
                     "[ReadWriteOnce], resources: {requests: {storage: 2Gi}}}}",
                     name);
}

static void add_pod(struct world *w, const char *name, const char *node)
{
    world_put(w,
              "{kind: Pod, metadata: {name: %s}, spec: {nodeName: %s, volumes: [{name: v, "
              "persistentVolumeClaim: {claimName: a}}]}}",
              name, node);
}

static void competing_claims_get_different_volumes(void **state)
{
    (void)state;
    struct world *w = world_with_volumes();
    add_volume(w, "large", 9, CSI);
    add_volume(w, "right", 2, CSI);
    add_volume(w, "small", 1, CSI);
    add_claim(w, "a");
    add_claim(w, "b");
    add_claim(w, "c");
    world_fail(w, "PUT", VOLUMES, ACTION_UNANSWERED, 1);
    world_advance(w, 60);
    assert_string_equal(world_column(w, CLAIMS, "", "spec.volumeName"), "right large -");
    assert_string_equal(world_column(w, VOLUMES, "", "status.phase"), "Bound Bound Available");

    world_put(w, "{kind: StorageClass, provisioner: kubernetes.io/aws-ebs, metadata: {name: late, "
                 "annotations: {storageclass.kubernetes.io/is-default-class: 'true'}}}");
    world_advance(w, 1);
    assert_string_equal(world_column(w, CLAIMS, "", "spec.storageClassName"), "- - late");
    assert_non_null(strstr(world_event(w, "ExternalProvisioning"), "'ebs.csi.aws.com'"));
    world_destroy(&w);
}

static void a_claim_that_the_cache_lacks_keeps_its_volume(void **state)
{
    (void)state;
    struct world *w = world_with_volumes();
    world_hold(w, CLAIMS, true);
    world_fail(w, "GET", CLAIMS, 500, 3);
    add_volume(w, "v", 2,
               str_printf(world_arena(w),
                          CSI ", claimRef: {namespace: default, name: a, uid: '%s'}",
                          meta_uid(add_claim(w, "a"))));
    world_advance(w, 60);
    assert_string_equal(world_column(w, VOLUMES, "", "status.phase"), "Pending");
    world_hold(w, CLAIMS, false);
    world_advance(w, 1);
    assert_string_equal(world_column(w, CLAIMS, "", "status.phase"), "Bound");
    world_destroy(&w);
}

static void a_reference_that_lost_its_name_is_repaired(void **state)
{
    (void)state;
    struct world *w = world_with_volumes();
    add_volume(w, "v", 2, CSI);
    add_claim(w, "a");
    world_advance(w, 1);
    world_patch(w, VOLUMES "/v", "{spec: {claimRef: {name: null}}}");
    world_advance(w, 60);
    assert_string_equal(world_column(w, VOLUMES, "", "spec.claimRef.name"), "a");
    assert_string_equal(world_column(w, VOLUMES, "", "status.phase"), "Bound");
    world_destroy(&w);
}

static void a_pod_that_the_cache_lacks_protects_its_claim(void **state)
{
    (void)state;
    struct world *w = world_with_volumes();
    add_claim(w, "a");
    add_volume(w, "v", 2, CSI);
    world_hold(w, "pods", true);
    add_pod(w, "p", "n1");
    world_delete(w, CLAIMS "/a", "");
    world_advance(w, 60);
    assert_string_equal(world_column(w, CLAIMS, "", "status.phase"), "Bound");
    world_delete(w, "pods/p", "{gracePeriodSeconds: 0}");
    world_advance(w, 20);
    assert_string_equal(world_column(w, VOLUMES, "", "status.phase"), "Released");
    world_destroy(&w);
}

static void a_volume_is_reused_only_after_its_recycler_succeeds(void **state)
{
    (void)state;
    struct world *w = world_with_volumes();
    add_claim(w, "a");
    add_volume(w, "v", 2, "hostPath: {path: /data}, persistentVolumeReclaimPolicy: Recycle");
    world_delete(w, CLAIMS "/a", "");
    add_claim(w, "b");
    world_advance(w, 60);
    world_patch(w, "pods/recycler-for-v:status", "{status: {phase: Failed}}");
    world_advance(w, 60);
    assert_string_equal(world_column(w, VOLUMES, "", "status.phase"), "Failed");
    world_patch(w, "pods/recycler-for-v:status", "{status: {phase: Succeeded}}");
    world_advance(w, 1);
    assert_string_equal(world_column(w, CLAIMS, "", "status.phase"), "Bound");
    assert_int_equal(world_list(w, "pods", "").n, 0);
    world_destroy(&w);
}

static void an_attributes_class_outlives_its_volumes(void **state)
{
    (void)state;
    struct world *w = world_with_volumes();
    world_put(
        w,
        "{kind: VolumeAttributesClass, metadata: {name: fast}, driverName: d, parameters: {a: b}}");
    add_volume(w, "v", 2, CSI ", volumeAttributesClassName: fast");
    world_delete(w, "volumeattributesclasses/fast", "");
    world_advance(w, 1);
    assert_non_null(world_get(w, "volumeattributesclasses/fast"));
    world_delete(w, VOLUMES "/v", "");
    world_advance(w, 1);
    assert_null(world_get(w, "volumeattributesclasses/fast"));
    world_destroy(&w);
}

/* Two nodes want the volume at once, and the first gets it. */
static struct world *world_with_attachment(void)
{
    struct world *w = world_with_volumes();
    add_claim(w, "a");
    add_volume(w, "v", 2, CSI);
    add_pod(w, "p", "n1");
    add_pod(w, "q", "n2");
    world_advance(w, 1);
    assert_string_equal(world_column(w, "volumeattachments", "", "spec.nodeName"), "n1");
    const char *path = world_path(w, world_list(w, "volumeattachments", "").items[0]);
    world_patch(w, str_printf(world_arena(w), "%s:status", path), "{status: {attached: true}}");
    world_advance(w, 1);
    assert_non_null(
        val_find(val_at(world_get(w, "nodes/n1"), "status.volumesAttached"), "name", UNIQUE_NAME));
    return w;
}

static void a_volume_stays_on_a_healthy_node_until_it_is_unmounted(void **state)
{
    (void)state;
    struct world *w = world_with_attachment();
    assert_string_equal(world_event(w, "FailedAttachVolume"),
                        "Waiting for detach for volume \"v\" Volume is already used by pod(s) p");
    world_hold(w, "nodes", true);
    world_patch(w, "nodes/n1:status", "{status: {volumesInUse: [" UNIQUE_NAME "]}}");
    world_delete(w, "pods/p", "{gracePeriodSeconds: 0}");
    world_advance(w, 10);
    world_hold(w, "nodes", false);
    world_advance(w, 3600);
    assert_string_equal(world_column(w, "volumeattachments", "", "spec.nodeName"), "n1");
    world_patch(w, "nodes/n1:status", "{status: {volumesInUse: null}}");
    world_advance(w, 1);
    assert_string_equal(world_column(w, "volumeattachments", "", "spec.nodeName"), "n2");
    assert_string_equal(world_column(w, "nodes", "", "status.volumesAttached"), "- -");
    world_destroy(&w);
}

static void a_lost_node_loses_its_volume_after_six_minutes(void **state)
{
    (void)state;
    struct world *w = world_with_attachment();
    world_patch(w, "nodes/n1:status",
                "{status: {volumesInUse: [" UNIQUE_NAME
                "], conditions: [{type: Ready, status: Unknown}]}}");
    world_delete(w, "pods/p", "{gracePeriodSeconds: 0}");
    world_advance(w, 359);
    assert_string_equal(world_column(w, "volumeattachments", "", "spec.nodeName"), "n1");
    world_advance(w, 2);
    assert_string_equal(world_column(w, "volumeattachments", "", "spec.nodeName"), "n2");
    world_destroy(&w);
}

static void a_disk_under_two_volumes_goes_to_one_node_at_a_time(void **state)
{
    (void)state;
    struct world *w = world_with_volumes();
    add_claim(w, "a");
    add_volume(w, "new", 2, "csi: {driver: ebs.csi.aws.com, volumeHandle: vol-1}");
    add_claim(w, "b");
    add_volume(w, "old", 2, "awsElasticBlockStore: {volumeID: 'aws://zone/vol-1'}");
    add_pod(w, "p", "n1");
    world_put(w, "{kind: Pod, metadata: {name: q}, spec: {nodeName: n2, volumes: [{name: v, "
                 "persistentVolumeClaim: {claimName: b}}]}}");
    world_advance(w, 100);
    assert_string_equal(world_column(w, "volumeattachments", "", "spec.nodeName"), "n1");
    world_delete(w, "pods/p", "{gracePeriodSeconds: 0}");
    world_advance(w, 1);
    assert_string_equal(world_column(w, "volumeattachments", "", "spec.nodeName"), "n2");
    assert_string_equal(world_column(w, "volumeattachments", "", "spec.attacher"),
                        "ebs.csi.aws.com");
    world_destroy(&w);
}

static void old_sources_have_the_names_that_kubelets_give_them(void **state)
{
    (void)state;
    static const struct {
        const char *zone, *spec, *name;
    } rows[] = {
        {"", "awsElasticBlockStore: {volumeID: vol-1}", "ebs.csi.aws.com^vol-1"},
        {"", "azureDisk: {diskURI: /subscriptions/s/d}", "disk.csi.azure.com^/subscriptions/s/d"},
        {"", "cinder: {volumeID: c}", "cinder.csi.openstack.org^c"},
        {"", "vsphereVolume: {volumePath: '[s] d.vmdk'}", "csi.vsphere.vmware.com^[s] d.vmdk"},
        {"", "gcePersistentDisk: {pdName: d}",
         "pd.csi.storage.gke.io^projects/UNSPECIFIED/zones/UNSPECIFIED/disks/d"},
        {"us-east1-b", "gcePersistentDisk: {pdName: d}",
         "pd.csi.storage.gke.io^projects/UNSPECIFIED/zones/us-east1-b/disks/d"},
        {"us-east1-b__us-east1-c", "gcePersistentDisk: {pdName: d}",
         "pd.csi.storage.gke.io^projects/UNSPECIFIED/regions/us-east1/disks/d"},
    };
    struct world *w = world_with_volumes();
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct val *volume = world_parse(
            w, str_printf(w->arena,
                          "{metadata: {labels: {topology.kubernetes.io/zone: '%s'}}, spec: {%s}}",
                          rows[i].zone, rows[i].spec));
        assert_string_equal(disk_name(w->arena, volume) + strlen("kubernetes.io/csi/"),
                            rows[i].name);
    }
    world_put(w, "{kind: Pod, metadata: {name: p}, spec: {nodeName: n1, volumes: [{name: v, "
                 "fc: {wwids: [w]}}]}}");
    world_advance(w, 1);
    assert_non_null(strstr(world_event(w, "FailedAttachVolume"), "has the source fc"));
    world_destroy(&w);
}

static void an_attachment_that_no_driver_needs_goes_unless_it_took_effect(void **state)
{
    (void)state;
    for (size_t attached = 0; attached <= 1; attached++) {
        struct world *w = world_with_volumes();
        add_volume(w, "v", 2, CSI);
        add_claim(w, "a");
        add_pod(w, "p", "n1");
        world_patch(w, "nodes/n1:status", "{status: {volumesInUse: ['" UNIQUE_NAME "']}}");
        world_advance(w, 30);
        const char *path = world_path(w, world_list(w, "volumeattachments", "").items[0]);
        world_patch(w, str_printf(world_arena(w), "%s:status", path), "{status: {attached: %s}}",
                    attached ? "true" : "false");
        world_put(w, "{kind: CSIDriver, metadata: {name: csi.example.com}, spec: "
                     "{attachRequired: false}}");
        world_advance(w, 30);
        assert_int_equal(world_list(w, "volumeattachments", "").n, attached);
        world_destroy(&w);
    }
}

static void an_inline_disk_follows_its_pods_from_node_to_node(void **state)
{
    (void)state;
    struct world *w = world_with_volumes();
    for (int i = 1; i <= 2; i++) {
        world_put(w,
                  "{kind: Pod, metadata: {name: p%d}, spec: {nodeName: n%d, volumes: [{name: v, "
                  "cinder: {volumeID: c}}]}}",
                  i, i);
        world_advance(w, 100);
    }
    assert_string_equal(world_column(w, "volumeattachments", "", "spec.nodeName"), "n1");
    assert_string_equal(
        world_column(w, "volumeattachments", "", "spec.source.inlineVolumeSpec.csi.volumeHandle"),
        "c");
    assert_non_null(strstr(world_event(w, "FailedAttachVolume"), "already used by pod(s) p1"));
    world_delete(w, "pods/p1", "{gracePeriodSeconds: 0}");
    world_advance(w, 1);
    assert_string_equal(world_column(w, "volumeattachments", "", "spec.nodeName"), "n2");
    world_destroy(&w);
}

/* The status of the claim's condition Unused, and its age. */
static const char *disuse_after(struct world *w, int64_t seconds)
{
    world_advance(w, seconds);
    const struct val *unused = meta_condition(world_get(w, CLAIMS "/c"), "Unused");
    int64_t since_s = timestamp_at(unused, "lastTransitionTime") / TIMESTAMP_SECOND;
    return unused == NULL ? ""
                          : str_printf(world_arena(w), "%s for %d s", val_str(unused, "status"),
                                       (int)(world_now_s(w) - since_s));
}

static void a_bound_claim_tells_how_long_no_pod_has_wanted_it(void **state)
{
    (void)state;
    struct world *w = world_with_volumes();
    world_put(w, "{kind: PersistentVolumeClaim, metadata: {name: c}, spec: {storageClassName: '',"
                 " accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}");
    assert_string_equal(disuse_after(w, 5), "");
    add_volume(w, "v", 1, CSI);
    assert_string_equal(disuse_after(w, 9), "True for 10 s");
    for (const char *const *name = STRINGS("p", "q"); *name != NULL; name++) {
        world_put(w,
                  "{kind: Pod, metadata: {name: %s}, spec: {volumes: [{name: v,"
                  " persistentVolumeClaim: {claimName: c}}]}}",
                  *name);
    }
    assert_string_equal(disuse_after(w, 5), "False for 5 s");
    world_delete(w, "pods/p", "");
    assert_string_equal(disuse_after(w, 5), "False for 10 s");
    world_patch(w, "pods/q:status", "{status: {phase: Succeeded}}");
    assert_string_equal(disuse_after(w, 5), "True for 5 s");
    world_restart(w, 5);
    assert_string_equal(disuse_after(w, 5), "True for 15 s");
    world_destroy(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(competing_claims_get_different_volumes),
        cmocka_unit_test(a_claim_that_the_cache_lacks_keeps_its_volume),
        cmocka_unit_test(a_reference_that_lost_its_name_is_repaired),
        cmocka_unit_test(a_pod_that_the_cache_lacks_protects_its_claim),
        cmocka_unit_test(a_volume_is_reused_only_after_its_recycler_succeeds),
        cmocka_unit_test(an_attributes_class_outlives_its_volumes),
        cmocka_unit_test(a_volume_stays_on_a_healthy_node_until_it_is_unmounted),
        cmocka_unit_test(a_lost_node_loses_its_volume_after_six_minutes),
        cmocka_unit_test(a_disk_under_two_volumes_goes_to_one_node_at_a_time),
        cmocka_unit_test(an_attachment_that_no_driver_needs_goes_unless_it_took_effect),
        cmocka_unit_test(an_inline_disk_follows_its_pods_from_node_to_node),
        cmocka_unit_test(old_sources_have_the_names_that_kubelets_give_them),
        cmocka_unit_test(a_bound_claim_tells_how_long_no_pod_has_wanted_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

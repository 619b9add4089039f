/* test_local_storage.c - the class, and the orders for folders. The test answers for the node. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/built_ins.h"
#include "api/kube/object/well_known.h"
#include "tests/controllers/world.h"

#define VOLUME "persistentvolumes/pvc-1"
#define DEFAULT_MARK "metadata: {annotations: {storageclass.kubernetes.io/is-default-class: "

static void put_claim(struct world *w, const char *name, const char *node, const char *spec)
{
    world_put(w,
              "{kind: PersistentVolumeClaim, metadata: {name: c%s, uid: '%s', annotations: "
              "{volume.kubernetes.io/selected-node: %s}}, spec: {storageClassName: local, %s, "
              "resources: {requests: {storage: 1Gi}}}}",
              name, name, node, spec);
    world_advance(w, 1);
}

static void answer(struct world *w, const char *node, const char *annotation)
{
    world_patch(w, node, "{metadata: {annotations: {%s: '%s'}}}", annotation,
                meta_uid(world_get(w, VOLUME)));
    world_advance(w, 1);
}

static const char *order(struct world *w)
{
    assert_non_null(world_get(w, VOLUME));
    const char *text = meta_annotation(world_get(w, VOLUME), LOCAL_ORDER_ANNOTATION);
    return text != NULL ? text : "";
}

static void drop(struct world *w, const char *path)
{
    world_delete(w, path, "");
    world_advance(w, 1);
}

static void patch_volume(struct world *w, const char *yaml)
{
    world_patch(w, VOLUME, "%s", yaml);
    world_advance(w, 1);
}

static int open_with_volume(void **state)
{
    struct world *w = WORLD_OF(&local_storage_controller, &volume_binder_controller,
                               &claim_protection_controller, &volume_protection_controller);
    world_put(w, "{kind: Node, metadata: {name: n1, annotations: {%s: /v}}}",
              LOCAL_DIRECTORY_ANNOTATION);
    world_put(w, "{kind: Node, metadata: {name: n2}}");
    world_advance(w, 1);
    put_claim(w, "1", "n1", "accessModes: [ReadWriteOnce]");
    *state = w;
    return 0;
}

static int close_world(void **state)
{
    world_destroy((struct world **)state);
    return 0;
}

static bool is_default(struct world *w)
{
    assert_non_null(world_get(w, "storageclasses/local"));
    return meta_annotation(world_get(w, "storageclasses/local"),
                           "storageclass.kubernetes.io/is-default-class") != NULL;
}

static void the_class_is_the_default_unless_the_user_has_decided(void **state)
{
    struct world *w = *state;
    assert_true(is_default(w));
    world_patch(w, "storageclasses/local", "{" DEFAULT_MARK "null}}}");
    world_restart(w, 1);
    world_advance(w, 60);
    assert_false(is_default(w));
    world_put(w, "{kind: StorageClass, provisioner: other, metadata: {name: fast, annotations: "
                 "{storageclass.kubernetes.io/is-default-class: 'true'}}}");
    drop(w, "storageclasses/local");
    assert_null(world_get(w, "storageclasses/local"));
    world_advance(w, 60);
    assert_false(is_default(w));
}

static void each_order_waits_for_the_volumes_own_node(void **state)
{
    struct world *w = *state;
    assert_string_equal(world_column(w, "persistentvolumes", "", "spec.local.path"),
                        "/v/pvc-1/data");
    assert_string_equal(world_column(w, "persistentvolumeclaims", "", "status.phase"), "Bound");
    answer(w, "nodes/n2", LOCAL_MADE_ANNOTATION);
    assert_string_equal(order(w), "make");
    answer(w, "nodes/n1", LOCAL_MADE_ANNOTATION);
    assert_string_equal(order(w), "");
    drop(w, "persistentvolumeclaims/c1");
    answer(w, "nodes/n2", LOCAL_REMOVED_ANNOTATION);
    assert_string_equal(order(w), "remove 1");
    answer(w, "nodes/n1", LOCAL_REMOVED_ANNOTATION);
    assert_null(world_get(w, VOLUME));
}

static void a_volume_selects_its_node_whatever_the_hostname_label(void **state)
{
    static const char *const rows[][3] = {
        {"kubernetes.io/hostname: n1, " LOCAL_NODE_LABEL ": n1", "kubernetes.io/hostname", "n1"},
        {"kubernetes.io/hostname: short, " LOCAL_NODE_LABEL ": n1", LOCAL_NODE_LABEL, "n1"},
        {"kubernetes.io/hostname: short, " LOCAL_NODE_LABEL ": null", "kubernetes.io/hostname",
         "short"},
    };
    struct world *w = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char name[] = {(char)('2' + i), '\0'};
        char path[] = VOLUME;
        path[strlen(path) - 1] = name[0];
        world_patch(w, "nodes/n1", "{metadata: {labels: {%s}}}", rows[i][0]);
        put_claim(w, name, "n1", "accessModes: [ReadWriteOnce]");
        const struct val *terms =
            val_at(world_get(w, path), "spec.nodeAffinity.required.nodeSelectorTerms");
        const struct val *term = val_first(val_at(val_first(terms), "matchExpressions"));
        assert_string_equal(val_str(term, "key"), rows[i][1]);
        assert_string_equal(val_str(val_first(val_at(term, "values")), ""), rows[i][2]);
    }
}

static void a_node_cannot_have_a_bound_volume_deleted(void **state)
{
    struct world *w = *state;
    answer(w, "nodes/n1", LOCAL_REMOVED_ANNOTATION);
    assert_false(meta_is_deleting(world_get(w, VOLUME)));
    assert_string_equal(order(w), "make");
}

static void a_retained_volume_gets_no_order_even_when_it_changes_hands(void **state)
{
    struct world *w = *state;
    answer(w, "nodes/n1", LOCAL_MADE_ANNOTATION);
    patch_volume(w, "{spec: {persistentVolumeReclaimPolicy: Retain}}");
    drop(w, "persistentvolumeclaims/c1");
    assert_string_equal(world_column(w, "persistentvolumes", "", "status.phase"), "Released");
    assert_string_equal(order(w), "");
    put_claim(w, "2", "n1", "accessModes: [ReadWriteOnce], volumeName: pvc-1");
    world_obstruct(w, (struct world_obstacle){"PUT", "persistentvolumes", "/status", .code = 500});
    patch_volume(w,
                 "{spec: {persistentVolumeReclaimPolicy: Delete, claimRef: {name: c2, uid: '2'}}}");
    assert_string_equal(world_column(w, "persistentvolumes", "", "status.phase"), "Released");
    assert_string_equal(order(w), "");
}

static void a_volume_that_is_deleted_before_its_claim_still_loses_its_folder(void **state)
{
    struct world *w = *state;
    drop(w, VOLUME);
    drop(w, "persistentvolumeclaims/c1");
    assert_string_equal(order(w), "remove 1");
    answer(w, "nodes/n1", LOCAL_REMOVED_ANNOTATION);
    assert_null(world_get(w, VOLUME));
}

static void a_volume_whose_path_is_its_whole_folder_still_loses_it(void **state)
{
    struct world *w = *state;
    world_put(w,
              "{kind: PersistentVolume, metadata: {name: pvc-0, finalizers: [" LOCAL_STORAGE
              "], labels: {" LOCAL_NODE_LABEL ": n1}, annotations: {pv.kubernetes.io/provisioned-by"
              ": " LOCAL_STORAGE "}}, spec: {local: {path: /v/pvc-0}, capacity: {storage: 1Gi}, "
              "accessModes: [ReadWriteOnce], persistentVolumeReclaimPolicy: Delete, claimRef: "
              "{namespace: default, name: gone, uid: '0'}, nodeAffinity: {required: "
              "{nodeSelectorTerms: [{matchExpressions: [{key: any, operator: Exists}]}]}}}}");
    world_advance(w, 1);
    drop(w, "persistentvolumes/pvc-0");
    const struct val *volume = world_get(w, "persistentvolumes/pvc-0");
    assert_non_null(volume);
    assert_string_equal(meta_annotation(volume, LOCAL_ORDER_ANNOTATION), "remove 0");
}

static void the_volume_of_a_lost_node_stays_until_the_user_deletes_it(void **state)
{
    struct world *w = *state;
    drop(w, "nodes/n1");
    drop(w, "persistentvolumeclaims/c1");
    assert_string_equal(order(w), "remove 1");
    assert_non_null(strstr(world_event(w, "VolumeFailedDelete"), "node n1 is gone"));
    drop(w, VOLUME);
    assert_null(world_get(w, VOLUME));
}

static void a_claim_that_no_folder_can_serve_is_told_why(void **state)
{
    struct world *w = *state;
    static const char *const rows[][4] = {
        {"2", "n1", "accessModes: [ReadWriteMany]", "on one node"},
        {"3", "n1", "accessModes: [ReadWriteOnce], volumeMode: Block", "no block device"},
        {"4", "n1",
         "accessModes: [ReadWriteOnce], dataSource: {kind: PersistentVolumeClaim, name: c1}",
         "data source"},
        {"5", "n2", "accessModes: [ReadWriteOnce]", "--local-storage-dir"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        put_claim(w, rows[i][0], rows[i][1], rows[i][2]);
        assert_non_null(strstr(world_event(w, "ProvisioningFailed"), rows[i][3]));
    }
    assert_int_equal(world_list(w, "persistentvolumes", "").n, 1);
    assert_null(meta_annotation(world_get(w, "persistentvolumeclaims/c5"),
                                "volume.kubernetes.io/selected-node"));
}

static void the_class_of_k3s_comes_on_demand_and_yields_to_the_users(void **state)
{
    (void)state;
    struct world *w = WORLD_OF(&local_path_class_controller);
    put_claim(w, "1", "n1", "accessModes: [ReadWriteOnce]");
    assert_null(world_get(w, "storageclasses/local-path"));
    world_put(
        w,
        "{kind: PersistentVolumeClaim, metadata: {name: c2}, spec: {storageClassName: local-path, "
        "accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}");
    world_advance(w, 1);
    assert_string_equal(world_column(w, "storageclasses", "", "provisioner"), LOCAL_STORAGE);
    assert_false(val_has(world_get(w, "storageclasses/local-path"), "metadata.annotations"));
    drop(w, "storageclasses/local-path");
    assert_null(world_get(w, "storageclasses/local-path"));
    world_put(w, "{kind: StorageClass, provisioner: real, metadata: {name: local-path}}");
    world_advance(w, 60);
    assert_string_equal(world_column(w, "storageclasses", "", "provisioner"), "real");
    drop(w, "storageclasses/local-path");
    world_advance(w, 60);
    assert_string_equal(world_column(w, "storageclasses", "", "provisioner"), LOCAL_STORAGE);
    world_destroy(&w);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, open_with_volume, close_world)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(the_class_is_the_default_unless_the_user_has_decided),
        cmocka_unit_test(the_class_of_k3s_comes_on_demand_and_yields_to_the_users),
        CASE(each_order_waits_for_the_volumes_own_node),
        CASE(a_volume_selects_its_node_whatever_the_hostname_label),
        CASE(a_node_cannot_have_a_bound_volume_deleted),
        CASE(a_retained_volume_gets_no_order_even_when_it_changes_hands),
        CASE(a_volume_that_is_deleted_before_its_claim_still_loses_its_folder),
        CASE(a_volume_whose_path_is_its_whole_folder_still_loses_it),
        CASE(the_volume_of_a_lost_node_stays_until_the_user_deletes_it),
        CASE(a_claim_that_no_folder_can_serve_is_told_why),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

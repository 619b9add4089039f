/* test_finished.c - which objects of an export are applied. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "api/kube/object/words.h"
#include "cluster/manifests/objects.h"

/* An object's UID is its name. `meta` and `rest` are further members, each with a comma before it. */
#define OBJECT(version, kind, name, meta, rest)                                                    \
    "---\n{apiVersion: " version ", kind: " kind ", metadata: {name: " name ", uid: " name meta    \
    "}" rest "}\n"
#define OWN_FILE(version, kind, name)                                                              \
    "---\n{apiVersion: " version ", kind: " kind ", metadata: {name: " name SHOP "}}\n"
#define SHOP ", namespace: shop"
#define DELETED ", deletionTimestamp: '2026-01-02T00:00:00Z'"
#define OWNER(version, kind, name, controls)                                                       \
    ", ownerReferences: [{apiVersion: " version ", kind: " kind ", name: " name ", uid: " name     \
    ", controller: " controls "}]"
#define OF(kind, name) OWNER("apps/v1", kind, name, "true")
#define PHASE(phase) ", status: {phase: " phase "}"
#define CONDITION(type, status) ", status: {conditions: [{type: " type ", status: '" status "'}]}"
#define CORE(kind, name, meta, rest) OBJECT("v1", kind, name, SHOP meta, rest)
#define APP(kind, name, meta) OBJECT("apps/v1", kind, name, SHOP meta, "")
#define JOB(name, meta, rest) OBJECT("batch/v1", "Job", name, SHOP meta, rest)
#define CLAIM(name, meta, volume)                                                                  \
    CORE("PersistentVolumeClaim", name, meta, ", spec: {volumeName: '" volume "'}")
#define OWN_CLAIM OWN_FILE("v1", "PersistentVolumeClaim", "c")
#define VOLUME(name, meta, uid, rest)                                                              \
    OBJECT("v1", "PersistentVolume", name, meta, ", spec: {claimRef: {name: c" SHOP uid "}}" rest)
#define UID(uid) ", uid: " uid
#define SNAPSHOTS "snapshot.storage.k8s.io/v1"
#define SNAPSHOT(meta, rest) OBJECT(SNAPSHOTS, "VolumeSnapshot", "s", SHOP meta, rest)
#define CONTENT(name, meta, uid, rest)                                                             \
    OBJECT(SNAPSHOTS, "VolumeSnapshotContent", name, meta,                                         \
           ", spec: {source: {volumeHandle: v}, volumeSnapshotRef: {name: s" SHOP uid "}}" rest)

static const struct row {
    const char *claim, *files, *applied;
    size_t n_notes, n_errors;
} rows[] = {
    {"a released or failed volume is left out",
     VOLUME("a", "", UID("x"), PHASE("Released")) VOLUME("b", "", UID("y"), PHASE("Failed"))
         VOLUME("v", "", UID("c"), PHASE("Bound")) OWN_CLAIM,
     "v c", 2, 0},
    {"without a status, the claim says which volume is current",
     VOLUME("a", "", UID("x"), "") VOLUME("v", "", UID("c"), "") CLAIM("c", "", "v"), "v c", 1, 0},
    {"a new claim that is pending does not get its predecessor's volume",
     VOLUME("a", "", UID("x"), PHASE("Bound")) CLAIM("c", "", ""), "c", 1, 0},
    {"a binding that had begun is completed",
     VOLUME("v", "", UID("c"), PHASE("Bound")) CLAIM("c", "", ""), "v c", 0, 0},
    {"a claim from a later export keeps the volume that it names",
     VOLUME("v", "", UID("x"), PHASE("Bound")) CLAIM("c", "", "v"), "v c", 0, 0},
    {"two bound volumes for one claim are an error",
     VOLUME("a", "", UID("x"), "") VOLUME("b", "", UID("y"), "") OWN_CLAIM, "c", 0, 1},
    {"so are a bound one and a reserved one",
     VOLUME("a", "", "", "") VOLUME("b", "", UID("y"), PHASE("Bound")), "", 0, 1},
    {"a claim that names its volume settles that",
     VOLUME("a", "", "", "") VOLUME("v", "", UID("c"), "") CLAIM("c", "", "v"), "a v c", 0, 0},
    {"two reservations are the user's choice", VOLUME("a", "", "", "") VOLUME("b", "", "", ""),
     "a b", 0, 0},
    {"two copies of a volume are no rivals",
     VOLUME("v", "", UID("c"), "") VOLUME("v", "", UID("c"), ""), "v", 0, 0},
    {"the volume of a deleted claim goes with it",
     VOLUME("v", "", UID("c"), PHASE("Bound")) CLAIM("c", DELETED, "v"), "", 2, 0},
    {"also if the volume's file is the user's own",
     OWN_FILE("v1", "PersistentVolume", "v") CLAIM("c", DELETED, "v"), "", 2, 0},
    {"but not if another claim has it",
     OWN_FILE("v1", "PersistentVolume", "v") CLAIM("c", "", "v") CLAIM("d", DELETED, "v"), "v c", 1,
     0},
    {"a deleted volume stays while it is bound",
     VOLUME("v", DELETED, UID("c"), PHASE("Bound")) OWN_CLAIM, "v c", 0, 0},
    {"a deleted volume that is free does not", VOLUME("v", DELETED, "", PHASE("Available")), "", 1,
     0},
    {"a deleted namespace takes its content",
     OBJECT("v1", "Namespace", "shop", DELETED, "") CORE("Secret", "s", "", "") CLAIM("c", "", "v")
         VOLUME("v", "", UID("c"), PHASE("Bound")) OBJECT("v1", "Secret", "other", "", ""),
     "other", 4, 0},
    {"a deleted owner takes its dependents, but no claim or Secret",
     APP("Deployment", "d", DELETED) CORE("Service", "a", OF("Deployment", "d"), "")
         CORE("ConfigMap", "b", OWNER("v1", "Service", "a", "false"), "")
             CORE("Secret", "s", OF("Deployment", "d"), "") CLAIM("c", OF("Deployment", "d"), "v"),
     "c s", 3, 0},
    {"an owner that orphans its dependents leaves them",
     APP("Deployment", "d", DELETED ", finalizers: [orphan]")
         APP("ReplicaSet", "r", OF("Deployment", "d")),
     "r", 1, 0},
    {"owners may form a loop", CORE("ConfigMap", "a", OWNER("v1", "ConfigMap", "a", "true"), ""),
     "a", 0, 0},
    {"a controller makes its children again",
     CORE("Pod", "p", OF("ReplicaSet", "r"),
          "") APP("ReplicaSet", "r", OF("Deployment", "d")) OWN_FILE("apps/v1", "Deployment", "d")
         JOB("j", OF("Deployment", "d"), "") APP("ControllerRevision", "v", OF("Deployment", "d"))
             OBJECT("discovery.k8s.io/v1", "EndpointSlice", "e", SHOP OF("Deployment", "d"), ""),
     "d", 5, 0},
    {"claims, Secrets and other kinds stay with their owner",
     APP("StatefulSet", "d", "") CLAIM("c", OF("StatefulSet", "d"), "v")
         CORE("Secret", "s", OF("StatefulSet", "d"), "")
             CORE("Service", "a", OF("StatefulSet", "d"), ""),
     "c s a d", 0, 0},
    {"an owner may have no namespace",
     OBJECT("a.example/v1", "Fleet", "f", "", "")
         CORE("Pod", "p", OWNER("a.example/v2", "Fleet", "f", "true"), ""),
     "f", 1, 0},
    {"a namesake in the namespace default is no owner",
     "{apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: r, uid: x}}\n" CORE(
         "Pod", "p", OF("ReplicaSet", "r"), ""),
     "r p", 0, 0},
    {"an owner that is no controller makes nothing again",
     CORE("ConfigMap", "m", "", "") CORE("Pod", "p", OWNER("v1", "ConfigMap", "m", "false"), ""),
     "m p", 0, 0},
    {"only pods that were running are applied",
     CORE("Pod", "a", "", PHASE("Succeeded")) CORE("Pod", "b", "", PHASE("Failed"))
         CORE("Pod", "c", ", annotations: {kubernetes.io/config.mirror: x}", PHASE("Running"))
             CORE("Pod", "p", "", PHASE("Running")),
     "p", 3, 0},
    {"a Job with an outcome is left out",
     JOB("a", "", CONDITION("Complete", "True")) JOB("b", "", CONDITION("Failed", "True"))
         JOB("c", "", CONDITION("FailureTarget", "True")) JOB("j", "", CONDITION("Failed", "False"))
             JOB("k", "", CONDITION("Suspended", "True")),
     "j k", 3, 0},
    {"so is one with a part of its work done",
     JOB("a", "", ", status: {active: 1, succeeded: 2}")
         JOB("b", "", ", status: {uncountedTerminatedPods: {succeeded: [p]}}")
             JOB("j", "", ", status: {active: 1, failed: 2}"),
     "j", 2, 0},
    {"and one that only the later of two exports shows as finished",
     JOB("a", "", ", status: {active: 1}") JOB("a", "", CONDITION("Complete", "True")), "", 1, 0},
    {"a custom resource has finished if it has a time for that",
     OBJECT("a.example/v1", "Restore", "a", "", ", status: {completionTimestamp: x}")
         OBJECT("a.example/v1", "Flow", "f", "", ", status: {finishedAt: null, phase: Failed}"),
     "f", 1, 0},
    {"a content needs the snapshot that it was bound to",
     SNAPSHOT("", "") CONTENT("a", "", UID("x"), "") CONTENT("k", "", UID("s"), ""), "s k", 1, 0},
    {"without that snapshot it is left out",
     CONTENT("a", "", UID("s"), "") CONTENT("k", "", "", ""), "k", 1, 0},
    {"also if the snapshot was being deleted", SNAPSHOT(DELETED, "") CONTENT("a", "", UID("s"), ""),
     "", 2, 0},
    {"or if the content records that",
     OWN_FILE(SNAPSHOTS, "VolumeSnapshot", "s") CONTENT(
         "a", ", annotations: {snapshot.storage.kubernetes.io/volumesnapshot-being-deleted: 'yes'}",
         UID("s"), ""),
     "s", 1, 0},
};

static struct manifests *read_files(struct arena *a, const char *files)
{
    struct manifests *m = manifests_create(a);
    manifests_add(m, "file", slice_str(files));
    manifests_order(m);
    return m;
}

static void test_what_is_applied(void **state)
{
    (void)state;
    for (const struct row *row = rows; row < rows + ARRAY_LEN(rows); row++) {
        struct arena *a = xarena_create(0);
        const struct manifests *m = read_files(a, row->files);
        const char *applied = words_join_at(a, m->objects, "metadata.name", " ");
        if (!str_eq(applied, row->applied) || m->notes->len != row->n_notes ||
            m->n_left_out != row->n_notes || m->errors->len != row->n_errors ||
            m->may_lack_storage != (row->n_errors > 0)) {
            fail_msg("%s: applied \"%s\"\n%s\n%s", row->claim, applied,
                     words_join(a, m->notes, "\n"), words_join(a, m->errors, "\n"));
        }
        arena_destroy(&a);
    }
}

static void test_a_snapshot_is_not_taken_again(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    const struct manifests *m =
        read_files(a, SNAPSHOT("", ", spec: {source: {persistentVolumeClaimName: c}}"
                                   ", status: {boundVolumeSnapshotContentName: k}")
                          CONTENT("k", "", UID("s"), ", status: {snapshotHandle: h}"));
    assert_string_equal(kube_json_text(a, val_at(val_index(m->objects, 0), "spec.source")),
                        "{\"volumeSnapshotContentName\":\"k\"}");
    assert_string_equal(kube_json_text(a, val_at(val_index(m->objects, 1), "spec.source")),
                        "{\"snapshotHandle\":\"h\"}");
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_what_is_applied),
        cmocka_unit_test(test_a_snapshot_is_not_taken_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

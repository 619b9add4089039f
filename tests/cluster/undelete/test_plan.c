/* test_plan.c - from a history and the present to a plan.
 *
 * A row's history is YAML: a list of [key, before, after], in which ~ is no object. The mistake
 * is the first change, or the one at `named`, or with `is_span` all of them. In a plan, "other" is a
 * deletion that it only names. An object's "uid", "owners", "marked" and "from" go into its metadata. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "api/kube/object/words.h"
#include "api/kube/object/yaml.h"
#include "cluster/undelete/plan.h"

#define IN_NAMESPACE(changes)                                                                      \
    "[/namespaces/s, {uid: s}, {uid: s, marked: 1}], " changes                                     \
    ", [/namespaces/s, {uid: s, marked: 1}, ~]"
#define HERE "/api/v1/namespaces/s: {uid: s}, "
#define OWNER "[/configmaps/s/o, {uid: o}, ~], "
#define CLAIM "[/persistentvolumeclaims/s/c, {uid: c, spec: {volumeName: v}}, ~], "
#define VOLUME(policy, claim)                                                                      \
    "{uid: v, spec: {persistentVolumeReclaimPolicy: " policy ", claimRef: {uid: " claim "}}}"
#define LOCAL                                                                                      \
    "{uid: v, metadata: {labels: {pintle/local-storage-node: a}, annotations: "                    \
    "{pv.kubernetes.io/provisioned-by: pintle/local-storage}}, spec: {local: {path: /d/v/data}, "  \
    "persistentVolumeReclaimPolicy: Delete, claimRef: {uid: c}}}"
#define NODE(kept)                                                                                 \
    "/api/v1/nodes/a: {metadata: {annotations: {pintle/local-storage-dir: /d, "                    \
    "pintle/local-storage-kept: " kept "}}}, "
#define LIVE_VOLUME HERE "/api/v1/persistentvolumes/v: "
#define CRD "/apiextensions.k8s.io/customresourcedefinitions/things.a.b"
#define SERVED "{uid: d, spec: {versions: [{name: v1, served: true}]}}"
#define SET                                                                                        \
    "[/statefulsets/s/w, {uid: w, metadata: {name: w}, status: {replicas: 1}, "                    \
    "spec: {volumeClaimTemplates: [{metadata: {name: d}}]}}, ~]"
#define DEFINED                                                                                    \
    HERE "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/things.a.b: " SERVED ", "
#define THING(more) "{uid: t, apiVersion: a.b/v1, " more "}"
#define THING_GOES "[/a.b/things/s/t, " THING("status: {phase: Done}") ", ~], "
#define OF_THING "owners: [{uid: t, apiVersion: a.b/v1, controller: true}]"
#define DONE "status: {conditions: [{type: Complete, status: 'True'}]}"
#define ITS_JOB "[/jobs/s/j, {uid: j, " OF_THING ", " DONE "}, ~]"
#define EXPIRING "[/jobs/s/j, {uid: j, spec: {ttlSecondsAfterFinished: 9}, " DONE "}, ~]"
#define PRUNING(finalizer, changes)                                                                \
    "[/a.b/things/s/t, " THING("metadata: {finalizers: [" finalizer "]}") ", " THING(              \
        "marked: 1") "], " changes ", [/a.b/things/s/t, " THING("marked: 1") ", ~]"
#define SECRET "[/secrets/s/x, {uid: x, data: old}, ~]"
#define LINGERING                                                                                  \
    "[/secrets/s/x, {uid: x, data: old}, {uid: x, marked: 1, data: old}], "                        \
    "[/secrets/s/x, {uid: x, marked: 1, data: old}, {uid: x, marked: 1, data: new}], "             \
    "[/secrets/s/x, {uid: x, marked: 1, data: new}, ~]"
#define USER                                                                                       \
    "[/deployments/s/w, {uid: w, spec: {template: {spec: {volumes: [{secret: {secretName: "        \
    "x}}]}}}}, ~]"
#define LIVE_SECRET(data) HERE "/api/v1/namespaces/s/secrets/x: {uid: z, data: " data "}"
#define NEW_TEAM "/api/v1/namespaces/s: {uid: z}"
#define RECORD(status) "{uid: h, metadata: {labels: {owner: helm, status: " status "}}}"
#define POD_CLAIM(name)                                                                            \
    "[/persistentvolumeclaims/s/" name ", {uid: c, spec: {volumeName: v}, owners: [{kind: Pod, "   \
    "name: p, uid: p, controller: true}]}, ~]"
#define RETAINED "/api/v1/persistentvolumes/v: " VOLUME("Retain", "c")

static const struct row {
    const char *claim, *history, *present, *plan;
    const char *skip, *accept;
    size_t named;
    const char *status;              /* the exit status if all writes succeed */
    const char *written, *unwritten; /* in the JSON of the bodies and last patches */
    uint64_t pause_ms;               /* before each change; 0: their times are unknown */
    bool is_gap, has_later_gap, is_span, is_old_server, with_access;
} rows[] = {
    {"guards precede workloads, and limits follow what they might refuse",
     IN_NAMESPACE("[/deployments/s/w, {uid: w}, ~], [/resourcequotas/s/q, {uid: q}, ~], "
                  "[/secrets/s/x, {uid: x}, ~], [/networkpolicies/s/p, {uid: p}, ~]"),
     .plan = "create s, create p, create x, create q, create w"},
    {"what was marked before, or is elsewhere or later, is not taken along",
     IN_NAMESPACE(
         "[/secrets/s/a, {uid: a, marked: 1}, ~], [/secrets/t/b, {uid: b}, ~]") ", [/secrets/s/c, "
                                                                                "{uid: c}, ~]",
     .plan = "create s, other c"},
    {"an object is as it was before the deletion began",
     IN_NAMESPACE("[/secrets/s/a, {uid: a, type: early}, {uid: a, type: late}], "
                  "[/secrets/s/a, {uid: a, type: late}, ~]"),
     .plan = "create s, create a", .written = "early"},
    {"finished work does not run again, and what controllers make is not mentioned",
     IN_NAMESPACE(
         "[/jobs/s/j, {uid: j, status: {conditions: [{type: Failed, status: 'True'}]}}, ~],"
         "[/pods/s/p, {uid: p, status: {phase: Succeeded}}, ~], "
         "[/pods/s/q, {uid: q, owners: [{uid: j, controller: true}]}, ~], "
         "[/configmaps/s/kube-root-ca.crt, {uid: k}, ~]"),
     .plan = "create s, create j, leave p", .written = "Failed", .status = "0"},
    {"a bare pod is scheduled again", "[/pods/s/p, {uid: p, spec: {nodeName: a}}, ~]", HERE,
     .plan = "create p", .unwritten = "nodeName"},
    {"a CronJob forgets its last schedule",
     "[/cronjobs/s/j, {uid: j, status: {lastScheduleTime: x}}, ~]", HERE, .plan = "create j",
     .unwritten = "lastScheduleTime"},
    {"access needs its flag",
     IN_NAMESPACE("[/rolebindings/s/b, {uid: b}, ~], [/serviceaccounts/s/a, {uid: a}, ~], "
                  "[/secrets/s/t, {uid: t, type: bootstrap.kubernetes.io/token}, ~]"),
     .plan = "create s, create a, withhold b, withhold t", .status = "0"},
    {"so does an account that was deleted alone", "[/serviceaccounts/s/a, {uid: a}, ~]", HERE,
     .plan = "withhold a", .status = "1"},
    {"dependents precede a custom resource",
     "[" CRD ", " SERVED ", {uid: d, marked: 1}], "
     "[/a.b/things/s/t, {uid: t, apiVersion: a.b/v0}, ~], "
     "[/deployments/s/w, {uid: w, owners: [{uid: t}]}, ~], "
     "[/secrets/s/x, {uid: x, owners: [{uid: t}]}, ~]",
     HERE, .plan = "create things.a.b, create x, create w, create t", .written = "a.b/v1"},
    {"a missing definition blocks", "[/a.b/things/s/t, {uid: t, apiVersion: a.b/v1}, ~]", HERE,
     .plan = "blocked t"},
    {"a missing namespace blocks", OWNER, .plan = "blocked o"},
    {"an orphan deletion takes no dependents",
     "[/configmaps/s/o, {uid: o}, {uid: o, marked: 1, metadata: {finalizers: [orphan]}}], "
     "[/secrets/s/x, {uid: x, owners: [{uid: o}]}, ~]",
     HERE, .plan = "create o, other x"},
    {"a dependent that has outlived its owner was deleted on purpose",
     OWNER "[/secrets/s/x, {uid: x, owners: [{uid: o}]}, {uid: x}], [/secrets/s/x, {uid: x}, ~]",
     HERE, .plan = "create o, other x"},
    {"a deletion in progress", "[/namespaces/s, {uid: s}, {uid: s, marked: 1}]",
     "/api/v1/namespaces/s: {uid: s, marked: 1}", .plan = "wait s"},
    {"a taken name", OWNER, HERE "/api/v1/namespaces/s/configmaps/o: {uid: z, data: 1}",
     .plan = "taken o", .status = "1"},
    {"a repeated run gives its own objects the new UIDs",
     OWNER "[/secrets/s/x, {uid: x, owners: [{uid: o}]}, ~]",
     HERE "/api/v1/namespaces/s/configmaps/o: {uid: fresh, from: o}, "
          "/api/v1/namespaces/s/secrets/x: {uid: z, from: x unfinished}",
     .plan = "back o, finish x", .written = "[{\"uid\":\"fresh\"}]"},
    {"what was deleted again stays deleted",
     OWNER "[/configmaps/s/o, ~, {uid: z, from: o}], [/configmaps/s/o, {uid: z, from: o}, ~]", HERE,
     .plan = "again o"},
    {"a copied annotation does not count", OWNER "[/configmaps/s/p, ~, {uid: z, from: o}]", HERE,
     .plan = "create o"},
    {"a retained volume", CLAIM, LIVE_VOLUME VOLUME("Retain", "c"), .plan = "create c, rebind v"},
    {"a volume of another claim", CLAIM, LIVE_VOLUME VOLUME("Retain", "z"),
     .plan = "create c, lost v"},
    {"a volume that its driver is erasing", CLAIM, LIVE_VOLUME VOLUME("Delete", "c"),
     .plan = "create c, lost v"},
    {"a recycled volume", CLAIM, LIVE_VOLUME VOLUME("Recycle", "c"), .plan = "create c, lost v",
     .written = "v-erased"},
    {"the claim of an erased volume gets no other",
     CLAIM "[/persistentvolumes/v, " VOLUME("Delete", "c") ", ~]", HERE, .plan = "create c, lost v",
     .written = "\"volumeName\":\"v\""},
    {"a kept folder", CLAIM "[/persistentvolumes/v, " LOCAL ", ~]", HERE NODE("v"),
     .plan = "create c, create v"},
    {"an expired folder", CLAIM "[/persistentvolumes/v, " LOCAL ", ~]", HERE NODE("vv"),
     .plan = "create c, lost v"},
    {"a folder that its node has not touched", CLAIM, NODE("z") LIVE_VOLUME LOCAL,
     .plan = "create c, rebind v"},
    {"a volume alone would be erased again", "[/persistentvolumes/v, " LOCAL ", ~]", NODE("v"),
     .plan = "blocked v"},
    {"workloads wait while an empty claim has the name",
     IN_NAMESPACE(CLAIM "[/deployments/s/w, {uid: w}, ~]"),
     "/api/v1/namespaces/s: {uid: z}, /api/v1/namespaces/s/persistentvolumeclaims/c: {uid: e}",
     .plan = "taken s, blocked c, leave v, blocked w"},
    {"a StatefulSet whose claim went separately", SET, HERE, .plan = "blocked w"},
    {"unless that claim is given up", SET, HERE, .plan = "create w", .skip = "pvc/d-w-0"},
    {"a StatefulSet whose claim has a step, but does not return",
     SET ", [/persistentvolumeclaims/s/d-w-0, {uid: c, owners: [{uid: w}]}, ~], "
         "[/persistentvolumeclaims/s/d-w-0, ~, {uid: z, from: c}]",
     HERE, .plan = "again d-w-0, blocked w"},
    {"a claim that never had a volume", "[/persistentvolumeclaims/s/c, {uid: c}, ~]", HERE,
     .plan = "create c"},
    {"a gap hides whether a claim got a volume",
     "[/namespaces/s, {uid: s}, ~], [/persistentvolumeclaims/s/c, {uid: c}, ~], "
     "[/deployments/s/w, {uid: w}, ~]",
     .plan = "create s, blocked c, blocked w", .is_gap = true, .accept = "unproven"},
    {"a gap has no order, and hides the end of a Job",
     OWNER "[/secrets/s/a, {uid: a, owners: [{uid: b}]}, ~], [/secrets/s/z, {uid: z}, ~], "
           "[/secrets/s/b, {uid: b, owners: [{uid: o}]}, ~], "
           "[/jobs/s/j, {uid: j, owners: [{uid: o}]}, ~]",
     HERE, .plan = "create o, create a, create b, unsafe j, other z", .is_gap = true,
     .accept = "unproven"},
    {"a gap hides the last password", SECRET, HERE, .plan = "unsafe x", .is_gap = true,
     .status = "1"},
    {"unless the old one is accepted", SECRET, HERE, .plan = "create x", .is_gap = true,
     .accept = "secret/x", .status = "0"},
    {"accepting a namespace accepts nothing in it", IN_NAMESPACE(SECRET ", " USER),
     .plan = "create s, unsafe x, unsafe w", .is_gap = true, .accept = "ns/s", .status = "1"},
    {"an accepted object waits for its namespace", IN_NAMESPACE(SECRET),
     .plan = "unsafe s, blocked x", .is_gap = true, .accept = "secret"},
    {"a later gap may hide a newer password", SECRET, HERE, .plan = "unsafe x",
     .has_later_gap = true, .status = "1"},
    {"a newer object with an unproven password is no substitute", SECRET, LIVE_SECRET("old"),
     .plan = "taken x", .is_gap = true, .status = "1"},
    {"accepting a gap settles no conflict", SECRET, LIVE_SECRET("new"), .plan = "taken x",
     .is_gap = true, .accept = "unproven", .status = "1"},
    {"a gap hides a volume's last policy", "[/persistentvolumes/v, " VOLUME("Retain", "c") ", ~]",
     .plan = "unsafe v", .is_gap = true, .status = "1"},
    {"an accepted claim brings its volume", CLAIM "[/persistentvolumes/v, " LOCAL ", ~]",
     HERE NODE("v"), .plan = "create c, create v", .is_gap = true, .accept = "pvc/c"},
    {"a password that changed long after the mark is not dropped unasked", LINGERING, HERE,
     .plan = "unsafe x", .pause_ms = 61000, .status = "1"},
    {"nor long after the mark of its namespace",
     IN_NAMESPACE("[/secrets/s/x, {uid: x, data: old}, {uid: x, data: new}], " SECRET),
     .plan = "create s, unsafe x", .pause_ms = 61000},
    {"a prompt change is a controller's cleanup", LINGERING, HERE, .plan = "create x",
     .pause_ms = 20000, .written = "old"},

    {"a custom resource has its status in its first write", THING_GOES, DEFINED, .plan = "create t",
     .written = "Done", .unwritten = "unfinished"},
    {"an operator's Job precedes it, under a guard", THING_GOES ITS_JOB, DEFINED,
     .plan = "create j, create t", .written = "\"kind\":\"Undelete\""},
    {"the last write removes the guard", THING_GOES ITS_JOB,
     DEFINED "/apis/batch/v1/namespaces/s/jobs/j: {uid: z, from: j unfinished, owners: [{uid: "
             "pintle-undelete, kind: Undelete}, {uid: planned}]}",
     .plan = "finish j, leave t", .skip = "things", .written = "\"ownerReferences\":[]"},
    {"work that finished during the deletion is finished",
     IN_NAMESPACE("[/a.b/things/s/t, " THING("") ", " THING(
         "status: {phase: Done}") "], " THING_GOES ITS_JOB),
     "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/things.a.b: " SERVED,
     .plan = "create s, create j, create t", .written = "Done"},
    {"an operator would replace its finished pod",
     THING_GOES "[/pods/s/p, {uid: p, " OF_THING ", status: {phase: Succeeded}}, ~]", DEFINED,
     .plan = "leave p, unsafe t", .status = "1"},
    {"a gap hides what an operator has done", THING_GOES, DEFINED, .plan = "unsafe t",
     .is_gap = true, .accept = "unproven"},
    {"an old server gets neither", THING_GOES ITS_JOB, DEFINED, .plan = "unsafe j, unsafe t",
     .is_old_server = true},
    {"a stopped operator would still miss its Job", THING_GOES ITS_JOB, DEFINED,
     .plan = "unsafe j, blocked t", .accept = "things", .is_old_server = true},

    {"a set's claim that a pod has taken along", POD_CLAIM("d-p"), HERE RETAINED,
     .plan = "create d-p, rebind v", .is_span = true},
    {"an ephemeral claim is shown", IN_NAMESPACE(POD_CLAIM("p-d")), RETAINED,
     .plan = "create s, leave p-d, leave v"},
    {"and returns by name", POD_CLAIM("p-d"), HERE RETAINED, .plan = "create p-d, rebind v"},
    {"a marked claim goes with its namespace",
     IN_NAMESPACE("[/persistentvolumeclaims/s/c, {uid: c, marked: 1, spec: {volumeName: v}}, ~]"),
     RETAINED, .plan = "create s, create c, rebind v"},
    {"a marked namespace may have lost more", "[/namespaces/s, {uid: s, marked: 1}, ~]",
     .plan = "unsafe s"},

    {"an emptied namespace is not complete", SECRET ", " IN_NAMESPACE(USER), .named = 1,
     .plan = "create s, create w, other x", .status = "1"},
    {"unless the rest is skipped", SECRET ", " IN_NAMESPACE(USER), .named = 1, .skip = "secret/x",
     .plan = "create s, create w", .status = "0"},
    {"a span has one order", USER ", " SECRET ", [/namespaces/s, {uid: s}, ~]",
     .plan = "create s, create x, create w", .is_span = true},
    {"a span with a name twice", SECRET ", [/secrets/s/x, {uid: z, data: new}, ~]", HERE,
     .plan = "unsafe x", .is_span = true},
    {"also if an owner took both along",
     OWNER "[/secrets/s/x, {uid: x, owners: [{uid: o}]}, ~], [/configmaps/s/o, {uid: p}, ~], "
           "[/secrets/s/x, {uid: z, data: new, owners: [{uid: p}]}, ~]",
     HERE, .plan = "create o, unsafe x", .is_span = true},
    {"a dependent gets the owner that was back meanwhile",
     OWNER "[/secrets/s/x, {uid: x, owners: [{uid: o}]}, ~], "
           "[/configmaps/s/o, ~, {uid: z, from: o}], [/configmaps/s/o, {uid: z, from: o}, ~]",
     HERE, .plan = "create o, create x", .is_span = true, .unwritten = "unfinished"},
    {"a name can have its namespace", SECRET ", [/secrets/t/x, {uid: z}, ~]",
     HERE "/api/v1/namespaces/t: {uid: t}", .plan = "create x, leave x", .is_span = true,
     .skip = "secret/t/x"},
    {"a Job that is named would expire again", EXPIRING, HERE, .plan = "create j",
     .unwritten = "ttlSeconds"},
    {"and one with dependents would take them along",
     IN_NAMESPACE(EXPIRING ", [/secrets/s/x, {uid: x, owners: [{uid: j}]}, ~]"),
     .plan = "create s, create x, create j", .unwritten = "ttlSeconds"},
    {"any other keeps its time", IN_NAMESPACE(EXPIRING), .plan = "create s, create j",
     .written = "ttlSeconds"},
    {"a Job may be pruned before it expires", PRUNING("a.b/c", EXPIRING), DEFINED,
     .plan = "unsafe t, other j"},
    {"a volume that is available again may be empty", CLAIM USER, LIVE_VOLUME "{uid: v}",
     .plan = "unsafe c, leave v, blocked w", .is_span = true, .status = "1"},
    {"unless its claim is accepted", CLAIM USER, LIVE_VOLUME "{uid: v}", .accept = "pvc/c",
     .plan = "create c, leave v, create w", .is_span = true, .status = "0"},
    {"a span does not mix two namespaces of one name",
     "[/namespaces/s, {uid: s}, ~], [/namespaces/s, ~, {uid: z}], " SECRET,
     .plan = "create s, blocked x", .is_span = true},
    {"a finalizer may have deleted anything", PRUNING("a.b/c", "[/secrets/t/x, {uid: x}, ~]"),
     DEFINED, .plan = "unsafe t, other x"},
    {"also what holds no state", PRUNING("a.b/c", "[/deployments/t/w, {uid: w}, ~]"), DEFINED,
     .plan = "create t, other w"},
    {"but not the garbage collector's", PRUNING("orphan", "[/secrets/t/x, {uid: x}, ~]"), DEFINED,
     .plan = "create t"},
    {"a pruner returns last", PRUNING("a.b/c", USER), DEFINED, .plan = "create w, create t",
     .is_span = true},
    {"an operator would replace a Secret that went later", THING_GOES SECRET, DEFINED,
     .plan = "unsafe t, other x"},
    {"Helm's record is as before the uninstall",
     "[/secrets/s/h, " RECORD("deployed") ", " RECORD("uninstalling") "], [/secrets/s/h, " RECORD(
         "uninstalling") ", ~]",
     HERE, .plan = "create h", .written = "deployed"},
    {"or is withheld", "[/secrets/s/h, " RECORD("uninstalling") ", ~]", HERE, .plan = "unsafe h"},

    {"a newer namespace gets nothing", IN_NAMESPACE(SECRET), NEW_TEAM,
     .plan = "taken s, blocked x"},
    {"nor if it has copied the annotation", IN_NAMESPACE(SECRET),
     "/api/v1/namespaces/s: {uid: z, from: s}", .plan = "taken s, blocked x"},
    {"nor if it is skipped", IN_NAMESPACE(SECRET), NEW_TEAM, .skip = "ns/s",
     .plan = "taken s, blocked x"},
    {"nor an object that is named", IN_NAMESPACE(SECRET), NEW_TEAM, .named = 1,
     .plan = "blocked x, other s"},
    {"nor after a gap", SECRET ", [/namespaces/s, {uid: s}, {uid: z}]", NEW_TEAM,
     .plan = "blocked x, other s", .is_gap = true, .accept = "unproven"},
    {"unless it is accepted", IN_NAMESPACE(SECRET), NEW_TEAM, .accept = "ns/s",
     .plan = "leave s, create x", .status = "0"},
    {"a new password stops a workload", USER ", " SECRET, LIVE_SECRET("new"),
     .plan = "taken x, blocked w", .is_span = true},
    {"also from outside the plan", USER ", " SECRET, LIVE_SECRET("new"),
     .plan = "blocked w, other x"},
    {"the same password does not", USER ", " SECRET, LIVE_SECRET("old"),
     .plan = "leave x, create w", .is_span = true, .status = "0"},
    {"a binding grants no newer role",
     "[/rolebindings/s/b, {uid: b, roleRef: {kind: Role, name: r}}, ~], [/roles/s/r, {uid: r}, ~]",
     HERE "/apis/rbac.authorization.k8s.io/v1/namespaces/s/roles/r: {uid: z, rules: all}",
     .plan = "blocked b, other r", .with_access = true},
    {"and nothing to a newer namespace",
     "[/clusterrolebindings/b, {uid: b, roleRef: {name: r}, subjects: [{namespace: s}]}, ~], "
     "[/namespaces/s, {uid: s}, ~]",
     NEW_TEAM, .plan = "blocked b, other s", .with_access = true},
};

static const char *const words[] = {"create", "rebind", "finish", "back", "leave",   "withhold",
                                    "taken",  "again",  "wait",   "lost", "blocked", "unsafe"};

static struct val *parse(struct arena *a, const char *text)
{
    const char *error = NULL;
    struct val *tree = kube_yaml_parse(a, slice_str(text), &error);
    assert_non_null(tree);
    return tree;
}

/* A UID's first letter is its create revision. */
static struct object_state expand(struct arena *a, struct val *object)
{
    if (!val_is(object, VAL_MAP)) {
        return (struct object_state){0};
    }
    val_set_str(a, object, "metadata.uid", val_str(object, "uid"));
    val_set(a, object, "metadata.ownerReferences", val_clone(a, val_remove(object, "owners")));
    meta_set_annotation(a, object, UNDELETE_ANNOTATION, val_get_str(object, "from"));
    if (val_get(object, "marked") != NULL) {
        val_set_str(a, object, "metadata.deletionTimestamp", "2026-01-01T00:00:00Z");
    }
    val_remove(object, "uid");
    return (struct object_state){.created = (uint8_t)meta_uid(object)[0], .object = object};
}

static const struct val *get(void *present, const char *path)
{
    return val_get(present, path);
}

static struct object_change change_of(struct arena *a, const struct val *line)
{
    struct object_change change = {.before = expand(a, val_clone(a, val_index(line, 1))),
                                   .after = expand(a, val_clone(a, val_index(line, 2)))};
    assert_true(undelete_name_parse(a, val_slice(val_first(line), ""), &change.name));
    return change;
}

static void fold(const struct row *row, const struct val *history, struct deletions *d)
{
    int64_t revision = 1000;
    uint64_t time_ms = 0;
    d->gap_last = row->is_gap ? revision : row->has_later_gap ? 2 * revision : 0;
    VAL_EACH (line, history) {
        struct object_change change = change_of(d->arena, line);
        change.revision = revision;
        change.time_ms = time_ms += row->pause_ms;
        revision += !row->is_gap;
        deletions_add(d, d->arena, &change);
    }
    deletions_finish(d);
}

static void test_row(void **state)
{
    const struct row *row = *state;
    struct arena *a = xarena_create(0);
    const struct val *history = parse(a, str_printf(a, "[%s]", row->history));
    const struct object_change named = change_of(a, val_index(history, row->named));
    const struct deleted root = {.name = named.name, .was = named.before};
    struct deletions d = deletions_make(a), around = deletions_make(a);
    d.root = row->is_span ? NULL : &root;
    d.span = (struct undelete_span){row->is_span, INT64_MAX, ""};
    d.around = &around;
    fold(row, history, &d);
    fold(row, history, &around);
    deletions_rewind_helm(&d);
    struct val *present = parse(a, str_printf(a, "{%s}", str_or(row->present, "")));
    VAL_EACH (object, present) {
        expand(a, object);
    }
    const struct undelete_plan plan = undelete_plan_of(
        a, &d,
        &(struct undelete_view){.get = get, .arg = present, .writes_whole = !row->is_old_server},
        &(struct undelete_options){row->with_access, STRINGS(row->skip), STRINGS(row->accept)});
    struct val *lines = val_new_list(a);
    struct val *writes = val_new_list(a);
    DICT_EACH_VALUE (struct undelete_step, step, &plan.steps) {
        words_addf(a, lines, "%s %s", words[step->verdict], step->name.name);
        if (step->verdict == STEP_CREATE && !row->is_old_server) {
            undelete_make_whole(a, step, step->body);
        }
        if (step->verdict == STEP_CREATE || step->verdict == STEP_FINISH) {
            val_push(writes, undelete_is_due(step) ? step->body : undelete_last_patch(a, step));
        }
        step->verdict = undelete_is_due(step) ? STEP_DONE : step->verdict;
    }
    DICT_EACH_VALUE (const struct undelete_step, other, &plan.others) {
        words_addf(a, lines, "other %s", other->name.name);
    }
    assert_string_equal(words_join(a, lines, ", "), row->plan);
    if (row->status != NULL) {
        assert_string_equal(undelete_is_complete(&plan, &d) ? "0" : "1", row->status);
    }
    assert_non_null(strstr(kube_json_text(a, writes), str_or(row->written, "")));
    assert_null(strstr(kube_json_text(a, writes), str_or(row->unwritten, "deletionTimestamp")));
    arena_destroy(&a);
}

int main(void)
{
    struct CMUnitTest tests[ARRAY_LEN(rows)];
    struct row copies[ARRAY_LEN(rows)];
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        copies[i] = rows[i];
        tests[i] = (struct CMUnitTest){rows[i].claim, test_row, NULL, NULL, &copies[i]};
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}

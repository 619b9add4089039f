/* test_plan.c - from a history and the present to a plan.
 *
 * A row's history is YAML: a list of [key, before, after], in which ~ is no object. The first
 * change is the mistake. An object's "uid", "owners", "marked" and "from" go into its metadata. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "api/kube/object/words.h"
#include "api/kube/object/yaml.h"
#include "tools/lib/undelete/plan.h"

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

static const struct row {
    const char *claim, *history, *present, *plan;
    const char *skip;
    const char *written, *unwritten; /* in the JSON of the bodies and last patches */
    bool is_gap;
} rows[] = {
    {"guards precede workloads, and limits follow what they might refuse",
     IN_NAMESPACE("[/deployments/s/w, {uid: w}, ~], [/resourcequotas/s/q, {uid: q}, ~], "
                  "[/secrets/s/x, {uid: x}, ~], [/networkpolicies/s/p, {uid: p}, ~]"),
     .plan = "create s, create p, create x, create q, create w"},
    {"what was marked before, or is elsewhere or later, is not taken along",
     IN_NAMESPACE(
         "[/secrets/s/a, {uid: a, marked: 1}, ~], [/secrets/t/b, {uid: b}, ~]") ", [/secrets/s/c, "
                                                                                "{uid: c}, ~]",
     .plan = "create s"},
    {"an object is as it was before the deletion began",
     IN_NAMESPACE("[/secrets/s/a, {uid: a, type: early}, {uid: a, type: late}], "
                  "[/secrets/s/a, {uid: a, type: late}, ~]"),
     .plan = "create s, create a", .written = "early"},
    {"finished work stays deleted, and what controllers make is not mentioned",
     IN_NAMESPACE(
         "[/jobs/s/j, {uid: j, status: {conditions: [{type: Failed, status: 'True'}]}}, ~],"
         "[/pods/s/p, {uid: p, status: {phase: Succeeded}}, ~], "
         "[/pods/s/q, {uid: q, owners: [{uid: j, controller: true}]}, ~], "
         "[/configmaps/s/kube-root-ca.crt, {uid: k}, ~]"),
     .plan = "create s, leave j, leave p"},
    {"a bare pod is scheduled again", "[/pods/s/p, {uid: p, spec: {nodeName: a}}, ~]", HERE,
     .plan = "create p", .unwritten = "nodeName"},
    {"a CronJob forgets its last schedule",
     "[/cronjobs/s/j, {uid: j, status: {lastScheduleTime: x}}, ~]", HERE, .plan = "create j",
     .unwritten = "lastScheduleTime"},
    {"access needs its flag",
     IN_NAMESPACE("[/rolebindings/s/b, {uid: b}, ~], [/serviceaccounts/s/a, {uid: a}, ~], "
                  "[/secrets/s/t, {uid: t, type: bootstrap.kubernetes.io/token}, ~]"),
     .plan = "create s, withhold b, create a, withhold t"},
    {"so does an account that was deleted alone", "[/serviceaccounts/s/a, {uid: a}, ~]", HERE,
     .plan = "withhold a"},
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
     HERE, .plan = "create o"},
    {"a dependent that has outlived its owner was deleted on purpose",
     OWNER "[/secrets/s/x, {uid: x, owners: [{uid: o}]}, {uid: x}], [/secrets/s/x, {uid: x}, ~]",
     HERE, .plan = "create o"},
    {"a deletion in progress", "[/namespaces/s, {uid: s}, {uid: s, marked: 1}]",
     "/api/v1/namespaces/s: {uid: s, marked: 1}", .plan = "wait s"},
    {"a taken name", OWNER, HERE "/api/v1/namespaces/s/configmaps/o: {uid: z}", .plan = "taken o"},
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
     IN_NAMESPACE("[/persistentvolumeclaims/s/c, {uid: c}, ~], [/deployments/s/w, {uid: w}, ~]"),
     .plan = "create s, blocked c, blocked w", .is_gap = true},
    {"a gap has no order, and hides the end of a Job",
     OWNER "[/secrets/s/a, {uid: a, owners: [{uid: b}]}, ~], [/secrets/s/z, {uid: z}, ~], "
           "[/secrets/s/b, {uid: b, owners: [{uid: o}]}, ~], "
           "[/jobs/s/j, {uid: j, owners: [{uid: o}]}, ~]",
     HERE, .plan = "create o, create a, create b, leave j", .is_gap = true},
};

static const char *const words[] = {"create", "rebind", "finish", "back", "leave",  "withhold",
                                    "taken",  "again",  "wait",   "lost", "blocked"};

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
    return (struct object_state){.created = (uint8_t)meta_uid(object)[0], .object = object};
}

static const struct val *get(void *present, const char *path)
{
    return val_get(present, path);
}

static void test_row(void **state)
{
    const struct row *row = *state;
    struct arena *a = xarena_create(0);
    struct deletions d = deletions_make(a);
    struct deleted root;
    int64_t revision = 1000;
    d.gap_last = row->is_gap ? revision : 0;
    VAL_EACH (line, parse(a, str_printf(a, "[%s]", row->history))) {
        struct object_change change = {.before = expand(a, val_index(line, 1)),
                                       .after = expand(a, val_index(line, 2)),
                                       .revision = revision};
        revision += !row->is_gap;
        assert_true(undelete_name_parse(a, val_slice(val_first(line), ""), &change.name));
        if (d.root == NULL) {
            root = (struct deleted){.name = change.name, .was = change.before};
            d.root = &root;
        }
        deletions_add(&d, a, &change);
    }
    deletions_finish(&d);
    struct val *present = parse(a, str_printf(a, "{%s}", str_or(row->present, "")));
    VAL_EACH (object, present) {
        expand(a, object);
    }
    const struct undelete_plan plan =
        undelete_plan_of(a, &d, &(struct undelete_view){.get = get, .arg = present},
                         &(struct undelete_options){.skip = STRINGS(row->skip)});
    struct val *lines = val_new_list(a);
    struct val *writes = val_new_list(a);
    DICT_EACH_VALUE (const struct undelete_step, step, &plan.steps) {
        words_addf(a, lines, "%s %s", words[step->verdict], step->name.name);
        if (step->verdict == STEP_CREATE || step->verdict == STEP_FINISH) {
            val_push(writes, undelete_is_due(step) ? step->body : undelete_last_patch(a, step));
        }
    }
    assert_string_equal(words_join(a, lines, ", "), row->plan);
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

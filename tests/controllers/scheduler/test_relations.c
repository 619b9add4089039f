/* test_relations.c - the indexes find each pod that concerns a plan, whichever came first. */
#include "tests/controllers/scheduler/scene.h"

#define DB "labelSelector: {matchLabels: {app: db, tier: back}}"
#define EXPRESSION(rest) "labelSelector: {matchExpressions: [{key: app, operator: " rest "}]}"

static const struct row {
    const char *claim, *term, *namespace; /* of the pod with the labels */
    bool repels;
} rows[] = {
    {"exact labels", DB, "default", true},
    {"one label of two", "labelSelector: {matchLabels: {app: db, tier: front}}", "default", false},
    {"a later value", EXPRESSION("In, values: [x, db, db]"), "default", true},
    {"no anchor", EXPRESSION("Exists"), "default", true},
    {"another namespace", DB, "kube-system", false},
    {"a listed namespace", DB ", namespaces: [kube-system]", "kube-system", true},
    {"any namespace", DB ", namespaceSelector: {}", "kube-system", true},
    {"any namespace and no anchor", EXPRESSION("Exists") ", namespaceSelector: {}", "kube-system",
     true},
};

static void put(struct world *w, const struct row *row, bool has_term, const char *name,
                const char *spec)
{
    if (has_term) {
        world_put(w,
                  "{kind: Pod, metadata: {name: %s}, spec: {%s, affinity: {podAntiAffinity: {"
                  "requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: "
                  "topology.kubernetes.io/zone, %s}]}}}}",
                  name, spec, row->term);
    } else {
        world_put(w,
                  "{kind: Pod, metadata: {name: %s, namespace: %s, labels: {app: db, tier: back}}, "
                  "spec: {%s}}",
                  name, row->namespace, spec);
    }
    world_advance(w, 0);
}

static const char *path_of(struct world *w, const struct row *row, bool has_term, const char *name)
{
    return str_printf(world_arena(w), "pods/%s/%s", has_term ? "default" : row->namespace, name);
}

static void remove_pod(struct world *w, const char *path)
{
    world_delete(w, path, "{gracePeriodSeconds: 0}");
    world_advance(w, 1);
}

static void check(struct world *w, const struct row *row, bool resident_has_term,
                  bool plan_is_older)
{
    if (plan_is_older) {
        put(w, row, !resident_has_term, "early", IN_ZONE("a"));
        remove_pod(w, path_of(w, row, !resident_has_term, "early"));
    }
    put(w, row, resident_has_term, "resident", "nodeName: n1");
    put(w, row, !resident_has_term, "late", IN_ZONE("a"));
    const char *late = path_of(w, row, !resident_has_term, "late");
    if (val_has(world_get(w, late), "spec.nodeName") == row->repels) {
        fail_msg("%s (%d, %d): %s", row->claim, resident_has_term, plan_is_older,
                 scene_outcome(world_get(w, late)));
    }
    remove_pod(w, path_of(w, row, resident_has_term, "resident"));
    assert_string_equal(scene_outcome(world_get(w, late)), "n1");
}

static void anti_affinity_holds_in_each_order(void **state)
{
    for (size_t i = 0; i < ARRAY_LEN(rows) * 4; i++) {
        scene_tear_down(state);
        scene_set_up(state);
        check(*state, &rows[i / 4], (i & 1) != 0, (i & 2) != 0);
    }
}

/* n1 has so much more room that it wins unless the pods are spread. */
static void a_new_service_spreads_the_pods_of_a_known_template(void **state)
{
    struct world *w = *state;
    world_put(w, "{kind: Pod, metadata: {name: load}, spec: {nodeName: n2, containers: [{name: c, "
                 "image: i, resources: {requests: {cpu: 3, memory: 12Gi}}}]}}");
    for (int i = 0; i < 5; i++) {
        if (i == 4) {
            world_put(w, "{kind: Service, metadata: {name: s}, spec: {selector: {app: web}, ports: "
                         "[{port: 80}]}}");
        }
        world_put(w, "{kind: Pod, metadata: {name: web-%d, labels: {app: web}}}", i);
        world_advance(w, 0);
    }
    assert_string_equal(world_column(w, "pods", "app=web", "spec.nodeName"), "n1 n1 n1 n1 n2");
}

static void templates_share_rows_only_where_they_agree(void **state)
{
    struct world *w = *state;
    world_patch(w, "nodes/n1", "{spec: {taints: [{key: k, effect: NoSchedule}]}}");
    scene_pod(w, "a", 3, "");
    expect_outcome(w, "a", "n2");
    scene_pod(w, "b", 3, "");
    expect_outcome(w, "b", "n2");
    scene_pod(w, "c", 3, "");
    expect_outcome(w, "c", "1 Insufficient cpu");
    scene_pod(w, "smaller", 1, "");
    expect_outcome(w, "smaller", "n2");
    scene_pod(w, "tolerant", 3, "tolerations: [{key: k, operator: Exists}]");
    expect_outcome(w, "tolerant", "n1");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCENE_TEST(anti_affinity_holds_in_each_order),
        SCENE_TEST(templates_share_rows_only_where_they_agree),
        SCENE_TEST(a_new_service_spreads_the_pods_of_a_known_template),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

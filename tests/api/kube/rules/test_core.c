/* Rules of pods that recorded requests cannot show: stored faults, settings and bounds. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/normalize.h"
#include "api/kube/object/yaml.h"
#include "api/kube/rules/rules.h"

#define CONTAINER(fields) "containers: [{name: c, " fields "}]"
#define PLAIN CONTAINER("image: a")
#define PRIVILEGED "securityContext: {privileged: true}"
#define OLD_FAULT "hostAliases: [{ip: 010.0.0.1}], hostname: A, "

static struct val *pod_of(struct arena *a, const char *spec)
{
    const char *error = NULL;
    const char *text = str_printf(
        a, "{metadata: {name: p, namespace: ns, resourceVersion: '1', generation: 1}, spec: {%s}}",
        spec);
    struct val *pod = kube_yaml_parse(a, slice_str(text), &error);
    assert_non_null(pod);
    assert_null(kube_normalize(a, pod, KUBE_TYPE(core_v1_Pod), NULL));
    kube_apply_defaults(a, KUBE_TYPE(core_v1_Pod), pod);
    return pod;
}

static struct kube_change write_pod(struct arena *a, const struct val *old, struct val *pod)
{
    struct kube_change change = {
        .arena = a, .resource = KUBE_RESOURCE(pods), .object = pod, .old = old};
    kube_prepare(&change);
    bool refused = kube_validate(&change) != NULL;
    assert_int_equal(refused, change.causes.n > 0);
    return change;
}

static void writes_have_these_outcomes(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    static const struct {
        const char *claim, *old, *spec, *outcome;
    } rows[] = {
        {"privileged containers need the flag", NULL, CONTAINER("image: a, " PRIVILEGED),
         "disallowed by cluster policy"},
        {"a stored privileged container gets no new image", CONTAINER("image: a, " PRIVILEGED),
         CONTAINER("image: b, " PRIVILEGED), "disallowed by cluster policy"},
        {"a stored fault does not block an update", OLD_FAULT PLAIN,
         OLD_FAULT CONTAINER("image: b"), "generation 2"},
        {"a stored fault does not hide a new one", OLD_FAULT PLAIN,
         OLD_FAULT "activeDeadlineSeconds: 0, " PLAIN,
         "spec.activeDeadlineSeconds: Invalid value: 0"},
        {"another spelling is no change", "overhead: {memory: 1Ki}, " PLAIN,
         "overhead: {memory: 1024}, volumes: [], " PLAIN, "generation 1"},
        {"a refusal names the changed field", PLAIN, CONTAINER("image: a, tty: true"),
         "@@ spec.containers[0].tty @@\n- null\n+ true"},
        {"false differs from an absent pointer", PLAIN, "hostUsers: false, " PLAIN,
         "@@ spec.hostUsers @@"},
        {"a NUL hides no backstep", NULL,
         "volumes: [{name: v, hostPath: {path: \"/a\\0/../b\"}}], " PLAIN, "must not contain '..'"},
        {"a NUL does not end an enum", NULL, "restartPolicy: \"Never\\0\", " PLAIN,
         "Unsupported value"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct kube_change change = write_pod(
            a, rows[i].old != NULL ? pod_of(a, rows[i].old) : NULL, pod_of(a, rows[i].spec));
        const char *outcome = change.causes.n > 0
                                  ? kube_causes_text(a, &change.causes)
                                  : str_printf(a, "generation %d",
                                               (int)val_int(change.object, "metadata.generation"));
        if (strstr(outcome, rows[i].outcome) == NULL) {
            fail_msg("%s: %s", rows[i].claim, outcome);
        }
    }
    arena_destroy(&a);
}

static void only_latest_images_are_always_pulled(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    const char *const rows[][2] = {
        {"web", "Always"},
        {"Host:5000/a__b/c--d", "Always"},
        {"[::1]:5000/web:latest", "Always"},
        {str_printf(a, "web:latest@sha256:%064d", 0), "Always"},
        {str_printf(a, "web@sha256:%064d", 0), "IfNotPresent"},
        {"web:5000", "IfNotPresent"},
        {"web:latest2", "IfNotPresent"},
        {"Web", "IfNotPresent"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct val *pod = pod_of(a, str_printf(a, CONTAINER("image: '%s'"), rows[i][0]));
        if (!val_str_is(val_first(val_at(pod, "spec.containers")), "imagePullPolicy", rows[i][1])) {
            fail_msg("%s", rows[i][0]);
        }
    }
    arena_destroy(&a);
}

static struct kube_change with_many_ports(struct arena *a, int number)
{
    struct val *pod =
        pod_of(a, str_printf(a, CONTAINER("image: a, ports: [{containerPort: %d}]"), number));
    struct val *ports = val_get(val_first(val_at(pod, "spec.containers")), "ports");
    while (ports->len < 50000) {
        val_push(ports, val_clone(a, ports->first));
    }
    size_t before = arena_used(a);
    struct kube_change change = write_pod(a, NULL, pod);
    assert_in_range(arena_used(a) - before, 0, 2 * KUBE_CAUSES_BYTES_MAX);
    return change;
}

static void causes_and_warnings_are_bounded(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    assert_int_equal(with_many_ports(a, -1).causes.n, KUBE_CAUSES_MAX);
    assert_int_equal(val_count(with_many_ports(a, 80).warnings, ""), KUBE_WARNINGS_MAX);
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(writes_have_these_outcomes),
        cmocka_unit_test(only_latest_images_are_always_pulled),
        cmocka_unit_test(causes_and_warnings_are_bounded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* test_val_check.c - which reads end a build with PINTLE_CHECK_PATHS. In other builds none does. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/val_check.h"
#include "api/kube/object/yaml.h"
#include "base/assert.h"

#ifdef PINTLE_CHECK_PATHS
#define IS_CHECKED true
#else
#define IS_CHECKED false
#endif

static jmp_buf refusal;
static bool is_reading;

/* Takes the place of the one in base. */
void assert_failed(const char *file, int line, const char *condition)
{
    if (!is_reading) {
        print_error("%s:%d: %s\n", file, line, condition);
        __builtin_trap();
    }
    longjmp(refusal, 1);
}

static bool is_refused(const struct val *v, const char *path)
{
    is_reading = true;
    if (setjmp(refusal) == 0) {
        (void)val_at(v, path);
        is_reading = false;
    }
    bool was_cut_short = is_reading;
    is_reading = false;
    return was_cut_short;
}

static struct val *pod(struct arena *a)
{
    const char *yaml = "{metadata: {name: p, labels: {a: b}}, spec: {containers: [{name: c}]}}";
    struct val *v = kube_yaml_parse(a, slice_str(yaml), NULL);
    val_note_types(v, KUBE_TYPE(core_v1_Pod));
    return v;
}

static void a_field_of_another_type_is_refused(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    const struct val *v = val_copy(a, pod(a));
    const struct val *container = val_first(val_at(v, "spec.containers"));
    assert_int_equal(is_refused(v, "spec.replicas"), IS_CHECKED);
    assert_int_equal(is_refused(v, "status.readyReplicas"), IS_CHECKED);
    assert_int_equal(is_refused(container, "restartCount"), IS_CHECKED);
    assert_false(is_refused(v, "status.phase"));
    assert_false(is_refused(v, "metadata.labels.anything"));
    assert_false(is_refused(container, "resources.limits.cpu"));
    arena_destroy(&a);
}

static void a_dropped_field_is_refused(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    struct val *v = pod(a);
    val_keep(v, STRINGS("metadata.name", "spec.containers", "spec.nodeName", "status.phase"));
    assert_int_equal(is_refused(v, "metadata.labels"), IS_CHECKED);
    assert_int_equal(is_refused(v, "spec.volumes"), IS_CHECKED);
    assert_false(is_refused(v, "spec.nodeName"));
    assert_false(is_refused(v, "status.phase"));
    assert_false(is_refused(val_first(val_at(v, "spec.containers")), "image"));
    arena_destroy(&a);
}

static void probes_paths_from_users_and_converted_maps_pass(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    struct val *v = pod(a);
    assert_null(val_probe(v, "spec.replicas"));
    assert_false(is_refused(v, str_copy(a, "spec.replicas")));
    val_set_bool(a, v, "spec.paused", true);
    assert_false(is_refused(v, "spec.replicas"));
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_field_of_another_type_is_refused),
        cmocka_unit_test(a_dropped_field_is_refused),
        cmocka_unit_test(probes_paths_from_users_and_converted_maps_pass),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* The generated tables and the registry. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/schema/resource.h"
#include "tests/api/kube/arena_fixture.h"

static void every_type_and_field_is_found_by_name(void **state)
{
    (void)state;
    for (const struct kube_type *type = kube_types; type < kube_types + KUBE_TYPE_COUNT; type++) {
        assert_ptr_equal(kube_type_named(type->name), type);
        assert_null(kube_field_find(type, slice_str("noSuchField")));
        for (uint32_t i = 0; i < type->n_fields && type->shape == KUBE_STRUCT; i++) {
            assert_ptr_equal(kube_field_find(type, slice_str(type->fields[i].name)),
                             &type->fields[i]);
        }
    }
    assert_null(kube_type_of_kind("apps.example.com/v1", "Deployment"));
    assert_null(kube_type_of_kind("v1", "ObjectReference"));
}

static void every_resource_is_registered_and_described(void **state)
{
    (void)state;
    struct kube_registry *registry = kube_registry_create();
    for (size_t i = 0; i < KUBE_RESOURCE_COUNT; i++) {
        const struct kube_resource *r = &kube_resources[i];
        assert_ptr_equal(kube_registry_at(registry, i), r);
        assert_ptr_equal(kube_registry_find(registry, r->group, r->version, r->plural), r);
        assert_ptr_equal(kube_type_of_kind(r->api_version, r->kind), r->type);
        assert_non_null(r->type->description);
    }
    kube_registry_destroy(&registry);
}

static void versions_sort_by_stability_then_number(void **state)
{
    (void)state;
    for (const char *const *v =
             STRINGS("v10", "v2", "v11beta2", "v3beta2", "v3beta1", "v12alpha1", "foo", "v1x");
         v[1] != NULL; v++) {
        assert_true(kube_version_compare(v[0], v[1]) < 0);
        assert_true(kube_version_compare(v[1], v[0]) > 0);
    }
}

static void note_destruction(struct kube_custom *custom)
{
    custom->retired = true;
}

static void a_removed_resource_lives_until_its_last_reference(void **state)
{
    (void)state;
    struct kube_registry *registry = kube_registry_create();
    struct kube_custom custom = {.destroy = note_destruction};
    struct kube_resource pods = {
        .group = "a.io", .version = "v1", .plural = "pods", .custom = &custom};
    assert_true(kube_registry_add(registry, &pods));
    assert_false(kube_registry_add(registry, &pods));
    assert_ptr_equal(kube_registry_at(registry, KUBE_RESOURCE_COUNT), &pods);
    const struct kube_resource *held =
        kube_resource_ref(kube_registry_find(registry, "a.io", NULL, "pods"));
    uint64_t generation = kube_registry_generation(registry);
    kube_registry_remove(registry, &pods);
    assert_true(kube_registry_generation(registry) > generation);
    assert_false(kube_registry_serves(registry, "a.io", NULL));
    assert_false(custom.retired);
    kube_resource_unref(&held);
    assert_true(custom.retired);
    kube_registry_destroy(&registry);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_type_and_field_is_found_by_name),
        cmocka_unit_test(every_resource_is_registered_and_described),
        cmocka_unit_test(versions_sort_by_stability_then_number),
        cmocka_unit_test(a_removed_resource_lives_until_its_last_reference),
    };
    return cmocka_run_group_tests(tests, arena_setup, arena_teardown);
}

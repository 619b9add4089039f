/* test_namespaces.c - the deletion of namespaces, and their quotas. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/controllers/world.h"

#define WORLD_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

static int set_up(void **state)
{
    *state = WORLD_OF(&namespace_controller, &resource_quota_controller);
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;
    world_destroy(&w);
    return 0;
}

static void open_shop(struct world *w)
{
    world_put(w, "{kind: Namespace, metadata: {name: shop}}");
    world_put(w, "{kind: Secret, metadata: {name: key, namespace: shop}}");
}

static void content_goes_even_if_the_cache_lacks_it(void **state)
{
    struct world *w = *state;
    world_advance(w, 0);
    world_hold(w, "secrets", true);
    open_shop(w);
    world_put(w, "{kind: Secret, metadata: {name: elsewhere}}");
    world_delete(w, "namespaces/shop", "");
    world_advance(w, 6);
    assert_string_equal(world_column(w, "secrets", "", "metadata.name"), "elsewhere");
    assert_null(world_get(w, "namespaces/shop"));
}

static void pods_go_before_all_else(void **state)
{
    struct world *w = *state;
    open_shop(w);
    world_put(
        w, "{kind: Pod, metadata: {name: web, namespace: shop, finalizers: [example.com/wait]}}");
    world_delete(w, "namespaces/shop", "");
    world_advance(w, 60);
    assert_non_null(world_get(w, "secrets/shop/key"));
    world_patch(w, "pods/shop/web", "{metadata: {finalizers: null}}");
    world_advance(w, 1);
    assert_null(world_get(w, "namespaces/shop"));
}

static void a_failure_holds_the_namespace_and_is_reported_once(void **state)
{
    struct world *w = *state;
    for (const char *const *method = STRINGS("GET", "DELETE"); *method != NULL; method++) {
        open_shop(w);
        world_put(w, "{kind: ConfigMap, metadata: {name: menu, namespace: shop}}");
        world_fail(w, *method, "secrets", 500, 1000);
        world_delete(w, "namespaces/shop", "");
        world_advance(w, 60);
        int64_t revision = meta_revision(world_get(w, "namespaces/shop"));
        world_advance(w, 60);
        assert_int_equal(meta_revision(world_get(w, "namespaces/shop")), revision);
        assert_true(meta_condition_is(world_get(w, "namespaces/shop"),
                                      "NamespaceDeletionContentFailure", "True"));
        assert_null(world_get(w, "configmaps/shop/menu"));
        world_fail(w, *method, "secrets", 500, 0);
        world_advance(w, 60);
        assert_null(world_get(w, "namespaces/shop"));
    }
}

static void a_new_namespace_of_the_same_name_is_not_emptied(void **state)
{
    struct world *w = *state;
    world_put(w, "{kind: Namespace, metadata: {name: shop}}");
    world_delete(w, "namespaces/shop", "");
    world_advance(w, 1);
    world_hold(w, "namespaces", true);
    assert_int_equal(world_try(w, "PUT", "namespaces/shop:finalize",
                               "{metadata: {name: shop}, spec: {finalizers: []}}"),
                     200);
    open_shop(w);
    world_advance(w, 60);
    assert_non_null(world_get(w, "secrets/shop/key"));
}

static void a_new_object_does_not_undo_what_admission_has_reserved(void **state)
{
    struct world *w = *state;
    world_put(w, "{kind: ResourceQuota, metadata: {name: q}, spec: {hard: {pods: '5'}}}");
    world_advance(w, 1);
    world_patch(w, "resourcequotas/q:status", "{status: {used: {pods: '2'}}}");
    world_put(w, "{kind: Pod, metadata: {name: web}}");
    world_advance(w, 60);
    assert_string_equal(world_column(w, "resourcequotas", "", "status.used.pods"), "2");
    world_advance(w, 240);
    assert_string_equal(world_column(w, "resourcequotas", "", "status.used.pods"), "1");
    world_patch(w, "pods/web:status", "{status: {phase: Succeeded}}");
    world_advance(w, 1);
    assert_string_equal(world_column(w, "resourcequotas", "", "status.used.pods"), "0");
}

static void put_claim_of_web(struct world *w, const char *name)
{
    world_put(
        w,
        "{kind: ResourceClaim, metadata: {name: %s, ownerReferences: [{apiVersion: v1, kind: Pod,"
        " name: web, uid: web, controller: true}],"
        " annotations: {resource.kubernetes.io/extended-resource-claim: 'true'}},"
        " spec: {devices: {requests: [{name: r, exactly: {deviceClassName: gpu, count: 3}}]}}}",
        name);
}

static void a_claim_uses_the_extended_resource_that_its_pod_has_not_paid_for(void **state)
{
    struct world *w = *state;
    world_put(w,
              "{kind: DeviceClass, metadata: {name: gpu}, spec: {extendedResourceName: a.io/g}}");
    world_put(w, "{kind: Pod, metadata: {name: web, uid: web},"
                 " spec: {containers: [{name: c, image: i, resources: {limits: {a.io/g: '2'}}}]}}");
    world_put(w,
              "{kind: ResourceQuota, metadata: {name: q}, spec: {hard: {requests.a.io/g: '9'}}}");
    put_claim_of_web(w, "first");
    world_advance(w, 1);
    assert_string_equal(world_column(w, "resourcequotas", "", "status.used"),
                        "{\"requests.a.io/g\":\"3\"}");
    put_claim_of_web(w, "second");
    world_advance(w, 1);
    assert_string_equal(world_column(w, "resourcequotas", "", "status.used"),
                        "{\"requests.a.io/g\":\"6\"}");
    world_patch(w, "deviceclasses/gpu", "{spec: {extendedResourceName: a.io/other}}");
    world_advance(w, 1);
    assert_string_equal(world_column(w, "resourcequotas", "", "status.used"),
                        "{\"requests.a.io/g\":\"2\"}");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        WORLD_TEST(content_goes_even_if_the_cache_lacks_it),
        WORLD_TEST(pods_go_before_all_else),
        WORLD_TEST(a_failure_holds_the_namespace_and_is_reported_once),
        WORLD_TEST(a_new_namespace_of_the_same_name_is_not_emptied),
        WORLD_TEST(a_new_object_does_not_undo_what_admission_has_reserved),
        WORLD_TEST(a_claim_uses_the_extended_resource_that_its_pod_has_not_paid_for),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

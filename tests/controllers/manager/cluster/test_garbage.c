/* test_garbage.c - what the garbage collector deletes, and what it must not. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/controllers/world_internal.h"

#define WORLD_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

static int set_up(void **state)
{
    *state = WORLD_OF(&garbage_controller);
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;
    world_destroy(&w);
    return 0;
}

#define OWNER(kind, name)                                                                          \
    "{apiVersion: v1, kind: " kind ", name: " name ", uid: " name ", blockOwnerDeletion: true}"

/* The name is the UID too. */
static void add(struct world *w, const char *kind, const char *name, const char *owners)
{
    world_put(w, "{kind: %s, metadata: {name: %s, uid: %s, ownerReferences: [%s]}}", kind, name,
              name, owners);
}

static const char *maps_left(struct world *w)
{
    world_advance(w, 60);
    return world_column(w, "configmaps", "", "metadata.name");
}

static void add_chain(struct world *w)
{
    add(w, "Secret", "top", "");
    add(w, "ConfigMap", "a", OWNER("Secret", "top"));
    add(w, "ConfigMap", "b", OWNER("ConfigMap", "a"));
    assert_string_equal(maps_left(w), "a b");
}

static void a_chain_goes_with_one_request_for_each_object(void **state)
{
    struct world *w = *state;
    add_chain(w);
    world_delete(w, "secrets/top", "");
    assert_string_equal(maps_left(w), "");
    assert_int_equal(world_count(w, "", ""), 2);
}

static void an_owner_that_only_the_cache_lacks_is_alive(void **state)
{
    struct world *w = *state;
    world_advance(w, 0);
    world_hold(w, "secrets", true);
    add_chain(w);
    world_delete(w, "secrets/top", "");
    assert_string_equal(maps_left(w), "");
}

#define GUARD "{apiVersion: pintle/v1, kind: Undelete, name: unfinished, uid: pintle-undelete}"

static void an_owner_may_come_late_under_the_guard_of_an_undelete(void **state)
{
    struct world *w = *state;
    add(w, "ConfigMap", "a", GUARD ", " OWNER("Secret", "never"));
    assert_string_equal(maps_left(w), "a");

    /* The answer that the Secret is missing is used only after it has come. */
    world_hold(w, "secrets", true);
    world_obstruct(w, (struct world_obstacle){"GET", "services", .delay_s = 5});
    add(w, "ConfigMap", "b", GUARD ", " OWNER("Secret", "top") ", " OWNER("Service", "slow"));
    world_advance(w, 1);
    add(w, "Secret", "top", "");
    world_patch(w, "configmaps/b",
                "{metadata: {ownerReferences: [{uid: pintle-undelete, $patch: delete}]}}");
    assert_string_equal(maps_left(w), "a b");
}

static void an_error_is_no_proof_that_an_owner_is_gone(void **state)
{
    struct world *w = *state;
    world_fail(w, "GET", "secrets", 403, 1000);
    add(w, "ConfigMap", "a", OWNER("Secret", "top"));
    assert_string_equal(maps_left(w), "a");
    world_fail(w, "GET", "secrets", 403, 0);
    assert_string_equal(maps_left(w), "");
}

static void owners_that_cannot_be_looked_up_protect_their_dependents(void **state)
{
    struct world *w = *state;
    world_answer(w, "/api/v1/namespaces/default/pods/", 404,
                 "{kind: Status, reason: NotFound, message: the server could not find the "
                 "requested resource}");
    add(w, "ConfigMap", "unserved", OWNER("Pod", "top"));
    add(w, "ConfigMap", "unknown", OWNER("Widget", "top") "," OWNER("Secret", "gone"));
    add(w, "Node", "wide", OWNER("Secret", "gone"));
    assert_string_equal(maps_left(w), "unknown unserved");
    assert_non_null(world_get(w, "nodes/wide"));
}

static void an_owner_of_a_retired_version_is_gone_only_if_that_was_seen(void **state)
{
    struct world *w = *state;
    add(w, "Secret", "top", "");
    add(w, "ConfigMap", "odd", "{apiVersion: 'v1?', kind: Secret, name: x, uid: x}");
    add(w, "ConfigMap", "seen", "{apiVersion: v1beta3, kind: Secret, name: top, uid: top}");
    add(w, "ConfigMap", "unseen", "{apiVersion: v1beta3, kind: Secret, name: x, uid: x}");
    assert_string_equal(maps_left(w), "odd seen unseen");
    world_delete(w, "secrets/top", "");
    assert_string_equal(maps_left(w), "odd unseen");
}

static void orphaning_waits_for_a_resource_that_cannot_be_listed(void **state)
{
    struct world *w = *state;
    add(w, "Secret", "top", "");
    world_advance(w, 1);
    world_hold(w, "configmaps", true);
    cache_table_of(manager_cache(w->hosts[0].manager), KUBE_RESOURCE(configmaps))->failing = true;
    w->hosts[0].watches[KUBE_RESOURCE_configmaps].expired = true;
    add(w, "ConfigMap", "a", OWNER("Secret", "top"));
    world_delete(w, "secrets/top", "{propagationPolicy: Orphan}");
    world_advance(w, 60);
    assert_non_null(strstr(world_event(w, "OrphaningDelayed"), "configmaps"));
    world_hold(w, "configmaps", false);
    assert_string_equal(maps_left(w), "a");
    assert_null(world_get(w, "secrets/top"));
}

static void a_namesake_is_not_the_owner(void **state)
{
    struct world *w = *state;
    world_put(w, "{kind: Secret, metadata: {name: top}}");
    add(w, "ConfigMap", "a", OWNER("Secret", "top"));
    assert_string_equal(maps_left(w), "");
}

static void a_released_object_survives_a_lagging_cache(void **state)
{
    struct world *w = *state;
    add_chain(w);
    world_hold(w, "configmaps", true);
    world_patch(w, "configmaps/a", "{metadata: {ownerReferences: null}}");
    world_delete(w, "secrets/top", "");
    assert_string_equal(maps_left(w), "a b");
}

static void one_living_owner_is_enough(void **state)
{
    struct world *w = *state;
    add_chain(w);
    add(w, "Secret", "other", "");
    add(w, "ConfigMap", "shared", OWNER("Secret", "top") "," OWNER("Secret", "other"));
    world_delete(w, "secrets/top", "{propagationPolicy: Foreground}");
    assert_string_equal(maps_left(w), "shared");
    assert_null(world_get(w, "secrets/top"));
}

static void orphaning_ends_only_after_every_release(void **state)
{
    struct world *w = *state;
    add_chain(w);
    world_fail(w, "PATCH", "configmaps", 500, 1000);
    world_delete(w, "secrets/top", "{propagationPolicy: Orphan}");
    world_advance(w, 60);
    assert_non_null(world_get(w, "secrets/top"));
    world_fail(w, "PATCH", "configmaps", 500, 0);
    assert_string_equal(maps_left(w), "a b");
    assert_null(world_get(w, "secrets/top"));
}

static void foreground_deletion_waits_for_the_last_descendant(void **state)
{
    struct world *w = *state;
    add_chain(w);
    world_patch(w, "configmaps/b", "{metadata: {finalizers: [example.com/wait]}}");
    world_delete(w, "secrets/top", "{propagationPolicy: Foreground}");
    assert_string_equal(maps_left(w), "a b");
    assert_non_null(world_get(w, "secrets/top"));
    world_restart(w, 0);
    world_patch(w, "configmaps/b", "{metadata: {finalizers: null}}");
    assert_string_equal(maps_left(w), "");
    assert_null(world_get(w, "secrets/top"));
}

static void foreground_deletion_ends_in_a_cycle(void **state)
{
    struct world *w = *state;
    add(w, "ConfigMap", "a", OWNER("ConfigMap", "c"));
    add(w, "ConfigMap", "b", OWNER("ConfigMap", "a"));
    add(w, "ConfigMap", "c", OWNER("ConfigMap", "b"));
    assert_string_equal(maps_left(w), "a b c");
    world_delete(w, "configmaps/a", "{propagationPolicy: Foreground}");
    assert_string_equal(maps_left(w), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        WORLD_TEST(a_chain_goes_with_one_request_for_each_object),
        WORLD_TEST(an_owner_that_only_the_cache_lacks_is_alive),
        WORLD_TEST(an_owner_may_come_late_under_the_guard_of_an_undelete),
        WORLD_TEST(an_error_is_no_proof_that_an_owner_is_gone),
        WORLD_TEST(owners_that_cannot_be_looked_up_protect_their_dependents),
        WORLD_TEST(an_owner_of_a_retired_version_is_gone_only_if_that_was_seen),
        WORLD_TEST(orphaning_waits_for_a_resource_that_cannot_be_listed),
        WORLD_TEST(a_namesake_is_not_the_owner),
        WORLD_TEST(a_released_object_survives_a_lagging_cache),
        WORLD_TEST(one_living_owner_is_enough),
        WORLD_TEST(orphaning_ends_only_after_every_release),
        WORLD_TEST(foreground_deletion_waits_for_the_last_descendant),
        WORLD_TEST(foreground_deletion_ends_in_a_cycle),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

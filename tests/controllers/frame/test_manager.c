/* test_manager.c - the framework, with a controller that keeps two pods for a ConfigMap. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/kube/object/yaml.h"
#include "base/heap.h"
#include "controllers/frame/manager.h"
#include "controllers/frame/recorder.h"

struct scene {
    struct arena *arena;
    struct controller_settings settings;
    struct manager *manager;
    struct cache_table *owners, *pods;
};

static void keep_two_pods(struct sync *s)
{
    const struct val *owner = sync_object(s, KUBE_RESOURCE(configmaps));
    if (val_has(owner, "data.say")) {
        act_event(s, owner, "Normal", "Said", "%s", val_str(owner, "data.say"));
        return;
    }
    struct objects pods = cached_owned_by(s->cache, s->arena, KUBE_RESOURCE(pods), meta_uid(owner));
    for (size_t i = pods.n; i < 2; i++) {
        act_create(s, KUBE_RESOURCE(pods), val_new_map(s->arena));
    }
}

static const struct controller_watch watches[] = {
    {KUBE_RESOURCE(configmaps), sync_enqueue_object},
    {KUBE_RESOURCE(pods), sync_enqueue_owner},
    {0},
};
static const struct controller keeper = {
    .name = "keeper", .watches = watches, .sync = keep_two_pods};

static const struct val *tree(struct scene *s, const char *yaml)
{
    const char *error = NULL;
    return kube_yaml_parse(s->arena, slice_str(yaml), &error);
}

static void see_owner(struct scene *s, int revision, const char *data)
{
    cache_observe(s->owners, "MODIFIED",
                  tree(s, str_printf(s->arena,
                                     "{metadata: {namespace: shop, name: web, uid: u, "
                                     "resourceVersion: '%d'}, data: {%s}}",
                                     revision, data)));
}

static const struct val *pod(struct scene *s, const char *name, int revision)
{
    return tree(s, str_printf(s->arena,
                              "metadata: {namespace: shop, name: %s, resourceVersion: '%d', "
                              "ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: web, uid: "
                              "u, controller: true}]}",
                              name, revision));
}

static struct action *next(struct scene *s)
{
    while (manager_step(s->manager)) {
    }
    return manager_next_action(s->manager);
}

static void answer(struct scene *s, int code, int revision)
{
    struct action *action = next(s);
    assert_non_null(action);
    manager_complete(
        s->manager, action, code,
        slice_str(str_printf(s->arena, "{\"metadata\":{\"resourceVersion\":\"%d\"}}", revision)));
}

static int set_up(void **state)
{
    struct scene *s = calloc(1, sizeof(*s));
    s->arena = xarena_create(0);
    s->manager = manager_create((const struct controller *const[]){&keeper, NULL}, &s->settings, 1);
    manager_discover(s->manager, kube_resources, KUBE_RESOURCE_COUNT, "");
    s->owners = cache_table_of(manager_cache(s->manager), KUBE_RESOURCE(configmaps));
    s->pods = cache_table_of(manager_cache(s->manager), KUBE_RESOURCE(pods));
    cache_list_end(s->owners, 1);
    see_owner(s, 2, "");
    assert_null(next(s)); /* the pods are not loaded yet */
    cache_list_end(s->pods, 1);
    *state = s;
    return 0;
}

static int tear_down(void **state)
{
    struct scene *s = *state;
    manager_destroy(&s->manager);
    arena_destroy(&s->arena);
    free(s);
    return 0;
}

static void a_key_waits_until_the_cache_shows_its_writes(void **state)
{
    struct scene *s = *state;
    answer(s, 201, 3);
    answer(s, 201, 4);
    see_owner(s, 5, "");
    cache_observe(s->pods, "ADDED", pod(s, "a", 3));
    assert_null(next(s));
    cache_observe(s->pods, "ADDED", pod(s, "b", 4));
    assert_null(next(s));
    cache_observe(s->pods, "DELETED", pod(s, "b", 6));
    cache_observe(s->pods, "ADDED", pod(s, "b", 4)); /* a repeat */
    assert_non_null(next(s));
}

static void a_failure_skips_the_rest_and_backs_off(void **state)
{
    struct scene *s = *state;
    int64_t now_us = 0;
    for (int round = 0; round < 40; round++) {
        answer(s, 500, 0);
        assert_null(next(s));
        now_us += round < 16 ? MANAGER_RETRY_FIRST_US << round : MANAGER_RETRY_MAX_US;
        assert_int_equal(manager_wake_at_us(s->manager), now_us);
        manager_set_time(s->manager, now_us);
    }
}

/* The keeper has no goal, so the frame knows only that it keeps writing. */
static void a_key_that_never_rests_is_slowed(void **state)
{
    struct scene *s = *state;
    int n_rounds = 0;
    for (struct action *action; (action = next(s)) != NULL; n_rounds++) {
        manager_complete(s->manager, action, 201, slice_str("{}"));
        answer(s, 201, 0);
        see_owner(s, 10 + n_rounds, "");
    }
    assert_int_equal(n_rounds, MANAGER_PACE_BURST / 2);
    assert_int_equal(manager_wake_at_us(s->manager), MANAGER_PACE_STEP_US);
    manager_set_time(s->manager, MANAGER_PACE_STEP_US);
    assert_non_null(next(s));
}

static void a_controller_names_the_lists_that_it_awaits(void **state)
{
    struct scene *s = *state;
    s->pods->loaded = false;
    assert_string_equal(manager_awaited(s->manager, 0, s->arena), "pods");
}

static void a_new_list_removes_what_it_lacks(void **state)
{
    struct scene *s = *state;
    cache_observe(s->pods, "ADDED", pod(s, "a", 3));
    cache_observe(s->pods, "ADDED", pod(s, "b", 4));
    cache_list_begin(s->pods);
    cache_list_put(s->pods, pod(s, "b", 4));
    assert_null(next(s));
    cache_list_end(s->pods, 9);
    answer(s, 201, 10);
    assert_null(next(s));
}

static void a_creation_that_a_new_list_lacks_is_repeated(void **state)
{
    struct scene *s = *state;
    answer(s, 201, 3);
    answer(s, 201, 4);
    cache_list_begin(s->pods);
    cache_list_end(s->pods, 9);
    assert_non_null(next(s));
}

static void repeated_events_are_counted_within_a_budget(void **state)
{
    struct scene *s = *state;
    for (int i = 1; i <= 25; i++) {
        see_owner(s, 10 + i, "say: hello");
        struct action *action = next(s);
        assert_string_equal(action->method, i == 1 ? "POST" : "PATCH");
        assert_int_equal(val_int(tree(s, str_of_slice(s->arena, action->json)), "count"), i);
        manager_complete(s->manager, action, 200, slice_str("{}"));
    }
    see_owner(s, 100, "say: hello");
    assert_null(next(s));
    manager_set_time(s->manager, 300 * TIMESTAMP_SECOND);
    see_owner(s, 101, "say: hello");
    answer(s, 404, 0);
    assert_string_equal(next(s)->method, "POST");
}

static void the_heap_has_its_minimum_first(void **state)
{
    (void)state;
    struct heap heap = {0};
    struct heap_node nodes[50] = {0};
    unsigned seed = 1;
    for (int step = 0; step < 5000; step++) {
        heap_remove(&heap, &nodes[rand_r(&seed) % 50]);
        struct heap_node *moved = &nodes[rand_r(&seed) % 50];
        moved->rank = rand_r(&seed) % 100;
        heap_place(&heap, moved);
        for (size_t i = 0; i < ARRAY_LEN(nodes); i++) {
            assert_true(nodes[i].position == 0 || heap_first(&heap)->rank <= nodes[i].rank);
        }
    }
    heap_deinit(&heap);
}

static void count_sync(struct sync *s)
{
    (void)act_request(s, "POST", "/synced", NULL);
}

/* Run all that is due, and return the number of syncs. */
static int count_syncs(struct manager *m)
{
    int n = 0;
    while (manager_step(m)) {
        for (struct action *action; (action = manager_next_action(m)) != NULL; n++) {
            manager_complete(m, action, 200, slice_str("{}"));
        }
    }
    return n;
}

static void a_resource_that_the_server_lacks_is_picked_up_later(void **state)
{
    const struct controller_settings *settings = &((struct scene *)*state)->settings;
    const struct kube_resource *rules = KUBE_RESOURCE(devicetaintrules);
    const struct controller_watch watched[] = {{rules, NULL}, {0}};
    const struct controller late = {.name = "late",
                                    .watches = watched,
                                    .optional = rules,
                                    .first_key = "k",
                                    .sync = count_sync};
    for (size_t n_discovered = 0; n_discovered <= 1; n_discovered++) {
        struct manager *m =
            manager_create((const struct controller *const[]){&late, NULL}, settings, 1);
        struct cache_table *table = cache_table_of(manager_cache(m), rules);
        manager_set_time(m, TIMESTAMP_SECOND);
        manager_discover(m, rules, n_discovered, "");
        if (n_discovered > 0) {
            table->failing = true;
            assert_int_equal(count_syncs(m), 0);
            table->not_found = true;
        }
        assert_int_equal(count_syncs(m), 1);
        manager_discover(m, rules, 1, "");
        cache_list_begin(table);
        cache_list_end(table, 1);
        assert_int_equal(count_syncs(m), 1);
        manager_destroy(&m);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_creation_that_a_new_list_lacks_is_repeated, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_key_waits_until_the_cache_shows_its_writes, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_failure_skips_the_rest_and_backs_off, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_key_that_never_rests_is_slowed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_controller_names_the_lists_that_it_awaits, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_new_list_removes_what_it_lacks, set_up, tear_down),
        cmocka_unit_test_setup_teardown(repeated_events_are_counted_within_a_budget, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(the_heap_has_its_minimum_first, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_resource_that_the_server_lacks_is_picked_up_later, set_up,
                                        tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

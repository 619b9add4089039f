/* fixture.h - a world with the workload controllers and three nodes.
 *
 * What        The setup and the shorthands that the tests of this folder share.
 * Callers     those tests. Their workload is named "w", and its pods have the label app=w.
 * Thread      one.
 */
#ifndef TESTS_CONTROLLERS_MANAGER_WORKLOAD_FIXTURE_H
#define TESTS_CONTROLLERS_MANAGER_WORKLOAD_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "controllers/manager/workload/pods.h"
#include "tests/controllers/world.h"

#define WORLD_TEST(test) cmocka_unit_test_setup_teardown(test, open_world, close_world)

static inline int open_world(void **state)
{
    *state = WORLD_OF(&replica_set_controller, &deployment_controller, &stateful_set_controller,
                      &daemon_set_controller, &job_controller, &job_ttl_controller,
                      &cron_job_controller);
    world_add_node(*state, "n1", "");
    world_add_node(*state, "n2", "");
    world_add_node(*state, "n3", "");
    return 0;
}

static inline int close_world(void **state)
{
    struct world *w = *state;
    world_destroy(&w);
    return 0;
}

/* Returns the workload's path. Its image is "v1", and `spec` has further members. */
static inline const char *put_workload(struct world *w, const char *kind, const char *spec)
{
    return world_path(
        w, world_put(w,
                     "{kind: %s, metadata: {name: w}, spec: {selector: {matchLabels: {app: w}},"
                     " template: {metadata: {labels: {app: w}},"
                     " spec: {containers: [{name: c, image: v1}]}}, %s}}",
                     kind, spec));
}

static inline void set_image(struct world *w, const char *path, const char *image)
{
    world_patch(w, path, "{spec: {template: {spec: {containers: [{name: c, image: %s}]}}}}", image);
}

static inline const char *names(struct world *w, const char *plural)
{
    return world_column(w, plural, "", "metadata.name");
}

/* Of all pods, in the order of their names. */
static inline const char *images(struct world *w)
{
    struct objects pods = world_list(w, "pods", "");
    const char **list = xarena_calloc(world_arena(w), pods.n + 1, sizeof(*list));
    for (size_t i = 0; i < pods.n; i++) {
        list[i] = val_str(val_first(val_at(pods.items[i], "spec.containers")), "image");
    }
    return str_join(world_arena(w), list, " ");
}

static inline const char *reason_of(struct world *w, const char *path, const char *type)
{
    return val_str(meta_condition(world_get(w, path), type), "reason");
}

static inline int64_t status_of(struct world *w, const char *path, const char *field)
{
    return val_int(val_at(world_get(w, path), "status"), field);
}

/* Let a rollout run, and check the extremes that it reaches. */
static inline void expect_extremes(struct world *w, size_t most_pods, size_t fewest_ready)
{
    size_t most = 0;
    size_t fewest = SIZE_MAX;
    for (int second = 0; second < 20; second++) {
        world_advance(w, second > 0);
        struct objects pods =
            objects_where(world_arena(w), world_list(w, "pods", ""), pods_is_active);
        size_t n_ready = objects_where(world_arena(w), pods, pod_is_ready).n;
        most = pods.n > most ? pods.n : most;
        fewest = n_ready < fewest ? n_ready : fewest;
    }
    assert_int_equal(most, most_pods);
    assert_int_equal(fewest, fewest_ready);
}

#endif

/* test_selectors.c - costly selectors of devices run in slices, and only for so long. */
#include "tests/controllers/scheduler/scene.h"
#include "tests/controllers/world_internal.h"

#define N_DEVICES 12
#define TWENTY "[0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19]"
#define INDEX "device.attributes['d.example'].index"
#define COSTLY                                                                                     \
    "{cel: {expression: \"" TWENTY ".all(x, " TWENTY ".all(y, " TWENTY ".all(z, x + y >= "         \
    "0)))\"}},"
#define CLAIMS "resourceClaims: [{name: c, resourceClaimName: c}]"

static int64_t read_racing_clock(void *cpu_us)
{
    return *(int64_t *)cpu_us += MANAGER_SLICE_US;
}

static void publish(struct world *w, const char *node, int first, int n)
{
    struct bytes devices = {0};
    for (int i = first; i < first + n; i++) {
        bytes_printf(&devices, "{name: d%d, attributes: {index: {int: %d}}},", i, i);
    }
    world_put(w,
              "{kind: ResourceSlice, metadata: {name: %s}, spec: {driver: d.example, nodeName: %s, "
              "pool: {name: %s, resourceSliceCount: 1}, devices: [%s]}}",
              node, node, node, str_take_bytes(world_arena(w), &devices));
}

/* Each device passes the costly selectors, and only those with this index pass the last one. */
static void ask_for(struct world *w, const char *costly, int index)
{
    world_put(w, "{kind: DeviceClass, metadata: {name: any}, spec: {selectors: [" COSTLY "]}}");
    world_put(w,
              "{kind: ResourceClaim, metadata: {name: c}, spec: {devices: {requests: [{name: r, "
              "exactly: {deviceClassName: any, selectors: [%s {cel: {expression: \"" INDEX
              " == %d\"}}]}}]}}}",
              costly, index);
}

/* Returns the syncs of the scheduler in a second in which each look at the clock ends a slice. */
static uint64_t run_in_slices(struct world *w, const char *spec)
{
    static int64_t cpu_us;
    world_advance(w, 0);
    struct manager *manager = w->hosts[0].manager;
    manager_set_cpu_clock(manager, read_racing_clock, &cpu_us);
    scene_pod(w, "p", 1, spec);
    world_advance(w, 1);
    struct controller_figures figures;
    assert_true(manager_figures(manager, 0, &figures));
    return figures.n_syncs;
}

static void the_search_pauses_between_selectors_and_finds_the_last_device(void **state)
{
    struct world *w = *state;
    publish(w, "n1", 0, N_DEVICES);
    publish(w, "n2", 1, N_DEVICES);
    ask_for(w, COSTLY, N_DEVICES);
    assert_in_range(run_in_slices(w, CLAIMS), N_DEVICES, 10 * N_DEVICES);
    expect_outcome(w, "p", "n2");
}

static void an_interrupted_node_is_counted_once_in_a_refusal(void **state)
{
    struct world *w = *state;
    publish(w, "n1", 0, N_DEVICES);
    publish(w, "n2", 0, N_DEVICES);
    ask_for(w, "", N_DEVICES);
    run_in_slices(w, CLAIMS);
    expect_outcome(w, "p", "available: 2 cannot allocate all claims.");
}

static void a_preemption_waits_for_the_selectors(void **state)
{
    struct world *w = *state;
    publish(w, "n1", 0, N_DEVICES);
    publish(w, "n2", 1, N_DEVICES);
    ask_for(w, "", N_DEVICES);
    scene_pod(w, "low-1", 8, "nodeName: n1");
    scene_pod(w, "low-2", 8, "nodeName: n2");
    run_in_slices(w, "priority: 10, " CLAIMS);
    world_advance(w, 60);
    expect_outcome(w, "p", "n2");
    expect_outcome(w, "low-1", "n1");
}

static void selectors_that_would_take_many_seconds_are_abandoned(void **state)
{
    struct world *w = *state;
    publish(w, "n1", 0, 128);
    ask_for(w, COSTLY COSTLY COSTLY COSTLY COSTLY COSTLY COSTLY COSTLY, 127);
    scene_pod(w, "p", 1, CLAIMS);
    expect_outcome(w, "p", "1 timed out trying to allocate devices");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCENE_TEST(the_search_pauses_between_selectors_and_finds_the_last_device),
        SCENE_TEST(an_interrupted_node_is_counted_once_in_a_refusal),
        SCENE_TEST(a_preemption_waits_for_the_selectors),
        SCENE_TEST(selectors_that_would_take_many_seconds_are_abandoned),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* run.c - the phases of one seed. */
#include <inttypes.h>
#include <stdio.h>

#include "api/kube/object/json.h"
#include "controllers/scheduler/scheduler.h"
#include "tests/controllers/sim/sim.h"

#define STORM_STEPS 24u
#define QUIET_S 620 /* longer than any back-off or deadline in use */
#define QUIET_TRIES 10u
#define EVICTION_S 750 /* a back-off, grace period, turn of the zone, and toleration */
#define RESTARTED_S 70
#define HEARTBEAT_S 40 /* rare, because heartbeats would be most of the work */

#define ADDRESS_OF(name) &name##_controller,

void sim_require(struct sim *s, bool holds, const struct val *object, const char *claim)
{
    if (holds || s->failed) {
        return;
    }
    s->failed = s->world->is_halted = true;
    const struct controller *actor = s->world->actor;
    printf("seed %" PRIu64 ": violated: %s (%s %s at %" PRId64 " s%s%s)\n", s->seed, claim,
           val_str(object, "kind"), meta_key(s->arena, object),
           world_now_s(s->world) - WORLD_START_S, actor != NULL ? " by " : "",
           actor != NULL ? actor->name : "");
    world_trace(s->world, "violated by %s", kube_json_text(s->arena, object));
}

unsigned sim_below(struct sim *s, size_t n)
{
    return (unsigned)rng_below(&s->rng, n);
}

const char *sim_choose(struct sim *s, const char *const *choices)
{
    size_t n = 1;
    while (choices[n] != NULL) {
        n++;
    }
    return choices[sim_below(s, n)];
}

const struct val *sim_get(const struct sim *s, const struct kube_resource *resource,
                          const char *namespace, const char *name)
{
    return model_get(&s->world->model, resource, namespace, name);
}

static void configure(struct sim *s)
{
    struct world_options *options = world_options(s->world);
    options->binds_pods = false;
    options->heartbeat_s = HEARTBEAT_S;
    options->pod_start_s = sim_below(s, 4);
    options->pod_stop_s = sim_below(s, 4);
    struct node_settings *nodes = &options->settings.nodes;
    ASSERT(cidr_parse(slice_str("10.244.0.0/21"), &nodes->pod_ranges[0]));
    nodes->n_pod_ranges = 1;
    nodes->node_prefix_bits[0] = 24;
    s->world->model.needs_namespaces = true;
    s->world->discards_events = sim_below(s, 8) != 0;
}

static void storm(struct sim *s)
{
    static const size_t pauses_ms_max[] = {1, 100, 3000, 3000, 20000, 60000};
    for (size_t step = 0; step < STORM_STEPS && !s->failed; step++) {
        if (sim_below(s, 2) == 0) {
            faults_strike(s);
        }
        users_act(s);
        int64_t pause_ms = sim_below(s, pauses_ms_max[sim_below(s, ARRAY_LEN(pauses_ms_max))]);
        world_run_until(s->world, s->world->model.now_us + pause_ms * 1000);
    }
}

static size_t count_writes(const struct sim *s)
{
    return world_count(s->world, "", "") - world_count(s->world, "GET", "");
}

/* Whatever state the storm has left, the controllers come to rest in it. */
static void await_quiet(struct sim *s)
{
    bool is_quiet = false;
    for (size_t i = 0; i < QUIET_TRIES && !is_quiet && !s->failed; i++) {
        size_t n_before = count_writes(s);
        world_advance(s->world, QUIET_S);
        is_quiet = count_writes(s) == n_before;
    }
    sim_require(s, is_quiet, NULL, "the cluster goes quiet");
}

/* Its zone has another node, so nothing holds the evictions back. */
static void lose_node_for_good(struct sim *s)
{
    world_advance(s->world, HEARTBEAT_S + 1); /* every node reports first */
    faults_kill_node(s, 0);
    world_advance(s->world, EVICTION_S);
    SIM_EACH (pod, s, pods) {
        if (val_str_is(pod, "spec.nodeName", "n0") && !pod_has_ended(pod)) {
            sim_require(s, !pod_is_ready(pod), pod, "a pod on a lost node is not ready");
            sim_require(s, meta_is_deleting(pod) || str_starts(meta_name(pod), "daemon"), pod,
                        "a lost node is emptied");
        }
    }
    world_delete(s->world, "nodes/n0", "");
}

struct sim_result sim_run(uint64_t seed)
{
    static const struct controller *const controllers[] = {&scheduler_controller,
                                                           ALL_CONTROLLERS(ADDRESS_OF) NULL};
    struct sim s = {.seed = seed, .rng.state = seed};
    s.world = world_create(controllers, rng_next(&s.rng));
    s.arena = s.pasts.arena = world_arena(s.world);
    configure(&s);
    safety_begin(&s);
    faults_begin(&s);
    users_begin(&s);
    storm(&s);

    users_end(&s);
    faults_end(&s);
    if (sim_below(&s, 4) == 0) {
        lose_node_for_good(&s);
    }
    await_quiet(&s);
    outcome_check(&s);

    s.must_be_quiet = true;
    world_restart(s.world, 0);
    world_advance(s.world, RESTARTED_S);

    struct sim_result result = {s.failed, s.digest, world_count(s.world, "", ""),
                                world_now_s(s.world) - WORLD_START_S};
    world_destroy(&s.world);
    return result;
}

/* world.c - the life and the clock of a world. */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "tests/controllers/world_internal.h"

#define ARENA_BYTES 262144u
#define TURNS_AT_ONE_TIME_MAX 2000u /* and TURNS_OF_A_POD_MAX for each pod */
#define TURNS_OF_A_POD_MAX 20u
#define QUARREL_TURNS 60u
#define SECONDS(n) ((n)*TIMESTAMP_SECOND)
#define QUARREL_PAUSE_US SECONDS(20)
#define YEAR_US (365 * SECONDS(86400))

static struct world_options default_options(void)
{
    return (struct world_options){
        .settings.instance = "world",
        .settings.nodes = {.period_us = SECONDS(5),
                           .grace_us = SECONDS(50),
                           .startup_grace_us = SECONDS(60),
                           .eviction_rate = 0.1,
                           .secondary_eviction_rate = 0.01,
                           .unhealthy_zone_share = 0.55,
                           .large_zone_nodes = 50},
        .settings.access = {.certificate_life_us = YEAR_US, .unused_token_us = YEAR_US},
        .settings.autoscaler = {.period_us = SECONDS(15),
                                .down_window_us = SECONDS(300),
                                .warm_up_us = SECONDS(300),
                                .readiness_delay_us = SECONDS(30),
                                .tolerance = 0.1},
        .settings.slice_endpoints_max = 100,
        .settings.mirrored_endpoints_max = 1000,
        .settings.ended_pods_max = 12500,
        .binds_pods = true,
        .adds_tolerations = true,
        .pod_start_s = 1,
        .pod_stop_s = 1,
        .heartbeat_s = 10,
    };
}

struct world *world_create(const struct controller *const *controllers, uint64_t seed)
{
    static const char *const namespaces[] = {"default", "kube-system", "kube-public",
                                             "kube-node-lease"};
    struct world *w = xcalloc(1, sizeof(*w));
    w->options = default_options();
    w->arena = w->model.arena = xarena_create(ARENA_BYTES);
    w->scratch = xarena_create(ARENA_BYTES);
    w->kubelets = w->runs = w->counts = w->answers = (struct dict){.arena = w->arena};
    w->model.now_us = SECONDS(WORLD_START_S);
    w->model.rng.state = seed;
    w->traces = getenv("PINTLE_WORLD_TRACE") != NULL;
    size_t n = 0;
    while (controllers[n] != NULL) {
        n++;
    }
    w->controllers = arena_dup(w->arena, controllers, (n + 1) * sizeof(*controllers));
    for (size_t i = 0; i < ARRAY_LEN(namespaces); i++) {
        world_put(w, "{kind: Namespace, metadata: {name: %s}}", namespaces[i]);
    }
    return w;
}

void world_destroy(struct world **world)
{
    struct world *w = *world;
    *world = NULL;
    if (w == NULL) {
        return;
    }
    for (size_t i = 0; i < WORLD_HOSTS; i++) {
        host_stop(&w->hosts[i]);
    }
    model_deinit(&w->model);
    arena_destroy(&w->scratch);
    arena_destroy(&w->arena);
    free(w);
}

struct world_options *world_options(struct world *w)
{
    return &w->options;
}

struct arena *world_arena(struct world *w)
{
    return w->arena;
}

/* Kubelets act when the hosts have nothing more to do at this time. */
static int64_t take_turn(struct world *w)
{
    int64_t revision = w->model.revision;
    int64_t next_us = WORLD_NEVER;
    for (size_t i = 0; i < WORLD_HOSTS; i++) {
        next_us = world_earlier(next_us, host_turn(w, &w->hosts[i]));
    }
    if (next_us > w->model.now_us) {
        next_us = world_earlier(next_us, kubelets_turn(w));
    }
    arena_reset(w->scratch);
    return w->model.revision != revision ? w->model.now_us : next_us;
}

void world_run_until(struct world *w, int64_t end_us)
{
    w->model.adds_tolerations = w->options.adds_tolerations;
    const struct dict *pods = &w->model.tables[KUBE_RESOURCE_pods].objects;
    size_t n_turns = 0;
    size_t n_pods_max = pods->n;
    for (int64_t next_us; !w->is_halted && (next_us = take_turn(w)) <= end_us;) {
        n_pods_max = pods->n > n_pods_max ? pods->n : n_pods_max;
        if (next_us > w->model.now_us) {
            w->model.now_us = next_us;
            n_turns = 0;
        } else if (++n_turns > TURNS_AT_ONE_TIME_MAX + TURNS_OF_A_POD_MAX * n_pods_max) {
            world_abort("controllers", "they work without end while no time passes");
        } else if (n_turns == QUARREL_TURNS && w->hosts[1].manager != NULL) {
            /* Two leaders undo each other's writes while their views differ, so time must pass. */
            w->hosts[1].paused_until_us = w->model.now_us + QUARREL_PAUSE_US;
        }
    }
    w->model.now_us = end_us;
}

void world_advance(struct world *w, int64_t seconds)
{
    if (w->hosts[0].manager == NULL) {
        host_start(w, &w->hosts[0]);
    }
    world_run_until(w, w->model.now_us + SECONDS(seconds));
}

int64_t world_now_s(const struct world *w)
{
    return w->model.now_us / TIMESTAMP_SECOND;
}

void world_restart(struct world *w, int64_t down_s)
{
    host_stop(&w->hosts[0]);
    world_run_until(w, w->model.now_us + SECONDS(down_s));
}

void world_trace(const struct world *w, const char *fmt, ...)
{
    if (w->traces) {
        const char *text = NULL;
        STR_FORMAT_ARGUMENTS(text, w->scratch, fmt);
        double age_s = (double)(w->model.now_us - SECONDS(WORLD_START_S)) / TIMESTAMP_SECOND;
        (void)fprintf(stderr, "%9.3f %s\n", age_s, text);
    }
}

void world_abort(const char *subject, const char *problem)
{
    (void)fprintf(stderr, "world: %s: %s\n", subject, problem);
    abort();
}

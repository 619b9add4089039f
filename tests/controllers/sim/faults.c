/* faults.c - what goes wrong during the storm. Each seed uses a random half of the kinds. */
#include "tests/controllers/sim/sim.h"

#define LAG_MS_MAX 40000u
#define DELAY_US_MAX 3000000u
#define ERRORS_IN_1000_MAX 400u

static const char *node_name(struct sim *s, size_t index)
{
    return str_printf(s->arena, "n%zu", index);
}

static void revive_node(struct sim *s, size_t index)
{
    const char *name = node_name(s, index);
    if (sim_get(s, KUBE_RESOURCE(nodes), "", name) == NULL) {
        world_add_node(s->world, name, index % 2 == 0 ? "east" : "west");
    }
    world_set_node_up(s->world, name, true);
}

static void revive_nodes(struct sim *s)
{
    for (size_t i = 0; i < s->n_nodes; i++) {
        revive_node(s, i);
    }
}

static void kill_node(struct sim *s)
{
    world_set_node_up(s->world, node_name(s, sim_below(s, s->n_nodes)), false);
}

static void delete_node(struct sim *s)
{
    world_try(s->world, "DELETE", str_printf(s->arena, "nodes/n%u", sim_below(s, s->n_nodes)), "");
}

static void cut_off_zone(struct sim *s)
{
    for (size_t i = sim_below(s, 2); i < s->n_nodes; i += 2) {
        world_set_node_up(s->world, node_name(s, i), false);
    }
}

static void refuse_requests(struct sim *s)
{
    s->world->faults.refused = sim_below(s, ERRORS_IN_1000_MAX);
}

static void lose_requests_and_answers(struct sim *s)
{
    s->world->faults.dropped = sim_below(s, ERRORS_IN_1000_MAX / 2);
    s->world->faults.unanswered = sim_below(s, ERRORS_IN_1000_MAX);
    s->had_lost_answers = true;
}

static void delay_requests(struct sim *s)
{
    s->world->faults.delayed = sim_below(s, 1000);
    s->world->faults.delay_us_max = 1 + sim_below(s, DELAY_US_MAX);
}

static struct host *any_host(struct sim *s)
{
    struct host *host = &s->world->hosts[sim_below(s, WORLD_HOSTS)];
    return host->manager != NULL ? host : &s->world->hosts[0];
}

static int64_t after_lag_us(struct sim *s)
{
    return s->world->model.now_us + (int64_t)sim_below(s, LAG_MS_MAX) * 1000;
}

static void hold_watches(struct sim *s, struct host *host, bool expire)
{
    for (size_t i = 0; i < KUBE_RESOURCE_COUNT; i++) {
        struct world_watch *watch = &host->watches[i];
        if (sim_below(s, 3) != 0 || watch->held_until_us > s->world->model.now_us) {
            continue;
        }
        watch->held_until_us = after_lag_us(s);
        watch->expired = watch->expired || expire;
        if (s->world->model.tables[i].n_events > 0) {
            world_trace(s->world, "host %td %s %s for %.3f s", host - s->world->hosts,
                        expire ? "loses" : "lags on", kube_resources[i].plural,
                        (double)(watch->held_until_us - s->world->model.now_us) / TIMESTAMP_SECOND);
        }
    }
}

static void lag_events(struct sim *s)
{
    hold_watches(s, any_host(s), false);
}

static void lose_events(struct sim *s)
{
    hold_watches(s, any_host(s), true);
}

static void repeat_events(struct sim *s)
{
    struct host *host = any_host(s);
    for (size_t i = 0; i < KUBE_RESOURCE_COUNT; i++) {
        host->watches[i].n_delivered -= sim_below(s, host->watches[i].n_delivered / 4 + 1);
    }
}

static void restart_host(struct sim *s)
{
    struct host *host = any_host(s);
    host_stop(host);
    host_start(s->world, host);
}

static void pause_host(struct sim *s)
{
    struct host *host = any_host(s);
    host->paused_until_us = after_lag_us(s);
}

static void toggle_second_leader(struct sim *s)
{
    struct host *second = &s->world->hosts[1];
    if (second->manager == NULL) {
        host_start(s->world, second);
    } else {
        host_stop(second);
    }
    s->had_two_leaders = true;
}

#define FAULT(function)                                                                            \
    {                                                                                              \
#function, function                                                                        \
    }

static const struct {
    const char *name;
    void (*strike)(struct sim *s);
} faults[] = {
    FAULT(revive_nodes),         FAULT(kill_node),       FAULT(delete_node),
    FAULT(cut_off_zone),         FAULT(refuse_requests), FAULT(lose_requests_and_answers),
    FAULT(delay_requests),       FAULT(lag_events),      FAULT(lose_events),
    FAULT(repeat_events),        FAULT(restart_host),    FAULT(pause_host),
    FAULT(toggle_second_leader),
};

void faults_begin(struct sim *s)
{
    s->n_nodes = 3 + sim_below(s, SIM_NODES_MAX - 2);
    s->fault_kinds = rng_next(&s->rng) | 1; /* nodes can always return */
    revive_nodes(s);
    host_start(s->world, &s->world->hosts[0]);
}

void faults_strike(struct sim *s)
{
    size_t kind = 0;
    do {
        kind = sim_below(s, ARRAY_LEN(faults));
    } while ((s->fault_kinds >> kind & 1) == 0);
    world_trace(s->world, "fault %s", faults[kind].name);
    faults[kind].strike(s);
}

/* Lags and pauses run out by themselves. */
void faults_end(struct sim *s)
{
    world_trace(s->world, "the faults stop");
    s->world->faults = (struct world_faults){0};
    host_stop(&s->world->hosts[1]);
    revive_nodes(s);
}

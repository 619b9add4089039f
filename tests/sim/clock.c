/* clock.c - the clocks of one machine, which drift and jump. */
#include "tests/sim/sim.h"

uint64_t node_local_ns(const struct node *n, uint64_t at)
{
    if (at < n->clock_since) { /* asked about the past, by links that were up before */
        uint64_t back = n->clock_since - at;
        return n->clock_base > back + MS ? n->clock_base - back : MS;
    }
    uint64_t real = at - n->clock_since;
    int64_t drift = (int64_t)(real / 1000000u) * n->clock_ppm;
    return n->clock_base + (uint64_t)((int64_t)real + drift);
}

static uint64_t monotonic(void *self)
{
    struct node *n = self;
    return node_local_ns(n, n->sim->now);
}

static uint64_t wall(void *self)
{
    struct node *n = self;
    return n->wall_base + n->sim->now;
}

void node_set_rate(struct node *n, int64_t ppm)
{
    n->clock_base = node_local_ns(n, n->sim->now);
    n->clock_since = n->sim->now;
    n->clock_ppm = ppm;
}

void node_jump(struct node *n, uint64_t ns)
{
    n->clock_base += ns;
}

uint64_t node_when_local(const struct node *n, uint64_t local_ms)
{
    uint64_t local = node_local_ns(n, n->sim->now);
    uint64_t want = local_ms * MS;
    if (local_ms >= UINT64_MAX / (2u * MS)) {
        return n->sim->now + 10000u * MS;
    }
    if (want <= local) {
        return n->sim->now;
    }
    uint64_t wait = want - local;
    int64_t back = (int64_t)(wait / 1000000u) * n->clock_ppm;
    return n->sim->now + (uint64_t)((int64_t)wait - back) + 1000u;
}

void node_clock_init(struct node *n)
{
    struct sim *s = n->sim;
    n->clock = (struct clock){monotonic, wall, n};
    n->clock_base = rng_between(&s->rng, 1, 1000000) * MS;
    n->clock_since = s->now;
    n->wall_base = UINT64_C(1700000000000000000) + rng_below(&s->rng, UINT64_C(1000000000000000));
}

/* episodes.c - a seed is some episodes in a random cluster. All is mended after each. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/cluster/hosts/failover/sim.h"

#define EPISODES 5u
#define RECOVERY_MS 30000u /* for a renewal, the settling, and the calm after an outage */

static uint64_t up_to(struct sim *s, uint64_t n)
{
    return rng_below(&s->rng, n);
}

static size_t count_covered(const struct sim *s)
{
    size_t n = 0;
    for (size_t i = 0; i < s->n_hosts; i++) {
        n += !s->hosts[i].is_behind_nat;
    }
    return n;
}

/* Hosts behind NAT come last. */
static size_t any_worker(struct sim *s)
{
    return s->n_servers + up_to(s, count_covered(s) - s->n_servers);
}

static void change_leader(struct sim *s)
{
    s->leader = SIM_NOBODY;
}

static void pause_server(struct sim *s, size_t index, uint64_t ms)
{
    s->servers[index].paused_until_ms = s->now_ms + ms;
}

static void lose_power(struct sim *s)
{
    size_t victim = s->n_servers > 1 && up_to(s, 2) == 0 ? up_to(s, s->n_servers) : any_worker(s);
    struct sim_host *h = &s->hosts[victim];
    *(up_to(s, 2) == 0 ? &h->is_off : &h->is_cut) = true;
    if (victim >= s->n_servers && up_to(s, 2) == 0) {
        change_leader(s);
    }
    sim_advance(s, 4500);
    sim_require(s, h->mark == SILENCE_SUSPECT, victim, "a dead node is suspect within 4.5 s");
    sim_require(s, victim >= s->n_servers || h->is_dropped, victim,
                "a dead server leaves the Service within 4.5 s");
    if (up_to(s, 2) == 0) {
        sim_advance(s, up_to(s, 5000));
        change_leader(s);
    }
    sim_advance(s, 17000);
    sim_require(s, h->mark == SILENCE_LOST, victim, "a dead node is lost within 22 s");
    h->is_off = h->is_cut = false;
    h->is_stopped = victim >= s->n_servers; /* it boots */
    sim_advance(s, up_to(s, 20000));
}

/* Losses and restarts may delay the steps, but they come. */
static void lose_power_in_trouble(struct sim *s)
{
    size_t victim = any_worker(s);
    s->loss_in_1000 = up_to(s, 201);
    s->hosts[victim].is_off = true;
    pause_server(s, up_to(s, s->n_servers), up_to(s, 10000));
    sim_advance(s, 30000);
    sim_require(s, s->hosts[victim].mark != SILENCE_NONE, victim,
                "a dead node is marked in the end");
    sim_restart_server(s, up_to(s, s->n_servers));
    sim_advance(s, 45000);
    sim_require(s, s->hosts[victim].mark == SILENCE_LOST, victim, "a dead node is lost in the end");
}

static void disturb(struct sim *s)
{
    s->loss_in_1000 = up_to(s, 2) * 200;
    for (unsigned i = 0; i < 12; i++) {
        struct sim_host *h = &s->hosts[up_to(s, s->n_hosts)];
        h->is_stopped = up_to(s, 2) == 0;
        if (up_to(s, 3) == 0) {
            pause_server(s, up_to(s, s->n_servers), up_to(s, 30000));
        }
        if (up_to(s, 3) == 0) {
            change_leader(s);
        }
        sim_advance(s, up_to(s, 10000));
    }
}

static void break_one_link(struct sim *s)
{
    if (s->n_servers > 1) {
        struct sim_host *h = &s->hosts[any_worker(s)];
        h->cannot_reach[s->leader] = true;
        h->is_stopped = up_to(s, 2) == 0;
        s->witnesses_fail = up_to(s, 2) == 0;
        sim_advance(s, 40000);
    }
}

static void begin_to_drop(struct sim *s)
{
    size_t victim = any_worker(s);
    struct sim_host *h = &s->hosts[victim];
    h->drops_probes = true;
    h->n_suspicions = 0;
    s->stalled_until_ms = s->now_ms + up_to(s, 2) * up_to(s, 40000);
    sim_advance(s, 70000);
    sim_require(s, h->n_suspicions <= 1, victim, "a firewall costs the endpoints only once");
    h->is_stopped = true;
    s->forbidden = "a restart behind that firewall changes nothing";
    change_leader(s);
    sim_advance(s, 30000);
}

/* The server sees the beginning of one short silence and the end of another. */
static void pause_between_silences(struct sim *s)
{
    struct sim_host *h = &s->hosts[any_worker(s)];
    h->is_cut = h->is_stopped = true;
    sim_advance(s, 5000);
    uint64_t pause_ms = 15000 + up_to(s, 20000);
    for (size_t i = 0; i < s->n_servers; i++) {
        pause_server(s, i, pause_ms);
    }
    h->is_cut = false;
    sim_advance(s, pause_ms - 1500);
    h->is_cut = true;
    sim_advance(s, 8000);
}

static void lose_many(struct sim *s)
{
    size_t n_covered = count_covered(s);
    s->forbidden = "a large outage marks no node";
    if (s->n_servers == 1 && up_to(s, 2) == 0) {
        s->hosts[0].is_cut = true;
    }
    for (size_t n = n_covered / 3 + 1 + up_to(s, 2), i = n_covered; n > 0 && i-- > 1; n--) {
        s->hosts[i].is_cut = true;
    }
    sim_advance(s, 4000 + up_to(s, 60000));
    for (size_t i = 0; i < n_covered; i++) {
        s->hosts[i].is_cut = false;
        sim_advance(s, up_to(s, 3000 / n_covered));
    }
}

static void switch_off(struct sim *s)
{
    size_t victim = any_worker(s);
    s->hosts[victim].is_off = true;
    sim_advance(s, 5000 + up_to(s, 30000));
    s->is_on = false;
    for (size_t i = 0; i < s->n_servers; i++) {
        sim_restart_server(s, i);
        sim_advance(s, 3000);
    }
    sim_require(s, s->hosts[victim].mark == SILENCE_NONE, victim,
                "switching it off clears the marks");
}

static void mend(struct sim *s)
{
    for (size_t i = 0; i < s->n_hosts; i++) {
        struct sim_host *h = &s->hosts[i];
        h->is_off = h->is_cut = h->is_stopped = h->drops_probes = false;
        memset(h->cannot_reach, 0, sizeof(h->cannot_reach));
    }
    s->loss_in_1000 = 0;
    s->witnesses_fail = false;
    sim_advance(s, RECOVERY_MS);
    s->forbidden = NULL;
    for (size_t i = 0; i < s->n_hosts; i++) {
        sim_require(s, s->hosts[i].mark == SILENCE_NONE, i,
                    "every mark goes when its node is back");
    }
    s->is_on = true;
    for (size_t i = 0; i < s->n_servers; i++) {
        if (!s->servers[i].core.is_on) {
            sim_restart_server(s, i);
        }
    }
    sim_advance(s, FAILOVER_LOST_MS + up_to(s, 10000));
}

static void set_up(struct sim *s)
{
    s->n_servers = up_to(s, 2) == 0 ? 1 : SIM_SERVERS_MAX;
    size_t n_covered = s->n_servers == 1 ? 3 + up_to(s, 6) : 4 + up_to(s, 5);
    s->n_hosts = n_covered + up_to(s, 3);
    for (size_t i = 0; i < s->n_hosts; i++) {
        s->hosts[i] = (struct sim_host){.is_behind_nat = i >= n_covered,
                                        .ignores_marks = up_to(s, 3) == 0,
                                        .round_trip_ms = 1 + up_to(s, up_to(s, 4) == 0 ? 200 : 5),
                                        .revision = ++s->revision,
                                        .renew_at_ms = s->now_ms + up_to(s, 10000)};
        s->hosts[i].renewed_ms = s->now_ms;
    }
    s->episode = "the start";
    mend(s);
}

struct sim_result sim_run(uint64_t seed)
{
#define EPISODE(function)                                                                          \
    {                                                                                              \
#function, function                                                                        \
    }
    static const struct {
        const char *name;
        void (*run)(struct sim *s);
    } episodes[] = {
        EPISODE(lose_power),    EPISODE(lose_power_in_trouble),
        EPISODE(disturb),       EPISODE(break_one_link),
        EPISODE(begin_to_drop), EPISODE(pause_between_silences),
        EPISODE(lose_many),     EPISODE(switch_off),
    };
    struct arena *a = xarena_create(0);
    struct sim *s = xarena_calloc(a, 1, sizeof(*s));
    s->seed = s->rng.state = seed;
    s->arena = a;
    s->now_ms = 1000;
    s->is_on = true;
    s->traces = getenv("PINTLE_WORLD_TRACE") != NULL;
    set_up(s);
    for (unsigned i = 0; i < EPISODES && !s->result.failed; i++) {
        size_t kind = up_to(s, ARRAY_LEN(episodes));
        s->episode = episodes[kind].name;
        if (s->traces) {
            printf("%" PRIu64 " ms: %s, with %zu hosts, %zu servers and the leader %zu\n",
                   s->now_ms, s->episode, s->n_hosts, s->n_servers, s->leader);
        }
        episodes[kind].run(s);
        mend(s);
    }
    struct sim_result result = s->result;
    result.simulated_s = (int64_t)(s->now_ms / 1000);
    arena_destroy(&a);
    return result;
}

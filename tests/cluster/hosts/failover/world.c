/* world.c - see sim.h. */
#include <inttypes.h>
#include <stdio.h>

#include "tests/cluster/hosts/failover/sim.h"

#define TICK_MS 50u
#define RENEW_MS 10000u
#define RENEW_RETRY_MAX_MS 5000u
#define GIVEN_UP_MS 50000u
#define SUSPECT_MIN_MS 1000u /* with a loss of packets, a silence may begin before its cause */
#define LOST_MIN_MS 17000u
#define NOTICE_MS 1300u /* of a return: the pause between two probes, and a round trip */

void sim_require(struct sim *s, bool holds, size_t host, const char *claim)
{
    if (!holds && !s->result.failed) {
        s->result.failed = true;
        printf("seed %" PRIu64 ": violated: %s (host %zu at %" PRIu64 " ms, in: %s)\n", s->seed,
               claim, host, s->now_ms, s->episode);
    }
}

/* --- network and store --- */

static bool are_linked(const struct sim *s, size_t server, size_t host)
{
    const struct sim_host *from = &s->hosts[server];
    const struct sim_host *to = &s->hosts[host];
    return !from->is_off && !to->is_off &&
           (server == host || (!from->is_cut && !to->is_cut && !to->cannot_reach[server]));
}

static bool reaches(const struct sim *s, size_t server, size_t host)
{
    const struct sim_host *to = &s->hosts[host];
    return are_linked(s, server, host) && !to->drops_probes && !to->is_behind_nat;
}

static bool is_answered(struct sim *s, size_t server, size_t host)
{
    return reaches(s, server, host) && !rng_chance(&s->rng, s->loss_in_1000) &&
           !rng_chance(&s->rng, s->loss_in_1000);
}

static bool is_awake(const struct sim *s, size_t server)
{
    return s->servers[server].runs && s->now_ms >= s->servers[server].paused_until_ms;
}

static bool has_quorum(const struct sim *s, size_t server)
{
    size_t n = 0;
    for (size_t i = 0; i < s->n_servers; i++) {
        n += s->servers[i].runs && are_linked(s, server, i);
    }
    return s->servers[server].runs && 2 * n > s->n_servers;
}

static bool may_write(const struct sim *s, size_t server)
{
    return has_quorum(s, server) && s->leader != SIM_NOBODY && has_quorum(s, s->leader) &&
           s->now_ms >= s->stalled_until_ms;
}

/* A leader that is cut off believes in itself until the next one is elected. */
static void elect(struct sim *s)
{
    if (s->leader != SIM_NOBODY && has_quorum(s, s->leader)) {
        s->elect_at_ms = s->now_ms + rng_between(&s->rng, 1000, 2000);
        return;
    }
    size_t candidate = rng_below(&s->rng, s->n_servers);
    if (s->now_ms >= s->elect_at_ms) {
        s->leader = has_quorum(s, candidate) ? candidate : SIM_NOBODY;
    }
}

static void run_kubelet(struct sim *s, size_t index)
{
    struct sim_host *h = &s->hosts[index];
    bool has_server = false;
    bool is_linked = false;
    for (size_t i = 0; i < s->n_servers; i++) {
        is_linked |= has_quorum(s, i) && reaches(s, i, index);
        has_server |= are_linked(s, i, index) && may_write(s, i);
    }
    if (!is_linked) {
        h->linked_ms = 0;
    } else if (h->linked_ms == 0) {
        h->linked_ms = s->now_ms;
    } else if (s->now_ms >= h->linked_ms + NOTICE_MS) {
        h->reached_ms = s->now_ms;
    }
    if (h->is_off || h->is_stopped || s->now_ms < h->renew_at_ms) {
        return;
    }
    if (!has_server) {
        h->renew_at_ms = s->now_ms + rng_below(&s->rng, RENEW_RETRY_MAX_MS);
        return;
    }
    h->lease_revision = ++s->revision;
    h->renewed_ms = s->now_ms;
    h->renew_at_ms = s->now_ms + RENEW_MS;
    h->returned_ms = h->returned_ms == 0 ? s->now_ms : h->returned_ms;
    h->is_dropped = false;
}

/* --- the steps --- */

static void judge(struct sim *s, const struct sim_server *by, size_t index, enum failover_step step)
{
    const struct sim_host *h = &s->hosts[index];
    if (step == FAILOVER_CLEAR) {
        sim_require(s, !by->core.is_on || h->returned_ms != 0, index,
                    "a mark stays until the node has renewed its Lease");
        sim_require(
            s, !by->core.is_on || h->mark != SILENCE_LOST || s->now_ms >= h->returned_ms + 4000,
            index, "a lost node has time to report its pods");
        return;
    }
    sim_require(s, !h->is_behind_nat, index, "a node behind NAT is left alone");
    sim_require(s, s->now_ms >= h->reached_ms + SUSPECT_MIN_MS || s->forbidden != NULL, index,
                "a host that a server reaches is left alone");
    sim_require(s, s->forbidden == NULL || step == FAILOVER_DROP_SERVER, index, s->forbidden);
    if (step == FAILOVER_LOSE) {
        bool is_just_back = h->linked_ms > h->reached_ms;
        sim_require(s, h->is_off || h->is_cut || h->is_stopped || is_just_back, index,
                    "a node that can renew its Lease is not lost");
        sim_require(s, s->now_ms >= h->reached_ms + LOST_MIN_MS, index,
                    "a lost node was silent all the time");
    }
}

static void take_step(struct sim *s, size_t server, struct sim_target *t, enum failover_step step)
{
    struct sim_host *h = &s->hosts[t->host];
    if (!may_write(s, server) || (!t->target.is_server && t->revision != h->revision)) {
        return;
    }
    if (s->traces) {
        printf("%" PRIu64 " ms: server %zu takes step %d for host %zu\n", s->now_ms, server, step,
               t->host);
    }
    judge(s, &s->servers[server], t->host, step);
    s->result.digest = s->result.digest * 31 + s->now_ms + step;
    s->result.n_requests++;
    if (step == FAILOVER_DROP_SERVER) {
        h->is_dropped = t->target.is_dropped = true;
        return;
    }
    h->mark = failover_mark_of(step);
    h->revision = ++s->revision;
    h->changed_ms = s->now_ms;
    h->returned_ms = 0;
    h->n_suspicions += step == FAILOVER_SUSPECT;
    h->renew_at_ms =
        h->ignores_marks || step == FAILOVER_CLEAR ? h->renew_at_ms : s->now_ms + TICK_MS;
}

/* --- a server's shell --- */

static size_t n_targets(const struct sim *s)
{
    return s->n_hosts + s->n_servers;
}

void sim_restart_server(struct sim *s, size_t index)
{
    struct sim_server *server = &s->servers[index];
    *server = (struct sim_server){.core.is_on = s->is_on,
                                  .index.arena = s->arena,
                                  .runs = true,
                                  .lag_ms = rng_below(&s->rng, 200)};
    for (size_t i = 0; i < n_targets(s); i++) {
        struct sim_target *t = &server->targets[i];
        t->target.is_server = i >= s->n_hosts;
        t->host = t->target.is_server ? i - s->n_hosts : i;
        dict_put(&server->index, slice_str(str_printf(s->arena, "%zu", i)), t);
    }
}

static void follow_store(struct sim *s, const struct sim_server *server, struct sim_target *t)
{
    const struct sim_host *h = &s->hosts[t->host];
    if (s->now_ms >= h->changed_ms + server->lag_ms) {
        t->revision = h->revision;
        failover_see_node(&t->target, h->mark, s->now_ms > h->renewed_ms + GIVEN_UP_MS, h->revision,
                          s->now_ms);
    }
    if (t->lease_revision != h->lease_revision && s->now_ms >= h->renewed_ms + server->lag_ms) {
        t->lease_revision = h->lease_revision;
        failover_see_lease(&t->target, h->lease_revision, s->now_ms);
    }
}

/* The kernel goes on while the server is paused. A stopped kubelet has no connection. */
static void keep_alive(struct sim *s, size_t server, struct sim_target *t)
{
    const struct sim_host *h = &s->hosts[t->host];
    if (t->is_connected && s->now_ms >= t->keepalive_ms) {
        t->keepalive_ms = s->now_ms + 1000;
        t->is_connected = !h->is_stopped && s->now_ms < t->acknowledged_ms + 10000;
        t->acknowledged_ms = is_answered(s, server, t->host) ? s->now_ms : t->acknowledged_ms;
    }
}

static void probe(struct sim *s, size_t server, struct sim_target *t)
{
    size_t free_slot = 0;
    for (size_t i = 0; i < SIM_PROBES_MAX; i++) {
        if (t->probes[i].answer_ms != 0 && s->now_ms >= t->probes[i].answer_ms) {
            failover_hear(&t->target, t->probes[i].sent_ms);
            t->is_connected = !s->hosts[t->host].is_stopped;
            t->acknowledged_ms = t->probes[i].answer_ms;
            t->keepalive_ms = s->now_ms + 1000;
            t->probes[i].answer_ms = 0;
        }
        free_slot = t->probes[i].answer_ms == 0 ? i : free_slot;
    }
    if (failover_probe_at_ms(&t->target) <= s->now_ms && t->is_connected &&
        s->now_ms < t->acknowledged_ms + FAILOVER_OVERDUE_MS) {
        failover_hear(&t->target, t->acknowledged_ms);
    }
    if (failover_probe_at_ms(&t->target) <= s->now_ms) {
        failover_probed(&t->target, s->now_ms);
        t->probes[free_slot].sent_ms = s->now_ms;
        t->probes[free_slot].answer_ms =
            is_answered(s, server, t->host) ? s->now_ms + s->hosts[t->host].round_trip_ms : 0;
    }
}

/* The others give their word at once, and it counts when the last of them could have replied. */
static void begin_hearing(struct sim *s, size_t index)
{
    struct sim_server *server = &s->servers[index];
    server->heard_at_ms = s->now_ms + TICK_MS;
    for (size_t i = 0; i < n_targets(s); i++) {
        server->testimonies[i] = (struct failover_testimony){.n_servers = s->n_servers};
    }
    for (size_t w = 0; w < s->n_servers; w++) {
        if (w == index || !failover_asks(&server->targets[s->n_hosts + w].target, s->now_ms)) {
            continue;
        }
        const struct sim_server *witness = &s->servers[w];
        if (!is_awake(s, w) || s->witnesses_fail || !is_answered(s, index, w)) {
            server->heard_at_ms = s->now_ms + FAILOVER_QUERY_MS;
            continue;
        }
        for (size_t i = 0; i < n_targets(s); i++) {
            server->testimonies[i].n_replies++;
            server->testimonies[i].n_objections +=
                witness->core.is_on && failover_objects(&witness->targets[i].target, s->now_ms);
        }
    }
}

static void act(struct sim *s, size_t index)
{
    struct sim_server *server = &s->servers[index];
    if (s->now_ms < server->heard_at_ms) {
        return;
    }
    bool has_word = s->now_ms < server->heard_at_ms + FAILOVER_QUERY_MS;
    bool needs_word = false;
    server->heard_at_ms = 0;
    for (size_t i = 0; i < n_targets(s); i++) {
        enum failover_step step =
            failover_step(&server->core, &server->targets[i].target, s->now_ms);
        needs_word |= step != FAILOVER_NOTHING && step != FAILOVER_CLEAR;
        if (step == FAILOVER_CLEAR ||
            (step != FAILOVER_NOTHING && has_word && failover_is_agreed(server->testimonies[i]))) {
            take_step(s, index, &server->targets[i], step);
        }
    }
    if (needs_word && !has_word) {
        begin_hearing(s, index);
    }
}

static void run_server(struct sim *s, size_t index)
{
    struct sim_server *server = &s->servers[index];
    if (s->hosts[index].is_off || s->hosts[index].is_stopped) {
        server->runs = false;
        return;
    }
    if (!server->runs) {
        sim_restart_server(s, index);
    }
    bool acts = is_awake(s, index);
    bool follows = has_quorum(s, index);
    for (struct sim_target *t = server->targets; t < server->targets + n_targets(s); t++) {
        keep_alive(s, index, t);
        if (acts && follows && !t->target.is_server) {
            follow_store(s, server, t);
        }
        if (acts && server->core.is_on && !(t->target.is_server && t->host == index)) {
            probe(s, index, t);
        }
    }
    if (acts) {
        server->core.leads = s->leader == index;
        failover_survey(&server->core, &server->index, s->now_ms);
        act(s, index);
    }
}

void sim_advance(struct sim *s, uint64_t ms)
{
    for (uint64_t end_ms = s->now_ms + ms; s->now_ms < end_ms && !s->result.failed;) {
        s->now_ms += TICK_MS;
        elect(s);
        for (size_t i = 0; i < s->n_hosts; i++) {
            run_kubelet(s, i);
        }
        for (size_t i = 0; i < s->n_servers; i++) {
            run_server(s, i);
        }
    }
}

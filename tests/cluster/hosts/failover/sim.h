/* sim.h - one seed of simulated quick failover.
 *
 * What        The servers run cluster/failover/failover.h. world.c is a model of their shell, of the
 *             network, the store and the kubelets, and judges each step by what is true.
 *             episodes.c causes the faults, and judges the outcomes.
 * Callers     tests/controllers/sim/seeds.c.
 * Thread      one.
 * Invariants  The same seed gives the same run. The first hosts are the servers. Each is a node too.
 */
#ifndef TESTS_CLUSTER_HOSTS_FAILOVER_SIM_H
#define TESTS_CLUSTER_HOSTS_FAILOVER_SIM_H

#include "cluster/failover/failover.h"
#include "tests/controllers/sim/seeds.h"
#include "tests/sim/random.h"

#define SIM_HOSTS_MAX 10u
#define SIM_SERVERS_MAX 3u
#define SIM_PROBES_MAX 16u /* under way to one target */
#define SIM_NOBODY SIZE_MAX

struct sim_host {
    /* Faults. */
    bool is_off, is_cut, is_stopped; /* the last one is about Pintle */
    bool drops_probes;
    bool cannot_reach[SIM_SERVERS_MAX];
    /* For the whole seed. */
    bool is_behind_nat;
    bool ignores_marks; /* as upstream's kubelet does */
    uint64_t round_trip_ms;

    /* In the store. */
    enum silence mark;
    int64_t revision, lease_revision;
    uint64_t changed_ms, renewed_ms;
    bool is_dropped; /* from the Service `kubernetes` */

    uint64_t renew_at_ms;
    uint64_t linked_ms;   /* since when a server with a quorum has a way to it; 0: none has */
    uint64_t reached_ms;  /* when such a way was last old enough to be noticed */
    uint64_t returned_ms; /* of the first renewal after its mark; 0: none */
    unsigned n_suspicions;
};

struct sim_target {
    struct failover_target target;
    size_t host;
    int64_t revision, lease_revision; /* that the server has seen */
    bool is_connected;
    uint64_t keepalive_ms, acknowledged_ms;
    struct {
        uint64_t sent_ms, answer_ms; /* a slot without an answer is free */
    } probes[SIM_PROBES_MAX];
};

struct sim_server {
    struct failover core;
    struct sim_target targets[SIM_HOSTS_MAX + SIM_SERVERS_MAX];
    struct dict index;
    bool runs;
    uint64_t paused_until_ms, lag_ms;
    uint64_t heard_at_ms; /* the end of the hearing that is under way; 0: none */
    struct failover_testimony testimonies[SIM_HOSTS_MAX + SIM_SERVERS_MAX];
};

struct sim {
    uint64_t seed, now_ms;
    struct rng rng;
    struct arena *arena;
    struct sim_host hosts[SIM_HOSTS_MAX];
    struct sim_server servers[SIM_SERVERS_MAX];
    size_t n_hosts, n_servers, leader;
    uint64_t elect_at_ms;
    int64_t revision;

    /* Faults of the whole cluster. */
    bool is_on;
    uint64_t loss_in_1000; /* of the packets, each way */
    uint64_t stalled_until_ms;
    bool witnesses_fail;
    const char *forbidden; /* set: no new mark may be written, by this claim */

    const char *episode;
    bool traces;
    struct sim_result result;
};

/* world.c */
void sim_require(struct sim *s, bool holds, size_t host, const char *claim);
void sim_advance(struct sim *s, uint64_t ms);
/* It forgets all that it knew. */
void sim_restart_server(struct sim *s, size_t index);

#endif

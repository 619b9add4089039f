/* failover.h - the failure detector of quick failover: when a server probes a host, and what it
 * does when the host stays silent.
 *
 * What        Every server keeps a target for each node and each other server. A probe is a TCP
 *             connection or keepalive, which the host's kernel answers. The leader marks a silent
 *             node with a taint, first as suspect and later as lost, if the other servers agree.
 *             This file does no I/O. Its caller calls:
 *
 *               failover_see_*       as Nodes and Leases change
 *               failover_hear        for each answer, before anything is decided
 *               failover_probed      for each probe that it sends at failover_probe_at_ms
 *               failover_survey      and then failover_step for each target
 *               failover_is_agreed   with the other servers' answers, before any step but a clear
 *
 *             See cluster/README.md, "Quick failover".
 * Callers     act/failover_pass.c, cluster/system/prober.c, and the simulation.
 * Thread      one. Times are of one monotonic clock, and above 0.
 * Invariants  A silence is counted in probes that were really sent, and not in time. So a server
 *             that was paused sees none.
 */
#ifndef CLUSTER_FAILOVER_FAILOVER_H
#define CLUSTER_FAILOVER_FAILOVER_H

#include "api/kube/object/silence.h"

#define FAILOVER_FEATURE "quick-failover"

#define FAILOVER_KEEPALIVE_S 1
#define FAILOVER_OVERDUE_MS 1250u /* this long after the last answer, probes begin */
#define FAILOVER_HURRY_MS 100u    /* the interval of those probes */
/* This many unanswered probes make a silence. With 20 % of the packets lost each way, that happens
 * by chance once in 500,000 times. Five more probes are sent during the FAILOVER_ANSWER_MS for
 * which the last one may still be answered. */
#define FAILOVER_MISSES 13u
#define FAILOVER_ANSWER_MS 500u
#define FAILOVER_PROBE_MS 1000u   /* a probe's timeout, and the interval for a silent target */
#define FAILOVER_UNKNOWN_MS 5000u /* the interval for a target that has never answered */
#define FAILOVER_FRESH_MS 1500u   /* a node with an older answer does not count as answering */
#define FAILOVER_MISSING_MS 3000u /* a node with an older answer counts towards an outage */
#define FAILOVER_PAUSE_MS 3000u   /* a longer gap between two probes resets the count of misses */
#define FAILOVER_LOST_MS 20000u
/* Time for a suspect node to renew its Lease, which it does every 10 s, before it can become
 * lost. */
#define FAILOVER_OBJECTION_MS 15000u
#define FAILOVER_CALM_MS 5000u   /* after an outage, time for the other nodes to return too */
#define FAILOVER_SETTLE_MS 5000u /* time for a lost node that is back to report its pods */
/* The other servers have this long to confirm a silence, and their answers are used for as long
 * again. */
#define FAILOVER_QUERY_MS 1000u

/* What a server's probes show about a target. PULSE_UNKNOWN: it has never answered, so its silence
 * means nothing. PULSE_DOUBTED: its last answer is old, but too few probes have failed to call it
 * silent. */
enum pulse { PULSE_UNKNOWN, PULSE_ANSWERING, PULSE_DOUBTED, PULSE_SILENT, N_PULSES };

enum failover_step {
    FAILOVER_NOTHING,
    FAILOVER_SUSPECT,
    FAILOVER_LOSE,
    FAILOVER_CLEAR,
    /* Take a server out of the Service `kubernetes`. If it is alive, it adds itself again. */
    FAILOVER_DROP_SERVER,
    N_FAILOVER_STEPS
};

/* What a server knows about one node or other server. It starts zeroed. */
struct failover_target {
    bool is_server;
    bool is_dropped; /* the caller sets it after FAILOVER_DROP_SERVER */

    /* Private. */
    bool is_given_up; /* the Node's condition Ready is Unknown */
    enum silence mark;
    int64_t mark_revision, lease_revision;
    uint64_t marked_ms, returned_ms;
    bool has_answered;
    unsigned n_unanswered;
    uint64_t heard_ms, probed_ms;
    /* When the first unanswered probe was sent, and from when the target counts as silent. */
    uint64_t doubted_ms, silent_ms;
};

/* One server's view of all targets together. It starts zeroed. */
struct failover {
    bool is_on, leads; /* the caller keeps these up to date */

    /* From the last survey. */
    size_t n_nodes[N_PULSES];
    /* Too few nodes answer, or an outage has just ended, so no node is marked. */
    bool is_held;
    uint64_t outage_ms; /* when more than a third of the nodes was last missing; 0: never */
};

/* What the other servers have said about one node that is silent to this server. */
struct failover_testimony {
    size_t n_servers; /* in the cluster, including the one that asks */
    size_t n_replies; /* from the other servers */
    size_t n_objections;
};

void failover_see_node(struct failover_target *t, enum silence mark, bool is_given_up,
                       int64_t revision, uint64_t now_ms);
/* Call it when the node's Lease is first found, and for each renewal. */
void failover_see_lease(struct failover_target *t, int64_t revision, uint64_t now_ms);
/* Forget the results of earlier probes, as after a change of address. */
void failover_forget(struct failover_target *t);

/* The target's kernel has sent something at `at_ms` or later. */
void failover_hear(struct failover_target *t, uint64_t at_ms);
uint64_t failover_probe_at_ms(const struct failover_target *t);
void failover_probed(struct failover_target *t, uint64_t now_ms);
enum pulse failover_pulse(const struct failover_target *t, uint64_t now_ms);

/* Count the nodes by their state, and decide whether too few answer for any to be marked. Each
 * value of `targets` begins with a struct failover_target. */
void failover_survey(struct failover *f, const struct dict *targets, uint64_t now_ms);
/* The step to take for one target. Call it right after failover_survey. */
enum failover_step failover_step(const struct failover *f, const struct failover_target *t,
                                 uint64_t now_ms);
/* The mark that a step gives a Node. */
enum silence failover_mark_of(enum failover_step step);

/* Whether this server objects when another asks it about a step against the target. It does unless
 * it finds the target silent too, or has never heard from it. */
bool failover_objects(const struct failover_target *t, uint64_t now_ms);
/* Whether to ask this other server for its opinion, and wait for it. */
bool failover_asks(const struct failover_target *server, uint64_t now_ms);
/* Whether a step may be taken: no server objects, and the one that asks forms a majority with those
 * that have replied. */
bool failover_is_agreed(struct failover_testimony testimony);

#endif

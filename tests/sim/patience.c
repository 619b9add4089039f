/* patience.c - see patience.h. */
#include "tests/sim/patience.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"

#define SECOND (1000u * MS)
#define CALLS_MAX 64u
#define ATTEMPTS_MAX 100u  /* of etcd's Go client, */
#define BACKOFF (25u * MS) /* and its pause between them */
#define RECOVERY_UNITS 5u  /* after the fault, etcd needs so long too */
#define LONG_DEADLINE_S 90u

struct patient_call {
    struct patience *patience;
    struct node *node;
    const struct member_op *op; /* the attempt under way */
    uint64_t began, deadline;
    uint64_t n_installs; /* of snapshots, before it began */
    unsigned n_attempts;
    bool writes, retries, has_ended;
    bool may_be_lost; /* its first attempt went to a leader that the fault has taken away */
    _Atomic bool gone;
};

struct patience {
    struct patient_call calls[CALLS_MAX];
    unsigned n_calls;
    uint64_t served_at; /* from then on, etcd would serve again */
    bool is_harmless;   /* the members that are asked go on applying entries */
};

/* --- calls --- */

/* With etcd, an attempt lasts for a request timeout, and only a read is repeated. */
static bool is_owed(const struct patient_call *c)
{
    const struct patience *p = c->patience;
    uint64_t timeout = member_request_timeout_ms(c->node->m) * MS;
    bool lasts = (c->began + timeout > p->served_at && !c->may_be_lost) ||
                 (c->retries && (!c->writes || c->n_attempts > 1));
    /* As in etcd, a write gets no answer if its entry reaches the member inside a snapshot. */
    bool may_be_hidden = c->writes && c->node->sim->stats.snapshots_installed != c->n_installs;
    return p->is_harmless || (lasts && c->deadline > p->served_at && !may_be_hidden);
}

static void fail(struct patient_call *c, const char *how)
{
    struct sim *s = c->node->sim;
    c->has_ended = true;
    if (is_owed(c) && !s->violated) {
        sim_violation(s, "liveness", "a %s at %s that etcd would serve %s, after %.1f s",
                      c->writes ? "write" : "read", c->node->name, how,
                      (double)(s->now - c->began) / 1e9);
    }
}

static void attempt(struct patient_call *c)
{
    struct sim *s = c->node->sim;
    struct member_caller caller = {.gone = &c->gone, .retries = c->retries};
    if (c->retries && member_outage(c->node->m) != OUTAGE_NONE) {
        caller.hold_ms = member_hold_ms(c->node->m, (uint64_t)(c - c->patience->calls),
                                        (c->deadline - s->now) / MS);
    }
    c->n_attempts++;
    c->op = client_attempt(c->node, c->writes, caller, c);
    if (c->op == NULL) {
        fail(c, "is not taken");
    }
}

static void on_backoff_end(struct sim *s, struct event *e)
{
    struct patient_call *c = &s->patience->calls[e->a];
    if (!c->has_ended && s->now < c->deadline) {
        attempt(c);
    }
}

void patience_answered(struct patient_call *c, const struct member_op *op)
{
    struct sim *s = c->node->sim;
    c->op = NULL;
    if (c->has_ended || op->err == OK) {
        c->has_ended = true;
    } else if (op->refused && (!c->retries || c->patience->is_harmless)) {
        sim_violation(s, "liveness", "%s refuses a call, and that helps nobody", c->node->name);
    } else if (!c->retries || (c->writes && !op->refused)) {
        fail(c, err_text(op->err));
    } else if (c->n_attempts == ATTEMPTS_MAX) {
        sim_violation(s, "liveness", "a call at %s has used up its attempts after %.1f s",
                      c->node->name, (double)(s->now - c->began) / 1e9);
    } else {
        sim_schedule(s, &(struct event){.at = s->now + BACKOFF,
                                        .name = "next attempt",
                                        .run = on_backoff_end,
                                        .a = (uint64_t)(c - c->patience->calls)});
    }
}

/* A write that is in no log when its caller leaves must stay out of it. */
static void give_up(struct patient_call *c)
{
    if (c->op != NULL && c->op->data != NULL && !c->op->bound) {
        bytes_add(&c->node->sim->shed_ids, &c->op->request_id, sizeof(c->op->request_id));
    }
    c->gone = true;
    fail(c, "reaches its deadline");
}

static void begin_call(struct sim *s, struct node *n)
{
    static const uint64_t deadlines_s[] = {2, 8, LONG_DEADLINE_S};
    struct patience *p = s->patience;
    struct patient_call *c = &p->calls[p->n_calls++];
    *c = (struct patient_call){.patience = p, .node = n, .began = s->now};
    c->n_installs = s->stats.snapshots_installed;
    c->deadline = s->now + deadlines_s[rng_below(&s->rng, ARRAY_LEN(deadlines_s))] * SECOND;
    c->writes = rng_chance(&s->rng, 600);
    c->retries = rng_chance(&s->rng, 600);
    c->may_be_lost = !n->disk_hung && member_status(n->m).leader != RAFT_NONE;
    attempt(c);
}

/* Whether any call is still under way. */
static bool mind_deadlines(struct sim *s)
{
    bool busy = false;
    for (struct patient_call *c = s->patience->calls; c < s->patience->calls + s->patience->n_calls;
         c++) {
        if (!c->has_ended && s->now >= c->deadline) {
            give_up(c);
        }
        busy = busy || !c->has_ended || c->op != NULL;
    }
    return busy;
}

/* --- the faults --- */

/* The leader then probes from the last acknowledged entry. As in etcd, the follower takes nothing
 * from an append that begins below its commit index, and its answer waits for the sync. */
void patience_link_failed(struct node *n, uint64_t peer)
{
    struct sim *s = n->sim;
    const struct node *follower = sim_node_of(s, peer);
    if (s->patience != NULL && n == sim_leader(s) && follower != NULL && follower->disk_hung) {
        s->patience->is_harmless = false;
    }
}

static void stall_disk(struct node *victim, bool on)
{
    victim->disk_hung = on;
    victim->only_syncs_hang = on;
    if (!on) {
        node_resume(victim);
    }
}

static void cut_off(struct node *victim, bool on)
{
    for (unsigned i = 0; i < victim->sim->set.n_founders; i++) {
        if (i != victim->slot) {
            net_set_cut(victim->sim, i, victim->slot, on);
            net_set_cut(victim->sim, victim->slot, i, on);
        }
    }
}

static void stop_others(struct node *survivor, bool on)
{
    for (struct node *n = survivor->sim->nodes;
         n < survivor->sim->nodes + survivor->sim->set.n_founders; n++) {
        if (n != survivor && on) {
            node_stop(n, STOP_KILL);
        } else if (n != survivor) {
            node_start(n);
        }
    }
}

static const struct {
    const char *name;
    void (*set)(struct node *victim, bool on);
    uint64_t seconds_max;
} kinds[] = {
    {"one slow sync", stall_disk, 10},
    {"cut-off member", cut_off, 25},
    {"lost quorum", stop_others, 60},
};

void patience_run(struct sim *s, uint64_t unit)
{
    size_t kind = rng_below(&s->rng, ARRAY_LEN(kinds));
    struct node *victim = &s->nodes[rng_below(&s->rng, s->set.n_founders)];
    uint64_t length = rng_between(&s->rng, SECOND, kinds[kind].seconds_max * SECOND);
    uint64_t ends = s->now + length;
    struct patience *p = xcalloc(1, sizeof(*p));
    p->served_at = ends + RECOVERY_UNITS * unit;
    p->is_harmless = kinds[kind].set == stall_disk && victim != sim_leader(s);
    s->patience = p;
    sim_note(s, victim, kind, "passing fault: %s, %.1f s", kinds[kind].name, (double)length / 1e9);
    kinds[kind].set(victim, true);
    for (uint64_t next = s->now; s->now < ends && !s->violated; (void)mind_deadlines(s)) {
        if (s->now >= next && p->n_calls < CALLS_MAX) {
            begin_call(s, victim);
            next += length / (CALLS_MAX / 2);
        }
        sim_run_until(s, s->now + 50u * MS);
    }
    kinds[kind].set(victim, false);
    while (!s->violated && (mind_deadlines(s) || s->now < p->served_at)) {
        sim_run_until(s, s->now + 50u * MS);
    }
    sim_run_until(s, s->now + BACKOFF); /* so that no event names a call any more */
    s->stats.passing_faults++;
    if (!s->violated) {
        s->patience = NULL;
        free(p);
    }
}

/* leases.c - see leases.h. */
#include "tests/sim/leases.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "raft/member/internal.h"

#define SECOND (1000u * MS)
#define QUESTION_NS (3u * SECOND) /* a follower waits so long for a leader that stays silent */

struct renewal {
    struct member_op op;
    struct node *leader;
    struct asked_lease *lease;
    uint64_t sent_at;
};

/* --- the judge --- */

/* Where several histories exist or clocks jump, nobody can say what early is. */
static void judge(struct sim *s, const struct asked_lease *l)
{
    if (l->ended_at == 0 || l->revoke_asked || !s->set.clock_steady) {
        return;
    }
    uint64_t from =
        s->set.mistake_every == 0 && !s->has_rolled_back ? l->promised_at : l->granted_at;
    uint64_t ttl = (uint64_t)l->ttl * SECOND;
    uint64_t until = from + (s->set.clock_drifted ? ttl / 100u * 94u : ttl);
    if (l->ended_at < until) {
        sim_violation(s, "leases",
                      "lease %" PRId64 " of %" PRId64 " s ended %.1f ms before the time that its "
                      "holder was promised",
                      l->id, l->ttl, (double)(until - l->ended_at) / 1e6);
    }
}

void leases_judge_end(struct sim *s, struct asked_lease *l)
{
    l->ended_at = l->ended_at != 0 ? l->ended_at : s->now;
    s->stats.expiries += !l->revoke_asked;
    judge(s, l);
}

/* --- renewals --- */

static void on_renewed(struct member_op *op)
{
    struct renewal *r = CONTAINER_OF(op, struct renewal, op);
    struct sim *s = r->leader->sim;
    sim_note(s, r->leader, (uint64_t)r->lease->id + op->err, "renewal of lease %" PRId64 ": %s",
             r->lease->id, err_text(op->err));
    if (op->err == OK && !r->leader->dying) {
        s->stats.renewals++;
        s->stats.paused_renewals += r->leader->m->work.job.is_paused;
        r->lease->promised_at =
            r->sent_at > r->lease->promised_at ? r->sent_at : r->lease->promised_at;
        judge(s, r->lease);
    }
    free(r);
}

static void submit(struct node *leader, struct asked_lease *l)
{
    struct renewal *r = xcalloc(1, sizeof(*r));
    *r = (struct renewal){.op = {.kind = MEMBER_RENEW, .lease_id = l->id, .done = on_renewed},
                          .leader = leader,
                          .lease = l,
                          .sent_at = leader->sim->now};
    if (leader->doomed || member_submit(leader->m, &r->op) != OK) {
        free(r);
    }
    node_wake(leader);
}

/* A follower asks its leader, and waits if the question gets lost. */
static void renew_at(struct node *n, struct asked_lease *l)
{
    struct sim *s = n->sim;
    uint64_t id = member_status(n->m).leader;
    struct node *leader = id != RAFT_NONE ? sim_node_of(s, id) : NULL;
    if (leader == NULL || leader->state != NODE_UP) {
        return;
    }
    if (leader == n || (net_linked(n, leader) && leader->paused_to <= s->now)) {
        submit(leader, l);
    } else {
        n->renewal_waits_for = id;
        n->renewal_waits_until = s->now + QUESTION_NS;
    }
}

void leases_leader_changed(void *node, uint64_t leader)
{
    struct node *n = node;
    n->renewal_waits_for = n->renewal_waits_for == leader ? leader : RAFT_NONE;
}

static void holder_event(struct sim *s, struct event *e)
{
    struct asked_lease *l = e->p;
    if (s->calm || s->now >= l->held_until || l->ended_at != 0) {
        return;
    }
    struct node *n = &s->nodes[e->a];
    if (n->state == NODE_UP) {
        renew_at(n, l);
    }
    uint64_t election = (uint64_t)s->set.heartbeat_ms * s->set.election_ticks * MS;
    uint64_t pause = l->ttl <= LEASE_SHORT_S ? election / 2 : (uint64_t)l->ttl * SECOND / 2;
    e->at = s->now + rng_between(&s->rng, 1, pause);
    sim_schedule(s, e);
}

void leases_begin(struct sim *s, struct asked_lease *l)
{
    l->id = 1 + (int64_t)(l - s->leases) + (int64_t)(rng_below(&s->rng, 1u << 30) << 8);
    l->ttl = rng_chance(&s->rng, 700) ? (int64_t)rng_between(&s->rng, 1, 4) : 100000;
    l->ttl = s->set.long_leases ? (int64_t)rng_between(&s->rng, 310, 1500) : l->ttl;
    l->granted_at = s->now;
    l->promised_at = s->now;
    l->held_until = s->now + rng_below(&s->rng, s->set.duration);
    const struct node *at = rng_chance(&s->rng, 600) ? sim_leader(s) : NULL;
    at = at != NULL ? at : sim_random_up(s);
    sim_schedule(s, &(struct event){.at = s->now + rng_between(&s->rng, 1, 500) * MS,
                                    .name = "holder",
                                    .run = holder_event,
                                    .a = at->slot,
                                    .p = l});
}

void leases_observe(struct node *n)
{
    struct sim *s = n->sim;
    uint64_t leader = atomic_load(&n->m->leader);
    if (n->renewal_waits_for != RAFT_NONE && s->now < n->renewal_waits_until &&
        leader != RAFT_NONE && leader != n->renewal_waits_for) {
        sim_violation(s, "leases", "%s knows a new leader, and a renewal waits for the old one",
                      n->name);
    }
    /* By chance, a renewal would hardly ever meet a checkpoint on its way to the log. */
    if (n->m->promoted && n->m->checkpoint_index != n->checkpoint_seen) {
        n->checkpoint_seen = n->m->checkpoint_index;
        for (struct asked_lease *l = s->leases; l < s->leases + SIM_LEASES; l++) {
            if (l->id != 0 && l->ended_at == 0 && !s->calm && rng_chance(&s->rng, 200)) {
                submit(n, l);
            }
        }
    }
}

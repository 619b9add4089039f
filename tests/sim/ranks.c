/* ranks.c - see ranks.h. */
#include "tests/sim/ranks.h"

#include "base/assert.h"
#include "raft/member/lead.h"

/* In election timeouts. */
#define SETTLE_ELECTIONS 800u /* the longest probation, and a little more */
#define WITNESS_ELECTIONS 40u /* the longest rest between two handovers, likewise */
#define PROMOTION_ELECTIONS 10u
#define AFTERMATH_ELECTIONS 5u /* in which a leader may still give way for a fault that is over */
#define STEADY_ELECTIONS 10u
#define RELAPSE_ELECTIONS 100u
/* The lead that it begins with; one after each probation of 6, 12, 24 and 48 timeouts; and some from
 * witnesses, which need two falls to doubt it, and a few more to find another member steadier. */
#define RELAPSES_MAX 8u

static uint64_t elections(const struct sim *s, unsigned n)
{
    return (uint64_t)n * s->set.heartbeat_ms * s->set.election_ticks * MS;
}

int ranks_preference(const struct node *n)
{
    static const int preferences[] = {LEAD_WITNESS, LEAD_WITNESS, 0, 0, 1, 1, 4};
    struct rng own = {n->sim->seed ^ n->id << 20};
    return n->sim->set.ranks ? preferences[rng_below(&own, ARRAY_LEN(preferences))] : 0;
}

/* --- promotions --- */

void ranks_asking(struct node *who, struct member_change *change)
{
    struct sim *s = who->sim;
    if (change->kind == MEMBER_ADD || change->kind == MEMBER_ADD_LEARNER) {
        who->marked =
            s->set.ranks && change->kind == MEMBER_ADD_LEARNER && rng_chance(&s->rng, 750);
        who->mistyped = who->marked && rng_chance(&s->rng, 250);
        who->asked_to_vote = false;
        change->auto_promote = who->marked;
    }
    who->asked_to_vote = who->asked_to_vote || change->kind == MEMBER_PROMOTE;
}

void ranks_promoted(struct sim *s, uint64_t id)
{
    const struct node *n = sim_node_of(s, id);
    if (!s->set.ranks || n == NULL || (n->asked_to_vote && !n->mistyped)) {
        return;
    }
    s->stats.promotions++;
    if (!n->marked || n->stay_down) {
        sim_violation(s, "promotion", "%s gets a vote, and %s", n->name,
                      n->marked ? "has never run" : "nobody asked for that");
    }
}

static bool votes(const struct node *n)
{
    const struct model *m = &n->sim->wanted->model;
    for (size_t i = 0; i < m->n_members; i++) {
        if (m->members[i].id == n->id) {
            return m->members[i].voter && !m->members[i].gone;
        }
    }
    return false;
}

static bool awaits_promotion(const struct node *n)
{
    return n->state == NODE_UP && n->marked && !node_is_gone(n) && !votes(n);
}

/* --- who leads --- */

/* The first of the running voters with the highest priority. */
static struct node *favourite(struct sim *s)
{
    struct node *best = NULL;
    for (struct node *n = s->nodes; n < s->nodes + SIM_SLOTS; n++) {
        if (n->state == NODE_UP && votes(n) &&
            (best == NULL || ranks_preference(n) > ranks_preference(best))) {
            best = n;
        }
    }
    return best;
}

/* What is not yet as promised, and in *bound for how many election timeouts that may be so. */
static const char *unsettled(struct sim *s, unsigned *bound)
{
    const struct node *leader = sim_leader(s);
    const struct node *best = favourite(s);
    for (const struct node *n = s->nodes; n < s->nodes + SIM_SLOTS; n++) {
        if (awaits_promotion(n)) {
            *bound = PROMOTION_ELECTIONS;
            return "a marked learner is not promoted";
        }
    }
    *bound = SETTLE_ELECTIONS;
    if (leader == NULL || best == NULL) {
        return "there is no leader";
    }
    if (ranks_preference(leader) >= ranks_preference(best)) {
        return NULL;
    }
    *bound = ranks_preference(leader) == LEAD_WITNESS ? WITNESS_ELECTIONS : SETTLE_ELECTIONS;
    return *bound == WITNESS_ELECTIONS ? "a witness leads" : "the preferred member does not lead";
}

bool ranks_settle(struct sim *s)
{
    const char *last = NULL;
    uint64_t since = s->now;
    unsigned bound = 0;
    const char *why = NULL;
    while (s->set.ranks && !s->violated && (why = unsettled(s, &bound)) != NULL) {
        since = why == last ? since : s->now;
        last = why;
        /* A promotion that met another change waits for two request timeouts. */
        uint64_t retry = bound == PROMOTION_ELECTIONS ? 10000u * MS + elections(s, 4) : 0;
        if (s->now > since + elections(s, bound) + retry) {
            sim_violation(s, "ranks", "%s", why);
        }
        sim_run_until(s, s->now + elections(s, 1) / 2);
    }
    return !s->violated;
}

static bool is_sole_favourite(struct sim *s, const struct node *best)
{
    size_t n_voters = 0;
    size_t n_equal = 0;
    size_t n_witnesses = 0;
    for (const struct node *n = s->nodes; n < s->nodes + SIM_SLOTS; n++) {
        bool counts = n->state == NODE_UP && votes(n);
        n_voters += counts;
        n_equal += counts && ranks_preference(n) == ranks_preference(best);
        n_witnesses += counts && ranks_preference(n) == LEAD_WITNESS;
    }
    return n_voters >= 3 && n_equal == 1 && n_witnesses + 1 < n_voters;
}

/* It is killed, or its disk hangs, whenever it has come to lead. It is back once another leads. */
static void relapse(struct sim *s, struct node *n)
{
    bool hangs = rng_chance(&s->rng, 300);
    unsigned n_leads = 0;
    for (uint64_t end = s->now + elections(s, RELAPSE_ELECTIONS); s->now < end && !s->violated;) {
        const struct node *leader = sim_leader(s);
        if (leader == n && !n->disk_hung) {
            n_leads++;
            n->disk_hung = hangs;
            if (hangs) {
                client_grant(n);
            } else {
                node_stop(n, STOP_KILL);
            }
        } else if (leader != NULL && leader != n && n->state == NODE_DOWN) {
            node_start(n);
        } else if (leader != NULL && leader != n && n->disk_hung) {
            n->disk_hung = false;
            node_resume(n);
        }
        sim_run_until(s, s->now + elections(s, 1));
    }
    s->stats.relapses += n_leads;
    if (n_leads > RELAPSES_MAX) {
        sim_violation(s, "ranks", "%s fails whenever it leads, and has led %u times", n->name,
                      n_leads);
    }
}

void ranks_run(struct sim *s)
{
    if (!s->set.ranks) {
        return;
    }
    sim_run_until(s, s->now + elections(s, AFTERMATH_ELECTIONS));
    if (!ranks_settle(s)) {
        return;
    }
    const struct node *leader = sim_leader(s);
    sim_run_until(s, s->now + elections(s, 1)); /* the judges count an election a little later */
    uint64_t n_elections = s->stats.elections;
    sim_run_until(s, s->now + elections(s, STEADY_ELECTIONS));
    if (s->stats.elections != n_elections) {
        sim_violation(s, "ranks", "%s has the highest priority, and does not stay the leader",
                      leader->name);
    }
    struct node *best = favourite(s);
    if (!s->violated && is_sole_favourite(s, best) && rng_chance(&s->rng, 300)) {
        relapse(s, best);
    }
}

/* gray.c - see gray.h. */
#include "tests/sim/gray.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "raft/member/fitness.h"
#include "raft/member/lead.h"
#include "tests/sim/patience.h"
#include "tests/sim/ranks.h"

#define ROUNDS_MAX 1024u
#define MTU_BYTES 1400u
#define WRITE_BYTES 3000u
#define FOREVER (UINT64_MAX / 2)

/* In units of an election timeout, but of no less than a second, as the members' own limits. */
#define SINGLE_FAULT_UNITS 5u
#define SETTLING_UNITS 4u    /* more, until leadership has found its best place */
#define ANY_FAULTS_UNITS 60u /* members that gave way before are slower to do it again */
#define SPLIT_VOTES_MAX 3u   /* raft's bad luck, for which the bound grows */
#define TIES_MAX 8u          /* the same on fast disks, where one election in 5 may be a tie */
#define STEADY_UNITS 10u

struct round {
    uint64_t at;
    size_t n_entries;                   /* committed by then */
    unsigned asked, committed, refused; /* masks of slots */
    unsigned applying;                  /* those that had applied entries in the last rounds */
};

struct gray {
    struct round rounds[ROUNDS_MAX];
    unsigned n_asked, n_judged;
    uint64_t election, unit;
    uint64_t slowest_sync;
    uint64_t applied[SIM_SLOTS], applied_at[SIM_SLOTS]; /* each member's index, and since when */
    unsigned must_commit;
    bool has_majority;
    bool flawless; /* not even the first rounds may be bad */
    uint64_t elections;
    int preference;  /* of the last leader */
    bool has_heir;   /* a member that is no witness is fast, and linked to all that have a link */
    uint64_t bad_at; /* the last round or election that was not as it should be */
    uint64_t began, bound;
    uint64_t term, elections_before; /* when it began */
};

static unsigned count(unsigned mask)
{
    return (unsigned)__builtin_popcount(mask);
}

/* --- the faults --- */

static struct node *victim(struct sim *s)
{
    struct node *leader = rng_chance(&s->rng, 500) ? sim_leader(s) : NULL;
    return leader != NULL ? leader : &s->nodes[rng_below(&s->rng, s->set.n_founders)];
}

static unsigned other_than(struct sim *s, const struct node *n)
{
    return (n->slot + 1u + (unsigned)rng_below(&s->rng, s->set.n_founders - 1u)) %
           s->set.n_founders;
}

static uint64_t some_sync(struct sim *s)
{
    return rng_between(&s->rng, s->gray->election / 4, s->gray->election * 3 / 2);
}

static void slow_all(struct sim *s)
{
    uint64_t sync = some_sync(s);
    for (unsigned i = 0; i < s->set.n_founders; i++) {
        s->nodes[i].sync_extra = sync;
    }
}

static void slow_one(struct sim *s)
{
    victim(s)->sync_extra = some_sync(s);
}

static void hang(struct sim *s)
{
    victim(s)->disk_hung = true;
}

static void stop(struct sim *s)
{
    node_stop(victim(s), STOP_KILL);
}

static void freeze(struct sim *s)
{
    victim(s)->paused_to = FOREVER;
}

static void narrow(struct sim *s, unsigned from, unsigned to, bool back, bool jams)
{
    s->wires[from][to].mtu = MTU_BYTES;
    s->wires[from][to].jams = jams;
    if (back) {
        narrow(s, to, from, false, jams);
    }
}

static void narrow_host(struct sim *s)
{
    unsigned slot = victim(s)->slot;
    uint64_t ways = rng_below(&s->rng, 3);
    bool jams = rng_chance(&s->rng, 500);
    for (unsigned i = 0; i < s->set.n_founders; i++) {
        narrow(s, ways == 0 ? i : slot, ways == 0 ? slot : i, ways == 2, jams);
    }
}

static void narrow_link(struct sim *s)
{
    const struct node *n = victim(s);
    unsigned other = other_than(s, n);
    uint64_t ways = rng_below(&s->rng, 3);
    bool jams = rng_chance(&s->rng, 500);
    narrow(s, ways == 0 ? other : n->slot, ways == 0 ? n->slot : other, ways == 2, jams);
}

static void cut(struct sim *s, unsigned a, unsigned b, uint64_t ways)
{
    if (ways != 0) {
        net_set_cut(s, a, b, true);
    }
    if (ways != 1) {
        net_set_cut(s, b, a, true);
    }
}

static void cut_link(struct sim *s)
{
    const struct node *n = victim(s);
    unsigned other = other_than(s, n);
    cut(s, n->slot, other, rng_below(&s->rng, 3));
}

/* In half of the cases it keeps one link. */
static void cut_host(struct sim *s)
{
    const struct node *n = victim(s);
    unsigned kept = rng_chance(&s->rng, 500) ? other_than(s, n) : n->slot;
    uint64_t ways = rng_below(&s->rng, 3);
    for (unsigned i = 0; i < s->set.n_founders; i++) {
        if (i != n->slot && i != kept) {
            cut(s, n->slot, i, ways);
        }
    }
}

static void refuse(struct sim *s)
{
    net_refuse(victim(s));
}

static const struct {
    const char *name;
    void (*inject)(struct sim *s);
} kinds[] = {
    {"slow disks everywhere", slow_all},
    {"slow disk", slow_one},
    {"hung disk", hang},
    {"dead member", stop},
    {"frozen member", freeze},
    {"host with a small MTU", narrow_host},
    {"link with a small MTU", narrow_link},
    {"cut link", cut_link},
    {"cut-off host", cut_host},
    {"refused connections", refuse},
};

/* --- what is owed --- */

static bool runs(const struct node *n)
{
    return n->state == NODE_UP && n->paused_to <= n->sim->now;
}

/* The running members whose links with `n` carry entries both ways, and `n` itself. */
static unsigned neighbours(struct sim *s, const struct node *n)
{
    unsigned mask = 0;
    for (unsigned i = 0; runs(n) && i < s->set.n_founders; i++) {
        bool wide = s->wires[i][n->slot].mtu == 0 && s->wires[n->slot][i].mtu == 0;
        bool linked = runs(&s->nodes[i]) && net_linked(n, &s->nodes[i]) && wide;
        mask |= (unsigned)(linked || i == n->slot) << i;
    }
    return mask;
}

static void set_expectations(struct sim *s)
{
    struct gray *g = s->gray;
    unsigned links[SIM_SLOTS];
    unsigned syncing = 0;
    unsigned linked = 0;
    for (unsigned i = 0; i < s->set.n_founders; i++) {
        const struct node *n = &s->nodes[i];
        links[i] = neighbours(s, n);
        syncing |= (unsigned)(runs(n) && !n->disk_hung) << i;
        linked |= (unsigned)(count(links[i]) > 1) << i;
        g->slowest_sync = n->sync_extra > g->slowest_sync ? n->sync_extra : g->slowest_sync;
    }
    for (unsigned set = 1; set < 1u << s->set.n_founders; set++) {
        bool mesh = (set & ~syncing) == 0 && count(set) > s->set.n_founders / 2;
        for (unsigned i = 0; mesh && i < s->set.n_founders; i++) {
            mesh = (set >> i & 1u) == 0 || (set & ~links[i]) == 0;
        }
        g->has_majority = g->has_majority || mesh;
    }
    for (unsigned i = 0; g->has_majority && i < s->set.n_founders; i++) {
        bool fast = (syncing >> i & 1u) != 0 && s->nodes[i].sync_extra == 0;
        if (fast && links[i] == linked) {
            g->must_commit = linked & syncing;
            g->has_heir = g->has_heir || ranks_preference(&s->nodes[i]) != LEAD_WITNESS;
        }
    }
}

/* --- rounds --- */

void gray_answered(struct node *n, unsigned round, const struct member_op *op)
{
    struct gray *g = n->sim->gray;
    if (g != NULL) {
        g->rounds[round].committed |= (unsigned)(op->err == OK) << n->slot;
        g->rounds[round].refused |= (unsigned)op->refused << n->slot;
    }
}

static void ask_round(struct sim *s)
{
    struct gray *g = s->gray;
    struct round *r = &g->rounds[g->n_asked];
    r->at = s->now;
    r->n_entries = s->wanted->model.n;
    for (unsigned i = 0; i < s->set.n_founders; i++) {
        if (runs(&s->nodes[i])) {
            uint64_t applied = member_status(s->nodes[i].m).applied_index;
            g->applied_at[i] = applied != g->applied[i] ? s->now : g->applied_at[i];
            g->applied[i] = applied;
            r->applying |= (unsigned)(s->now <= g->applied_at[i] + 3 * g->unit / 2) << i;
            r->asked |= 1u << i;
            client_put_in_round(&s->nodes[i], g->n_asked, WRITE_BYTES);
        }
    }
    g->n_asked++;
}

/* NULL: the round was good. *unsettled: the flaw is only in who leads. */
static const char *flaw(struct sim *s, const struct round *r, bool *unsettled)
{
    const struct gray *g = s->gray;
    const struct round *earlier =
        r - (r - g->rounds < STEADY_UNITS * 2 ? r - g->rounds : STEADY_UNITS * 2);
    if (!g->has_majority && r->committed == 0 && s->wanted->model.n > earlier->n_entries) {
        return NULL; /* only small entries pass, so the cluster does commit */
    }
    for (unsigned i = 0; i < s->set.n_founders; i++) {
        const struct node *n = &s->nodes[i];
        if (((r->asked & ~r->committed & ~r->refused) >> i & 1u) != 0 && runs(n) &&
            member_status(n->m).unfit == FIT) {
            return "a member that commits nothing claims to be fit";
        }
    }
    if (!g->has_majority) {
        return NULL;
    }
    if (count(r->committed) <= s->set.n_founders / 2) {
        return "a majority could commit, and does not";
    }
    if ((r->asked & ~(r->committed | r->refused | r->applying)) != 0) {
        return "a member that applies nothing lets a write wait";
    }
    *unsettled = (g->must_commit & ~r->committed) != 0 || (g->flawless && r->refused != 0);
    return *unsettled ? "a member could commit under another leader, and does not" : NULL;
}

static uint64_t highest_term(const struct sim *s)
{
    uint64_t term = 0;
    for (unsigned i = 0; i < s->set.n_founders; i++) {
        term = s->nodes[i].durable_term > term ? s->nodes[i].durable_term : term;
    }
    return term;
}

/* With slow disks, many split votes mean that the members do not wait for each other. With fast
 * ones, they have drawn the same timeout, and their waits double up to ten election timeouts. */
static uint64_t time_for_split_votes(const struct sim *s)
{
    const struct gray *g = s->gray;
    uint64_t n = highest_term(s) - g->term - (s->stats.elections - g->elections_before);
    if (g->flawless || n > (g->slowest_sync == 0 ? TIES_MAX : SPLIT_VOTES_MAX)) {
        return 0;
    }
    uint64_t n_late = n > SPLIT_VOTES_MAX ? n - SPLIT_VOTES_MAX : 0;
    return (3 * (n - n_late) + 10 * n_late) * g->election;
}

static void note_bad(struct sim *s, uint64_t at, bool unsettled, const char *why)
{
    struct gray *g = s->gray;
    g->bad_at = at > g->bad_at ? at : g->bad_at;
    uint64_t bound = g->flawless ? 0 : g->bound + (unsettled ? SETTLING_UNITS * g->unit : 0);
    if (at >= g->began + bound + time_for_split_votes(s)) {
        sim_violation(s, "liveness", "%.1f s after the last fault, %s",
                      (double)(at - g->began) / 1e9, why);
    }
}

static void judge_rounds(struct sim *s)
{
    struct gray *g = s->gray;
    uint64_t answer = 2 * g->unit + 4 * g->slowest_sync;
    for (; g->n_judged < g->n_asked && g->rounds[g->n_judged].at + answer <= s->now;
         g->n_judged++) {
        const struct round *r = &g->rounds[g->n_judged];
        bool unsettled = false;
        const char *why = flaw(s, r, &unsettled);
        if (why != NULL) {
            sim_note(s, NULL, g->n_judged, "bad round at %.0f ms (committed %x, refused %x): %s",
                     (double)r->at / 1e6, r->committed, r->refused, why);
            note_bad(s, r->at, unsettled, why);
        }
    }
    const struct node *leader = sim_leader(s);
    int preference = leader != NULL ? ranks_preference(leader) : g->preference;
    if (s->stats.elections != g->elections && g->has_majority && preference <= g->preference) {
        note_bad(s, s->now, true, "there is an election");
    }
    if (preference == LEAD_WITNESS && g->has_heir) {
        note_bad(s, s->now, true, "a witness leads, and another member could");
    }
    g->preference = preference;
    g->elections = s->stats.elections;
}

static void run_round(struct sim *s)
{
    ask_round(s);
    sim_run_until(s, s->now + s->gray->unit / 2);
}

static void judge(struct sim *s, bool single)
{
    struct gray *g = s->gray;
    g->bound = (single ? SINGLE_FAULT_UNITS : ANY_FAULTS_UNITS) * g->unit;
    g->bound += (single ? 8 : 40) * g->slowest_sync;
    g->bound += g->has_majority ? 0 : 5000u * MS + 2 * g->election; /* a request timeout */
    g->began = s->now;
    g->term = highest_term(s);
    g->elections_before = s->stats.elections;
    g->n_judged = g->n_asked;
    g->bad_at = s->now;
    g->preference = sim_leader(s) != NULL ? ranks_preference(sim_leader(s)) : 0;
    g->elections = s->stats.elections;
    while (!s->violated && (g->n_judged == 0 ||
                            g->rounds[g->n_judged - 1].at < g->bad_at + STEADY_UNITS * g->unit)) {
        run_round(s);
        judge_rounds(s);
    }
    s->stats.gray_majorities += g->has_majority;
}

/* --- the world --- */

void gray_make_world(struct sim *s)
{
    struct settings *set = &s->set;
    set->gray = true;
    set->n_founders = rng_chance(&s->rng, 500) ? 3 : 5;
    set->heartbeat_ms = 100;
    set->election_ticks = rng_chance(&s->rng, 500) ? 10 : 5;
    set->catch_up = rng_chance(&s->rng, 500) ? set->catch_up : 5000;
    set->client_every = rng_between(&s->rng, 100, 400) * MS;
    set->admin_every = 0;
    set->duration = rng_between(&s->rng, 2000, 5000) * MS;
    set->pre_vote = true; /* without it, a member with a broken link deposes every leader */
    set->faults = rng_chance(&s->rng, 300) ? set->faults : 0;
    set->pace = 4;
}

static void take_away(struct sim *s)
{
    for (unsigned i = 0; i < s->set.n_founders; i++) {
        struct node *n = &s->nodes[i];
        n->sync_extra = 0;
        n->disk_hung = false;
        n->paused_to = 0;
        if (n->state == NODE_UP) {
            node_resume(n);
        }
    }
}

/* False: the passing faults have left something behind that is not this judge's business. */
static bool quieten(struct sim *s, uint64_t election)
{
    s->lasting = true;
    faults_heal_all(s);
    net_init(s);
    for (unsigned i = 0; i < SIM_SLOTS * SIM_SLOTS; i++) { /* as in TCP, nothing overtakes */
        s->wires[i / SIM_SLOTS][i % SIM_SLOTS].delay_min = s->wires[0][0].delay_max;
    }
    take_away(s);
    uint64_t until = s->now + 30 * election;
    do {
        sim_run_until(s, s->now + 2 * election);
    } while (!damage_is_quiet(s) && s->now < until && !s->violated);
    for (unsigned i = 0; i < s->set.n_founders; i++) {
        if (s->nodes[i].fault_armed || s->nodes[i].doomed) {
            return false;
        }
    }
    return damage_is_quiet(s) && ranks_settle(s);
}

void gray_run(struct sim *s)
{
    uint64_t election = (uint64_t)s->set.heartbeat_ms * s->set.election_ticks * MS;
    if (!quieten(s, election)) {
        return;
    }
    uint64_t unit = election > FITNESS_UNIT_MIN_MS * MS ? election : FITNESS_UNIT_MIN_MS * MS;
    if (rng_chance(&s->rng, 300)) {
        patience_run(s, unit);
        return;
    }
    struct gray *g = xcalloc(1, sizeof(*g));
    g->election = election;
    g->unit = unit;
    s->gray = g;
    uint64_t n_faults = rng_chance(&s->rng, 400) ? 1 : rng_between(&s->rng, 2, 4);
    bool single = n_faults == 1 && s->set.faults == 0;
    for (uint64_t i = 0; i < n_faults && !s->violated; i++) {
        for (uint64_t rounds = rng_between(&s->rng, i == 0, 8); rounds > 0; rounds--) {
            struct node *leader = sim_leader(s);
            if (leader != NULL && runs(leader)) {
                client_grant(leader); /* so that the fault meets holders */
            }
            run_round(s);
        }
        size_t kind = rng_below(&s->rng, ARRAY_LEN(kinds));
        sim_note(s, NULL, kind, "lasting fault: %s", kinds[kind].name);
        kinds[kind].inject(s);
        g->flawless = single && kinds[kind].inject == slow_all;
    }
    for (unsigned i = 0; i < s->set.n_founders; i++) {
        const struct node *n = &s->nodes[i];
        sim_note(s, n, 0, "state: %s, sync %.0f ms%s, whole links %x", runs(n) ? "runs" : "gone",
                 (double)n->sync_extra / 1e6, n->disk_hung ? " (hung)" : "", neighbours(s, n));
    }
    set_expectations(s);
    judge(s, single);
    s->stats.gray_worlds++;
    s->gray = NULL;
    free(g);
    take_away(s);
}
